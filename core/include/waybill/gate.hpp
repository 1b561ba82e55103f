#pragma once
// The way to one destination: whether it is up, how fast it takes events, what was last wrong with it.

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "waybill/breaker.hpp"
#include "waybill/endpoint_breakers.hpp"
#include "waybill/rate_limit.hpp"
#include "waybill/transport.hpp"

namespace waybill {

class LockedGate;

/// Lets so many events through to a destination as its flow control and its rate allow. All workers of a route share
/// one: the rate is the route's, and after an outage one worker tries the destination for all. Thread-safe.
class Gate {
 public:
  /// Leave to send some events. What was not used is given back with it.
  class Pass {
   public:
    Pass() = default;
    Pass(Pass&& other) noexcept { *this = std::move(other); }
    Pass& operator=(Pass&& other) noexcept;
    ~Pass() { reduce(0); }
    [[nodiscard]] std::size_t events() const noexcept { return events_; }
    /// The gate has let a suspect through lately, so the claim must bring one event at most, of all its routes.
    [[nodiscard]] bool is_single() const noexcept { return single_; }
    /// For the claim; empty when all endpoints are up.
    [[nodiscard]] const std::shared_ptr<const EndpointLimits>& endpoints() const noexcept { return endpoints_; }
    /// For the claim too; empty when no failed event has to wait for a probe.
    [[nodiscard]] const std::shared_ptr<const RetryLimits>& retries() const noexcept { return retries_; }
    /// No more than so many will go: the rest is given back now.
    void reduce(std::size_t events) noexcept;

   private:
    friend Gate;
    friend LockedGate;
    const Gate* gate_{nullptr};
    std::size_t events_{0};
    std::uint64_t number_{0};  ///< It tells which passes and outcomes came before this one.
    bool single_{false};
    std::shared_ptr<const EndpointLimits> endpoints_;
    std::shared_ptr<const RetryLimits> retries_;
  };
  /// What a report changed.
  enum class News { none, down, back };
  /// What a report changed about the attempts that count: the first of the last 100 has failed, the destination has
  /// become failing (DestinationState::failing_since), or it has ceased to be.
  enum class Attempts { as_before, first_failure, failing, recovered };
  struct Report {
    News destination{News::none};
    EndpointChanges endpoints;
    Attempts attempts{Attempts::as_before};
  };

  /// What the batches so far say about the destination as a whole, for an OutageWatch.
  struct Tally {
    std::uint64_t successes{0};  ///< Batches of which an event arrived, or for which an endpoint answered by itself.
    /// Batches without a success that found it down, or that brought the third different event in a row to fail. Fewer
    /// may be the fault of those events.
    std::uint64_t failures{0};
    bool is_failing{false};  ///< No success came after the last failure.
  };

  explicit Gate(BreakerOptions breaker = {}, RateLimit rate = {});
  /// Another gate to the same destination, for another store: it has this one's state and rate, and is paused apart.
  [[nodiscard]] std::shared_ptr<Gate> with_own_pause() const;

  /// For an event that may crash the relay: the next few passes are for one event, and one worker at a time. Returns
  /// whether this pass has the gate to itself.
  [[nodiscard]] bool isolate(Pass& pass, Timestamp now);

  /// By an operator: nothing is admitted until it is taken back. Passes that were given stay good.
  void set_paused(bool paused);
  [[nodiscard]] bool is_paused() const;
  /// A window says whether its deliveries take so long that it takes hardly any event ahead. Such work is shared among
  /// relays by claims, and not by partitions. Like a pause, it holds for this gate alone.
  void set_slow(bool is_slow) noexcept { slow_ = is_slow; }
  [[nodiscard]] bool is_slow() const noexcept { return slow_; }
  /// Claims pass over the events of all other types, which then show as paused endpoints. `on_other` is told of each
  /// such type once it has waited a second, and must be thread-safe.
  void take_only(std::set<std::string> event_types, std::function<void(const PausedEndpoint&)> on_other = {});
  /// For a destination that is paused because it stays down: after each failure nothing is admitted for so long, and
  /// then one event. 0 takes that back. Like an operator's pause, it holds for this gate alone.
  void set_probe_interval(Duration interval) noexcept { probe_interval_ = interval; }
  [[nodiscard]] Duration probe_interval() const noexcept { return probe_interval_; }
  [[nodiscard]] Tally tally() const;
  /// A destination that is down, and each such endpoint, may be probed now.
  void try_now(Timestamp now);

  /// When the gate may admit more; `now`: at once, or it is paused and time changes nothing.
  [[nodiscard]] Timestamp next_time(Timestamp now);
  [[nodiscard]] DestinationState state() const;
  /// As a whole, whatever its endpoints are; also while it has a probe interval.
  [[nodiscard]] bool is_down() const;
  /// Returns false while the destination is in trouble and no probe is due, so that other relays should get its events.
  [[nodiscard]] bool may_deliver(Timestamp now);

  /// Returns whether the whole destination is failing.
  [[nodiscard]] bool is_failing() const;
  /// Returns when a claim may next find events that the gate holds back now, or nullopt if it holds none back.
  [[nodiscard]] std::optional<Timestamp> next_probe(Timestamp now) const;

 private:
  friend LockedGate;
  struct Shared;
  struct Own;
  std::shared_ptr<Shared> shared_;
  std::shared_ptr<Own> own_;
  std::atomic<bool> paused_{false};
  std::atomic<bool> slow_{false};
  std::atomic<Duration> probe_interval_{Duration{0}};
};

}  // namespace waybill
