// The two implementations of Table (sql/table.hpp) in a SQLite file: Waybill's own outbox, and an existing (adopted)
// table of the application's. It also has the SQL functions that their statements call.

#include <unistd.h>

#include <cerrno>
#include <new>

#include "core/internal/notes.hpp"
#include "features/adopted/adopted_store.hpp"
#include "features/backup/backups.hpp"
#include "sql/counters.hpp"
#include "sql/own_table.hpp"
#include "sql/raw_value.hpp"
#include "sqlite/schema/sqlite_own_tables.hpp"
#include "sqlite/schema/sqlite_schema.hpp"
#include "sqlite/schema/sqlite_shape.hpp"
#include "sqlite/sqlite_errors.hpp"
#include "sqlite/sqlite_operations.hpp"
#include "sqlite/sqlite_writer.hpp"
#include "waybill/limits.hpp"

namespace waybill::sqlite {
namespace {

std::string_view blob_of(sqlite3_value* value) {
  const auto* bytes = static_cast<const char*>(sqlite3_value_blob(value));
  return {bytes, static_cast<std::size_t>(sqlite3_value_bytes(value))};
}

void sql_is_utf8(sqlite3_context* call, int /*count*/, sqlite3_value** values) {
  sqlite3_result_int(call, utf8_length(blob_of(values[0])) ? 1 : 0);
}

void sql_text(sqlite3_context* call, int /*count*/, sqlite3_value** values) {
  try {
    if (const auto text = backends::text_of_bytes(blob_of(values[0])))
      sqlite3_result_text64(call, text->data(), text->size(), SQLITE_TRANSIENT, SQLITE_UTF8);
  } catch (const std::bad_alloc&) {
    sqlite3_result_error_nomem(call);
  }
}

void sql_hash(sqlite3_context* call, int /*count*/, sqlite3_value** values) {
  sqlite3_result_int64(call, backends::hash_of_text(blob_of(values[0])));
}

void sql_partition(sqlite3_context* call, int /*count*/, sqlite3_value** values) {
  const auto* text = static_cast<const char*>(static_cast<const void*>(sqlite3_value_text(values[0])));
  const std::string_view aggregate_id{text, static_cast<std::size_t>(sqlite3_value_bytes(values[0]))};
  sqlite3_result_int64(call, Partitions::hash_of(aggregate_id) % Partitions::kCount);
}

/// Salvage is about the whole file, so `file` must be the statements of no adopted table.
std::optional<Salvages> salvages_of(Statements& file) {
  const std::int64_t time = counter(file, backends::kLastSalvageCounter);
  if (time == 0) return std::nullopt;
  const std::string note = notes::kSalvaged.read(file);
  return Salvages{static_cast<std::uint64_t>(counter(file, backends::kSalvageLostCounter)), Timestamp{Duration{time}},
                  std::string(backends::split_time_and_text(note).second)};
}

/// Returns whether nobody can write to the file. The kernel tells that apart from this user's lack of permission.
bool is_immutable_file(const std::string& path) { return ::access(path.c_str(), W_OK) != 0 && errno == EPERM; }

std::vector<Finding> with_disk_finding(std::vector<Finding> findings, Connection& connection) {
  if (is_on_read_only_disk(connection.real_path()))
    findings.push_back({Finding::Level::error, "read-only",
                        "the file system is read-only, so no event can be written or delivered",
                        "look for errors of the disk in the kernel's log, check the file system, and mount it again"});
  else if (is_immutable_file(connection.real_path()) || is_immutable_file(connection.wal_path()))
    findings.push_back({Finding::Level::error, "read-only",
                        "the store's files are immutable on their disk, so no event can be written or delivered",
                        "run `chattr -i` on them"});
  else if (std::optional<Finding> full = full_disk_finding(connection))
    findings.push_back(*std::move(full));
  if (const std::string damage = known_damage(connection.real_path()); !damage.empty())
    findings.push_back({Finding::Level::error, "damage", damage,
                        "repair the table or make room, as that says, or restore a copy; then run `waybill init`"});
  else if (is_damage_suspected(connection.real_path()))
    findings.push_back({Finding::Level::error, "damage", "an append of the application has found the file damaged",
                        "restore a copy, or run `waybill init` with recover=salvage in the store's URL"});
  return findings;
}

class SqliteOwnTable final : public backends::OwnTable {
 public:
  SqliteOwnTable(Connection& connection, const SqliteOptions& options)
      : OwnTable(connection.statements()),
        connection_(connection),
        options_(options),
        drop_order_(DropOrder::of(options)) {}

  std::vector<AppendResult> append(backends::Batch& batch) override {
    if (unfinished_count_ && changes_at_last_count_ != change_counters()) unfinished_count_.reset();
    std::vector<AppendResult> results =
        insert_events(rows(), batch, bounds_of(options_, connection_, drop_order_.get()), options_.clock->now(),
                      ConnectionOwner::store, unfinished_count_);
    if (unfinished_count_) changes_at_last_count_ = change_counters();
    return results;
  }
  void on_rollback() noexcept override { unfinished_count_.reset(); }
  std::vector<Finding> findings() override { return outbox_findings(rows()); }
  std::vector<Finding> writer_findings() override {
    return with_disk_finding(own_writer_findings(rows(), drift_check_rules()), connection_);
  }
  void add_own_counters(Stats& stats) override {
    if (stats.dropped != 0) stats.dropped_by_class = dropped_by_class(rows());
    stats.salvages = salvages_of(rows());
  }

