#pragma once
// The types that describe the health of a destination and its endpoints, and circuit breakers per endpoint for programs
// that run their own delivery loop.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "waybill/breaker.hpp"
#include "waybill/transport.hpp"

namespace waybill {

struct PausedEndpoint {
  std::string name;  ///< The name is the result of Endpoint::name().
  Timestamp since{};
  Timestamp next_try{};  ///< The endpoint is not probed before this time.
  std::string error;
  bool operator==(const PausedEndpoint&) const = default;
};

/// Says how far the relay has lowered the load on an endpoint, and why.
struct EndpointLimit {
  std::string endpoint{};  ///< The name is empty for the destination as a whole.
  /// `overloaded` lowers the rate. `queueing`, `timeouts` and `outage` lower the concurrency of each worker.
  std::string reason{};
  std::size_t value{0};

  /// Returns whether the value is deliveries a second. Otherwise it is deliveries at once.
  [[nodiscard]] bool is_rate() const noexcept { return reason == "overloaded"; }
  bool operator==(const EndpointLimit&) const = default;
};

/// Describes the health of a destination, as one relay has seen it.
struct DestinationState {
  /// The time is empty if the destination is believed to be up. It is also set while endpoints are paused and no other
  /// has delivered or refused an event since.
  std::optional<Timestamp> down_since;
  std::optional<Timestamp> next_try;  ///< The time is set while the destination is down.
  std::string last_error;             ///< The text is the reason of the last failure, or empty if there was none.
  std::optional<Timestamp> last_error_time;
  std::size_t endpoints_paused{0};
  std::vector<PausedEndpoint> endpoints{};  ///< Only the first 20 paused endpoints are listed.
  /// The time is set once three different events have failed or been rejected, until the next delivery.
  std::optional<Timestamp> failing_since{};
  /// The percentage of the last 100 attempts that succeeded. It is 0 only if none did, and empty before the first.
  std::optional<unsigned> success_percent{};
  /// If only some endpoints or handlers are failing, this names the first of them, whose time `failing_since` then is.
  std::string failing_endpoint{};
  bool has_ceased_failing{false};       ///< It was failing, and that has ended without a delivery of this relay.
  std::vector<EndpointLimit> limits{};  ///< The first 20 that are lowered. That of the whole comes first.
  bool operator==(const DestinationState&) const = default;
};

/// Names what a Breaker judges: an endpoint or a handler, or the whole destination if no field is set.
struct FailureUnit {
  EndpointFields fields{};
  Endpoint endpoint{};

  [[nodiscard]] static FailureUnit of(const Event& event, const Outcome& outcome);
  [[nodiscard]] bool has(const Event& event) const { return Endpoint::of(fields, event) == endpoint; }
  bool operator==(const FailureUnit&) const = default;
};

/// One circuit breaker for each endpoint, so that a failing endpoint is paused, probed and ramped up again without
/// holding up the others. Thread-compatible.
///
/// A failure that may be host-wide (Outcome::maybe_all) can't be told from one endpoint's until some endpoint answers.
/// Until then, the affected endpoints share a single probe and take turns at it.
class EndpointBreakers {
 public:
  static constexpr std::size_t kMost = 10'000;  ///< No more endpoints than this are remembered.

  /// The state changes that the outcomes of one batch have caused.
  struct News {
    bool answered{false};                ///< The host is up.
    bool all_down{false};                ///< So many endpoints in a row were silent that the host must be down.
    std::vector<PausedEndpoint> paused;  ///< These endpoints were up before the batch.
    /// The names of the endpoints that are up again.
    std::vector<std::string> back;
    std::vector<PausedEndpoint> failing{};  ///< These were not failing before the batch.
    std::vector<std::string> recovered{};   ///< These were failing before the batch, and no longer are.
  };

  explicit EndpointBreakers(BreakerOptions options = {}) : options_(options), host_breaker_(options) {}

  /// Returns the limits for a claim of `batch` events, or nullptr if all endpoints are up.
  [[nodiscard]] std::shared_ptr<const EndpointLimits> limits(std::size_t batch, Timestamp now);
  /// Returns the indexes of claimed events that must not be sent because of what other workers have reported since
  /// limits(). Probes among the other events count as under way until report().
  [[nodiscard]] std::vector<std::size_t> screen(std::span<const Event> events, Timestamp now);
  /// Records one outcome per event. Any further outcomes tell only whether the host is up.
  [[nodiscard]] News report(std::span<const Event> events, std::span<const Outcome> outcomes, Timestamp now);
  /// Lets each endpoint be probed now, without waiting for its turn.
  void end_pauses(Timestamp now) noexcept;

