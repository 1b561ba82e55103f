// Chooses which connection a full HTTP server closes, so that slow clients (slowloris) can't lock others out.
//
// The choice narrows in three steps: the phase that most connections are in, the client address with most connections
// in that phase, and the slowest of those. So a flood displaces its own kind. Two times of a connection decide:
// - `progress_credit_until` begins at the start of the phase and moves forward with each byte that is transferred. The
//   connection with the earliest one is the slowest.
// - `grace_until` is the time by which a prompt client is done. If the chosen connection has not reached it, none is
//   closed.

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

constexpr milliseconds kEvictionGrace{250};
/// Closing an idle connection can lose a request that is on its way, so responses get the first chance to close one.
constexpr milliseconds kIdleEvictionGrace = kLongAcceptQueueWait + kEvictionGrace;
/// Every connection gets at least this long, even if it has used up its grace period in the accept queue.
constexpr milliseconds kMinTimeBeforeEviction{10};
constexpr milliseconds kProgressCreditPerByte{50};  // 20 bytes a second count as progress.
constexpr std::chrono::seconds kMaxProgressCredit{10};
constexpr int kMaxCreditToAgeRatio = 8;  // A transfer's credit is at most so many times its age.

/// Returns the phase from which to evict. Connections that wait for a handler are never evicted, so the result is
/// nullopt if no other phase has more than an eighth of the connections.
std::optional<ConnectionPhase> busiest_phase(const std::list<ConnectionSlot>& slots) {
  std::array<std::size_t, static_cast<std::size_t>(ConnectionPhase::closing) + 1> counts{};
  for (const ConnectionSlot& slot : slots) ++counts[static_cast<std::size_t>(slot.phase)];
  const auto count = [&](ConnectionPhase phase) { return counts[static_cast<std::size_t>(phase)]; };
  // Connections without an accepted request go first, as long as there are more of them than new clients explain.
  for (const ConnectionPhase phase : {ConnectionPhase::discarding_body, ConnectionPhase::reading_headers})
    if (count(phase) > slots.size() / 4) return phase;
  const ConnectionPhase largest =
      std::max({ConnectionPhase::discarding_body, ConnectionPhase::reading_headers, ConnectionPhase::idle,
                ConnectionPhase::sending_response, ConnectionPhase::reading_body},
               [&](ConnectionPhase a, ConnectionPhase b) { return count(a) < count(b); });
  if (count(largest) <= slots.size() / 8) return std::nullopt;
  return largest;
}

}  // namespace

ConnectionSlot::ConnectionSlot(int descriptor, std::string client, SteadyTime connected, SteadyTime now)
    : socket(descriptor),
      peer_address(std::move(client)),
      phase_started_at(now),
      grace_until(std::max(connected + kEvictionGrace, now + kMinTimeBeforeEviction)),
      progress_credit_until(now) {}

// A request has one grace period for all phases. With one for each, a long queue of slow clients would hardly move.
void ConnectionSlot::enter_phase(ConnectionPhase next, SteadyTime now) {
  if (phase == next || phase == ConnectionPhase::closing) return;
  phase = next;
  phase_started_at = progress_credit_until = now;
  if (next == ConnectionPhase::idle)
    grace_until = now + kIdleEvictionGrace;
  else if (next == ConnectionPhase::reading_headers)
    grace_until = now + kEvictionGrace;
  else
    grace_until = std::max(grace_until, now + kMinTimeBeforeEviction);
}

// The credit is bounded by age, so that an initial burst buys nothing and a long transfer outlives new ones.
void ConnectionSlot::credit_transferred_bytes(std::size_t bytes, SteadyTime now) {
  const SteadyTime most =
      now + std::min<SteadyTime::duration>(kMaxCreditToAgeRatio * (now - phase_started_at), kMaxProgressCredit);
  progress_credit_until =
      std::min(progress_credit_until + kProgressCreditPerByte * static_cast<milliseconds::rep>(bytes), most);
}

ConnectionSlot* next_to_evict(std::list<ConnectionSlot>& slots, SteadyTime now) {
  /// Summarizes the connections that come from one client address.
  struct SlotsOfAddress {
    std::size_t size{0};
    ConnectionSlot* slowest{nullptr};
  };
  const std::optional<ConnectionPhase> phase = busiest_phase(slots);
  std::unordered_map<std::string_view, SlotsOfAddress> by_address;
  SlotsOfAddress largest;
  for (ConnectionSlot& slot : slots) {
    if (slot.phase != phase) continue;
    SlotsOfAddress& group = by_address[slot.peer_address];
    ++group.size;
    if (group.slowest == nullptr || slot.progress_credit_until < group.slowest->progress_credit_until)
      group.slowest = &slot;
    if (largest.slowest == nullptr || group.size > largest.size ||
        (group.size == largest.size && group.slowest->progress_credit_until < largest.slowest->progress_credit_until))
      largest = group;
  }
  return largest.slowest != nullptr && largest.slowest->grace_until <= now ? largest.slowest : nullptr;
}

}  // namespace waybill::server
