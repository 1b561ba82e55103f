// Reads and writes the note in which the relays of a store record each destination's outage and its
// run of failures since the last delivery. It also appends the events that announce a destination's pause and
// resumption.
//
// The entry has one JSON object on each line, and all values are strings. There are two kinds of lines:
// - An outage has the destination's `key`, such as `subscription:billing`, and the time `since`. It gains `paused` when
//   it has lasted long enough to pause the destination, `told` when the event about that has been appended, and
//   `ended` when the destination is back. The line is removed once the end has been announced too, or at the end if
//   the destination was never paused.
// - A run of failures has the destination's key after the prefix `failures of `, and a `condition`.
//
// The entry and an event are not written in one transaction. So the entry is changed first, and the event and its
// number are derived from the entry alone. Any relay can then append the event, and the store rejects a duplicate.

#include "engine/flow/outage_note.hpp"

#include <algorithm>
#include <exception>
#include <tuple>
#include <utility>

#include "base/utf8.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/text.hpp"
#include "engine/codec/json_object.hpp"
#include "waybill/new_event.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMaxOutageAggregateIdLength = 64;
constexpr const char* kFailureRunKeyPrefix = "failures of ";

JsonObjectWriter new_outage_json_line() { return JsonObjectWriter(JsonObjectWriter::OnBadUtf8::replace, 256); }

void put_outage_time(JsonObjectWriter& line, std::string_view key, std::optional<Timestamp> time) {
  if (time) line.text(key, format_time(*time));
}

std::string failure_run_to_json(const std::string& key, const EndpointFailureRun& one) {
  JsonObjectWriter line = new_outage_json_line();
  line.text("key", key);
  line.text("condition", one.run.is_failing ? "failing" : "suspect");
  put_outage_time(line, "first", one.run.since);
  put_outage_time(line, "joined", one.run.joined);
  line.text("periods", std::to_string(one.run.periods));
  put_outage_time(line, "period_began", one.run.period_began);
  if (one.unit.fields.topic) line.text("topic", one.unit.endpoint.topic);
  if (one.unit.fields.event_type) line.text("event_type", one.unit.endpoint.event_type);
  if (one.unit.fields.routing_key) line.text("routing_key", one.unit.endpoint.routing_key);
  return std::move(line).finish();
}

void read_failure_run_field(std::string_view key, const std::string& value, EndpointFailureRun& one) {
  if (key == "condition") one.run.is_failing = value == "failing";
  if (key == "first") one.run.since = parse_time(value).value_or(Timestamp{});
  if (key == "joined") one.run.joined = parse_time(value).value_or(Timestamp{});
  if (key == "periods") one.run.periods = detail::parse_number<std::uint32_t>(value).value_or(0);
  if (key == "period_began") one.run.period_began = parse_time(value).value_or(Timestamp{});
  const auto read_field = [&](std::string_view name, bool& is_set, std::string& field) {
    if (key != name) return;
    is_set = true;
    field = value;
  };
  read_field("topic", one.unit.fields.topic, one.unit.endpoint.topic);
  read_field("event_type", one.unit.fields.event_type, one.unit.endpoint.event_type);
  read_field("routing_key", one.unit.fields.routing_key, one.unit.endpoint.routing_key);
}

std::string serialize_outages(const StoredOutages& outages) {
  std::string text;
  for (const StoredOutage& one : outages) {
    if (one.failures) {
      text.append(failure_run_to_json(one.key, *one.failures)) += '\n';
      continue;
    }
    JsonObjectWriter line = new_outage_json_line();
    line.text("key", one.key);
    line.text("destination", one.destination);
    put_outage_time(line, "since", one.since);
    put_outage_time(line, "paused", one.paused);
    line.text("probe_interval", format_duration(one.probe_interval));
    line.text("error", one.error);
    if (one.is_pause_announced) line.text("told", "pause");
    put_outage_time(line, "ended", one.ended_at);
    line.text("ended_by", one.ended_by);
    text.append(std::move(line).finish()) += '\n';
  }
  return text;
}

