#include "sqlite/sqlite_writer.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <mutex>
#include <utility>

#include "common/requests.hpp"
#include "sql/deletion.hpp"
#include "sql/event_row.hpp"
#include "sqlite/sqlite_types.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;

std::uint64_t bytes_of(std::span<const NewEvent> events) {
  constexpr std::uint64_t kRowAndIndexes = 300;
  std::uint64_t sum = 0;
  for (const NewEvent& event : events) {
    sum += kRowAndIndexes + event.event_payload.size() + (event.event_headers ? event.event_headers->size() : 0);
    sum += 2 * (event.event_no.size() + event.aggregate_type.size() + event.aggregate_id.size());
  }
  return sum;
}

/// nullopt: `find` does not know its number.
std::optional<AppendResult> compare(Statements& statements, std::string_view find, const NewEvent& event) {
  const std::optional<Event> stored = first_event(statements.get(find).add(event.event_no));
  return stored ? std::optional(repetition_of(*stored, event)) : std::nullopt;
}

/// A statement opens the table, its indexes and its sequence once for all its rows, which halves SQLite's work.
constexpr std::size_t kRowsAtOnce = 16;
constexpr std::string_view kAppendedRow = "(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, 0, 0, 0, 0)";

bool has_triggers(Statements& statements) {
  return first_integer(statements.get(texts::has_trigger).add(std::string_view{backends::kMainTable})) != 0;
}

/// Inserts events in the order in which they are added, several with one statement where it can.
class Inserter {
 public:
  Inserter(Statements& statements, bool in_groups, Timestamp now)
      : statements_(statements), now_(now), in_groups_(in_groups) {
    if (in_groups_) highest_id_ = statements.integer(texts::highest_event_id);
  }

  /// Both arguments must stay in place until finish(), which is when the result is certain to be set.
  void add(const NewEvent& event, AppendResult& result) {
    waiting_[count_++] = {&event, &result};
    if (!in_groups_ || count_ == kRowsAtOnce) finish();
  }

  void finish() {
    const std::span<const Row> rows(waiting_.data(), std::exchange(count_, 0));
    if (rows.size() == kRowsAtOnce)
      return insert(statements_.get_rows(texts::append_rows, rows.size(), kAppendedRow), rows);
    for (const Row& row : rows) {
      const std::optional<std::int64_t>& id = row.event->id;
      insert(id ? statements_.get(texts::append_with_id).add(id) : statements_.get(texts::append), {&row, 1});
    }
  }

 private:
  struct Row {
    const NewEvent* event;
    AppendResult* result;
  };

  void insert(Statement& statement, std::span<const Row> rows) {
    for (const Row& row : rows) {
      const NewEvent& event = *row.event;
      statement.add(event.event_no, event.aggregate_type, event.aggregate_id, event.event_type);
      statement.add(event.event_version, event.event_source, event.publish_channel);
      statement.add(event.topic, event.routing_key, event.event_payload, event.event_headers);
      statement.add(event.trace_id, event.remark, event.max_retry_count);
      statement.add(event.next_retry_time, event.create_time.value_or(now_), now_);
    }
    const std::size_t inserted = statement.run();
    if (inserted == rows.size()) {
      highest_id_ = statement.inserted_id() - static_cast<std::int64_t>(inserted);
      for (const Row& row : rows) *row.result = {AppendStatus::inserted, ++highest_id_, {}};
      return;
    }
    // Some numbers were taken. Ids rise, so an event is new if its row lies above those of all events before it.
    for (const Row& row : rows) {
      const std::optional<Event> stored = first_event(statements_.get(texts::find).add(row.event->event_no));
      if (stored && inserted != 0 && stored->id > highest_id_)
        *row.result = {AppendStatus::inserted, highest_id_ = stored->id, {}};
      else if (stored)
        *row.result = repetition_of(*stored, *row.event);
    }
  }

  Statements& statements_;
  Timestamp now_;
  bool in_groups_;
  std::int64_t highest_id_{0};
  std::array<Row, kRowsAtOnce> waiting_{};
  std::size_t count_{0};
};

/// The room that events need is only an estimate, so a full buffer makes it for a small part of a batch at a time.
constexpr std::uint64_t kBytesAtOnce = kPageSlack / 4;

std::span<const NewEvent> first_part(std::span<const NewEvent> events) {
  std::size_t count = 1;
  while (count < std::min(events.size(), kRowsAtOnce) && bytes_of(events.first(count + 1)) <= kBytesAtOnce) ++count;
  return events.first(count);
}

