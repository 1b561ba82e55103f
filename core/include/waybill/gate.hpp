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

// Only the relay uses these. They are defined in core/src/flow.
struct ConditionAtClaim;
struct DeliveryTicket;
struct EndpointFailureRun;
struct FailureCost;
struct SenderLoad;
struct SequencedTime;
struct WindowOccupancy;
class RetryPolicy;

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
    /// The oldest new events may all be bad; see ClaimRequest::newest_first.
    [[nodiscard]] bool doubts_oldest() const noexcept { return doubts_oldest_; }
    /// The retries are a round of probes; see ClaimRequest::probe_seed.
    [[nodiscard]] bool has_probes() const noexcept { return has_probes_; }
    /// Call it if the claim has brought fewer events than it could, and the store has no more; see rest_after().
    void note_nothing_left() noexcept { is_nothing_left_ = true; }
    /// No more than so many will go: the rest is given back now.
    void reduce(std::size_t events) noexcept;

   private:
    friend Gate;
    Gate* gate_{nullptr};
    std::size_t events_{0};
    std::uint64_t number_{0};  ///< It tells which passes and outcomes came before this one.
    bool single_{false};
    bool doubts_oldest_{false};
    bool has_probes_{false};
    bool was_alone_{false};  ///< No other pass was open when it was given.
    bool is_nothing_left_{false};
    bool has_begun_rest_{false};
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

  /// Nothing is admitted until it is taken back. Passes that were given stay good.
  void set_paused(bool paused) noexcept { paused_ = paused; }
  /// The same for `waybill pause`, so that neither pause lifts the other. Returns whether that has changed.
  bool set_paused_by_operator(bool paused) noexcept { return paused_by_operator_.exchange(paused) != paused; }
  /// The same while another relay sends the route's events elsewhere. The relay then holds none of its partitions.
  void set_standing_by(bool stands_by) noexcept { stands_by_ = stands_by; }
  [[nodiscard]] bool stands_by() const noexcept { return stands_by_; }
  [[nodiscard]] bool is_paused() const noexcept { return paused_ || paused_by_operator_ || stands_by_; }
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
  /// Once all that is due has been sent, nothing is admitted for so long; see DeliveryPolicy::every. Call it before the
  /// gate is used. Like a pause, a rest holds for this gate alone.
  void set_rest_length(Duration length) noexcept { rest_length_ = length; }
  [[nodiscard]] bool is_resting(Timestamp now);
  /// No rest lasts beyond this time, at which a retry is due. A time in the past ends the present rest.
  void end_rest_by(Timestamp due);
  /// A rest ends, and a destination that is down, and each such endpoint, may be probed now.
  void try_now(Timestamp now);

  /// When the gate may admit more; `now`: at once, or it is paused and time changes nothing.
  [[nodiscard]] Timestamp next_time(Timestamp now);
  [[nodiscard]] DestinationState state() const;
  /// As a whole, whatever its endpoints are; also while it has a probe interval.
  [[nodiscard]] bool is_down() const;
  /// Returns false while the destination is in trouble and no probe is due, so that other relays should get its events.
  [[nodiscard]] bool may_deliver(Timestamp now);

  /// Returns when a claim may next find events that the gate holds back now, or nullopt if it holds none back.
  [[nodiscard]] std::optional<Timestamp> next_probe(Timestamp now);

  // The relay's side. An event's way is admit() for its claim, begin() and end() for its delivery, and cost_of() and
  // report() for its settlement.

  /// Returns a pass for at most `most` events, for a worker that holds `use` already. It is for none while the
  /// destination is paused, is down, is being tried by another worker, or has had all that its rate allows.
  [[nodiscard]] Pass admit(std::size_t most, const WindowOccupancy& use, Timestamp now);
  /// Begins a rest if the events of this pass are the last that are due. It ends again if any of them is not sent.
  void rest_after(Pass& pass, std::span<const Event> events, Timestamp now);
  /// For an event that may crash the relay: the next few passes are for one event, and one worker at a time. Returns
  /// whether this pass has the gate to itself.
  [[nodiscard]] bool isolate(Pass& pass, Timestamp now);
  /// Returns 0 unless later events of its aggregate must be tried if this one fails again. See FlowControl.
  [[nodiscard]] unsigned follower_probe_scale(const Event& event, const RetryPolicy& retry) const;
  /// Returns 0 unless that holds for whichever retry comes next.
  [[nodiscard]] unsigned due_follower_probe_scale(Timestamp now);
  void note_follower_probe(const Event& event, Timestamp now);
  /// A later event of its aggregate has arrived at the flow control's `time`, and so has shown this one to be bad.
  void note_bad_event(const Event& event, Timestamp time);
  /// What a worker must know in order to size its claims.
  struct Limits {
    std::size_t concurrency;  ///< The most deliveries under way.
    std::size_t starts;       ///< The most deliveries that the rate allows within the horizon.
    bool is_isolating;        ///< See isolate().
    EndpointFields endpoint_fields;
    bool has_unhealthy_endpoints;
  };
  [[nodiscard]] Limits limits(Duration horizon = {}) const;
  void set_endpoint_fields(EndpointFields fields);

  /// Returns the flow control's time for this time of the store. begin() and end() take that time.
  [[nodiscard]] SequencedTime flow_time(Timestamp now);
  enum class Decision : std::uint8_t {
    begun,                 ///< The event may be sent now, and end() must follow.
    wait,                  ///< The event's endpoint is at its rate or concurrency, but other endpoints may take events.
    destination_at_limit,  ///< The whole destination is at its rate or concurrency, so no event may begin.
    give_back,             ///< There is a pause or a Retry-After, so the event must go back to the store.
  };
  /// Decides whether a claimed event may be sent now. `batch` is the number of events that begin together, or 0 if
  /// they begin one by one.
  [[nodiscard]] Decision begin(const Event& event, SenderLoad& sender, std::size_t batch, Timestamp time,
                               DeliveryTicket& ticket);
  void end(const Event& event, const Outcome& outcome, SenderLoad& sender, const DeliveryTicket& ticket,
           Timestamp time);
  [[nodiscard]] FailureCost cost_of(const Event& event, const Outcome& outcome, ConditionAtClaim at_claim,
                                    const RetryPolicy& retry) const;
  /// Charges the tried events to their pass, and returns what has changed since the last report.
  Report report(Pass& pass, std::span<const Outcome> outcomes, Timestamp now);
  /// Returns the length of the next pause at the event's endpoint, or nullopt if that is up.
  [[nodiscard]] std::optional<Duration> pause_at_endpoint(const Event& event, Timestamp now) const;
  /// Shows a delivery that hangs among the endpoints that are down, for as long as it lives. It holds back no event.
  void add_hanging_delivery(const std::shared_ptr<const PausedEndpoint>& delivery);
  [[nodiscard]] std::vector<PausedEndpoint> hanging_deliveries() const;

  // The OutageWatch's side: the runs of failures that relays share through the store, in the store's time.

  using Runs = std::vector<EndpointFailureRun>;
  /// Returns the runs that are more than a stray error: those that the store has, or else those that it lacks.
  [[nodiscard]] Runs lasting_runs(bool are_stored) const;
  /// Returns the shortest next pause of the endpoints that have a run, or nullopt if none has.
  [[nodiscard]] std::optional<Duration> shortest_pause_of_runs(Timestamp now) const;
  /// Returns the runs to store, given those that the store has.
  [[nodiscard]] Runs runs_to_store(Runs stored, Timestamp now);
  /// Makes the gate's runs agree with those of the store. Returns whether that has changed any.
  bool adopt_runs(const Runs& stored);
  /// Ends the runs whose probes are overdue, unless `has_failed_events`, which is told whether dead events count.
  /// Returns whether it has ended any.
  bool end_idle_runs(Timestamp now, const std::function<bool(const FailureUnit&, bool)>& has_failed_events);

 private:
  struct Shared;
  [[nodiscard]] Timestamp to_flow_time(Timestamp now) noexcept;
  [[nodiscard]] std::size_t max_events_per_pass(Timestamp time) const noexcept;
  [[nodiscard]] std::optional<Timestamp> probe_interval_end(Timestamp time) const noexcept;
  [[nodiscard]] Timestamp next_admission_time(Timestamp time);

  std::shared_ptr<Shared> shared_;  ///< Its mutex also guards the members up to `hanging_deliveries_`.
  Duration clock_offset_{0};        ///< How far the flow control's time is ahead of this store's.
  bool was_last_batch_refused_{false};
  std::size_t open_pass_count_{0};
  bool has_sent_since_rest_{false};
  Timestamp rest_end_{};        ///< In the flow control's time, like the next one.
  Timestamp next_retry_due_{};  ///< The earliest time of end_rest_by() that has not come yet.
  std::vector<std::weak_ptr<const PausedEndpoint>> hanging_deliveries_;
  Duration rest_length_{0};
  std::atomic<bool> paused_{false};
  std::atomic<bool> paused_by_operator_{false};
  std::atomic<bool> stands_by_{false};
  std::atomic<bool> slow_{false};
  std::atomic<Duration> probe_interval_{Duration{0}};
};

}  // namespace waybill
