// Writes the Prometheus metrics of a store's subscriptions.

#include "metrics/subscription_figures.hpp"

#include <algorithm>

namespace waybill::server {

void write_subscription_metrics(const std::vector<SubscriptionStats>& all, Timestamp time, MetricsPage& page) {
  if (all.empty()) return;
  using Count = std::pair<std::string_view, std::uint64_t SubscriptionStats::*>;
  const auto counts = [&](std::string_view label, std::initializer_list<Count> kinds) {
    for (const SubscriptionStats& one : all)
      for (const auto& [kind, count] : kinds)
        page.sample(static_cast<double>(one.*count), {{"subscription", one.subscription.name}, {label, kind}});
  };
  const auto gauge = [&](std::string_view name, std::string_view help, const auto& value_of) {
    page.metric(name, MetricsPage::Type::gauge, help);
    for (const SubscriptionStats& one : all) page.sample(value_of(one), {{"subscription", one.subscription.name}});
  };
  page.metric("waybill_subscription_deliveries", MetricsPage::Type::gauge,
              "A subscription has this many deliveries that are waiting, retrying or dead.");
  counts("state", {{"waiting", &SubscriptionStats::waiting},
                   {"retrying", &SubscriptionStats::retrying},
                   {"dead", &SubscriptionStats::dead}});
  gauge("waybill_subscription_scheduled_deliveries",
        "This many of a subscription's deliveries wait for an event that was postponed after it was queued.",
        [](const SubscriptionStats& one) { return static_cast<double>(one.scheduled); });
  page.metric("waybill_subscription_finished_total", MetricsPage::Type::counter,
              "This many of a subscription's deliveries were delivered, cancelled, expired (older than its max_age), "
              "or lost because the event was deleted first.");
  counts("outcome", {{"delivered", &SubscriptionStats::delivered},
                     {"cancelled", &SubscriptionStats::cancelled},
                     {"expired", &SubscriptionStats::expired},
                     {"lost", &SubscriptionStats::lost}});
  gauge("waybill_subscription_backlog_age_seconds",
        "A subscription's oldest waiting or retrying delivery has this age, or 0 if there is none.",
        [time](const SubscriptionStats& one) { return std::max(0.0, in_seconds(time - one.oldest.value_or(time))); });
  gauge("waybill_subscription_up", "It is 0 while a subscription's destination is down, and otherwise 1.",
        [](const SubscriptionStats& one) { return one.down_since || one.outage ? 0 : 1; });
  gauge("waybill_subscription_endpoints_paused",
        "This many addresses or topics of a subscription's destination are down.",
        [](const SubscriptionStats& one) { return static_cast<double>(one.endpoints_paused); });
  page.metric("waybill_subscription_limit", MetricsPage::Type::gauge,
              "The relay has lowered a subscription's load to this: deliveries a second for the reason overloaded, and "
              "otherwise deliveries at once.");
  for (const SubscriptionStats& one : all)
    for (const EndpointLimit& limit : one.limits)
      page.sample(static_cast<double>(limit.value),
                  {{"subscription", one.subscription.name}, {"endpoint", limit.endpoint}, {"reason", limit.reason}});
  gauge("waybill_subscription_failing",
        "It is 1 once three different deliveries in a row to a subscription have failed, or fewer have "
        "for a minute, until one succeeds.",
        [](const SubscriptionStats& one) { return one.failing_since || (one.is_stalled && one.retrying > 0) ? 1 : 0; });
  gauge("waybill_subscription_paused", "It is 1 while an operator has paused a subscription.",
        [](const SubscriptionStats& one) { return one.subscription.paused ? 1 : 0; });
  gauge("waybill_subscription_auto_paused",
        "It is 1 while a subscription is paused because its destination has been down for the time set in pause_after.",
        [](const SubscriptionStats& one) { return one.outage ? 1 : 0; });
}

}  // namespace waybill::server