// Another release, or a person, may have written the text, so what can't be read is ignored. The members of a run of
// failures are read only after its `condition`, which failure_run_to_json() therefore writes first.
StoredOutages parse_outages(std::string_view text) {
  constexpr std::size_t kMostMembers = 100;
  StoredOutages outages;
  for (std::size_t end = 0; (end = text.find('\n')) != std::string_view::npos; text.remove_prefix(end + 1)) {
    StoredOutage one;
    for (const auto& [key, literal] : json_fields(text.substr(0, end), kMostMembers)) {
      const std::string value = literal.starts_with('"') ? json_unquote(literal) : std::string{};
      if (key == "key") one.key = value;
      if (key == "destination") one.destination = value;
      if (key == "since") one.since = parse_time(value).value_or(Timestamp{});
      if (key == "paused") one.paused = parse_time(value);
      if (key == "probe_interval") one.probe_interval = parse_duration(value).value_or(kLongestProbeInterval);
      if (key == "error") one.error = value;
      if (key == "told") one.is_pause_announced = true;
      if (key == "ended") one.ended_at = parse_time(value);
      if (key == "ended_by") one.ended_by = value;
      if (key == "condition") one.failures.emplace();
      if (one.failures) read_failure_run_field(key, value, *one.failures);
    }
    // When an earlier release rewrites the entry, it keeps the key of a run but drops its members. Such a line has the
    // prefix and no `condition`, and is left out.
    if (!one.key.empty() && one.key.starts_with(kFailureRunKeyPrefix) == one.failures.has_value())
      outages.push_back(std::move(one));
  }
  return outages;
}

/// If the entry is lost, outages are timed from the start again, and a pending `paused` or `resumed` event is never
/// appended.
constexpr Note<StoredOutages> kOutagesNote{"outages", parse_outages, serialize_outages};

/// The numbers of both events of an outage begin with this text.
std::string outage_event_no_prefix(const Outage& outage) {
  return "waybill-" + std::to_string(Partitions::hash_of(outage.key)) + "-" +
         std::to_string(outage.paused.value_or(outage.since).time_since_epoch().count());
}

NewEvent outage_event(const StoredOutage& outage, bool is_end) {
  const std::size_t colon = outage.key.find(':');
  JsonObjectWriter payload = new_outage_json_line();
  payload.text("kind", std::string_view(outage.key).substr(0, colon));
  payload.text("name", std::string_view(outage.key).substr(colon + 1));
  payload.text("destination", outage.destination);
  payload.text("error", outage.error);
  put_outage_time(payload, "down_since", outage.since);
  put_outage_time(payload, "paused_at", outage.paused);
  if (is_end) {
    put_outage_time(payload, "resumed_at", outage.ended_at);
    payload.text_or_null("resumed_by", outage.ended_by.empty() ? std::nullopt : std::optional(outage.ended_by));
  }
  const std::string type(is_end ? kResumedEventType : kPausedEventType);
  // Two long keys with one start share an aggregate, which only orders their events together.
  const OrderingKey about{"waybill.destination", utf8::clip(outage.key, kMaxOutageAggregateIdLength)};
  NewEvent event = new_event(outage_event_no_prefix(outage) + (is_end ? "-resumed" : "-paused"), about, type,
                             std::move(payload).finish());
  event.topic = type;
  return event;
}

void append_outage_event(IEventRepository& store, const NewEvent& event, const LogSink& log) {
  try {
    (void)store.append_if_room({&event, 1});
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::invalid) throw;
    if (log)
      log(LogLevel::warning, "the event " + event.event_type + " about " + event.aggregate_id +
                                 " is left out, because the table does not take it: " + error.what());
  }
}

void erase_outage(StoredOutages& outages, const StoredOutage* one) {
  outages.erase(outages.begin() + (one - outages.data()));
}

/// Records in the entry's current content, `noted`, that the events for `announced` have been appended. An outage is
/// identified by its key and the time of its pause, and is removed once its end has been announced.
void mark_as_announced(StoredOutages& noted, const StoredOutages& announced) {
  for (const StoredOutage& one : announced) {
    const auto same = std::find_if(noted.begin(), noted.end(), [&](const StoredOutage& other) {
      return other.paused == one.paused && other.key == one.key;
    });
    if (same == noted.end()) continue;
    same->is_pause_announced = true;
    if (one.ended_at) noted.erase(same);
  }
}

}  // namespace

StoredOutages edit_outages(IEventRepository& store, const std::function<void(StoredOutages&)>& edit) {
  StoredOutages after;
  kOutagesNote.edit(store, [&](StoredOutages& noted) {
    edit(after = noted);
    return std::exchange(noted, after) != after;
  });
  return after;
}

StoredOutage* current_outage(StoredOutages& outages, const std::string& key) {
  for (StoredOutage& one : outages)
    if (!one.ended_at && one.key == key) return &one;
  return nullptr;
}