/// Accepts an event and drops it at once, as max_events would. The insert gives it an id, or finds that it is known.
AppendResult accept_and_drop(Buffer& buffer, const NewEvent& event, const Insert& insert) {
  NewEvent passing = event;
  if (bytes_of({&event, 1}) > kBytesAtOnce) {  // The file would keep the pages that it grows by.
    passing.event_payload = "{}";
    passing.event_headers.reset();
  }
  const AppendResult result = insert({&passing, 1}).front();
  if (result.status != AppendStatus::inserted) return insert({&event, 1}).front();
  buffer.drop_new(event, result.id);
  return result;
}

}  // namespace

// The reasons are those of `append_rows`. A statement that fails midway is undone with its whole transaction.
std::string_view update_for(Statements& statements, std::string_view update, std::size_t rows) {
  if (rows < kRowsAtOnce || !statements.texts().is_outbox() || has_triggers(statements)) return update;
  static std::mutex mutex;
  static auto& variants = *new std::map<const char*, std::string>;  // Statements are cached by the text's address.
  constexpr std::string_view kVerb = "UPDATE ";
  const std::lock_guard lock(mutex);
  std::string& variant = variants[update.data()];
  if (variant.empty()) variant = std::string(update).insert(update.find(kVerb) + kVerb.size(), "OR FAIL ");
  return variant;
}

std::uint64_t wal_bytes_needed(std::span<const NewEvent> events) {
  return 3 * bytes_of(events) + std::uint64_t{kPageSlack};
}

std::vector<AppendResult> within_bounds(Statements& statements, backends::Batch& batch, Bounds bounds,
                                        std::optional<std::uint64_t>& held, const Insert& insert) {
  if (!bounds.any()) return insert(batch.events);
  if (!batch.may_drop) bounds.on_full = OnFull::reject;
  Buffer buffer(statements, bounds, std::exchange(held, std::nullopt));
  const Insert insert_and_note = [&](std::span<const NewEvent> events) {
    std::vector<AppendResult> results = insert(events);
    buffer.note_inserted(results);
    return results;
  };
  // Nothing is deleted for events that turn out to be repetitions.
  const auto are_stored = [&](std::span<const NewEvent> events) {
    return std::all_of(events.begin(), events.end(), [&](const NewEvent& event) {
      return first_integer(statements.get(texts::has_number).add(event.event_no)) != 0;
    });
  };
  const auto make_room = [&](std::span<const NewEvent> events) {
    return are_stored(events) || buffer.make_room(events, bytes_of(events));
  };
  std::vector<AppendResult> results;
  if (buffer.fits(bytes_of(batch.events)) || are_stored(batch.events))
    results = insert_and_note(batch.events);
  else
    buffer.require_possible(bytes_of(batch.events));
  while (results.size() < batch.events.size()) {
    const std::span<const NewEvent> part = first_part(batch.events.subspan(results.size()));
    if (make_room(part))
      for (AppendResult& result : insert_and_note(part)) results.push_back(std::move(result));
    else
      for (const NewEvent& event : part)
        results.push_back(make_room({&event, 1}) ? insert_and_note({&event, 1}).front()
                                                 : accept_and_drop(buffer, event, insert_and_note));
  }
  buffer.enforce_max_events();
  held = buffer.held();
  return results;
}

std::vector<AppendResult> insert_events(Statements& statements, backends::Batch& batch, const Bounds& bounds,
                                        Timestamp now, ConnectionOwner owner, std::optional<std::uint64_t>& held) {
  if (held && has_triggers(statements)) held.reset();  // They may add or finish other events.
  return within_bounds(statements, batch, bounds, held, [&](std::span<const NewEvent> events) {
    const bool look_into_archive = statements.integer(texts::archive_in_use) != 0;
    const bool look_first = has_byte_numbers(statements);
    std::vector<AppendResult> results(events.size());
    const auto has_id = [](const NewEvent& event) { return event.id.has_value(); };
    const bool in_groups = owner == ConnectionOwner::store && results.size() >= kRowsAtOnce &&
                           std::none_of(events.begin(), events.end(), has_id) && !has_triggers(statements);
    Inserter inserter(statements, in_groups, now);
    for (std::size_t at = 0; at < results.size(); ++at) {
      const NewEvent& event = events[at];
      std::optional<AppendResult> known = look_first ? compare(statements, texts::find, event) : std::nullopt;
      if (look_into_archive && !known) known = compare(statements, texts::find_archived, event);
      if (known)
        results[at] = std::move(*known);
      else
        inserter.add(event, results[at]);
    }
    inserter.finish();
    return results;
  });
}

}  // namespace waybill::sqlite