  [[nodiscard]] bool remembers(const Event& event) const;
  /// Returns when the last pause of the event's endpoint ends, or a time long ago if it has had none.
  [[nodiscard]] Timestamp probe_time(const Event& event) const;
  /// Returns when the next pause ends, or nullopt if there is none.
  [[nodiscard]] std::optional<Timestamp> next_probe(Timestamp now) const;
  /// Adds the paused and the failing endpoints to `state`.
  void describe(DestinationState& state) const;

  void set_probing(Probing probing) noexcept { probing_ = probing; }
  /// Tracks which endpoints are "failing": they can be reached, but their events keep failing. Call it after report(),
  /// with one weight for each event. It does nothing under the default Probing.
  void count_failures(std::span<const Event> events, std::span<const Outcome> outcomes,
                      std::span<const FailureWeight> weights, Timestamp now, News& news);
  /// Adds to `limits` how many failed events a claim may take for each endpoint whose breaker holds retries back.
  void limit_retries(RetryLimits& limits, Timestamp now) const;
  /// Returns whether the failures since the last delivery are those of a few endpoints, so that others may be well.
  [[nodiscard]] bool explain_failures() const noexcept;
  /// Returns nullptr if the event's endpoint is not remembered.
  [[nodiscard]] const Breaker* breaker_of(const Event& event) const;
  [[nodiscard]] bool is_full() const noexcept { return entries_.size() >= kMost; }
  /// Remembers the endpoint from now on, if there is room, and lets `change` have its breaker.
  void change(const FailureUnit& unit, const std::function<void(Breaker&)>& change);
  /// Visits each endpoint whose breaker has a FailureRun, that is, failures since its last delivery.
  void for_each_run(const std::function<void(const FailureUnit&, const Breaker&)>& visit) const;

 private:
  struct Entry {
    Breaker breaker;
    std::optional<Timestamp> down_since{};  ///< The time is empty while the endpoint ramps up.
    std::string error{};
    bool maybe_all{false};              ///< Its last refusal may have been host-wide, so it shares the host's probe.
    Timestamp heard{};                  ///< The last outcome that changed the entry. An idle entry is forgotten.
    std::optional<Timestamp> probed{};  ///< The time is the start of the probe that is under way.
  };
  using Entries = std::map<Endpoint, Entry>;

  /// Returns how many events may be sent to the endpoint now.
  [[nodiscard]] std::size_t allowed_event_count(const Entries::value_type& one, Timestamp now) const;
  [[nodiscard]] PausedEndpoint to_paused_endpoint(const Entries::value_type& one) const;
  /// Returns nullptr if there is no room for another.
  [[nodiscard]] Entry* entry_of(const FailureUnit& unit);
  void describe_failing(DestinationState& state) const;
  /// Gives the shared probe to the next endpoint that waits for it.
  void rotate_host_probe(Timestamp now);
  /// Pauses or resumes each event's endpoint according to its outcome.
  void apply_outcomes(std::span<const Event> events, std::span<const Outcome> outcomes, Timestamp now, News& news);
  void pause(const Endpoint& endpoint, const Outcome& outcome, Timestamp now, News& news);
  void resume(const Endpoint& endpoint, Timestamp now, News& news);

  BreakerOptions options_;
  Probing probing_;
  EndpointFields fields_;
  /// The first few endpoints at which events have failed since the last delivery to any endpoint.
  std::set<Endpoint> recently_failed_endpoints_;
  /// Since that delivery, an event has also failed that belongs to no remembered endpoint.
  bool has_failure_without_endpoint_{false};
  Entries entries_;
  std::uint64_t limit_raise_count_{0};  ///< It becomes EndpointLimits::recoveries.
  Breaker host_breaker_;                ///< The breaker is closed while the host answers, and else times the next turn.
  Endpoint host_probe_endpoint_;        ///< This endpoint has the turn, or had it last.
  bool is_host_probe_pending_{false};   ///< The probe of that turn has not failed yet.
  bool probe_unpaused_endpoint_next_{false};  ///< The next turn is left to an endpoint that is not paused.
  /// The number of endpoints that have not answered since the host last did.
  std::size_t unresponsive_endpoint_count_{0};
  /// The time of the first pause since an event was delivered or refused.
  std::optional<Timestamp> no_response_since_;
};

}  // namespace waybill
