// Chooses which connection a full HTTP server closes, so that slow clients (slowloris) can't lock others out.

#include "server/eviction.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace waybill::server {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kGrace{250};
/// Closing an idle connection can lose a request that is on its way, so responses get the first chance to close one.
constexpr milliseconds kIdleGrace = kLongQueue + kGrace;
constexpr milliseconds kShortestStay{10};   // The shortest stay is for a client that used up its grace in the queue.
constexpr milliseconds kCreditPerByte{50};  // 20 bytes a second count as progress.
constexpr std::chrono::seconds kMostCredit{10};
constexpr int kCreditPerAge = 8;  // A transfer's credit is at most so many times its age.

std::optional<Phase> busiest_phase(const std::list<Slot>& slots) {
  std::array<std::size_t, static_cast<std::size_t>(Phase::closing) + 1> counts{};
  for (const Slot& slot : slots) ++counts[static_cast<std::size_t>(slot.phase)];
  const auto count = [&](Phase phase) { return counts[static_cast<std::size_t>(phase)]; };
  // Connections without an accepted request go first, as long as there are more of them than new clients explain.
  for (const Phase phase : {Phase::unwanted, Phase::head})
    if (count(phase) > slots.size() / 4) return phase;
  const Phase largest = std::max({Phase::unwanted, Phase::head, Phase::idle, Phase::reader, Phase::body},
                                 [&](Phase a, Phase b) { return count(a) < count(b); });
  if (count(largest) <= slots.size() / 8) return std::nullopt;
  return largest;
}

}  // namespace

Slot::Slot(int descriptor, std::string client, Moment connected, Moment now)
    : socket(descriptor),
      address(std::move(client)),
      entered(now),
      grace_until(std::max(connected + kGrace, now + kShortestStay)),
      credit_until(now) {}

// A request has one grace period for all phases. With one for each, a long queue of slow clients would hardly move.
void Slot::enter(Phase next, Moment now) {
  if (phase == next || phase == Phase::closing) return;
  phase = next;
  entered = credit_until = now;
  if (next == Phase::idle)
    grace_until = now + kIdleGrace;
  else if (next == Phase::head)
    grace_until = now + kGrace;
  else
    grace_until = std::max(grace_until, now + kShortestStay);
}

// The credit is bounded by age, so that an initial burst buys nothing and a long transfer outlives new ones.
void Slot::advance(std::size_t bytes, Moment now) {
  const Moment most = now + std::min<Moment::duration>(kCreditPerAge * (now - entered), kMostCredit);
  credit_until = std::min(credit_until + kCreditPerByte * static_cast<milliseconds::rep>(bytes), most);
}

Slot* next_to_evict(std::list<Slot>& slots, Moment now) {
  /// Summarizes the connections that come from one client address.
  struct SlotsOfAddress {
    std::size_t size{0};
    Slot* last{nullptr};
  };
  const std::optional<Phase> phase = busiest_phase(slots);
  std::unordered_map<std::string_view, SlotsOfAddress> by_address;
  SlotsOfAddress largest;
  for (Slot& slot : slots) {
    if (slot.phase != phase) continue;
    SlotsOfAddress& group = by_address[slot.address];
    ++group.size;
    if (group.last == nullptr || slot.credit_until < group.last->credit_until) group.last = &slot;
    if (largest.last == nullptr || group.size > largest.size ||
        (group.size == largest.size && group.last->credit_until < largest.last->credit_until))
      largest = group;
  }
  return largest.last != nullptr && largest.last->grace_until <= now ? largest.last : nullptr;
}

}  // namespace waybill::server
