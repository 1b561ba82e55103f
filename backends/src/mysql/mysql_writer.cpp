#include "mysql/mysql_writer.hpp"

#include "sql/remote/remote_writer.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

/// An INSERT that meets a number that is there is undone by the server as a whole.
class Writer : public remote::BatchWriter {
 public:
  using BatchWriter::BatchWriter;

 protected:
  void read_ids(Statements& statements, std::span<const std::size_t> rows, std::int64_t first_id);
  void note_given_ids(std::span<const std::size_t> rows) {
    for (const std::size_t index : rows) note_inserted(index, events_[index].id.value_or(0));
  }

 private:
  bool run_insert(Statements& statements, Statement& insert, std::span<const std::size_t> rows) override {
    insert.run();
    if (!events_[rows.front()].id) {
      read_ids(statements, rows, insert.inserted_id());
      return true;
    }
    note_given_ids(rows);
    archive_in_use_ = statements.integer(sql::mysql::archive_in_use) != 0;
    return true;
  }
};

/// Writes in the application's transaction. An INSERT that fails there leaves locks on gaps until the commit, on MySQL
/// even on the one into which all other writers insert. So this looks the numbers up first, without a lock.
class LookingWriter final : public Writer {
 public:
  using Writer::Writer;

 private:
  Rows rows_to_insert(Statements& statements, const Rows& rows) override {
    const auto number = [&](std::size_t index) { return std::string_view(events_[index].event_no); };
    bool is_any_in_outbox = false;
    bool has_archived_events = false;
    backends::in_parts(rows, [&](auto part) {
      const Query row(statements.get_list(sql::mysql::look_at_numbers, part.size()).add_list(part, number));
      if (!row->next()) return;
      is_any_in_outbox |= row->integer(0) != 0;
      has_archived_events |= row->integer(1) != 0;
    });
    const Rows rest = is_any_in_outbox ? resolve_already_stored(statements, rows, "find_numbers") : rows;
    return has_archived_events ? resolve_already_stored(statements, rest, "find_archived_numbers") : rest;
  }

  bool run_insert(Statements& statements, Statement& insert, std::span<const std::size_t> rows) override {
    insert.run();
    if (events_[rows.front()].id)
      note_given_ids(rows);
    else if (rows.size() == 1 && insert.inserted_id() != 0)
      note_inserted(rows.front(), insert.inserted_id());
    else
      read_ids(statements, rows, insert.inserted_id());
    archive_in_use_ = false;  // It has been searched already.
    return true;
  }
};

/// No id follows from another: a cluster changes their distance in running sessions, and a trigger may give any. Mostly
/// the rows stand together, which is the cheapest way to them; each is known by its number.
void Writer::read_ids(Statements& statements, std::span<const std::size_t> rows, std::int64_t first_id) {
  archive_in_use_ = true;  // unless a row says otherwise
  std::size_t known = 0;
  {
    const Query found(statements.get(sql::mysql::inserted_ids).add_id(first_id).add(rows.size()));
    while (found->next()) {
      archive_in_use_ = found->integer(2) != 0;
      if (found->text(0) == events_[rows[known]].event_no) note_inserted(rows[known++], found->integer(1));
    }
  }
  const Rows others(rows.begin() + static_cast<std::ptrdiff_t>(known), rows.end());
  const Stored stored = look_up(statements, others, "find_numbers");
  for (const std::size_t index : others) {
    const auto found = stored.find(events_[index].event_no);
    if (found == stored.end())
      throw InvalidEvent("event_no",
                         events_[index].event_no + ": the server stored another number; is there a trigger?");
    note_inserted(index, found->second.id);
  }
}

}  // namespace

InsertFacts::InsertFacts(Statements& statements) {
  const Query row(statements.get(sql::mysql::insert_facts));
  if (!row->next()) throw StorageError(ErrorCode::unavailable, "the server does not say its max_allowed_packet");
  max_packet = static_cast<std::size_t>(row->integer(0));
}

void InsertFacts::require_room(const NewEvent& event) const {
  if (Writer::bytes_of(event) > max_packet)
    throw InvalidEvent("event_payload", event.event_no + ": event_payload has " +
                                            std::to_string(event.event_payload.size()) +
                                            " bytes, for which the server's max_allowed_packet of " +
                                            std::to_string(max_packet) + " has no room; raise it there");
}

std::vector<AppendResult> insert_batch(Statements& statements, backends::Batch& batch, const InsertFacts& facts) {
  for (const NewEvent& event : batch.events) facts.require_room(event);
  return Writer(batch, facts.max_packet).run(statements);
}

std::vector<AppendResult> look_and_insert_batch(Statements& statements, backends::Batch& batch,
                                                const InsertFacts& facts) {
  for (const NewEvent& event : batch.events) facts.require_room(event);
  return LookingWriter(batch, facts.max_packet).run(statements);
}

}  // namespace waybill::mysql
