// Works out the state of each source (a broker or log from which events are read into the store). Running relays report
// their sources in the store's list of relays. That can't show a source that nobody reads any more, so the store also
// remembers every source that has once worked. A remembered source that no running relay reports is `unread`.

#include "engine/control/known_sources.hpp"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "core/internal/relay_list.hpp"
#include "core/internal/source_notes.hpp"
#include "core/internal/wording.hpp"
#include "engine/store/json_note.hpp"

namespace waybill {
namespace {

/// The note in which relays remember the sources, as {NAME: {"stopped": TIME}}. `stopped` is absent until the
/// source has been stopped. If the entry is lost, a source that nobody reads goes unnoticed until it has run again.
constexpr auto kSourcesNote = json_note("sources");

/// Returns the state with this name from the sorted list. If there is none, it inserts one as `unread`.
SourceState& state_named(std::vector<SourceState>& states, const std::string& name) {
  auto at = std::find_if(states.begin(), states.end(), [&](const SourceState& one) { return one.name >= name; });
  if (at == states.end() || at->name != name) at = states.insert(at, {name, SourceState::Status::unread});
  return *at;
}

}  // namespace

ListedSource to_listed_source(const SourceStatus& source, Timestamp now) {
  const auto since = source.behind_for > Duration{0} ? std::optional{now - source.behind_for} : std::nullopt;
  return {source.name, source.trouble, source.lag, since, source.lag_bytes, source.held_bytes};
}

SourceState state_of(const ListedSource& source) {
  using enum SourceState::Status;
  if (stands_by(source.trouble)) return {source.name, standby};
  const SourceState::Status working = source.behind_since ? lagging : up;
  return {source.name,         source.trouble.empty() ? working : failing,
          source.behind_since, source.trouble,
          source.lag,          source.lag_bytes,
          source.held_bytes};
}

SourceState state_of(const SourceStatus& source, Timestamp now) { return state_of(to_listed_source(source, now)); }

bool SourceState::is_fault(Timestamp now) const noexcept {
  if (status == Status::up || status == Status::standby) return false;
  return status == Status::failing || !since || now - *since >= std::chrono::minutes{1};
}

std::string_view to_string(SourceState::Status status) noexcept {
  constexpr std::array kNames{"unread", "standby", "up", "lagging", "failing"};
  return kNames[static_cast<std::size_t>(status)];
}

std::string status_text(const SourceState& source, Timestamp now) {
  using enum SourceState::Status;
  const std::string lasts = source.since ? " for " + format_age(age_of(*source.since, now)) : "";
  if (source.status == unread) return "not read" + lasts;
  if (source.status == failing) return "failing: " + source.trouble;
  std::string text = std::string{to_string(source.status)} + lasts;
  if (source.status != lagging) return text;
  if (source.lag) text += ", by " + counted(*source.lag, "message");
  if (source.lag_bytes) text += ", by " + format_size(*source.lag_bytes) + " of log";
  return text;
}

// A source that has never connected is left out, so that a mistyped URL leaves nothing to clean up.
void record_known_sources(IEventRepository& store, std::span<const SourceStatus> sources, bool have_stopped) try {
  const Timestamp now = store.now();
  kSourcesNote.edit(store, [&](nlohmann::json& note) {
    for (const SourceStatus& source : sources) {
      const bool was_reading = note.contains(source.name) && !time_at(member_at(note, source.name), "stopped");
      if (source.trouble.empty() || was_reading)
        object_at(note, source.name) = json_object({{"stopped", now, have_stopped}});
    }
    return !note.is_null();
  });
} catch (const StorageError& error) {
  if (error.code() != ErrorCode::denied) throw;
}

std::vector<SourceState> read_sources(IEventRepository& store, std::span<const ListedRelay> relays,
                                      std::span<const std::string> expected) {
  std::vector<SourceState> states;
  for (const std::string& name : expected) state_named(states, name);
  if (const nlohmann::json note = kSourcesNote.read(store); note.is_object())
    for (const auto& [name, entry] : note.items()) state_named(states, name).since = time_at(entry, "stopped");
  // Of several running readers, the one with the highest status counts. A source whose relay was lost has been unread
  // since that relay was last seen.
  for (const ListedRelay& relay : relays)
    for (const ListedSource& source : relay.sources) {
      if (relay.running) {
        SourceState own = state_of(source);
        SourceState& state = state_named(states, source.name);
        if (own.status > state.status || (own.status == state.status && own.since < state.since))
          state = std::move(own);
      } else if (relay.seen != relay.started) {  // Of a relay that need not renew its entry, only the start is known.
        for (SourceState& state : states)
          if (state.name == source.name && state.status == SourceState::Status::unread)
            state.since = std::max(state.since, std::optional{relay.seen});
      }
    }
  return states;
}

std::vector<SourceState> read_sources(IEventRepository& store, std::span<const std::string> expected) {
  return read_sources(store, listed_relays(store), expected);
}

bool forget_source(IEventRepository& store, const std::string& name) {
  bool was_known = false;
  kSourcesNote.edit(store, [&](nlohmann::json& note) {
    was_known = note.is_object() && note.erase(name) > 0;
    return !note.is_null();
  });
  return was_known;
}

}  // namespace waybill
