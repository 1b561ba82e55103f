// Checks at startup that a destination's URL needs no field, such as `{topic}`, that the events for it never have. That
// can happen with an existing table that has no column for the field.
//
// FixedFields says what the table's mapping makes the same for all events. Each field is nullopt if it varies, "" if no
// event has it, and otherwise its constant value. The check builds a sample event with every field that is possible,
// and asks the transport whether it can form an address for that.

#include "service/address_check.hpp"

#include <algorithm>

#include "core/internal/addresses.hpp"

namespace waybill {
namespace {

/// Returns an event that has every field that one of these events can have.
Event event_with_all_possible_fields(const FixedFields& fixed) {
  const auto field = [](const std::optional<std::string>& value) {
    return value == "" ? std::nullopt : std::optional(value.value_or("any"));
  };
  Event event;
  event.event_no = event.aggregate_type = event.aggregate_id = event.event_type = event.event_source = "any";
  event.event_payload = "{}";
  event.topic = field(fixed.topic);
  event.routing_key = field(fixed.routing_key);
  return event;
}

/// Returns a pattern for those of its events that have the fixed fields, or nullopt if there can be none.
std::optional<RoutePattern> with_fixed_fields(RoutePattern pattern, const FixedFields& fixed) {
  for (const auto& [glob, value] :
       {std::pair(&pattern.channel, &fixed.publish_channel), std::pair(&pattern.topic, &fixed.topic)}) {
    if (*value && !glob_match(*glob, **value)) return std::nullopt;
    if (*value) *glob = **value;
  }
  return pattern;
}

void require_address(const StorePlan& plan, const std::string& what, const std::string& url, const FixedFields& fixed) {
  detail::require_address(what, fixed, [&](const Event& event) { plan.connectors.check_address(url, event); });
}

/// Checks each route that can get such events. A route gets none if its pattern contradicts the fixed fields, or if an
/// earlier route takes all that it would.
void require_route_url_fields(const StorePlan& plan, const FixedFields& fixed) {
  const std::vector<RouteOptions>& routes = plan.served.routes;
  for (auto route = routes.begin(); route != routes.end(); ++route) {
    const std::optional<RoutePattern> taken = with_fixed_fields(route->pattern, fixed);
    const auto takes_them = [&](const RouteOptions& earlier) { return earlier.pattern.covers(*taken); };
    if (taken && std::none_of(routes.begin(), route, takes_them))
      require_address(plan, "route " + route->name(), route->url, fixed);
  }
}

}  // namespace

void detail::require_address(const std::string& destination, const FixedFields& fixed,
                             const std::function<void(const Event&)>& check) {
  if (fixed.topic != "" && fixed.routing_key != "") return;
  try {
    check(event_with_all_possible_fields(fixed));
  } catch (const InvalidEvent& error) {
    throw ConfigError(destination + " can deliver no row of the table: " + error.what() +
                      ". Write {event_type} or a fixed name there, or give the field a column or a constant in the "
                      "table's mapping");
  }
}

void require_url_fields_present(const StorePlan& plan, const FixedFields& of_store) {
  if (!plan.connectors.check_address) return;
  require_route_url_fields(plan, of_store);
  for (const auto& [subscription, start] : plan.served.subscriptions)
    require_address(plan, "subscription '" + subscription.name + "'", subscription.to, of_store);
  for (const Source& source : plan.served.sources)
    if (const auto* mapped = source.target<MappedSource>()) require_route_url_fields(plan, mapped->fixed_fields);
}

}  // namespace waybill
