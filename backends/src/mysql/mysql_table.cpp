// The two kinds of table in a MySQL or MariaDB database.

#include "common/adopted_store.hpp"
#include "common/own_table.hpp"
#include "mysql/mysql_locks.hpp"
#include "mysql/mysql_queries.hpp"
#include "mysql/mysql_writer.hpp"

namespace waybill::mysql {
namespace {

class Own final : public backends::OwnTable {
 public:
  explicit Own(Statements& statements) : OwnTable(statements), facts_(statements) {}

  std::vector<AppendResult> append(backends::Batch& batch) override { return BatchWriter(batch, facts_).run(rows()); }
  std::vector<Finding> findings() override { return outbox_findings(rows()); }
  std::set<std::int64_t> try_lock_rows(std::span<const std::int64_t> ids) override {
    return mysql::try_lock_rows(rows(), ids);
  }

 private:
  InsertFacts facts_;
};

class Adopted final : public backends::AdoptedStore {
 public:
  Adopted(Connection& connection, const TableModel& model, bool writable)
      : AdoptedStore(connection.statements().driver(), read_served_table(connection.statements(), model), writable),
        connection_(connection),
        facts_(connection.statements()) {}

  std::set<std::int64_t> try_lock_rows(std::span<const std::int64_t> ids) override {
    return mysql::try_lock_rows(rows(), ids, text("adopted_lockable_rows"), text("adopted_present_rows"));
  }
  bool shows_claims() const override { return table().shows_claims(); }

  std::int64_t sign() override {
    return table().key_is_id() ? newest_key() : rows().integer(text("adopted_pending_sign"));
  }

  std::size_t remove_finished(Timestamp before, std::size_t limit) override {
    table().require_finished_time();
    const auto key_of = [](const Statement& row) { return std::string(row.text(0)); };
    const std::vector<std::string> keys = rows_of(finished_rows("adopted_finished").add(before, limit), key_of);
    rows().remove(text("adopted_delete"), keys);
    return keys.size();
  }

 private:
  Timestamp now() override { return connection_.now(); }

  bool insert(Statement& row, const NewEvent& event) override {
    facts_.require_room(event);
    try {
      row.run();
      return true;
    } catch (const ServerError& error) {
      // The server undid this statement only; the transaction goes on.
      if (error.number() == kDuplicateEntry) return false;
      if (error.code() != ErrorCode::invalid) throw;
      throw InvalidEvent("event_payload", event.event_no + ": the server refused it: " + error.what());
    }
  }

  Connection& connection_;
  InsertFacts facts_;
};

}  // namespace

std::unique_ptr<backends::Table> open_table(Connection& connection, const MysqlOptions& options) {
  require_current(connection.statements(), "'" + options.database + "'");
  if (!options.table) return std::make_unique<Own>(connection.statements());
  return std::make_unique<Adopted>(connection, *options.table, options.mode != OpenMode::read_only);
}

}  // namespace waybill::mysql
