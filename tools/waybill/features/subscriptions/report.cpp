// Prints subscriptions and their deliveries as text and as JSON, without their secrets.
//
// A delivery is the state of one event for one subscription. The `reasons` that several functions take explain why an
// event or its deliveries wait. The lists of subscriptions in StoreCounts and in StoreHealth have the same order.

#include "features/subscriptions/report.hpp"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>

#include "core/internal/quoting.hpp"
#include "features/health/health_report.hpp"
#include "features/subscriptions/fields.hpp"
#include "output/route_json.hpp"
#include "output/text.hpp"
#include "waybill/admin.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::cli {
namespace {

using ReportJson = nlohmann::ordered_json;

ReportJson json_string_or_null(const std::string& text) { return text.empty() ? ReportJson() : ReportJson(text); }

ReportJson subscription_stats_json(const SubscriptionStats& one, Timestamp now) {
  return {{"created", format_time(one.created)},
          {"waiting", one.waiting},
          {"retrying", one.retrying},
          {"scheduled", one.scheduled},
          {"dead", one.dead},
          {"oldest_age_s", one.oldest ? ReportJson(age_of(*one.oldest, now) / std::chrono::seconds{1}) : ReportJson()},
          {"delivered", one.delivered},
          {"cancelled", one.cancelled},
          {"expired", one.expired},
          {"lost", one.lost},
          {"last_delivery", time_or_null(one.last_delivery)},
          {"down_since", time_or_null(one.down_since)},
          {"failing_since", time_or_null(one.failing_since)},
          {"failing_endpoint", json_string_or_null(one.failing_since ? one.failing_endpoint : "")},
          {"endpoints_paused", one.endpoints_paused},
          {"limits", limits_json(one.limits)},
          {"success_percent", one.success_percent ? ReportJson(*one.success_percent) : ReportJson()},
          {"last_error", json_string_or_null(one.last_error)},
          {"last_error_time", time_or_null(one.last_error_time)},
          {"served_by", json_string_or_null(one.served_by)}};
}

std::vector<DestinationHealth> health_of(const std::vector<SubscriptionStats>& all, IEventRepository& store) {
  return read_health(store, {.subscriptions = all}).subscriptions;
}

/// Joins a list with commas, and returns an empty text for null.
std::string field_as_plain_text(const ReportJson& value) {
  if (value.is_null()) return {};
  if (value.is_primitive()) return value.is_string() ? value.get<std::string>() : value.dump();
  std::string text;
  for (const ReportJson& one : value) text += (text.empty() ? "" : ",") + one.get<std::string>();
  return text;
}

std::string filter_text(const Subscription& subscription) {
  const ReportJson fields = subscription_fields(subscription, false);
  std::string text;
  for (const char* key : {"channel", "topic", "type", "aggregate_type", "where"})
    if (!fields[key].empty())
      text.append(text.empty() ? "" : "; ").append(key) += " " + field_as_plain_text(fields[key]);
  return text.empty() ? "all events" : text;
}

std::map<std::string, std::vector<Problem>> reasons_by_subscription(const std::vector<Problem>& reasons) {
  std::map<std::string, std::vector<Problem>> by_name;
  for (const Problem& one : reasons)
    if (one.destination && one.destination->is_subscription) by_name[one.destination->key].push_back(one);
  return by_name;
}

/// Returns why the destination is down, or an empty text if it is up or the delivery does not wait for it.
std::string destination_down_reason(const std::vector<Problem>& reasons) {
  for (const Problem& one : reasons) {
    if (!one.destination || (one.kind != Problem::Kind::down && one.kind != Problem::Kind::paused)) continue;
    const DestinationHealth& to = *one.destination;
    if (to.paused && to.paused->down_since)
      return to.state.last_error + "; paused since " + format_short(to.paused->since);
    if (to.state.down_since) return to.state.last_error;
  }
  return {};
}

std::string delivery_status_text(const Delivery& delivery, const std::vector<Problem>& reasons) {
  const std::string why = delivery.reason.empty() ? "" : " (" + delivery.reason + ")";
  if (delivery.state == Delivery::State::delivered)
    return delivery.last_try ? "at " + format_short(*delivery.last_try) : "";
  if (delivery.state == Delivery::State::cancelled) return "given up" + why;
  if (delivery.state == Delivery::State::expired) return "it waited longer than the subscription's max_age" + why;
  return joined_details(reasons) + (delivery.last_try ? "; last tried at " + format_short(*delivery.last_try) : "") +
         why;
}

ReportJson attempt_history_json(const std::vector<DeliveryAttempt>& history) {
  ReportJson list = ReportJson::array();
  for (const DeliveryAttempt& attempt : history) {
    const std::optional<int> status = attempt.http_status();
    list.push_back({{"time", format_time(attempt.time)},
                    {"outcome", to_string(attempt.result)},
                    {"status", status ? ReportJson(*status) : ReportJson()},
                    {"took_ms", attempt.took / std::chrono::milliseconds{1}},
                    {"answer", json_string_or_null(attempt.answer)}});
  }
  return list;
}

void print_history(const std::vector<DeliveryAttempt>& history) {
  if (history.empty()) return;
  print_line("");
  Table table{{{"SUBSCRIPTION", 0}, {"ATTEMPT", 0}, {"OUTCOME", 0}, {"TOOK", 0, true}, {"ANSWER", 0}}};
  for (const DeliveryAttempt& attempt : history)
    table.add({attempt.subscription, format_short(attempt.time), std::string{to_string(attempt.result)},
               std::to_string(attempt.took / std::chrono::milliseconds{1}) + "ms", attempt.answer});
  table.print();
}

}  // namespace