 private:
  /// The first number changes with every commit of another connection, the second with every row that ours writes.
  using ChangeCounters = std::pair<std::int64_t, int>;
  ChangeCounters change_counters() { return {connection_.data_version(), sqlite3_total_changes(connection_.handle())}; }

  Connection& connection_;
  const SqliteOptions& options_;
  std::unique_ptr<const DropOrder> drop_order_;
  /// With max_events, the number of unfinished events after the last append. It spares the next append a count,
  /// provided that change_counters() shows that nothing else has been written since.
  std::optional<std::uint64_t> unfinished_count_;
  ChangeCounters changes_at_last_count_{};
};

class SqliteAdoptedTable final : public backends::AdoptedStore {
 public:
  SqliteAdoptedTable(Connection& connection, const TableModel& model, const SqliteOptions& options)
      : AdoptedStore(connection.statements().driver(), read_initialized_table(connection.statements(), model),
                     {.writable = options.mode != OpenMode::read_only,
                      .has_size_limits = options.max_events != 0 || options.max_bytes != 0,
                      .log = options.log,
                      .clock = options.clock.get()}),
        connection_(connection),
        options_(options) {
    if (!options.drop_order.empty() && options.mode != OpenMode::read_only && options.log)
      options.log(LogLevel::warning, "drop_order does not hold for a table that is named by table=");
  }

  std::vector<AppendResult> append(backends::Batch& batch) override {
    std::optional<std::uint64_t> held;
    return within_bounds(upkeep(), batch, traits().bounded ? bounds_of(options_, connection_, nullptr) : Bounds{}, held,
                         [&](std::span<const NewEvent> events) {
                           backends::Batch part{events};
                           return AdoptedStore::append(part);
                         });
  }
  void add_own_counters(Stats& stats) override { stats.salvages = salvages_of(connection_.statements()); }

  std::vector<Finding> writer_findings() override {
    std::vector<Finding> findings = AdoptedStore::writer_findings();
    for (Finding& finding : own_writer_findings(upkeep(), drift_check_rules())) findings.push_back(std::move(finding));
    return with_disk_finding(std::move(findings), connection_);
  }

 private:
  Timestamp now() override { return options_.clock->now(); }
  bool insert(Statement& row, const NewEvent& /*event*/) override { return row.run() == 1; }
  bool is_in_transaction() const override { return sqlite3_get_autocommit(connection_.handle()) == 0; }

  Connection& connection_;
  const SqliteOptions& options_;
};

// SQLite obeys foreign keys only on a connection that asks for it. A key that names a missing table, or columns that
// are not unique, would fail every DELETE, so the application can't be enforcing its keys either.
void enforce_foreign_keys(Connection& connection, const std::string& table) {
  const auto& execute = connection.statements().driver().execute;
  execute("PRAGMA foreign_keys = ON", "open");
  const std::string sql = "DELETE FROM " + backends::enclosed(table, '"');
  sqlite3_stmt* statement = nullptr;
  const int code = sqlite3_prepare_v2(connection.handle(), sql.c_str(), -1, &statement, nullptr);
  const std::string error = code == SQLITE_OK ? "" : sqlite3_errmsg(connection.handle());
  sqlite3_finalize(statement);
  if (error.starts_with("foreign key mismatch") || error.starts_with("no such table"))
    execute("PRAGMA foreign_keys = OFF", "open");
}

}  // namespace

// Registers these functions. Only Waybill's statements call them, and the file never names them, so other programs can
// use it without them. The first two exist because SQLite accepts any bytes as text.
// - waybill_is_utf8(x) is 1 if the bytes are valid UTF-8, and else 0.
// - waybill_text(x) is the bytes as a text, or NULL if text_of_bytes() finds none in them.
// - waybill_hash(x) is a hash of the bytes.
// - waybill_partition(x) is the partition of an aggregate id.
void register_sql_functions(sqlite3* db) {
  for (const auto& [name, function] : {std::pair{"waybill_is_utf8", &sql_is_utf8},
                                       {"waybill_text", &sql_text},
                                       {"waybill_hash", &sql_hash},
                                       {"waybill_partition", &sql_partition}})
    if (sqlite3_create_function(db, name, 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, nullptr, function, nullptr, nullptr) !=
        SQLITE_OK)
      throw_last_error(db, "open");
}

std::unique_ptr<backends::Table> open_table(Connection& connection, const SqliteOptions& options) {
  register_sql_functions(connection.handle());
  enforce_foreign_keys(connection, options.table ? options.table->table : "biz_outbox_event");
  if (!options.table) return std::make_unique<SqliteOwnTable>(connection, options);
  // The CHECK constraints of the application's table hold for Waybill too, unless they need one of its functions.
  const auto open_checking = [&](bool checks) -> std::unique_ptr<backends::Table> {
    connection.statements().driver().execute(
        checks ? "PRAGMA ignore_check_constraints = 0" : "PRAGMA ignore_check_constraints = 1", "open");
    return std::make_unique<SqliteAdoptedTable>(connection, *options.table, options);
  };
  if (options.mode != OpenMode::read_only &&
      !own_tables(connection.statements().driver()).contains(options.table->table))
    if (auto table = backends::tolerating({ErrorCode::schema}, [&] { return open_checking(true); })) return table;
  return open_checking(false);
}

}  // namespace waybill::sqlite
