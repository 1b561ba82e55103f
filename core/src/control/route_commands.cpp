#include "waybill/detail/route_commands.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <thread>
#include <utility>

#include "control/command_follower.hpp"
#include "control/json_note.hpp"
#include "waybill/detail/wording.hpp"

namespace waybill {
namespace {

/// The note holds {PATTERN: {"tries": 2, "paused": {"since", "by", "reason"}}}. Tries are counted and not timed, so
/// that no step of a clock can hide one.
constexpr std::string_view kCommandsNote = "orders";
constexpr std::chrono::milliseconds kCommandsHold{200};  ///< For so long a relay goes by what it has read.
constexpr std::size_t kLongestPauseReason = 1000;

std::optional<RoutePause> pause_in(const nlohmann::json& entry) {
  const nlohmann::json& pause = member_at(entry, "paused");
  if (!pause.is_object()) return std::nullopt;
  return RoutePause{time_at(pause, "since").value_or(Timestamp{}), text_at(pause, "by"), text_at(pause, "reason")};
}

/// A pause outlives its route, and an operator must still be able to lift it.
void add_paused_strays(const nlohmann::json& commands, std::vector<RouteState>& known) {
  for (const auto& entry : commands.items()) {
    const auto is_it = [&](const RouteState& route) { return route.pattern.to_string() == entry.key(); };
    if (pause_in(entry.value()) && std::none_of(known.begin(), known.end(), is_it))
      known.push_back({RoutePattern::parse(entry.key()), entry.key()});
  }
}

bool goes_by(const RouteState& route, const std::string& text) {
  const std::string pattern = route.pattern.to_string();
  const std::string url = text.starts_with(pattern + "=") ? text.substr(pattern.size() + 1) : text;
  return text == pattern || text == route.pattern.channel + ":" + route.pattern.topic || text == route.name ||
         pattern + "=" + redact_url(url) == route.name;
}

std::vector<CommandedRoute> routes_meant(const std::vector<RouteState>& known, const RouteCommand& command) {
  if (known.empty()) throw ConfigError("no routes are known: no relay has run on this table, and none are configured");
  std::string patterns;
  for (const RouteState& route : known) patterns += (patterns.empty() ? "'" : ", '") + route.pattern.to_string() + "'";
  if (command.all != command.routes.empty()) throw ConfigError("name either all routes or some of " + patterns);
  for (const std::string& text : command.routes)
    if (std::none_of(known.begin(), known.end(), [&](const RouteState& route) { return goes_by(route, text); }))
      throw ConfigError("no route '" + redact_url(text) + "'; there are " + patterns);
  std::vector<CommandedRoute> meant;
  for (const RouteState& route : known)
    if (command.all || std::any_of(command.routes.begin(), command.routes.end(),
                                   [&](const std::string& text) { return goes_by(route, text); }))
      meant.push_back({route});
  return meant;
}

void enter_command(const RouteCommand& command, Timestamp now, nlohmann::json& commands, CommandedRoute& one) {
  const std::string key = one.route.pattern.to_string();
  one.route.paused = pause_in(member_at(commands, key));
  one.changed = one.route.paused.has_value() == (command.kind == RouteCommand::Kind::resume);
  if (!one.changed) return;
  nlohmann::json& entry = object_at(commands, key);
  if (command.kind == RouteCommand::Kind::pause)
    entry["paused"] = {{"since", format_time(now)}, {"by", command.by}, {"reason", command.reason}};
  else  // Whoever resumes a route does not want to wait for its breaker either.
    entry = {{"tries", count_at(entry, "tries") + 1}};
  one.route.paused = pause_in(entry);
}

/// A database user who may not read the notes can deliver all the same, and so can a store that keeps none. The status
/// writer warns of it.
nlohmann::json commands_if_readable(IEventQueries& store) {
  try {
    return read_json_note(store, kCommandsNote);
  } catch (const StorageError& error) {
    if (waiting_helps(error.code())) throw;
  } catch (const std::exception&) {
    return nullptr;
  }
  return nullptr;
}

}  // namespace

std::string_view verb_of(RouteCommand::Kind kind) {
  if (kind == RouteCommand::Kind::pause) return "pause";
  return kind == RouteCommand::Kind::resume ? "resume" : "try";
}

std::vector<CommandedRoute> apply_command(IEventRepository& store, std::vector<RouteState> known,
                                          const RouteCommand& command) {
  if (command.reason.size() > kLongestPauseReason)
    throw ConfigError("the reason has more than " + std::to_string(kLongestPauseReason) + " bytes");
  add_paused_strays(read_json_note(store, kCommandsNote), known);
  std::vector<CommandedRoute> routes = routes_meant(known, command);
  const Timestamp now = store.now();
  edit_json_note(store, kCommandsNote, [&](nlohmann::json& commands) {
    for (CommandedRoute& one : routes) enter_command(command, now, commands, one);
  });
  if (command.kind == RouteCommand::Kind::resume)
    for (CommandedRoute& one : routes)
      one.changed = resume_destination(store, Outage::key_of_route(one.route.pattern), command.by) || one.changed;
  if (command.kind == RouteCommand::Kind::pause) std::this_thread::sleep_for(kCommandsHold);
  return routes;
}

RoutePause pause_of(const Outage& outage) {
  const Timestamp paused = outage.paused.value_or(outage.since);
  return {paused, "waybill",
          "after " + format_age(age_of(outage.since, paused)) + " down, probed every " +
              format_duration(outage.probe_interval) + " (" + outage.error + ")",
          outage.since};
}

void add_pauses(IEventQueries& store, std::vector<RouteState>& routes) {
  const nlohmann::json commands = read_json_note(store, kCommandsNote);
  const std::vector<Outage> outages = paused_destinations(store);
  for (RouteState& route : routes) {
    route.paused = pause_in(member_at(commands, route.pattern.to_string()));
    for (const Outage& outage : outages)
      if (!route.paused && outage.key == Outage::key_of_route(route.pattern)) route.paused = pause_of(outage);
  }
}

std::string pause_text(const RoutePause& pause) {
  return "paused" + (pause.by.empty() ? "" : " by " + pause.by) + " since " + format_short(pause.since) +
         (pause.reason.empty() ? "" : ": " + pause.reason);
}

CommandFollower::CommandFollower(std::vector<RouteState> routes, std::vector<std::shared_ptr<Gate>> gates, LogSink log)
    : routes_(std::move(routes)), gates_(std::move(gates)), log_(std::move(log)), tries_(routes_.size()) {}

bool CommandFollower::follow(IEventRepository& store) {
  const auto asked = std::chrono::steady_clock::now();
  std::unique_lock lock(mutex_);
  if (asked < fresh_until_) return false;
  lock.unlock();  // A connection that hangs must not hold up the other workers.
  const nlohmann::json commands = commands_if_readable(store);
  const Timestamp now = commands.is_null() ? Timestamp{} : store.now();
  lock.lock();
  if (asked + kCommandsHold < fresh_until_) return false;  // Another worker has newer news.
  fresh_until_ = asked + kCommandsHold;
  if (commands.is_null()) return false;  // A note that can't be read lifts no pause.
  bool changed = false;
  for (std::size_t at = 0; at < routes_.size(); ++at)
    if (apply(at, member_at(commands, routes_[at].pattern.to_string()), now)) changed = true;
  return changed;
}

bool CommandFollower::apply(std::size_t at, const nlohmann::json& entry, Timestamp now) {
  Gate& gate = *gates_[at];
  const std::uint64_t tries = count_at(entry, "tries");
  const bool is_tried = std::exchange(tries_[at], tries) != tries;
  if (is_tried) {
    gate.try_now(now);
    last_try_ = now;
  }
  const std::optional<RoutePause> pause = pause_in(entry);
  if (pause.has_value() == gate.is_paused()) return is_tried;
  gate.set_paused(pause.has_value());
  log_(pause ? LogLevel::warning : LogLevel::info,
       routes_[at].name + " is " + (pause ? pause_text(*pause) : "resumed"));
  return true;
}

Timestamp CommandFollower::last_try() const {
  const std::lock_guard lock(mutex_);
  return last_try_;
}

}  // namespace waybill
