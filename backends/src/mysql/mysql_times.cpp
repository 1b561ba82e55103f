// Converts the times in Waybill's MySQL tables to the configured time zone, and sets the columns' defaults to match
// (see mysql_zone.hpp). Such a conversion is called a "move". The zone in use is recorded in a "note", a row of the
// metadata table waybill_note, by which a connection notices when another process has converted the tables.
//
// A move must not shift every time. Waybill and the columns' defaults have written in the noted zone, or in UTC if
// there is none, but an application that uses NOW() has written in the new zone all along. The rows do not say who
// wrote them, so written_by_waybill_sql() guesses that for each value.

#include "mysql/mysql_times.hpp"

#include <map>

#include "core/internal/notes.hpp"
#include "features/adopted/column_times.hpp"
#include "mysql/mysql_application_table.hpp"
#include "mysql/mysql_store.hpp"
#include "mysql/mysql_zone.hpp"
#include "sql/schema/first_notes.hpp"
#include "sql/times/zone_question.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

using backends::format_offset;

Zone zone_or_utc(const std::string& name) { return backends::TimeZone::find_or_throw(name.empty() ? "UTC" : name); }

bool has_no_future_offset_changes(const backends::TimeZone& zone, Timestamp now) {
  return zone.changes().empty() || zone.changes().back().at < now;
}

/// Leaves out the tables that the application made, whose times are all in its own zone.
std::vector<WaybillTimeColumn> waybill_made_time_columns(Statements& statements) {
  std::vector<WaybillTimeColumn> times = read_time_columns(statements);
  for (const char* table :
       {"biz_outbox_event", "biz_outbox_event_archive", "biz_message_event", "biz_message_event_archive"})
    if (applications_table(statements, table))
      std::erase_if(times, [&](const WaybillTimeColumn& time) { return time.table == table; });
  return times;
}

/// Returns the condition that waybill or a column default probably wrote this time. Such times have a fraction of a
/// second, unlike NOW(), and are not in the future. `shift` is how far the new zone is ahead of `from`.
std::string written_by_waybill_sql(const WaybillTimeColumn& time, const backends::TimeZone& from, Duration shift) {
  const auto has_fraction = [](const std::string& column) { return "MICROSECOND(" + column + ") <> 0"; };
  const std::string claimed = time.table.starts_with("biz_outbox_event") ? "last_publish_time" : "last_handle_time";
  const std::string now = to_local_sql(from, "UTC_TIMESTAMP(6)");
  const std::string created = has_fraction("create_time") + " AND create_time <= IF(" + has_fraction(claimed) + ", " +
                              claimed + ", " + now + ") + INTERVAL 1 MINUTE";
  if (time.column == "create_time") return created;
  if (time.column == "update_time")
    return has_fraction("update_time") + " AND update_time <= " + now + " + INTERVAL 1 MINUTE";
  if (time.column != "next_retry_time") return has_fraction(quoted_name(time.column));
  // What remains is next_retry_time. If Waybill has claimed the event, that time is ours if it has a fraction or is no
  // later than the claim. Otherwise it is a producer's schedule. That counts as ours if create_time does, unless it
  // only makes sense as a local time: it is before the event's creation, or within an hour of it in the new zone.
  const std::int64_t seconds = shift / std::chrono::seconds{1};
  const std::string is_local = "TIMESTAMPDIFF(SECOND, create_time, next_retry_time) BETWEEN " +
                               std::to_string(seconds - 2) + " AND " +
                               std::to_string(seconds < 0 ? -2 : seconds + 3600);
  return "IF(" + has_fraction(claimed) + ", " + has_fraction("next_retry_time") + " OR next_retry_time <= " + claimed +
         ", " + created + " AND NOT (" + is_local + "))";
}

/// Returns an assignment that converts waybill's own times. The others were written in the new zone all along.
std::string time_conversion_assignment(const WaybillTimeColumn& time, const backends::TimeZone& from,
                                       const backends::TimeZone& to, Timestamp now) {
  const std::string column = quoted_name(time.column);
  const std::string ours = written_by_waybill_sql(time, from, to.offset_at(now) - from.offset_at(now));
  return column + " = COALESCE(IF(" + ours + ", " + to_local_sql(to, to_utc_sql(from, column)) + ", NULL), " + column +
         ")";
}

}  // namespace

void require_zone_of_event_tables(Statements& statements, bool is_new) {
  const backends::ServerZone server = backends::zone_of_server(statements);
  if (server.is_utc || noted_zone(statements) != "") return;
  const auto is_open = [&] {
    using backends::kOutboxName;
    if (!backends::is_set_up_without_init(statements, kOutboxName) && !applications_table(statements, kOutboxName))
      return false;
    // A relay that a program runs without a RelayService leaves no note, so the rows have to tell of it.
    return !backends::is_zone_settled(statements, kOutboxName) &&
           !backends::is_zone_settled(statements, backends::kJobsName) &&
           !first_integer(statements.named("has_claim_by_waybill"));
  };
  if (is_new || backends::tolerating({ErrorCode::denied, ErrorCode::schema}, is_open))
    throw backends::ZoneNeeded(server, backends::kOutboxName);
}

