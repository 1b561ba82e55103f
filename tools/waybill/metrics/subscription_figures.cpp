#include "metrics/subscription_figures.hpp"

#include <algorithm>

#include "waybill/subscriptions.hpp"

namespace waybill::server {

bool shows_subscriptions(IEventRepository& store) {
  try {
    return Subscriptions{store}.any();
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::denied) throw;
    return false;
  }
}

std::vector<SubscriptionStats> count_subscriptions(IEventRepository& store) {
  return shows_subscriptions(store) ? Subscriptions{store}.stats() : std::vector<SubscriptionStats>{};
}

void write_subscriptions(const std::vector<SubscriptionStats>& all, Timestamp time, MetricsPage& page) {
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
  page.metric("waybill_subscription_deliveries", MetricsPage::Type::gauge, "Unfinished deliveries, by state.");
  counts("state", {{"waiting", &SubscriptionStats::waiting},
                   {"retrying", &SubscriptionStats::retrying},
                   {"dead", &SubscriptionStats::dead}});
  page.metric("waybill_subscription_finished_total", MetricsPage::Type::counter,
              "Finished deliveries since the subscription was made, by outcome.");
  counts("outcome", {{"delivered", &SubscriptionStats::delivered},
                     {"cancelled", &SubscriptionStats::cancelled},
                     {"expired", &SubscriptionStats::expired},
                     {"lost", &SubscriptionStats::lost}});
  gauge("waybill_subscription_backlog_age_seconds", "Age of the oldest delivery that waits or is retried; else 0.",
        [time](const SubscriptionStats& one) {
          return std::max(0.0, std::chrono::duration<double>(time - one.oldest.value_or(time)).count());
        });
  gauge("waybill_subscription_up", "0 while its destination is down, as its last relay has noted it.",
        [](const SubscriptionStats& one) { return one.down_since || one.outage ? 0 : 1; });
  gauge("waybill_subscription_paused", "1 while somebody has paused it.",
        [](const SubscriptionStats& one) { return one.subscription.paused ? 1 : 0; });
  gauge("waybill_subscription_auto_paused", "1 while it is paused because of its pause_after.",
        [](const SubscriptionStats& one) { return one.outage ? 1 : 0; });
}

}  // namespace waybill::server
