// The two implementations of Table (sql/table.hpp) on a database server: Waybill's own outbox, and an existing
// (adopted) table of the application's.

#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/adopted_store.hpp"
#include "sql/own_table.hpp"
#include "sql/remote/remote_locks.hpp"
#include "sql/remote/remote_operations.hpp"
#include "sql/schema/drift.hpp"

namespace waybill::remote {
namespace {

class ServerOwnTable final : public backends::OwnTable {
 public:
  explicit ServerOwnTable(Connection& connection) : OwnTable(connection.statements()), connection_(connection) {}

  Statements& require(Use use) override {
    if (use == Use::replay && !connection_.has_exact_times())
      throw StorageError(ErrorCode::invalid,
                         "biz_outbox_event does not keep the order in which its events were published, so they can't "
                         "be replayed; its last_publish_time must be DATETIME(6) for that");
    return upkeep();
  }
  std::vector<AppendResult> append(backends::Batch& batch) override { return connection_.append(batch); }
  std::vector<Finding> findings() override { return connection_.outbox_findings(); }
  std::vector<Finding> writer_findings() override { return connection_.writer_findings(rows()); }
  std::set<std::int64_t> try_lock_rows(std::span<const std::int64_t> ids) override {
    return remote::try_lock_rows(rows(), ids);
  }

 private:
  Connection& connection_;
};

class ServerAdoptedTable final : public backends::AdoptedStore {
 public:
  ServerAdoptedTable(Connection& connection, const TableModel& model, const Settings& settings)
      : AdoptedStore(
            connection.statements().driver(), read_initialized_table(connection.statements(), model),
            {.writable = settings.mode != OpenMode::read_only, .log = settings.log, .clock = settings.clock.get()}),
        connection_(connection) {}

  std::set<std::int64_t> try_lock_rows(std::span<const std::int64_t> ids) override {
    return remote::try_lock_rows(rows(), ids, query_text("adopted_lockable_rows"), query_text("adopted_present_rows"));
  }
  std::vector<Finding> writer_findings() override {
    std::vector<Finding> findings = AdoptedStore::writer_findings();
    for (Finding& finding : connection_.writer_findings(upkeep())) findings.push_back(std::move(finding));
    return findings;
  }
  bool writes_back_claims() const override { return table().writes_back_claims(); }

  // Returns a number that changes when the application may have inserted rows. That is the newest key where the key is
  // a rising id. Otherwise it is `adopted_pending_sign`, the number of pending rows, counted up to a small limit.
  std::int64_t change_token() override {
    return table().key_is_id() ? newest_key() : rows().integer(query_text("adopted_pending_sign"));
  }
  // The newest key misses a row that is committed after one with a higher key, or is set back to pending. The number of
  // pending rows shows those.
  std::int64_t late_change_token() override {
    return table().key_is_id() ? rows().integer(query_text("adopted_pending_sign")) : 0;
  }

  // The rows are counted without a lock first, so that the locking search stops at the last of them.
  std::size_t remove_finished(const backends::KeyBounds& range, Timestamp before, std::size_t limit) override {
    const std::size_t due = count_finished(range, before, limit);
    return due == 0 ? 0 : AdoptedStore::remove_finished(range, before, due);
  }

 private:
  // Locks the entry's row in waybill_note until the transaction ends. Returns false if there is no such row or, without
  // `waits`, if another transaction holds it.
  bool lock_note(const std::string& name, bool waits) override {
    try {
      Statement& lock = rows().get(rows().text("adopted_lock_note"), nullptr,
                                   {{"unless_locked", waits ? "" : " SKIP LOCKED"}}, waits ? 1 : 0);
      return first_integer(lock.add(name)).has_value();
    } catch (const ServerError& error) {
      // A database user who may only read notes can still deliver.
      if (!error.traits().lacks_right) throw;
      return true;
    }
  }

  bool is_refusal(const StorageError& error) const override {
    const auto* of_server = dynamic_cast<const ServerError*>(&error);
    return of_server != nullptr && of_server->traits().refuses_row;
  }

  Timestamp now() override { return connection_.now(); }

  // Returns false if a unique key refuses the row as a duplicate.
  bool insert(Statement& row, const NewEvent& event) override {
    connection_.require_room(event);
    try {
      row.run();
      return true;
    } catch (const ServerError& error) {
      // The server undid this statement only; the transaction goes on.
      if (error.traits().duplicate) return false;
      if (error.code() != ErrorCode::invalid) throw;
      throw InvalidEvent("event_payload", event.event_no + ": the server refused it: " + error.what());
    }
  }

  Connection& connection_;
};

}  // namespace

std::unique_ptr<backends::Table> open_table(Connection& connection, const Settings& settings) {
  require_current(connection.statements(), "'" + settings.database + "'");
  if (!settings.table || backends::is_message_table(*settings.table))
    connection.fit_to(settings.table ? backends::kJobsName : backends::kOutboxName);
  if (!settings.table) return std::make_unique<ServerOwnTable>(connection);
  return std::make_unique<ServerAdoptedTable>(connection, *settings.table, settings);
}

}  // namespace waybill::remote
