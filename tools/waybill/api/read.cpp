// Questions: they change nothing, and cost little on a table of any size.

#include <algorithm>
#include <limits>
#include <nlohmann/json.hpp>
#include <set>

#include "api.hpp"
#include "api_description.hpp"
#include "core/internal/wording.hpp"
#include "features/health/health_report.hpp"
#include "features/subscriptions/report.hpp"
#include "output/page_size.hpp"
#include "output/route_json.hpp"
#include "parameters.hpp"
#include "waybill/codec.hpp"
#include "waybill/detail/byte_budget.hpp"
#include "waybill/error.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill/limits.hpp"
#include "waybill/version.hpp"
#include "waybill/write_once.hpp"

namespace waybill::cli::api {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::chrono::seconds kPatience{5};  // with the first count after the start
constexpr std::chrono::days kDays{30};
constexpr std::size_t kPageBytes = 4 << 20;  // the event that reaches it is the last of its page
constexpr std::size_t kRowsAtOnce = 128;     // without payloads, but each may have 64 KiB of headers

std::string event_json(const Context& context, Event event, bool payload) {
  if (!context.payloads) event.event_headers.reset();
  return to_json(event, payload && context.payloads);
}

std::string attempts_json(const std::vector<Attempt>& attempts) {
  Json list = Json::array();
  for (const Attempt& attempt : attempts)
    list.push_back({{"time", format_time(attempt.time)},
                    {"outcome", to_string(attempt.outcome)},
                    {"route", attempt.route},
                    {"took_ms", std::chrono::duration_cast<std::chrono::milliseconds>(attempt.took).count()},
                    {"reason", attempt.reason}});
  return list.dump(-1, ' ', false, Json::error_handler_t::replace);
}

HttpResponse show_event(const Context& context, const std::string& event_no) {
  std::vector<Attempt> attempts;
  EventDeliveries deliveries;
  std::optional<waybill::Handover> handover;
  bool is_late = false;
  std::vector<Problem> reasons;
  const auto figures = context.figures.latest();
  const auto event = context.stores.use([&](IEventRepository& store) {
    auto found = store.find(event_no);
    if (!found) return found;
    attempts = store.attempts(found->id);
    handover = handover_of(store, *found);
    is_late = is_cancelled_too_late(store, *found);
    reasons = explain_event(store, *found, figures != nullptr ? &figures->findings : nullptr);
    deliveries = deliveries_of_event(store, *found);
    return found;
  });
  if (!event) return error_response(404, "no_such_event", "there is no event with this number");
  std::string body = event_json(context, *event, true);
  add_deliveries(deliveries, reasons, body);
  if (handover) add_handover(*event, *handover, body);
  add_reasons(reasons, body);
  body.back() = ',';  // was the closing brace; the payload stays as it was written
  if (is_late) body += R"("cancelled_too_late":true,)";
  body += context.stores.use(is_relay_listed) ? R"("relay_listed":true,)" : R"("relay_listed":false,)";
  return json_response(body + R"("attempts":)" + attempts_json(attempts) + '}');
}

HttpResponse show(const Context& context, const Call& call) {
  check_names(call.request.query, {});
  return show_event(context, call.arguments.front());
}

/// For numbers that clients don't leave alone in a path: `.` and `..`.
HttpResponse show_by_query(const Context& context, const Call& call) {
  check_names(call.request.query, {"event_no"});
  const auto event_no = read_text(call.request.query, "event_no");
  if (!event_no) throw ConfigError("parameter event_no: say the event's number");
  return show_event(context, *event_no);
}

/// Reads the payloads of the first events, as many as fit on a page, and returns how many those are. An event that has
/// left the table meanwhile is added to `gone`.
std::size_t fetch_payloads(IEventRepository& store, std::span<Event> events, bool newest_first,
                           std::set<std::int64_t>& gone) {
  EventFilter filter;
  filter.ids.emplace();
  for (const Event& event : events) filter.ids->push_back(event.id);
  const Page page{events.size(), newest_first, std::nullopt, true, kPageBytes / 4};
  std::vector<Event> whole = store.query(filter, page);
  const bool has_all = !is_full(page, whole);
  std::size_t count = 0;
  for (auto next = whole.begin(); count < events.size() && (has_all || next != whole.end()); ++count)
    if (next != whole.end() && next->id == events[count].id)
      events[count].event_payload = std::move(next++->event_payload);
    else
      gone.insert(events[count].id);
  return count;
}

/// Nobody knows how large payloads are before they are read, so they are read apart from the search.
std::string page_json(const Context& context, IEventRepository& store, const Search& search, const Page& wanted) {
  std::string body = R"({"events":[)";
  std::size_t count = 0;
  Page part{0, wanted.newest_first, wanted.after_id, false};
  const auto ended = [&] {
    if (!part.after_id) return std::move(body) + R"(],"next":null})";
    return std::move(body) + R"(],"next":")" + std::to_string(static_cast<std::uint64_t>(*part.after_id)) + "\"}";
  };
  for (std::size_t rows = wanted.payloads ? kFirstEventsWithPayloads : kRowsAtOnce;;) {
    part.limit = std::min(rows, wanted.limit - count + 1);  // one more tells whether there are more
    FoundEvents found = find_events(store, search, part);
    std::set<std::int64_t> gone;
    for (std::size_t at = 0, fetched = 0; at < found.events.size(); ++at) {
      if (count == wanted.limit || body.size() >= kPageBytes) return ended();
      if (wanted.payloads && at == fetched)
        fetched += fetch_payloads(store, std::span(found.events).subspan(at), wanted.newest_first, gone);
      const Event& event = found.events[at];
      part.after_id = event.id;
      if (gone.contains(event.id)) continue;
      if (count++ > 0) body += ',';
      body += event_json(context, event, wanted.payloads);
      add_found_deliveries(found, event, body);
    }
    part.after_id = found.next;
    if (found.events.size() < part.limit) return ended();
    if (wanted.payloads) rows = std::min(next_events_with_payloads(found.events, kPageBytes), kRowsAtOnce);
  }
}