void convert_times(Statements& statements, const std::string& noted, const backends::TimeZone& to, Timestamp now) {
  const Zone from = zone_or_utc(noted);
  std::map<std::string, std::string> assignments;  // By table. MySQL applies them from left to right.
  for (const WaybillTimeColumn& time : waybill_made_time_columns(statements)) {
    std::string& list = assignments[time.table];
    list += (list.empty() ? "" : ", ") + time_conversion_assignment(time, *from, to, now);
  }
  for (const auto& [table, list] : assignments)
    statements.prepare(sql::mysql::move_times, {{"table", table}, {"assignments", list}})->run();
  // A "mark" records which subscriptions got an event, with a fingerprint that covers its create_time. The fingerprints
  // are removed, or subscriptions would take each converted event for a new one.
  if (has_table(statements, "waybill_subscription_mark")) statements.get(sql::mysql::unsign_marks).add("").run();
  notes::kTimeZone.write(statements, to.name());
}

// One transaction converts the rows and updates the note, so that the note always matches the rows.
bool move_tables(Connection& connection, const std::string& noted, const backends::TimeZone& to) {
  Statements statements(driver_of(connection.handle()));
  Transaction transaction(connection);
  notes::kTimeZone.add(statements, "");  // The INSERT locks the note, even a new one.
  if (noted_zone(statements) != noted) return false;
  convert_times(statements, noted, to, connection.now());
  transaction.commit_or_throw_storage_error();
  return true;
}

// The defaults spell out daylight saving time for as many years as a short text allows. Each `init` renews them.
std::string time_default_sql(const backends::TimeZone& zone, Timestamp now) {
  if (zone.is_utc()) return "(UTC_TIMESTAMP(6))";
  if (!has_no_future_offset_changes(zone, now))
    return to_local_sql(zone, "UTC_TIMESTAMP(6)", now, now + std::chrono::years{25});
  return "(UTC_TIMESTAMP(6) + INTERVAL " + std::to_string(zone.offset_at(now) / std::chrono::seconds{1}) + " SECOND)";
}

std::vector<std::string> time_default_changes(Statements& statements, const backends::TimeZone& zone, Timestamp now,
                                              bool renews) {
  std::vector<std::string> changes;
  const bool is_fixed = has_no_future_offset_changes(zone, now);
  for (const WaybillTimeColumn& time : waybill_made_time_columns(statements)) {
    if (time.default_text.empty()) continue;
    // A default that spells out daylight saving time has a call of ELT(); see to_local_sql().
    const bool was_fixed = time.default_text.find("elt(") == std::string::npos;
    if (is_fixed == was_fixed && (is_fixed || !renews) &&
        utc_offset_of_default(statements, time) == zone.offset_at(now))
      continue;
    changes.push_back(backends::render_sql(
        sql::mysql::set_time_default,
        {{"table", time.table}, {"column", quoted_name(time.column)}, {"default", time_default_sql(zone, now)}}));
  }
  return changes;
}

void set_time_defaults(Connection& connection, Timestamp now) {
  Statements& statements = connection.statements();
  const Zone zone = statements.driver().event_tables_zone ? statements.driver().event_tables_zone : zone_or_utc("");
  for (const std::string& change : time_default_changes(statements, *zone, now, true)) {
    connection.execute(kShortenTableWait);
    connection.change_schema(change);
    connection.execute(kRestoreTableWait);
  }
}

namespace {

class MysqlStoreTimeFormat final : public backends::StoreTimeFormat {
 public:
  // Converts the tables if the URL asks for another zone than the noted one, unless the store is read-only. Any writer
  // may set the first zone of a store that no relay has served. After that only `init` (OpenMode::create) converts,
  // because relays must be stopped for it.
  MysqlStoreTimeFormat(Store& store, OpenMode mode) : store_(store), is_waybill_table_(store.table().traits().archive) {
    // A user's table has a zone of its own, and leaves those of waybill as they are.
    if (!is_waybill_table_ || (!driver().event_tables_zone && mode != OpenMode::create)) return;
    const Zone asked = driver().writers_zone;
    const std::optional<std::string> noted =
        store_.guarded("time zone", [&] { return noted_zone(connection_statements()); });
    const bool moves = noted && is_move(asked, *noted, store_.now());
    if (moves && mode != OpenMode::create && (!noted->empty() || was_served_in_utc()))
      throw ConfigError("time_zone=" + asked->name() + ": '" + store_.options().database + "' keeps its times in " +
                        (noted->empty() ? "UTC" : *noted) +
                        "; leave the option out, or change the zone with `waybill init`");
    if (mode == OpenMode::read_only) return;
    if (moves) convert_tables_to_zone(*noted, *asked);
    if (moves || mode == OpenMode::create) set_defaults(mode);
  }

