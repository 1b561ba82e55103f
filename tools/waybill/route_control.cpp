#include "route_control.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <thread>
#include <utility>

#include "json_note.hpp"
#include "text.hpp"

namespace waybill::cli {
namespace {

/// {PATTERN: {"tries": 2, "paused": {"since", "by", "reason"}}}. Tries are counted, not timed: no clock can hide one.
constexpr std::string_view kOrdersNote = "orders";
constexpr std::chrono::milliseconds kOrdersHold{200};  ///< so long a relay goes by what it has read
constexpr std::size_t kLongestPauseReason = 1000;

std::optional<RoutePause> pause_in(const nlohmann::json& order) {
  const nlohmann::json& pause = member_at(order, "paused");
  if (!pause.is_object()) return std::nullopt;
  return RoutePause{time_at(pause, "since").value_or(Timestamp{}), text_at(pause, "by"), text_at(pause, "reason")};
}

/// A pause outlives its route, and must not be out of reach then.
void add_paused_strays(const nlohmann::json& orders, std::vector<RouteState>& known) {
  for (const auto& order : orders.items()) {
    const auto is_it = [&](const RouteState& route) { return route.pattern.to_string() == order.key(); };
    if (pause_in(order.value()) && std::none_of(known.begin(), known.end(), is_it))
      known.push_back({RoutePattern::parse(order.key()), order.key()});
  }
}

bool goes_by(const RouteState& route, const std::string& text) {
  const std::string pattern = route.pattern.to_string();
  const std::string url = text.starts_with(pattern + "=") ? text.substr(pattern.size() + 1) : text;
  return text == pattern || text == route.pattern.channel + ":" + route.pattern.topic || text == route.name ||
         pattern + "=" + redact_url(url) == route.name;
}

std::vector<OrderedRoute> routes_meant(const std::vector<RouteState>& known, const RouteOrder& order) {
  if (known.empty()) throw ConfigError("no routes are known: no relay has run on this table, and none are configured");
  std::string patterns;
  for (const RouteState& route : known) patterns += (patterns.empty() ? "'" : ", '") + route.pattern.to_string() + "'";
  if (order.all != order.routes.empty()) throw ConfigError("which route? Say either all, or some of " + patterns);
  for (const std::string& text : order.routes)
    if (std::none_of(known.begin(), known.end(), [&](const RouteState& route) { return goes_by(route, text); }))
      throw ConfigError("no route '" + redact_url(text) + "'; there are " + patterns);
  std::vector<OrderedRoute> meant;
  for (const RouteState& route : known)
    if (order.all || std::any_of(order.routes.begin(), order.routes.end(),
                                 [&](const std::string& text) { return goes_by(route, text); }))
      meant.push_back({route});
  return meant;
}

void enter_order(const RouteOrder& order, Timestamp now, nlohmann::json& orders, OrderedRoute& one) {
  const std::string key = one.route.pattern.to_string();
  one.route.paused = pause_in(member_at(orders, key));
  one.changed = one.route.paused.has_value() == (order.kind == RouteOrder::Kind::resume);
  if (!one.changed) return;
  nlohmann::json& entry = object_at(orders, key);
  if (order.kind == RouteOrder::Kind::pause)
    entry["paused"] = {{"since", format_time(now)}, {"by", order.by}, {"reason", order.reason}};
  else  // who resumes a route does not want to wait for its breaker either
    entry = {{"tries", count_at(entry, "tries") + 1}};
  one.route.paused = pause_in(entry);
}

/// A database user who may not read the notes can deliver all the same; the route board warns of it.
nlohmann::json orders_if_allowed(IEventQueries& store) {
  try {
    return read_json_note(store, kOrdersNote);
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::denied && error.code() != ErrorCode::schema) throw;
    return nullptr;
  }
}

}  // namespace

std::string_view verb_of(RouteOrder::Kind kind) {
  if (kind == RouteOrder::Kind::pause) return "pause";
  return kind == RouteOrder::Kind::resume ? "resume" : "try";
}

