// Reads the operators' commands (command_note.hpp), and applies them to a relay's gates.

#include "engine/control/operator_command_poller.hpp"

#include <utility>

#include "core/internal/saved_routes.hpp"
#include "core/internal/wording.hpp"
#include "engine/control/command_note.hpp"
#include "engine/control/stored_name.hpp"

namespace waybill {
namespace {

/// Returns null if the entry can't be read, and throws only for an error that may pass. A database user without access
/// to the notes can deliver all the same. The status writer warns of that.
nlohmann::json commands_if_readable(IEventRepository& store) {
  try {
    return kCommandsNote.read(store);
  } catch (const StorageError& error) {
    if (waiting_helps(error.code())) throw;
  }
  return nullptr;
}

}  // namespace

std::optional<Pause> parse_pause(const nlohmann::json& entry) {
  const nlohmann::json& pause = member_at(entry, "paused");
  if (!pause.is_object()) return std::nullopt;
  return Pause{{time_at(pause, "since").value_or(Timestamp{}), text_at(pause, "by"), text_at(pause, "reason")}};
}

// A pause must survive a change of the route's pattern. So it records the route's name or URL ("target"), and the other
// routes that had this target at the time ("beside"). Any further route to the target is taken for the paused one.
std::string pause_key(const nlohmann::json& commands, const RouteState& route) {
  std::string own = route.pattern.to_string();
  if (parse_pause(member_at(commands, own)) || route.target().empty()) return own;
  for (const auto& entry : commands.items()) {
    const nlohmann::json& pause = member_at(entry.value(), "paused");
    const nlohmann::json& beside = member_at(pause, "beside");
    const StoredName target = stored_name_at(pause, "target");
    if (target.name == route.target() && target.path_hash == route.path_hash &&
        std::find(beside.begin(), beside.end(), own) == beside.end())
      return entry.key();
  }
  return own;
}

std::optional<Pause> pause_of_route(const nlohmann::json& commands, const RouteState& route) {
  return parse_pause(member_at(commands, pause_key(commands, route)));
}

Pause pause_of(const Outage& outage) {
  const Timestamp paused = outage.paused.value_or(outage.since);
  return {{paused, "waybill",
           "after " + format_age(age_of(outage.since, paused)) + " down, probed every " +
               format_duration(outage.probe_interval) + " (" + outage.error + ")"},
          outage.since};
}

void add_pauses(IEventRepository& store, std::vector<RouteState>& routes) {
  const nlohmann::json commands = kCommandsNote.read(store);
  const std::vector<Outage> outages = paused_destinations(store);
  for (RouteState& route : routes) {
    route.paused = pause_of_route(commands, route);
    for (const Outage& outage : outages)
      if (!route.paused && outage.key == Outage::key_of_route(route.pattern)) route.paused = pause_of(outage);
  }
}

std::string pause_text(const Pause& pause) {
  return "paused" + (pause.by.empty() ? "" : " by " + pause.by) + " since " + format_short(pause.since) +
         (pause.reason.empty() ? "" : ": " + pause.reason);
}

OperatorCommandPoller::OperatorCommandPoller(std::vector<RouteState> routes, std::vector<std::shared_ptr<Gate>> gates,
                                             LogSink log)
    : routes_(std::move(routes)), gates_(std::move(gates)), log_(std::move(log)), try_command_counts_(routes_.size()) {}

// Reads the commands, unless the last reading is still fresh, and applies them to the routes' gates (their flow
// control). Returns whether a route was paused, resumed or told to probe. All workers of a relay call it.
bool OperatorCommandPoller::poll(IEventRepository& store) {
  const auto asked = std::chrono::steady_clock::now();
  std::unique_lock lock(mutex_);
  if (asked < commands_cached_until_) return false;
  const auto replaced = commands_cached_until_;
  lock.unlock();  // A connection that hangs must not hold up the other workers.
  const nlohmann::json commands = commands_if_readable(store);
  const Timestamp now = commands.is_null() ? Timestamp{} : store.now();
  lock.lock();
  if (commands_cached_until_ != replaced) {
    // Another worker has read meanwhile, and nobody can tell whose answer is the newer one.
    lock.unlock();
    return poll(store);
  }
  commands_cached_until_ = asked + kCommandsCacheTime;
  if (commands.is_null()) return false;  // A note that can't be read lifts no pause.
  bool changed = false;
  for (std::size_t at = 0; at < routes_.size(); ++at)
    if (apply(at, commands, now)) changed = true;
  return changed;
}

bool OperatorCommandPoller::apply(std::size_t at, const nlohmann::json& commands, Timestamp now) {
  Gate& gate = *gates_[at];
  const std::uint64_t probe_request_count = count_at(member_at(commands, routes_[at].pattern.to_string()), "tries");
  const bool is_tried = std::exchange(try_command_counts_[at], probe_request_count) != probe_request_count;
  if (is_tried) {
    gate.try_now(now);
    last_try_command_at_ = now;
  }
  const std::optional<Pause> pause = pause_of_route(commands, routes_[at]);
  if (!gate.set_paused_by_operator(pause.has_value())) return is_tried;
  log_(pause ? LogLevel::warning : LogLevel::info,
       routes_[at].name + " is " + (pause ? pause_text(*pause) : "resumed"));
  return true;
}

Timestamp OperatorCommandPoller::last_try_command_at() const {
  const std::lock_guard lock(mutex_);
  return last_try_command_at_;
}

}  // namespace waybill