bool end_outage(StoredOutages& outages, const std::string& key, Timestamp now, std::string_view by) {
  StoredOutage* outage = current_outage(outages, key);
  if (outage == nullptr) return false;
  if (!outage->paused) {
    erase_outage(outages, outage);
    return false;
  }
  outage->ended_at = now;
  outage->ended_by = utf8::for_message(by);
  // While the store takes no event, a destination that comes and goes must not make the note grow for ever.
  constexpr std::ptrdiff_t kMostUnannounced = 100;
  if (std::count_if(outages.begin(), outages.end(), [&](const StoredOutage& one) { return one.key == key; }) >
      kMostUnannounced)
    erase_outage(outages, outage);
  return true;
}

void FailureRun::merge(const FailureRun& other) noexcept {
  since = std::min(since, other.since);
  is_failing = is_failing || other.is_failing;
  joined = std::max(joined, other.joined);
  if (const auto theirs = std::tie(other.periods, other.period_began); std::tie(periods, period_began) < theirs)
    std::tie(periods, period_began) = theirs;
}

EndpointFailureRuns stored_failure_runs(const StoredOutages& outages, const std::string& key) {
  EndpointFailureRuns runs;
  for (const StoredOutage& one : outages)
    if (one.failures && one.key == kFailureRunKeyPrefix + key) runs.push_back(*one.failures);
  return runs;
}

void set_stored_failure_runs(StoredOutages& outages, const std::string& key, const EndpointFailureRuns& runs) {
  if (stored_failure_runs(outages, key) == runs) return;
  std::erase_if(outages, [&](const StoredOutage& one) { return one.key == kFailureRunKeyPrefix + key; });
  for (const EndpointFailureRun& run : runs)
    outages.emplace_back(StoredOutage{{kFailureRunKeyPrefix + key}}).failures = run;
}

// Returns whether the route may still have a failed event for `unit`, which is one endpoint or the whole destination.
// Only samples of the backlog, and with `counts_dead` of the dead events, are read. If a whole sample consists of
// failed events for other destinations, there may be more beyond it, so the answer is true then too.
bool has_failed_events(IEventRepository& store, const RoutePattern& route, const FailureUnit& unit, bool counts_dead) {
  constexpr std::size_t kSample = 200;
  const auto may_have = [&](const std::vector<Event>& events) {
    std::size_t failed = 0;
    for (const Event& event : events) {
      if (!event.fail_reason && event.publish_status == Status::pending) continue;
      if (++failed == kSample || (route.matches(event.publish_channel, event.topic.value_or("")) && unit.has(event)))
        return true;
    }
    return false;
  };
  if (may_have(store.sample_backlog(kSample))) return true;
  EventFilter dead;
  dead.statuses = {Status::failed};
  dead.dead = true;
  return counts_dead && may_have(store.query(dead, {kSample, true, std::nullopt, false}));
}

void announce_outages(IEventRepository& store, StoredOutages& outages, const LogSink& log) {
  StoredOutages announced;
  std::exception_ptr failure;
  try {
    for (const StoredOutage& one : outages) {
      if (!one.needs_announcement()) continue;
      if (!one.is_pause_announced) append_outage_event(store, outage_event(one, false), log);
      announced.emplace_back(one).ended_at.reset();  // Its end is not announced yet.
      if (one.ended_at) append_outage_event(store, outage_event(one, true), log);
      announced.back().ended_at = one.ended_at;
    }
  } catch (const StorageError&) {
    failure = std::current_exception();
  }
  // The announcements are recorded even after a failure. Once such an event is delivered and purged, appending it again
  // would no longer be rejected as a duplicate.
  if (!announced.empty())
    outages = edit_outages(store, [&](StoredOutages& noted) { mark_as_announced(noted, announced); });
  if (failure) std::rethrow_exception(failure);
}

std::vector<Outage> paused_destinations(IEventRepository& store) {
  std::vector<Outage> paused;
  for (const StoredOutage& one : kOutagesNote.read(store))
    if (one.paused && !one.ended_at) paused.push_back(static_cast<const Outage&>(one));
  return paused;
}

bool resume_destination(IEventRepository& store, const std::string& key, std::string_view by) {
  const Timestamp now = store.now();
  bool was_paused = false;
  StoredOutages outages = edit_outages(
      store, [&](StoredOutages& noted) { was_paused = end_outage(noted, key, now, by.empty() ? "unknown" : by); });
  try {
    if (was_paused) announce_outages(store, outages, {});
  } catch (const StorageError&) {
    // The pause is lifted, and the entry says that its event has yet to be appended.
  }
  return was_paused;
}

void forget_destination(IEventRepository& store, const std::string& key) {
  (void)edit_outages(store, [&](StoredOutages& noted) {
    if (const StoredOutage* outage = current_outage(noted, key)) erase_outage(noted, outage);
    set_stored_failure_runs(noted, key, {});
  });
}

}  // namespace waybill