HttpResponse list(const Context& context, const Call& call) {
  const Fields& query = call.request.query;
  check_names(query, {"limit", "newest", "after", "payload"}, true);
  const std::size_t limit = read_number(query, "limit", {1, 1000, 100});
  const bool payload = read_flag(query, "payload");
  Page page{limit, read_flag(query, "newest"), std::nullopt, payload && context.payloads};
  if (read_text(query, "after"))
    page.after_id =
        static_cast<std::int64_t>(read_number(query, "after", {0, std::numeric_limits<std::size_t>::max(), 0}));
  Search search = read_search(query, context);
  search.with_deliveries = true;
  return json_response(
      context.stores.use([&](IEventRepository& store) { return page_json(context, store, search, page); }));
}

server::Load load_of_list(const HttpRequest& request) {
  if (read_text(request.query, "payload") == "true") return {"lists with payloads", kPageBytes};
  return {"lists", kPageBytes / 4};
}

server::Load load_of_event(const HttpRequest&) { return {"events", Limits{}.max_payload_bytes}; }

std::shared_ptr<const server::Figures> latest_figures(const Context& context) {
  auto figures = context.figures.latest(kPatience);
  if (figures == nullptr) {
    const std::string problem = context.figures.problem();
    throw StorageError(ErrorCode::busy, problem.empty() ? "the events are being counted for the first time" : problem);
  }
  return figures;
}

Json verdict_json(const HealthVerdict& verdict) {
  Json object{{"delivery", to_string(verdict.delivery)}, {"summary", verdict.summary()}, {"causes", Json::array()}};
  for (const HealthMeasure& one : verdict.measures)
    if (one.level != HealthLevel::ok) object["causes"].push_back(one.name);
  if (!verdict.is_ready()) object["obstacle"] = verdict.obstacle;
  return object;
}

HttpResponse stats(const Context& context, const Call& call) {
  check_names(call.request.query, {});
  const auto figures = latest_figures(context);
  HealthFacts facts = static_cast<const HealthFacts&>(*figures);
  // The counts may be minutes old, but the state of destinations is cheap to read anew.
  facts.health = context.stores.use([&](IEventRepository& store) {
    facts.read_at = store.now();
    renew_subscriptions(store, facts);
    return read_health(store, facts, {}, context.figures.expected_sources());
  });
  Json object = stats_json(facts, facts.health, figures->losses);
  object["verdict"] = verdict_json(context.figures.judge(facts));
  object["counted_at"] = format_time(figures->time);
  if (const auto oldest = facts.backlog.oldest)
    object["backlog_age_s"] = age_of(*oldest, facts.time) / std::chrono::seconds{1};
  if (const std::string problem = context.figures.problem(); !problem.empty()) object["count_error"] = problem;
  return object_response(object);
}

void add_activity(const DestinationActivity& activity, Json& object) {
  object["delivered_per_minute"] = activity.delivered_per_minute;
  Json& causes = object["causes"] = Json::array();
  for (const FailureCause& one : activity.causes)
    causes.push_back({{"cause", one.cause}, {"events", one.events}, {"last", format_time(one.last)}});
  Json& attempts = object["attempts"] = Json::array();
  for (const RecentAttempt& one : activity.attempts)
    attempts.push_back({{"time", format_time(one.time)},
                        {"outcome", to_string(one.result)},
                        {"took_ms", one.took / std::chrono::milliseconds{1}},
                        {"answer", one.answer},
                        {"event_no", one.event_no.empty() ? Json() : Json(one.event_no)},
                        {"events", one.events}});
}

