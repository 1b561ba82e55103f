#include "sqlite/sqlite_writer.hpp"

#include "common/event_row.hpp"
#include "common/requests.hpp"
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
  return stored ? std::optional(backends::repetition_of(*stored, event)) : std::nullopt;
}

AppendResult insert(Statements& statements, const NewEvent& event, Timestamp now) {
  Statement& row = statements.get(texts::append);
  row.add(event.event_no, event.aggregate_type, event.aggregate_id, event.event_type);
  row.add(event.event_version, event.event_source, event.publish_channel);
  row.add(event.topic, event.routing_key, event.event_payload, event.event_headers);
  row.add(event.trace_id, event.remark, event.max_retry_count);
  row.add(event.next_retry_time, event.create_time.value_or(now), now);
  if (row.run() == 1) return {AppendStatus::inserted, row.inserted_id(), {}};
  return compare(statements, texts::find, event).value_or(AppendResult{});
}

}  // namespace

std::uint64_t wal_bytes_needed(std::span<const NewEvent> events) { return 3 * bytes_of(events) + kPageSlack; }

std::vector<AppendResult> within_bounds(Statements& statements, backends::Batch& batch, const Bounds& bounds,
                                        const std::function<std::vector<AppendResult>()>& insert) {
  const Bounds kept{bounds.max_events, bounds.max_bytes, batch.may_drop ? bounds.on_full : OnFull::reject};
  batch.dropped = make_byte_room(statements, kept, bytes_of(batch.events));
  std::vector<AppendResult> results = insert();
  batch.dropped += enforce_max_events(statements, kept);
  return results;
}

std::vector<AppendResult> insert_events(Statements& statements, backends::Batch& batch, const Bounds& bounds,
                                        Timestamp now) {
  return within_bounds(statements, batch, bounds, [&] {
    const bool look_into_archive = statements.integer(texts::archive_in_use) != 0;
    const bool look_first = has_byte_numbers(statements);
    std::vector<AppendResult> results;
    results.reserve(batch.events.size());
    for (const NewEvent& event : batch.events) {
      std::optional<AppendResult> known = look_first ? compare(statements, texts::find, event) : std::nullopt;
      if (look_into_archive && !known) known = compare(statements, texts::find_archived, event);
      results.push_back(known ? std::move(*known) : insert(statements, event, now));
    }
    return results;
  });
}

}  // namespace waybill::sqlite
