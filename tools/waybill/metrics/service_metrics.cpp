// Writes the Prometheus metrics of relays, routes and sources. They have two origins: `own` is the live status of the
// relay in this process, if there is one, and `figures` is the last background count of the store, or null before the
// first. Where both know a route or a source, the live status is used.

#include "metrics/service_metrics.hpp"

#include <algorithm>
#include <functional>

#include "core/internal/relay_list.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/wording.hpp"

namespace waybill::server {
namespace {

using MergePolicy = MetricsPage::Combine;
constexpr MetricsPage::Type kGauge = MetricsPage::Type::gauge;

template <class Status, class Value>
void write_sample_for_each(MetricsPage& page, const std::vector<Status>& all, std::string_view label,
                           const Value& value_of) {
  for (const Status& one : all) page.sample(static_cast<double>(std::invoke(value_of, one)), {{label, one.name}});
}

/// Describes the routes as relays have saved them in the store, for a process that runs none itself. A pause with
/// `down_since` is one that Waybill has made after a long outage, so that route counts as down and as auto-paused.
std::vector<RouteStatus> stored_routes(const Figures& figures) {
  std::vector<RouteStatus> routes;
  for (const RouteState& route : figures.routes) {
    const bool stays_down = route.paused && route.paused->down_since;
    routes.push_back({route.name, route.pattern, !route.destination.down_since && !stays_down,
                      route.paused && !stays_down, stays_down, route.destination.endpoints_paused,
                      route.destination.failing_since.has_value(), route.destination.limits});
  }
  return routes;
}

/// Describes this process's sources as they are now, and those of other processes as the store has them.
std::vector<SourceState> all_sources(const std::vector<SourceStatus>& own, const Figures* figures, Timestamp now) {
  std::vector<SourceState> sources;
  sources.reserve(own.size());
  for (const SourceStatus& one : own) sources.push_back(state_of(one, now));
  if (figures == nullptr) return sources;
  for (const SourceState& stored : figures->health.sources)
    if (std::none_of(own.begin(), own.end(), [&](const SourceStatus& one) { return one.name == stored.name; }))
      sources.push_back(stored);
  return sources;
}

void write_routes(const std::vector<RouteStatus>& routes, const Figures* figures, MetricsPage& page) {
  if (routes.empty()) return;
  const auto gauge = [&](std::string_view name, auto member, MergePolicy merge_policy, std::string_view help) {
    write_sample_for_each(page.metric(name, kGauge, help, merge_policy), routes, "route", member);
  };
  gauge("waybill_destination_up", &RouteStatus::up, MergePolicy::least,
        "It is 0 while a route's destination is down, and otherwise 1.");
  gauge("waybill_destination_failing", &RouteStatus::failing, MergePolicy::max,
        "It is 1 once three different events in a row have failed at a route, until a delivery succeeds.");
  gauge("waybill_destination_paused", &RouteStatus::paused, MergePolicy::max,
        "It is 1 while an operator has paused a route.");
  gauge("waybill_destination_auto_paused", &RouteStatus::auto_paused, MergePolicy::max,
        "It is 1 while a route is paused because its destination has been down for the time set in pause_after.");
  gauge("waybill_endpoints_paused", &RouteStatus::endpoints_paused, MergePolicy::sum,
        "This many of a route's endpoints are paused because they are down.");
  page.metric("waybill_destination_limit", kGauge,
              "The relay has lowered a route's or an endpoint's load to this: deliveries a second for the reason "
              "overloaded, and otherwise deliveries at once.",
              MergePolicy::least);
  for (const RouteStatus& route : routes)
    for (const EndpointLimit& one : route.limits)
      page.sample(static_cast<double>(one.value),
                  {{"route", route.name}, {"endpoint", one.endpoint}, {"reason", one.reason}});
  if (figures == nullptr) return;
  const std::vector<std::uint64_t> counts = count_by_route(figures->by_channel, filter_of(routes));
  page.metric("waybill_route_backlog_events", kGauge, "This many events of the backlog belong to a route.");
  for (std::size_t at = 0; at < routes.size(); ++at)
    page.sample(static_cast<double>(counts[at]), {{"route", routes[at].name}});
  page.metric("waybill_unroutable_events", kGauge, "This many events of the backlog match no route.")
      .sample(static_cast<double>(counts.back()));
}

void write_source_states(const std::vector<SourceState>& sources, Timestamp now, MetricsPage& page) {
  if (sources.empty()) return;
  using enum SourceState::Status;
  page.metric("waybill_source_up", kGauge,
              "It is 0 while some or all of a source's messages can't be fetched, or no process reads the source.",
              MergePolicy::least);
  write_sample_for_each(page, sources, "source",
                        [&](const SourceState& one) { return one.status == lagging || !one.is_fault(now); });
  page.metric("waybill_source_standby", kGauge,
              "It is 1 while a source is on standby because another relay is reading the same database log.",
              MergePolicy::least);
  write_sample_for_each(page, sources, "source", [](const SourceState& one) { return one.status == standby; });
  page.metric("waybill_source_lag_seconds", kGauge,
              "Reading a source has fallen this far behind. It is 0 while reading keeps up.", MergePolicy::max);
  write_sample_for_each(page, sources, "source",
                        [&](const SourceState& one) { return in_seconds(age_of(one.since.value_or(now), now)); });
  const auto if_known = [&](std::string_view name, std::optional<std::uint64_t> SourceState::*member,
                            std::string_view help) {
    page.metric(name, kGauge, help, MergePolicy::max);
    for (const SourceState& source : sources)
      if (const auto& value = source.*member) page.sample(static_cast<double>(*value), {{"source", source.name}});
  };
  if_known("waybill_source_lag_messages", &SourceState::lag,
           "A source has this many messages still to read, if its broker reports that.");
  if_known("waybill_source_lag_bytes", &SourceState::lag_bytes,
           "A source has this much of its database's log still to read.");
  if_known("waybill_source_held_bytes", &SourceState::held_bytes,
           "PostgreSQL keeps this much WAL for a source's replication slot.");
}

void write_source_counters(const std::vector<SourceStatus>& sources, MetricsPage& page) {
  if (sources.empty()) return;
  const auto counter = [&](std::string_view name, auto member, std::string_view help) {
    write_sample_for_each(page.metric(name, MetricsPage::Type::counter, help), sources, "source", member);
  };
  counter("waybill_source_events_total", &SourceStatus::taken, "A source has taken in this many new events.");
  counter("waybill_source_duplicates_total", &SourceStatus::repeated,
          "A source has dropped this many events as duplicates.");
  counter("waybill_source_unreadable_total", &SourceStatus::dead,
          "This many messages could not be read as events, and were stored as dead events.");
}

void write_local_relay_metrics(const StoreStatus& own, const Figures* figures, MetricsPage& page) {
  if (own.routes.empty()) return;
  page.metric("waybill_relay_ready", kGauge,
              "It is 1 while this relay can do its work, as its readiness check /readyz reports.")
      .sample(own.problem.empty() ? 1 : 0);
  page.metric("waybill_relay_last_step_age_seconds", kGauge, "The slowest worker ended its last round this long ago.")
      .sample(in_seconds(own.since_last_step));
  for (const RouteStatus& route : own.routes) Metrics::write_initial_zero_counters(page, route.name);
  if (figures == nullptr) return;
  for (const SubscriptionStats& one : figures->subscriptions)
    Metrics::write_initial_zero_counters(page, "subscription:" + one.subscription.name);
}

}  // namespace

void write_service_metrics(const StoreStatus& own, const Figures* figures, MetricsPage& page) {
  write_local_relay_metrics(own, figures, page);
  write_routes(own.routes.empty() && figures != nullptr ? stored_routes(*figures) : own.routes, figures, page);
  if (figures != nullptr && figures->relays) {
    const std::vector<ListedRelay>& relays = *figures->relays;
    page.metric("waybill_relays_running", kGauge, "The store lists this many running relays, as `waybill who` does.")
        .sample(static_cast<double>(std::count_if(relays.begin(), relays.end(), std::mem_fn(&ListedRelay::delivers))));
  }
  const Timestamp now = figures != nullptr ? figures->time : Timestamp{};
  write_source_states(all_sources(own.sources, figures, now), now, page);
  write_source_counters(own.sources, page);
}

}  // namespace waybill::server
