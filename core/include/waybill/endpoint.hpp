#pragma once
// Endpoints, and the limits on claiming events for them. A destination whose URL has placeholders, such as {topic}, has
// one endpoint for each set of values: a host's paths, say, or a broker's topics. Each can fail on its own.

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "waybill/event.hpp"
#include "waybill/routing.hpp"

namespace waybill {

/// Says which fields of an event choose its endpoint. If none is set, all events have the same endpoint.
struct EndpointFields {
  bool topic{false};
  bool event_type{false};
  bool routing_key{false};

  [[nodiscard]] bool any() const noexcept { return topic || event_type || routing_key; }
  bool operator==(const EndpointFields&) const = default;
};

/// Identifies an endpoint by the values of the EndpointFields that are set. The other members are empty.
struct Endpoint {
  std::string topic;
  std::string event_type;
  std::string routing_key;

  [[nodiscard]] static Endpoint of(EndpointFields fields, const EventContent& event);
  /// Returns a name for logs, such as `topic=order.paid routing_key=eu`, without control characters.
  [[nodiscard]] std::string name(EndpointFields fields) const;
  auto operator<=>(const Endpoint&) const = default;
};

/// Limits how many events one claim may take for the endpoints of a route that are paused or have just recovered.
struct EndpointLimits {
  EndpointFields fields;
  std::map<Endpoint, std::size_t> most;  ///< 0 means paused and 1 a probe. Endpoints not listed have no limit.
  std::size_t probes{1};        ///< The number limits the probes of all endpoints, to leave room for healthy ones.
  std::uint64_t recoveries{0};  ///< The count rises when a limit is raised, so that skipped events may go now.
  /// Unless it is empty, a claim takes only the events whose type it accepts. It must be thread-safe.
  std::function<bool(std::string_view event_type)> takes_type{};
};

/// Limits how many failed events one claim may take for a route that is in trouble. They stay due meanwhile, so the end
/// of the trouble releases them without a write.
struct RetryLimits {
  std::size_t all{SIZE_MAX};
  EndpointFields fields{};
  std::map<Endpoint, std::size_t> most{};  ///< Endpoints that are not listed have only the limit `all`.
};

/// Counts the events of one claim against the EndpointLimits and RetryLimits of its routes. It is meant for those who
/// implement a store. Thread-confined. The routes must outlive its use.
class EndpointQuota {
 public:
  /// Allows everything.
  EndpointQuota() = default;
  explicit EndpointQuota(const RouteFilter& routes);

  /// Returns false if no route has limits, so that allows() need not be called.
  [[nodiscard]] bool limits() const noexcept { return routes_ != nullptr; }
  /// Returns whether the claim may take one more such event. Pass "" for a routing key that the event lacks.
  [[nodiscard]] bool allows(std::string_view publish_channel, const std::optional<std::string>& topic,
                            std::string_view event_type, std::string_view routing_key);
  [[nodiscard]] bool allows(const EventContent& event);
  /// Counts the event that allows() has just accepted.
  void take();
  /// Says whether the events that are asked for from now on have the status `failed`.
  void ask_for_retries(bool are_retries) noexcept { is_claiming_retries_ = are_retries; }
  /// Returns how many more of those the claim may take at most, so that a search for them can end early.
  [[nodiscard]] std::size_t retries_left();

 private:
  [[nodiscard]] bool allows_retry(const RetryLimits& limits, const Endpoint& endpoint);

  bool is_claiming_retries_{false};
  // A limit is identified by its address within the routes. allows() remembers which limits apply to its event, and
  // take() counts the event against them. These two point to RetryLimits::all and to the endpoint's entry in
  // RetryLimits::most, or are nullptr.
  std::array<const std::size_t*, 2> last_allowed_retry_limits_{};
  const RouteFilter* routes_{nullptr};
  const std::size_t* last_allowed_limit_{nullptr};  ///< The limit of the event allowed last, if any.
  /// How many events the claim has taken under each limit.
  std::map<const std::size_t*, std::size_t> claimed_count_by_limit_;
  std::size_t probes_claimed_{0};
};

}  // namespace waybill
