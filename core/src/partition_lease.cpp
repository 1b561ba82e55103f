#include "waybill/partition_lease.hpp"

#include <bit>
#include <map>
#include <utility>

#include "waybill/detail/text.hpp"
#include "waybill/wait.hpp"

namespace waybill {
namespace {

struct Holding {
  std::int64_t since{0};  ///< Both times are in microseconds.
  std::int64_t until{0};
  std::uint64_t bits{0};
};
using Holdings = std::map<std::string, Holding>;  ///< by owner

template <class Number>
void read_number(std::string_view& line, Number& number) {
  const char* end = std::from_chars(line.data(), line.data() + line.size(), number).ptr;
  line.remove_prefix(std::min(static_cast<std::size_t>(end - line.data()) + 1, line.size()));
}

bool is_living(const Holding& one, Timestamp now) {
  return Timestamp{Duration{one.until}} > now && !is_ahead(Timestamp{Duration{one.since}}, now);
}

/// Parses lines of the form `SINCE UNTIL BITS OWNER`, and leaves out leases that have run out or began in the future.
/// That of the `reader` stays: whoever had taken its partitions would have removed it.
Holdings living_in(std::string_view note, Timestamp now, std::string_view reader) {
  Holdings holdings;
  while (!note.empty()) {
    std::string_view line = detail::cut_word(note, '\n');
    Holding one;
    read_number(line, one.since);
    read_number(line, one.until);
    read_number(line, one.bits);
    if (line == reader || is_living(one, now)) holdings.emplace(line, one);
  }
  return holdings;
}

std::string note_of(const Holdings& holdings) {
  std::string note;
  for (const auto& [owner, one] : holdings)
    note += std::to_string(one.since) + ' ' + std::to_string(one.until) + ' ' + std::to_string(one.bits) + ' ' + owner +
            '\n';
  return note;
}

int share_of(const Holdings& holdings, const std::string& owner) {
  const auto place = static_cast<std::size_t>(std::distance(holdings.begin(), holdings.find(owner)));
  return static_cast<int>(Partitions::kCount / holdings.size()) +
         (place < Partitions::kCount % holdings.size() ? 1 : 0);
}

/// Drops partitions from `bits`, or adds `free` ones, to come as near to `share` of them as possible.
std::uint64_t balanced(std::uint64_t bits, std::uint64_t free, int share) {
  while (std::popcount(bits) > share) bits &= bits - 1;
  for (; std::popcount(bits) < share && free != 0; free &= free - 1) bits |= free & ~(free - 1);
  return bits;
}

}  // namespace

std::uint32_t Partitions::hash_of(std::string_view aggregate_id) noexcept {
  constexpr std::uint32_t kPolynomial = 0xEDB88320U;
  std::uint32_t crc = ~std::uint32_t{0};
  for (const char byte : aggregate_id) {
    crc ^= static_cast<unsigned char>(byte);
    for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ ((crc & 1U) != 0 ? kPolynomial : 0U);
  }
  return ~crc;
}

PartitionLease::PartitionLease(std::string_view group, std::string owner, Duration length)
    : note_("partitions " + std::string(group)), owner_(std::move(owner)), length_(length) {
  std::replace(owner_.begin(), owner_.end(), '\n', ' ');
}

bool PartitionLease::renew(IEventRepository& store, Partitions busy) {
  for (;;) {
    const std::string seen = store.note(note_).value_or("");
    const Timestamp now = store.now();
    Holdings holdings = living_in(seen, now, owner_);
    Holding& own = holdings[owner_];
    std::uint64_t taken = 0;
    for (const auto& [owner, one] : holdings) taken |= one.bits;
    const int share = share_of(holdings, owner_);
    const std::uint64_t before = own.bits;
    const std::uint64_t bits = balanced(before, ~taken, share);
    const std::uint64_t kept = bits | (before & busy.bits);
    held_ &= bits & before;  // Stop using partitions before others can see that they are free.
    if (kept != before || !is_living(own, now) || Timestamp{Duration{own.until}} - now < length_ * 3 / 4) {
      own = {now.time_since_epoch().count(), (now + length_).time_since_epoch().count(), kept};
      if (!store.replace_note(note_, seen, note_of(holdings))) continue;
    }
    // A write whose answer was lost may have brought partitions too, so those that this object never saw count.
    gained_ = {bits & ~(before & std::exchange(kept_, kept))};
    held_ = bits;
    return std::popcount(bits) == share;
  }
}

Partitions PartitionLease::own_in(std::string_view note) const {
  return {living_in(note, Timestamp::max(), owner_)[owner_].bits};
}

bool PartitionLease::has_others_in(std::string_view note, Timestamp now) const {
  const Holdings holdings = living_in(note, now, owner_);
  return holdings.size() > holdings.count(owner_);
}

void PartitionLease::resign(IEventRepository& store) {
  held_ = kept_ = 0;
  for (;;) {
    const std::string seen = store.note(note_).value_or("");
    Holdings holdings = living_in(seen, store.now(), owner_);
    if (holdings.erase(owner_) == 0 || store.replace_note(note_, seen, note_of(holdings))) return;
  }
}

}  // namespace waybill
