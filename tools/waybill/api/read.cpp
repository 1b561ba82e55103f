// Questions: they change nothing, and cost little on a table of any size.

#include <limits>
#include <nlohmann/json.hpp>

#include "../store_counts.hpp"
#include "api.hpp"
#include "api_description.hpp"
#include "parameters.hpp"
#include "waybill/codec.hpp"
#include "waybill/error.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill::cli::api {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::chrono::seconds kPatience{5};  // with the first count after the start
constexpr std::chrono::days kDays{30};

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

HttpResponse show(const Context& context, const Call& call) {
  check_names(call.request.query, {});
  std::vector<Attempt> attempts;
  const auto event = context.stores.use([&](IEventRepository& store) {
    auto found = store.find(call.arguments.front());
    if (found) attempts = store.attempts(found->id);
    return found;
  });
  if (!event) return error_response(404, "no_such_event", "there is no event with this number");
  std::string body = event_json(context, *event, true);
  body.back() = ',';  // was the closing brace; the payload stays as it was written
  return json_response(body + R"("attempts":)" + attempts_json(attempts) + '}');
}

HttpResponse list(const Context& context, const Call& call) {
  const Fields& query = call.request.query;
  check_names(query, {"limit", "newest", "after", "payload"}, true);
  const std::size_t limit = read_number(query, "limit", {1, 1000, 100});
  const bool payload = read_flag(query, "payload");
  Page page{limit + 1, read_flag(query, "newest"), std::nullopt};  // one more tells whether there are more
  if (read_text(query, "after"))
    page.after_id =
        static_cast<std::int64_t>(read_number(query, "after", {0, std::numeric_limits<std::size_t>::max(), 0}));
  const EventFilter filter = read_filter(query, context);
  auto events = context.stores.use([&](IEventRepository& store) { return store.query(filter, page); });
  const bool more = events.size() > limit;
  if (more) events.pop_back();
  std::string body = R"({"events":[)";
  for (Event& event : events) {
    if (&event != &events.front()) body += ',';
    body += event_json(context, std::move(event), payload);
  }
  body +=
      R"(],"next":)" + (more ? '"' + std::to_string(static_cast<std::uint64_t>(events.back().id)) + '"' : "null") + '}';
  return json_response(std::move(body));
}

HttpResponse stats(const Context& context, const Call& call) {
  check_names(call.request.query, {});
  const auto figures = context.figures.latest(kPatience);
  if (figures == nullptr) {
    const std::string problem = context.figures.problem();
    throw StorageError(ErrorCode::busy, problem.empty() ? "the events are being counted for the first time" : problem);
  }
  const auto routes = context.stores.use([](IEventRepository& store) { return saved_routes(store); });
  Json object = to_json(
      count_store(figures->stats, figures->time, routes.value_or(std::vector<RouteState>{}), figures->by_channel));
  object["counted_at"] = format_time(figures->time);
  return json_response(object.dump(-1, ' ', false, Json::error_handler_t::replace));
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
  return json_response(Json{
      {"name", call.caller.name},
      {"role", to_string(call.caller.role)},
      {"payloads", context.payloads},
      {"table", context.table.empty() ? Json{} : Json(context.table)},
      {"version",
       WAYBILL_VERSION}}.dump(-1, ' ', false, Json::error_handler_t::replace));
}

HttpResponse description(const Context&, const Call&) { return json_response(std::string{embedded::openapi_json}); }

constexpr auto kReadEndpoints = std::to_array<Endpoint>({
    {"GET", "/api/v1/events", Role::read, list},
    {"GET", "/api/v1/events/{event_no}", Role::read, show},
    {"GET", "/api/v1/stats", Role::read, stats},
    {"GET", "/api/v1/timeline", Role::read, timeline},
    {"GET", "/api/v1/session", Role::read, session},
    {"GET", "/api/v1/openapi.json", std::nullopt, description},
});

}  // namespace

std::span<const Endpoint> read_endpoints() { return kReadEndpoints; }

}  // namespace waybill::cli::api