EventDeliveries deliveries_of_event(IEventRepository& store, const Event& event) {
  if (!has_readable_subscriptions(store)) return {};
  return {Subscriptions{store}.deliveries_of(event), Subscriptions{store}.history_of(event)};
}

std::optional<std::size_t> expire_deliveries(IEventRepository& store) {
  return has_readable_subscriptions(store) ? std::optional{Subscriptions{store}.expire()} : std::nullopt;
}

nlohmann::ordered_json subscription_json(const Subscription& subscription, const SubscriptionStats* figures,
                                         Timestamp now, bool is_for_manager) {
  ReportJson object = subscription_fields(subscription, is_for_manager);
  object["configured"] = subscription.configured;
  object["signed"] = !subscription.secret.empty();
  const bool overlaps = !subscription.old_secret.empty() && subscription.old_secret_until > now;
  object["old_secret_until"] = overlaps ? time_or_null(subscription.old_secret_until) : ReportJson();
  // A pause may come from an operator or from a long outage, and destination_of() considers both.
  const SubscriptionStats known{.subscription = subscription,
                                .outage = figures != nullptr ? figures->outage : std::nullopt};
  object["paused"] = pause_json(destination_of(known).paused);
  object["figures"] = figures != nullptr ? subscription_stats_json(*figures, now) : ReportJson();
  return object;
}

nlohmann::ordered_json subscription_counts_json(const StoreCounts& counts, const StoreHealth& health) {
  ReportJson list = ReportJson::array();
  for (const DestinationHealth& one : health.subscriptions)
    list.push_back({{"name", one.name},
                    {"paused", pause_json(one.paused)},
                    {"figures", subscription_stats_json(counts.subscriptions[list.size()], counts.time)},
                    {"status", to_string(one.status)}});
  return list;
}

void add_deliveries(const EventDeliveries& known, const std::vector<Problem>& reasons, std::string& event_json) {
  if (known.deliveries.empty()) return;
  auto reasons_of = reasons_by_subscription(reasons);
  std::map<std::string, std::vector<DeliveryAttempt>> history_of;
  for (const DeliveryAttempt& attempt : known.history) history_of[attempt.subscription].push_back(attempt);
  ReportJson list = ReportJson::array();
  for (const Delivery& one : known.deliveries)
    list.push_back({{"subscription", one.subscription},
                    {"state", to_string(one.state)},
                    {"attempts", one.attempts},
                    {"last_try", time_or_null(one.last_try)},
                    {"next_try", time_or_null(one.next_try)},
                    {"reason", json_string_or_null(one.reason)},
                    {"paused", one.paused},
                    {"down", json_string_or_null(destination_down_reason(reasons_of[one.subscription]))},
                    {"history", attempt_history_json(history_of[one.subscription])}});
  // The event is a serialized JSON object. Reopen it at its closing brace to add the member.
  event_json.back() = ',';
  event_json += R"("deliveries":)" + list.dump(-1, ' ', false, ReportJson::error_handler_t::replace) + '}';
}