HttpResponse destination(const Context& context, const Call& call) {
  const Fields& query = call.request.query;
  check_names(query, {"route", "subscription"});
  if (query.size() != 1) throw ConfigError("give either the parameter route, with its pattern, or subscription");
  const bool is_subscription = query.front().first == "subscription";
  const std::string& key = query.front().second;
  const auto figures = latest_figures(context);
  return context.stores.use([&](IEventRepository& store) {
    StoreCounts counts = static_cast<const StoreCounts&>(*figures);
    if (is_subscription) renew_subscriptions(store, counts);
    const StoreHealth health = read_health(store, counts);
    for (const DestinationHealth& one : is_subscription ? health.subscriptions : health.routes) {
      if (one.key != key && one.label != key) continue;
      Json object = route_health_json(one);
      if (is_subscription) {
        object.erase("route");
        object.erase("pattern");
        object["subscription"] = one.name;
      }
      object["reasons"] = problems_json(explain_destination(health, one));
      add_activity(read_activity(store, one), object);
      object["counted_at"] = format_time(figures->time);
      return object_response(object);
    }
    return error_response(404, "no_such_destination", "there is no such route or subscription");
  });
}

Json point(Timestamp time, std::uint64_t accepted, std::uint64_t delivered, std::uint64_t failed) {
  return {{"time", format_time(time)}, {"accepted", accepted}, {"delivered", delivered}, {"failed", failed}};
}

/// By the day of creation, as of the last rollup.
Json days(const Context& context) {
  const auto counts = context.stores.use([](IEventRepository& store) {
    DailyStatsRequest request;
    request.from = day_of(store.now()) - kDays + std::chrono::days{1};
    return store.daily_stats(request);
  });
  Json points = Json::array();
  for (std::size_t at = 0; at < counts.size();) {
    const Day day = counts[at].day;
    std::uint64_t accepted = 0;
    std::array<std::uint64_t, kAllStatuses.size()> by_status{};
    for (; at < counts.size() && counts[at].day == day; ++at) {
      accepted += counts[at].count;
      by_status[static_cast<std::size_t>(counts[at].status)] += counts[at].count;
    }
    points.push_back(point(day, accepted, by_status[static_cast<std::size_t>(Status::succeeded)],
                           by_status[static_cast<std::size_t>(Status::failed)]));
  }
  return points;
}

HttpResponse timeline(const Context& context, const Call& call) {
  check_names(call.request.query, {"by"});
  const std::string by = read_text(call.request.query, "by").value_or("minute");
  if (by != "minute" && by != "hour" && by != "day")
    throw ConfigError("parameter by: is minute, hour or day, not '" + by + "'");
  Json points = Json::array();
  if (by == "day") {
    points = days(context);
  } else {
    const bool hours = by == "hour";
    for (const auto& one : context.figures.activity(std::chrono::minutes{hours ? 60 : 1}, hours ? 48 : 120))
      points.push_back(point(one.begin, one.accepted, one.delivered, one.failed));
  }
  return json_response(Json{{"by", by}, {"points", std::move(points)}}.dump());
}

HttpResponse session(const Context& context, const Call& call) {
  check_names(call.request.query, {});
  Json roles = Json::array();
  for (const Role role : server::kRoles)
    if (call.caller.may(role)) roles.push_back(to_string(role));
  return json_response(Json{
      {"name", call.caller.name},
      {"role", to_string(call.caller.main_role())},
      {"roles", std::move(roles)},
      {"manages", subscription_endpoints().empty() ? Json{} : Json(call.caller.may(Role::manage))},
      {"payloads", context.payloads},
      {"store", context.store},
      {"table", context.table.empty() ? Json{} : Json(context.table)},
      {"version",
       WAYBILL_VERSION}}.dump(-1, ' ', false, Json::error_handler_t::replace));
}

HttpResponse description(const Context&, const Call&) { return json_response(std::string{embedded::openapi_json}); }

constexpr auto kReadEndpoints = std::to_array<Endpoint>({
    {"GET", "/api/v1/events", Role::read, list, nullptr, load_of_list},
    {"GET", "/api/v1/events/{event_no}", Role::read, show, nullptr, load_of_event},
    {"GET", "/api/v1/event", Role::read, show_by_query, nullptr, load_of_event},
    {"GET", "/api/v1/stats", Role::read, stats},
    {"GET", "/api/v1/destination", Role::read, destination},
    {"GET", "/api/v1/timeline", Role::read, timeline},
    {"GET", "/api/v1/session", Role::read, session},
    {"GET", "/api/v1/openapi.json", std::nullopt, description},
});

}  // namespace

std::span<const Endpoint> read_endpoints() { return kReadEndpoints; }

}  // namespace waybill::cli::api
