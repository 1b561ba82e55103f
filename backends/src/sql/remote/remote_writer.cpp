// Implements BatchWriter, which appends events to the outbox on a database server so that each event number is stored
// once, even if several writers insert it at the same time.
//
// Unless a subclass looks first, stored events are looked up only after a collision. A "row" is an index
// into the batch. `given_ids_` has the id that each event got from the last INSERT that took it, or 0. It outlives a
// repeated transaction, so that an event that we inserted before a lost COMMIT is not mistaken for a duplicate.
//
// Three queries look events up by their numbers: `find_numbers`, `find_archived_numbers`, and `find_numbers_now`, which
// on MySQL is a locking read and so also sees rows that are newer than the transaction's snapshot.

#include "sql/remote/remote_writer.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

#include "common/requests.hpp"
#include "sql/event_row.hpp"

namespace waybill::remote {
namespace {

constexpr std::size_t kMaxRowsPerStatement = 128;  // The most rows of one INSERT.
// The bytes of all columns but payload and headers, at their widest in practice.
constexpr std::size_t kRowOverheadBytes = 4096;
constexpr int kMaxRoundsWithoutProgress = 16;
/// One row of the statement `append`. The parameters are those of bind_event_row(). After create_time come update_time,
/// publish_status, retry_count, version and deleted. {now} is the server's time.
constexpr std::string_view kRowValuesSql =
    "(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, COALESCE(?, {now}), {now}, 0, 0, 0, 0)";
constexpr std::string_view kRowValuesWithIdSql =
    "(?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, COALESCE(?, {now}), {now}, 0, 0, 0, 0)";

void bind_event_row(Statement& rows, const NewEvent& event) {
  if (event.id) rows.add_id(*event.id);
  rows.add(event.event_no, event.aggregate_type, event.aggregate_id, event.event_type);
  rows.add(event.event_version, event.event_source, event.publish_channel, event.topic);
  rows.add(event.routing_key, event.event_payload, event.event_headers, event.trace_id, event.remark);
  rows.add(event.max_retry_count, event.next_retry_time, event.create_time);
}

}  // namespace

std::size_t BatchWriter::bytes_of(const NewEvent& event) {
  return event.event_payload.size() + (event.event_headers ? event.event_headers->size() : 0) + kRowOverheadBytes;
}

BatchWriter::BatchWriter(backends::Batch& batch, std::size_t statement_bytes)
    : events_(batch.events), max_statement_bytes_(statement_bytes), given_ids_(batch.given_ids) {
  given_ids_.resize(events_.size());
  std::unordered_map<std::string_view, std::size_t> seen;
  for (std::size_t index = 0; index < events_.size(); ++index)
    (seen.try_emplace(events_[index].event_no, index).second ? first_occurrences_ : repeated_occurrences_)
        .push_back(index);
}

// Each round inserts the rows that are still missing. After a collision, those whose numbers are stored get their
// results, and the rest go into the next round. A row that collides although its number is not stored has hit another
// unique key, usually the id.
std::vector<AppendResult> BatchWriter::run(Statements& statements) {
  results_.assign(events_.size(), AppendResult{});
  const std::vector<std::int64_t> earlier_ids = given_ids_;
  inserted_rows_.clear();
  max_rows_per_insert_ = kMaxRowsPerStatement;
  Rows missing = rows_to_insert(statements, first_occurrences_);
  int rounds_without_progress = 0;
  for (bool is_first = true; !insert(statements, missing); is_first = false) {
    const std::size_t before = missing.size();
    missing = resolve_already_stored(statements, missing, is_first ? "find_numbers" : "find_numbers_now");
    delete_out_of_order_rows(statements, missing);
    // An archive or a purge may remove the colliding row between the INSERT and the look-up, but not many times in a
    // row.
    rounds_without_progress = missing.size() < before ? 0 : rounds_without_progress + 1;
    if (rounds_without_progress > kMaxRoundsWithoutProgress && events_[missing.front()].id)
      refuse_taken_id(events_[missing.front()]);
    if (rounds_without_progress > kMaxRoundsWithoutProgress)
      throw StorageError(ErrorCode::schema,
                         events_[missing.front()].event_no +
                             " collides with a row that has another number: the sequence of the ids is behind the "
                             "table, or another unique index refuses it; `waybill doctor` checks the sequence");
  }
  if (archive_in_use_) delete_archived_duplicates(statements, earlier_ids);
  resolve_in_batch_duplicates(statements);
  return results_;
}

/// A server may skip a row whose id is taken, and insert the rows after it. Ids must follow the order of the batch, so
/// this deletes the rows that have overtaken the first missing one, and adds them to `missing`. From then on each row
/// has an INSERT of its own, so that none is deleted twice.
void BatchWriter::delete_out_of_order_rows(Statements& statements, Rows& missing) {
  if (missing.empty() || events_[missing.front()].id) return;  // An id that is given decides the order by itself.
  const auto overtakers = std::partition(inserted_rows_.begin(), inserted_rows_.end(),
                                         [&](std::size_t index) { return index < missing.front(); });
  if (overtakers == inserted_rows_.end()) return;
  std::vector<std::int64_t> ids;
  for (auto index = overtakers; index != inserted_rows_.end(); ++index)
    ids.push_back(std::exchange(given_ids_[*index], 0));
  try {
    statements.remove(statements.text("delete_rows"), ids);
  } catch (const ServerError& error) {
    if (!error.traits().lacks_right) throw;
    throw StorageError(
        ErrorCode::denied,
        "the id of " + events_[missing.front()].event_no +
            " is taken, and keeping the batch in order needs DELETE; `waybill doctor` checks the sequence of the ids");
  }
  missing.insert(missing.end(), overtakers, inserted_rows_.end());
  std::sort(missing.begin(), missing.end());
  inserted_rows_.erase(overtakers, inserted_rows_.end());
  max_rows_per_insert_ = 1;
}

/// Deletes the inserted rows whose numbers turn out to be in the archive. This can't be checked before the INSERT: an
/// event may move to the archive at any time until its number can be inserted, and only then is the move certain to be
/// visible.
void BatchWriter::delete_archived_duplicates(Statements& statements, const std::vector<std::int64_t>& earlier_ids) {
  Rows inserted;
  for (const std::size_t index : first_occurrences_)
    if (results_[index].status == AppendStatus::inserted) inserted.push_back(index);
  // An archived event is ours only if an earlier run inserted it, so the look-up compares with the ids of that run.
  const std::vector<std::int64_t> new_ids = std::exchange(given_ids_, earlier_ids);
  const Rows staying = resolve_already_stored(statements, inserted, "find_archived_numbers");
  for (const std::size_t index : staying) given_ids_[index] = new_ids[index];
  for (const std::size_t index : inserted)
    if (!std::binary_search(staying.begin(), staying.end(), index))
      statements.remove(statements.text("delete_rows"), std::span(&new_ids[index], 1));
}

BatchWriter::Stored BatchWriter::look_up(Statements& statements, const Rows& rows, std::string_view find) const {
  Stored stored;
  for (std::size_t begin = 0; begin < rows.size(); begin += kMaxRowsPerStatement) {
    const auto part = std::span(rows).subspan(begin, std::min(kMaxRowsPerStatement, rows.size() - begin));
    Statement& query = statements.named_list(find, part.size());
    query.add_list(part, [&](std::size_t index) { return std::string_view(events_[index].event_no); });
    for (const Query found(query); found->next();) {
      Event event = backends::read_event(*found);
      stored.insert_or_assign(event.event_no, std::move(event));
    }
  }
  return stored;
}

/// Sets the results of the rows whose numbers are stored already, and returns the other rows.
BatchWriter::Rows BatchWriter::resolve_already_stored(Statements& statements, const Rows& rows, std::string_view find) {
  const Stored stored = look_up(statements, rows, find);
  Rows missing;
  for (const std::size_t index : rows) {
    const auto found = stored.find(events_[index].event_no);
    if (found == stored.end())
      missing.push_back(index);
    else
      set_result_from_stored(found->second, index);
  }
  return missing;
}

void BatchWriter::set_result_from_stored(const Event& stored, std::size_t index) {
  const bool ours = given_ids_[index] != 0 && stored.id == given_ids_[index];
  results_[index] = ours ? AppendResult{AppendStatus::inserted, stored.id, {}} : repetition_of(stored, events_[index]);
}

/// Sets the results of the events whose number occurs earlier in the batch, by comparing them with the stored event.
void BatchWriter::resolve_in_batch_duplicates(Statements& statements) {
  for (const std::size_t index : repeated_occurrences_) {
    const Rows one{index};
    if (resolve_already_stored(statements, one, "find_numbers").empty()) continue;
    if (resolve_already_stored(statements, one, "find_archived_numbers").empty()) continue;
    (void)resolve_already_stored(statements, one, "find_numbers_now");
  }
}

/// Inserts the rows, and returns false as soon as one collides. The rows inserted until then stay, and a later
/// resolve_already_stored() recognises them by their ids.
bool BatchWriter::insert(Statements& statements, const Rows& rows) {
  for (std::size_t begin = 0; begin < rows.size();) {
    std::size_t count = 0;
    for (std::size_t bytes = 0; count < max_rows_per_insert_ && begin + count < rows.size(); ++count) {
      const NewEvent& event = events_[rows[begin + count]];
      bytes += bytes_of(event);
      if (count > 0 && (bytes > max_statement_bytes_ || !event.id != !events_[rows[begin]].id)) break;
    }
    if (!insert_rows(statements, std::span(rows).subspan(begin, count))) return false;
    begin += count;
  }
  return true;
}

bool BatchWriter::insert_rows(Statements& statements, std::span<const std::size_t> rows) {
  Statement& statement = events_[rows.front()].id
                             ? statements.get_rows(statements.text("append_with_id"), rows.size(), kRowValuesWithIdSql)
                             : statements.get_rows(statements.text("append"), rows.size(), kRowValuesSql);
  for (const std::size_t index : rows) bind_event_row(statement, events_[index]);
  try {
    return run_insert(statements, statement, rows);
  } catch (const ServerError& error) {
    // The server undid this statement only; the transaction goes on.
    if (error.traits().duplicate) return false;
    if (error.code() != ErrorCode::invalid) throw;
    if (rows.size() == 1)
      throw InvalidEvent("event_payload", events_[rows.front()].event_no + ": the server refused it: " + error.what());
    // Insert the rows one by one, to find out which one the server refused.
    for (std::size_t at = 0; at < rows.size(); ++at)
      if (!insert_rows(statements, rows.subspan(at, 1))) return false;
    return true;
  }
}

void BatchWriter::note_inserted(std::size_t index, std::int64_t id) {
  results_[index] = {AppendStatus::inserted, id, {}};
  given_ids_[index] = id;
  inserted_rows_.push_back(index);
}

}  // namespace waybill::remote
