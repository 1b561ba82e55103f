#pragma once
// A destination whose address is made from the event has many endpoints: paths of a host, topics of a broker.

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "waybill/event.hpp"
#include "waybill/routing.hpp"

namespace waybill {

/// The fields of an event that choose its endpoint. None: all events have the same.
struct EndpointFields {
  bool topic{false};
  bool event_type{false};
  bool routing_key{false};

  [[nodiscard]] bool any() const noexcept { return topic || event_type || routing_key; }
  bool operator==(const EndpointFields&) const = default;
};

/// The values of those fields; the others are empty.
struct Endpoint {
  std::string topic;
  std::string event_type;
  std::string routing_key;

  [[nodiscard]] static Endpoint of(EndpointFields fields, const EventContent& event);
  /// `topic=order.paid routing_key=eu`, without control characters.
  [[nodiscard]] std::string name(EndpointFields fields) const;
  auto operator<=>(const Endpoint&) const = default;
};

/// How many events one claim may take for the endpoints of a route that are paused or just back.
struct EndpointLimits {
  EndpointFields fields;
  std::map<Endpoint, std::size_t> most;  ///< 0: paused; 1: a probe; not listed: any number
  std::size_t probes{1};                 ///< of all endpoints together: the rest of a claim is for those that are up
  std::uint64_t recoveries{0};           ///< rises when an endpoint takes more: what was passed over may go now
};

/// Counts the events of one claim against the EndpointLimits of its routes; for implementing a store.
/// Thread-confined. The routes must outlive its use.
class EndpointQuota {
 public:
  /// Allows everything.
  EndpointQuota() = default;
  explicit EndpointQuota(const RouteFilter& routes);

  /// False: everything is allowed, and nobody needs to ask.
  [[nodiscard]] bool limits() const noexcept { return routes_ != nullptr; }
  /// Whether there is room for one more such event. What an event lacks is "".
  [[nodiscard]] bool allows(std::string_view publish_channel, const std::optional<std::string>& topic,
                            std::string_view event_type, std::string_view routing_key);
  [[nodiscard]] bool allows(const EventContent& event);
  /// The event that was allowed last is taken.
  void take();

 private:
  const RouteFilter* routes_{nullptr};
  const std::size_t* asked_{nullptr};                ///< the limit of the event that was allowed last, if it has one
  std::map<const std::size_t*, std::size_t> taken_;  ///< by limit
  std::size_t probes_{0};
};

}  // namespace waybill