void print_subscriptions(const std::vector<SubscriptionStats>& all, IEventRepository& store) {
  Table table{{{"SUBSCRIPTION", 0},
               {"STATE"},
               {"BACKLOG", 0, true},
               {"DEAD", 0, true},
               {"DELIVERED", 0, true},
               {"WANTS"},
               {"TO", 100}}};
  const std::vector<DestinationHealth> health = health_of(all, store);
  for (std::size_t at = 0; at < all.size(); ++at) {
    const SubscriptionStats& one = all[at];
    const Subscription& subscription = one.subscription;
    std::string status{to_string(health[at].status)};
    if (health[at].status == DestinationHealth::Status::no_relay) status = status_text(health[at]);
    table.add({subscription.name, status, std::to_string(health[at].backlog), std::to_string(one.dead),
               std::to_string(one.delivered), filter_text(subscription),
               redacted_destination(subscription) + (subscription.configured ? " (configured)" : "")});
  }
  table.print();
}

void print_subscription(const SubscriptionStats& one, Timestamp now, IEventRepository& store) {
  ReportJson object = subscription_json(one.subscription, nullptr, now, true);
  object.erase("paused");
  object["state"] = status_text(health_of({one}, store).front());
  object.update(subscription_stats_json(one, now));
  object["limits"] = ReportJson::array();  // JSON has an object for each; people get the words of `stats`.
  for (const EndpointLimit& limit : one.limits)
    object["limits"].push_back((limit.endpoint.empty() ? "" : limit.endpoint + " ") + limit_text(limit));
  for (const auto& [key, value] : object.items()) {
    std::string line = key;
    line.resize(18, ' ');
    if (const std::string text = field_as_plain_text(value); !text.empty()) print_line(line + printable_line(text));
  }
}

void print_subscription_counts(const StoreCounts& counts, const StoreHealth& health) {
  if (counts.subscriptions.empty()) return;
  print_line("");
  std::vector<Column> columns{{"SUBSCRIPTION", 0}};
  for (const char* title : {"WAITING", "RETRYING", "DEAD", "OLDEST", "DELIVERED", "CANCELLED", "EXPIRED", "LOST"})
    columns.push_back({title, 0, true});
  const bool has_scheduled = totals_of(counts).scheduled > counts.backlog.scheduled;
  if (has_scheduled) columns.push_back({"SCHEDULED", 0, true});
  columns.insert(columns.end(), {{"DESTINATION", 100}, {"LAST ERROR", 0}, {"", 80}});
  Table table{std::move(columns)};
  for (std::size_t at = 0; at < counts.subscriptions.size(); ++at) {
    const SubscriptionStats& one = counts.subscriptions[at];
    std::vector<std::string> cells{one.subscription.name};
    for (const std::uint64_t count : {one.waiting, one.retrying, one.dead}) cells.push_back(std::to_string(count));
    cells.push_back(one.oldest ? format_age(age_of(*one.oldest, counts.time)) : "");
    for (const std::uint64_t count : {one.delivered, one.cancelled, one.expired, one.lost})
      cells.push_back(std::to_string(count));
    if (has_scheduled) cells.push_back(std::to_string(one.scheduled));
    cells.insert(cells.end(), {status_text(health.subscriptions[at]),
                               one.last_error_time ? format_short(*one.last_error_time) : "", one.last_error});
    table.add(std::move(cells));
  }
  table.print();
}

void print_deliveries(const EventDeliveries& known, const std::vector<Problem>& reasons, const Session& session) {
  if (known.deliveries.empty()) return;
  print_line("");
  Table table{{{"SUBSCRIPTION", 0}, {"DELIVERY", 0}, {"", 0}}};
  auto reasons_of = reasons_by_subscription(reasons);
  for (const Delivery& one : known.deliveries) {
    const std::vector<Problem>& own = reasons_of[one.subscription];
    table.add({one.subscription, std::string{to_string(one.state)}, delivery_status_text(one, own)});
    if (const std::string cures = advice_text(own, session); !cures.empty()) table.add({"", "", "-> " + cures});
  }
  table.print();
  print_history(known.history);
}

}  // namespace waybill::cli