  std::string table_identity() const override {
    const MysqlOptions& options = store_.options();
    return options.socket + options.host + ":" + std::to_string(options.port) + "/" + options.database + " " +
           (options.table ? options.table->table : "");
  }

  bool is_zone_configured() const override {
    return is_waybill_table_ ? driver().event_tables_zone != nullptr
                             : backends::is_zone_configured(driver(), *store_.options().table);
  }

  UtcOffsets offsets() override {
    if (!is_waybill_table_)
      return offsets_on_server(connection_statements(), *store_.options().table, store_.now_in_transaction());
    const Zone& zone = driver().event_tables_zone;
    return {zone ? zone->offset_at(store_.now_in_transaction()) : Duration{0}, server_offset(connection_statements()),
            zone != nullptr};
  }

  void require_zone() override {
    if (is_waybill_table_) return require_zone_of_event_tables(connection_statements(), false);
    const std::string& scope = store_.table().traits().name;
    if (backends::is_set_up_without_init(connection_statements(), scope))
      backends::require_zone_of_table(connection_statements(), *store_.options().table, scope);
  }

  std::vector<Finding> findings() override {
    if (!is_waybill_table_) return {};
    const Duration offset = event_tables_zone()->offset_at(store_.now_in_transaction());
    for (const WaybillTimeColumn& time : read_time_columns(connection_statements())) {
      if (time.default_text.empty() || time.column != "create_time") continue;
      if (const Duration given = utc_offset_of_default(connection_statements(), time); given != offset)
        return {{Finding::Level::warning, "time-defaults",
                 time.table + " is read in the time zone " + event_tables_zone()->name() +
                     ", but an INSERT without create_time " + "gets a time in " + format_offset(given),
                 "run `waybill init` with this store's URL: it sets the columns' defaults"}};
    }
    return {};
  }

  void reload_time_zone() override {
    constexpr unsigned kServerGone = 2006;
    store_.guarded("time zone", [&] {
      const std::string noted = noted_zone(connection_statements()).value_or("");
      // A connection's statements are made for one zone. The store answers this error with a new connection.
      if (!noted.empty() && noted != event_tables_zone()->name())
        throw_error(kServerGone, "", "the time zone has changed");
    });
  }

 private:
  [[nodiscard]] Statements& connection_statements() const { return store_.connection().statements(); }
  [[nodiscard]] const backends::Driver& driver() const { return connection_statements().driver(); }
  [[nodiscard]] Zone event_tables_zone() const {
    return driver().event_tables_zone ? driver().event_tables_zone : zone_or_utc("");
  }
  // The zone is read again, because a relay that was started together with this process may have set it meanwhile.
  [[nodiscard]] bool was_served_in_utc() {
    return store_.guarded("time zone", [&] {
      Statements& statements = connection_statements();
      const auto has_routes = [&](const std::string& table) {
        return statements.note(backends::note_name_for(driver(), table, notes::kRoutes)).has_value();
      };
      return (has_routes(backends::kOutboxName) || has_routes(backends::kJobsName)) && noted_zone(statements) == "";
    });
  }
  void log_message(LogLevel level, const std::string& what) const {
    if (store_.options().log) store_.options().log(level, what);
  }

  void convert_tables_to_zone(const std::string& noted, const backends::TimeZone& to) {
    constexpr int kMostTries = 3;
    // The conversion reads every row.
    const MysqlOptions patient = remote::patient(store_.options(), std::chrono::hours{24});
    for (int tries = 1;; ++tries) {
      try {
        Connection connection(patient);
        if (move_tables(connection, noted, to)) log_message(LogLevel::info, "moved " + move_in_words(noted, to));
        return reload_time_zone();
      } catch (const StorageError& error) {
        if (error.code() == ErrorCode::busy && tries < kMostTries) continue;
        throw StorageError(error.code(), "move '" + patient.database + "' to the time zone " + to.name() +
                                             ", as `waybill init` does with this URL: " + error.what());
      }
    }
  }

  void set_defaults(OpenMode mode) {
    const Timestamp now = store_.now();
    try {
      store_.guarded("set the defaults of times", [&] { set_time_defaults(store_.connection(), now); });
    } catch (const StorageError& error) {
      if (mode == OpenMode::create) throw;
      log_message(LogLevel::warning,
                  error.what() + std::string("; until `waybill init` has run with this URL, an INSERT "
                                             "without create_time gets a wrong one"));
    }
  }

  Store& store_;
  bool is_waybill_table_;  ///< Only the outbox and the table of messages have an archive.
};

}  // namespace

std::unique_ptr<backends::StoreTimeFormat> times_of(Store& store, OpenMode mode) {
  return std::make_unique<MysqlStoreTimeFormat>(store, mode);
}

}  // namespace waybill::mysql
