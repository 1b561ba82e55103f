#include "remote/remote_watch.hpp"

#include <algorithm>

#include "waybill/detail/hash.hpp"
#include "waybill/event.hpp"

namespace waybill::remote {
namespace {

constexpr std::size_t kFrontEntries = 32;
/// Counting costs the server several times as much as a look at one end of the index.
constexpr std::chrono::milliseconds kCountEvery{100};

/// The result is never 0, which stands for no events.
std::uint64_t hashed_with(std::uint64_t hash, std::int64_t number) {
  hash = (hash ^ static_cast<std::uint64_t>(number)) * detail::kFnvPrime;
  return (hash ^ (hash >> 29U)) | (1ULL << 63U);
}

IndexFront::Kind kind_in_front(const backends::Statement& row) {
  using enum IndexFront::Kind;
  const bool pending = static_cast<Status>(row.integer(0)) == Status::pending;
  if (row.is_null(1)) return pending ? fresh : dead;
  if (row.integer(1) != 0) return pending ? scheduled : retry;
  return pending ? scheduled_later : retry_later;
}

}  // namespace

bool IndexFront::lacks(Kind kind) const noexcept {
  return has_all(kind) &&
         std::none_of(entries.begin(), entries.end(), [&](const Entry& one) { return one.kind == kind; });
}

IndexFront WorkWatch::read_front() {
  backends::Statement& look =
      statements_.get(statements_.text("index_front"), nullptr, {{"tries", seed_index_ ? "retry_count" : "0"}});
  IndexFront front;
  front.entries = rows_of(look.add(kFrontEntries, kFrontEntries), [](const backends::Statement& row) {
    return IndexFront::Entry{row.integer(2), kind_in_front(row), row.integer(3)};
  });
  std::stable_sort(front.entries.begin(), front.entries.end(),
                   [](const IndexFront::Entry& a, const IndexFront::Entry& b) { return a.kind < b.kind; });
  if (front.entries.size() > kFrontEntries) front.entries.resize(kFrontEntries);
  front.cut_at = front.entries.size() < kFrontEntries ? IndexFront::Kind::end : front.entries.back().kind;
  return front;
}

WorkSigns WorkWatch::signs_at_claim(const IndexFront& front, Timestamp now) {
  claimed_at_ = now;
  return signs_of(front);
}

WorkSigns WorkWatch::signs() {
  return std::chrono::steady_clock::now() < count_again_ ? crowded_signs() : signs_of(read_front());
}

WorkSigns WorkWatch::signs_of(const IndexFront& front) {
  using enum IndexFront::Kind;
  count_again_ = {};
  if (!front.has_all(scheduled)) {
    counts_ = 0;
    for (const backends::Query row(statements_.named("claimable_counts").add(claimed_at_, claimed_at_)); row->next();)
      for (int column = 0; column < row->columns(); ++column) counts_ = hashed_with(counts_, row->integer(column));
    count_again_ = std::chrono::steady_clock::now() + kCountEvery;
    return crowded_signs();
  }
  WorkSigns signs;
  for (const IndexFront::Entry& one : front.entries) {
    if (one.kind == scheduled_later || one.kind == retry_later) continue;
    std::uint64_t& hash = one.kind == dead ? signs.dead : signs.due;
    hash = hashed_with(hashed_with(hash, one.id), static_cast<std::int64_t>(one.kind));
  }
  return signs;
}

WorkSigns WorkWatch::crowded_signs() {
  backends::Statement& look =
      statements_.get(statements_.text("last_due"), nullptr, {{"by_tries", seed_index_ ? "retry_count DESC," : ""}});
  WorkSigns signs{.due = counts_};
  for (const std::int64_t id : integers(look.add(kFrontEntries))) signs.due = hashed_with(signs.due, id);
  return signs;
}

}  // namespace waybill::remote