std::vector<OrderedRoute> give_order(IEventRepository& store, std::vector<RouteState> known, const RouteOrder& order) {
  if (order.reason.size() > kLongestPauseReason)
    throw ConfigError("the reason has more than " + std::to_string(kLongestPauseReason) + " bytes");
  add_paused_strays(read_json_note(store, kOrdersNote), known);
  std::vector<OrderedRoute> routes = routes_meant(known, order);
  const Timestamp now = store.now();
  edit_json_note(store, kOrdersNote, [&](nlohmann::json& orders) {
    for (OrderedRoute& one : routes) enter_order(order, now, orders, one);
  });
  if (order.kind == RouteOrder::Kind::resume)
    for (OrderedRoute& one : routes)
      one.changed = resume_destination(store, Outage::key_of_route(one.route.pattern), order.by) || one.changed;
  if (order.kind == RouteOrder::Kind::pause) std::this_thread::sleep_for(kOrdersHold);
  return routes;
}

nlohmann::ordered_json to_json(const std::vector<OrderedRoute>& routes) {
  auto list = nlohmann::ordered_json::array();
  for (const OrderedRoute& one : routes)
    list.push_back({{"route", one.route.name},
                    {"pattern", one.route.pattern.to_string()},
                    {"changed", one.changed},
                    {"paused", pause_json(one.route.paused)}});
  return {{"changed", std::count_if(routes.begin(), routes.end(), [](const OrderedRoute& one) { return one.changed; })},
          {"routes", std::move(list)}};
}

RoutePause pause_of(const Outage& outage) {
  const Timestamp paused = outage.paused.value_or(outage.since);
  return {paused, "waybill",
          "after " + format_age(age_of(outage.since, paused)) + " down, probed every " +
              format_duration(outage.probe_interval) + " (" + outage.error + ")",
          outage.since};
}

void add_pauses(IEventQueries& store, std::vector<RouteState>& routes) {
  const nlohmann::json orders = read_json_note(store, kOrdersNote);
  const std::vector<Outage> outages = paused_destinations(store);
  for (RouteState& route : routes) {
    route.paused = pause_in(member_at(orders, route.pattern.to_string()));
    for (const Outage& outage : outages)
      if (!route.paused && outage.key == Outage::key_of_route(route.pattern)) route.paused = pause_of(outage);
  }
}

nlohmann::ordered_json pause_json(const std::optional<RoutePause>& pause) {
  if (!pause) return nullptr;
  nlohmann::ordered_json object{{"since", format_time(pause->since)}, {"by", pause->by}, {"reason", pause->reason}};
  if (pause->down_since) object["down_since"] = format_time(*pause->down_since);
  return object;
}

std::string pause_text(const RoutePause& pause) {
  return "paused" + (pause.by.empty() ? "" : " by " + pause.by) + " since " + format_short(pause.since) +
         (pause.reason.empty() ? "" : ": " + pause.reason);
}

Steering::Steering(std::vector<RouteState> routes, std::vector<std::shared_ptr<Gate>> gates, LogSink log)
    : routes_(std::move(routes)), gates_(std::move(gates)), log_(std::move(log)), tries_(routes_.size()) {}

bool Steering::follow(IEventRepository& store) {
  const auto asked = std::chrono::steady_clock::now();
  std::unique_lock lock(mutex_);
  if (asked < fresh_until_) return false;
  lock.unlock();  // a connection that hangs must not hold the other workers
  const nlohmann::json orders = orders_if_allowed(store);
  const Timestamp now = orders.is_null() ? Timestamp{} : store.now();
  lock.lock();
  if (asked + kOrdersHold < fresh_until_) return false;  // another worker has asked later
  fresh_until_ = asked + kOrdersHold;
  if (orders.is_null()) return false;  // orders that can't be read any more lift no pause
  bool changed = false;
  for (std::size_t at = 0; at < routes_.size(); ++at)
    if (apply(at, member_at(orders, routes_[at].pattern.to_string()), now)) changed = true;
  return changed;
}

bool Steering::apply(std::size_t at, const nlohmann::json& order, Timestamp now) {
  Gate& gate = *gates_[at];
  const std::uint64_t tries = count_at(order, "tries");
  const bool is_tried = std::exchange(tries_[at], tries) != tries;
  if (is_tried) {
    gate.try_now(now);
    last_try_ = now;
  }
  const std::optional<RoutePause> pause = pause_in(order);
  if (pause.has_value() == gate.is_paused()) return is_tried;
  gate.set_paused(pause.has_value());
  log_(pause ? LogLevel::warning : LogLevel::info,
       routes_[at].name + " is " + (pause ? pause_text(*pause) : "resumed"));
  return true;
}

Timestamp Steering::last_try() const {
  const std::lock_guard lock(mutex_);
  return last_try_;
}

}  // namespace waybill::cli
