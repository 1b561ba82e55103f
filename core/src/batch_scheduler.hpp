#pragma once
// One route's batch, offered to its transport until nothing more of it may go.

#include <cstddef>
#include <cstdint>
#include <set>
#include <span>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/transport.hpp"

namespace waybill {

/// True when the event is dead after this outcome.
[[nodiscard]] inline bool is_fatal(const Event& event, const Outcome& outcome) {
  return outcome.kind == Outcome::Kind::rejected ||
         (outcome.kind == Outcome::Kind::retry && std::int64_t{event.retry_count} + 1 >= event.max_retry_count);
}

/// A transport holds back what stands behind a failure. Where the store would hand those events out again at once,
/// they are offered again under the same claim, which saves two writes for each. Thread-confined.
class BatchScheduler {
 public:
  /// `held`: places of events that are not to be offered. Events and request must outlive it.
  BatchScheduler(std::span<const Event> events, const ClaimRequest& request, std::span<const std::size_t> held);

  /// What to offer now, in the order given; valid until the next call. Empty: it is over.
  [[nodiscard]] std::span<const Event> next();
  /// One outcome for each of those.
  void record(std::vector<Outcome> outcomes);

  /// One for each event.
  [[nodiscard]] std::vector<Outcome>& outcomes() noexcept { return outcomes_; }
  /// How many events wait for a destination or endpoint that takes nothing now.
  [[nodiscard]] std::size_t blocked() const;

 private:
  [[nodiscard]] bool is_paused(const Event& event) const;

  std::span<const Event> events_;
  const ClaimRequest& request_;
  std::vector<Outcome> outcomes_;
  std::vector<std::size_t> waiting_;  ///< places, the next one last
  std::vector<std::size_t> offered_;
  std::vector<Event> copies_;
  std::size_t width_;  ///< of the next round
  std::size_t held_;
  StoppedAggregates stopped_;
  bool down_{false};
  EndpointFields fields_;
  std::set<Endpoint> paused_;
};

}  // namespace waybill
