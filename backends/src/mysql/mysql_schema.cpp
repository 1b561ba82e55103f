#include "mysql/mysql_schema.hpp"

#include "common/text_lists.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/text.hpp"
#include "mysql/mysql_application_table.hpp"
#include "mysql/mysql_init_lease.hpp"
#include "mysql/mysql_shape.hpp"
#include "mysql/mysql_store.hpp"
#include "mysql/mysql_times.hpp"
#include "mysql/mysql_zone.hpp"
#include "sql/option_rules.hpp"
#include "sql/schema/init_run.hpp"
#include "sql/schema/table_maker.hpp"
#include "waybill/backends/schema_tools.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

namespace texts = sql::mysql;
using backends::MissingPart;

constexpr unsigned kDuplicateKeyName = 1061;
constexpr const char* kLock = "SELECT GET_LOCK(CONCAT('waybill init ', LEFT(DATABASE(), 40)), 60)";
constexpr const char* kUnlock = "DO RELEASE_LOCK(CONCAT('waybill init ', LEFT(DATABASE(), 40)))";

/// The statements of a script, which end with `;` at the end of a line.
std::vector<std::string> statements_of(std::string_view script) {
  std::vector<std::string> statements;
  for (std::string& one : backends::split_at(script, ";\n")) {
    one.erase(one.find_last_not_of(";\n") + 1);
    one.erase(0, one.find_first_not_of(" \n"));
    if (!one.empty()) statements.push_back(std::move(one));
  }
  return statements;
}

/// Held by the session; the server frees it when the session ends.
class InitLock {
 public:
  explicit InitLock(Connection& connection) : connection_(connection) {
    if (connection_.statements().integer(kLock) != 1) refuse_second_init();
  }
  ~InitLock() {
    try {
      connection_.execute(kUnlock);
    } catch (const StorageError&) {
      // The session ends soon, and the lock with it.
    }
  }
  InitLock(const InitLock&) = delete;
  InitLock& operator=(const InitLock&) = delete;

 private:
  Connection& connection_;
};

/// ALTER TABLE … ADD KEY, unless a key of that name is there.
void add_key(Connection& connection, const std::string& statement) {
  try {
    connection.change_schema(statement);
  } catch (const ServerError& error) {
    if (error.number() != kDuplicateKeyName) throw;
  }
}

/// The user has no right on it, so nobody can say what it lacks.
bool is_hidden(Statements& statements, std::string_view table) {
  try {
    (void)has_table(statements, table);
    return false;
  } catch (const ServerError& error) {
    if (error.code() != ErrorCode::denied) throw;
    return true;
  }
}

/// The keys that a statement gives its table: a CREATE TABLE with one on each line, or an ALTER TABLE … ADD KEY.
std::vector<std::string> keys_of(const std::string& statement) {
  constexpr std::string_view kAdd = " ADD ";
  if (const std::size_t add = statement.find(kAdd); add != std::string::npos)
    return {statement.substr(add + kAdd.size())};
  std::vector<std::string> keys;
  for (const std::string_view line : detail::split_at('\n', statement))
    if (line.starts_with("    KEY") || line.starts_with("    UNIQUE KEY")) keys.emplace_back(detail::trim(line, " ,"));
  return keys;
}

std::string word_behind(const std::string& text, std::string_view mark) {
  const std::size_t begin = text.find(mark) + mark.size();
  return text.substr(begin, text.find(' ', begin) - begin);
}

std::vector<MissingPart> missing_of(Statements& statements, std::string_view script, const MysqlOptions& options = {}) {
  std::vector<MissingPart> missing;
  for (const std::string& statement : statements_of(script)) {
    const bool creates = statement.starts_with("CREATE TABLE");
    const std::string table = word_behind(statement, creates ? " EXISTS " : " TABLE ");
    const auto there = indexes_of(statements, table);  // a table of ours has its primary key at least
    if (creates && there.empty()) {
      missing.push_back({table, {}, statement});
      continue;
    }
    for (const std::string& key : keys_of(statement)) {
      const std::string name = word_behind(key, "KEY ");
      if (there.count(name) == 0) missing.push_back({table, name, "ALTER TABLE " + table + " ADD " + key});
    }
  }
  return own_parts(statements, shape_rules(options), std::move(missing));
}

/// Adds the spacers of waybill_lock to the parts, if the database lacks them or their table.
std::vector<MissingPart> with_lock_spacers(Statements& statements, std::vector<MissingPart> missing) {
  const auto lacks_rows = [&] { return statements.integer(texts::lacks_lock_spacers) != 0; };
  if (indexes_of(statements, "waybill_lock").empty() || backends::tolerating({ErrorCode::denied}, lacks_rows))
    missing.push_back({"waybill_lock", {}, statements_of(texts::add_lock_spacers).front(), "spacer rows of"});
  return missing;
}

bool is_on_own_layout(const MysqlOptions& options) {
  return !options.table || *options.table == *known_table(backends::kJobsName);
}

/// An unrelated table may have the job queue's name.
bool has_applications_jobs(Statements& statements) {
  const std::optional<backends::TableShape> jobs = applications_table(statements, backends::kJobsName);
  return jobs && jobs->column("event_status") != nullptr;
}

/// Returns the zone that the options give to the outbox and the job queue, or nullptr.
Zone given_zone(Statements& statements, const MysqlOptions& options) {
  // The option is about another table if one is chosen.
  return is_on_own_layout(options) ? statements.driver().writers_zone : nullptr;
}

/// An `init` for another table does not ask for the zone of Waybill's own tables. So their rules get no date, like
/// those of a script, and is_set_up_without_init() leaves the question to their first use.
backends::FirstRules first_rules_of(const MysqlOptions& options, Timestamp now) {
  const backends::OptionRules asked = backends::server_option_rules(options);
  backends::FirstRules rules = asked.first_rules({}, is_on_own_layout(options) ? now : Timestamp{});
  rules.of_users_table = asked.first_rules({}, now).of_users_table;
  return rules;
}

void create_note_table(Statements& statements, const MysqlOptions& options) {
  for (const std::string& statement : statements_of(current_schema(options)))
    if (statement.starts_with("CREATE TABLE IF NOT EXISTS waybill_note "))
      make_parts(statements, missing_of(statements, statement), {});
}

/// The application's outbox may have taken the place of Waybill's, and must not inherit the preset of that table.
void note_replaced_outbox(backends::InitRun& run) {
  Statements& statements = run.statements();
  if (notes::kApplicationsOutbox.exists(statements)) return;
  if (StoreRules rules = notes::kRules.read(statements); rules.find("preset") != nullptr)
    run.change("remove", "the preset " + rules.value("preset") + ", since biz_outbox_event is now the application's",
               [&] {
                 rules.change({{"preset", ""}}, {}, {});
                 notes::kRules.write(statements, rules);
               });
  notes::kApplicationsOutbox.add(statements, "yes");
}

/// Records what can't be told later: which tables the application has made, and the zone of their times. Returns
/// whether the store has got a zone by that.
bool note_applications_tables(backends::InitRun& run, Connection& connection, const MysqlOptions& options,
                              std::size_t found) {
  Statements& statements = run.statements();
  const std::optional<backends::TableShape> outbox = applications_table(statements, backends::kOutboxName);
  if (!outbox && (found != 0 || !has_applications_jobs(statements))) return false;
  if (outbox && !options.table && !options.convert) require_usable(*outbox);
  const bool is_script = statements.driver().is_script;
  if (!is_script) create_note_table(statements, options);  // A script has its notes after all tables.
  if (outbox && found != 0) note_replaced_outbox(run);
  note_makers(statements, shape_rules({}));
  const Zone zone = noted_zone(statements) == "" ? given_zone(statements, options) : nullptr;
  if (!zone) return false;
  const std::string table = outbox ? backends::kOutboxName : backends::kJobsName;
  run.change("store", "the time zone " + zone->name() + " for " + table, [&] {
    is_script ? convert_times(statements, "", *zone, connection.now()) : (void)move_tables(connection, "", *zone);
  });
  return true;
}

void run_migrations(Connection& connection, const MysqlOptions& options, std::size_t found) {
  // In a cluster even DDL that changes nothing aborts the table's readers, on all nodes.
  if (found == 0 || !connection.has_other_primaries())
    connection.statements().driver().execute(std::string(texts::create_version_table), "");
  for (std::size_t done = found; done < texts::kSchema.size(); ++done) {
    const auto& step = texts::kSchema[done];
    for (const std::string& statement : statements_of(render(step.text, options))) {
      if (!statement.starts_with("ALTER TABLE"))
        connection.statements().driver().execute(statement, "");
      else if (!applications_table(connection.statements(), word_behind(statement, " TABLE ")))
        add_key(connection, statement);
    }
    connection.statements().get(texts::record_migration).add(done + 1, step.name).run();
  }
}

/// Returns whether the table has the column that release 0.6.0 added, and no index of the user's needs it.
bool has_unused_insert_time(const backends::TableShape& table) {
  const backends::ColumnShape* column = table.column("insert_time");
  const auto needs_it = [](const backends::KeyShape& key) {
    return std::count(key.columns.begin(), key.columns.end(), "insert_time") != 0;
  };
  return column != nullptr && column->type == "datetime(6)" &&
         backends::are_equivalent_expressions(column->default_value, "current_timestamp(6)") &&
         (column->ignored_clauses == " INVISIBLE" || column->ignored_clauses == " /*!80023 INVISIBLE */") &&
         std::none_of(table.keys.begin(), table.keys.end(), needs_it);
}

// Migration tools stumble over that column, but the store works with it. So it is only removed where that costs writers
// nothing: without copying the table, without waiting for long, and not in a cluster, where DDL aborts transactions.
void remove_insert_time(backends::InitRun& run, Connection& connection) {
  for (const std::string table : {"biz_outbox_event", "biz_outbox_event_archive"}) {
    const backends::DriftCheckRules rules = shape_rules({});
    const backends::TableShape shape = backends::if_visible([&] { return rules.read(run.statements(), table); });
    if (!has_unused_insert_time(shape) || is_application_owned(run.statements(), rules, shape)) continue;
    const std::string drop = "ALTER TABLE " + table + " DROP COLUMN insert_time";
    const auto leave = [&](const std::string& why) {
      if (run.log())
        run.log()(LogLevel::info, "the unused column insert_time of " + table + " stays (" + why +
                                      "); to remove it at a quiet time: " + drop);
    };
    if (connection.has_other_primaries()) return leave("a cluster stops its writers for each change of a table");
    try {
      run.change("remove", "the unused column insert_time of " + table, [&] {
        connection.execute("SET lock_wait_timeout = 1");  // Writers wait behind it.
        run.statements().driver().execute(drop + ", ALGORITHM = INSTANT", "");
      });
    } catch (const ServerError& error) {
      if (error.traits().breaks_connection) throw;
      leave(error.what());
    }
  }
}

struct InitResult {
  bool has_new_zone;       ///< The store has got its first time zone.
  std::string rules_note;  ///< The name of the note with the rules of the options' table.
};

InitResult run_init(backends::InitRun& run, Connection& connection, const MysqlOptions& options) {
  Statements& statements = run.statements();
  const std::size_t found = known_version(statements, "the database");
  // The script for a new store may be meant for another server, so it leaves the question to the first relay.
  if (is_on_own_layout(options) && options.time_zone.empty() && !(found == 0 && statements.driver().is_script))
    require_zone_of_event_tables(connection.statements(), found == 0);
  const bool has_new_zone = note_applications_tables(run, connection, options, found);
  const auto missing = [&](const std::string& script) {
    return missing_of(statements, render(script, options), options);
  };
  const std::string whole = current_schema(options) + std::string(texts::create_subscription_tables) + "\n" +
                            std::string(options.full_indexes ? texts::full_indexes : "");
  // The type of the payload is chosen once, when the table becomes waybill's.
  MysqlOptions wanted = options;
  wanted.text_payload = options.text_payload && found == 0;
  run.bring_up_to_date(found, {.rules = shape_rules(wanted),
                               .missing = [&] { return with_lock_spacers(statements, missing(whole)); },
                               .migrate = [&](std::size_t from) { run_migrations(connection, options, from); },
                               .mend = [&](const backends::TableDrift& drift) { mend_table(statements, drift); }});
  std::string rules_note = run.add_delivery_tables(options.table, missing, [](const auto& work) { work(); });
  run.update_default_attempts(shape_rules(wanted), [&](const std::string& table) {
    connection.execute("SET lock_wait_timeout = 1");  // Writers wait behind it.
    statements.driver().execute(
        "ALTER TABLE " + table + " ALTER COLUMN max_retry_count SET DEFAULT " + std::to_string(kDefaultAttempts), "");
  });
  remove_insert_time(run, connection);
  return {has_new_zone, std::move(rules_note)};
}

void init_in_turn(const MysqlOptions& options) {
  Connection connection(remote::patient(options, std::chrono::hours{24}));  // An index may take long to build.
  const InitLock lock(connection);
  connection.require_writable();
  // An ALTER TABLE that waits for a long transaction holds up everybody behind it.
  connection.execute("SET lock_wait_timeout = 30");
  std::optional<InitLease> lease;
  if (connection.has_other_primaries()) {
    create_note_table(connection.statements(), options);
    lease.emplace(remote::patient(options, std::chrono::hours{24}));
    // The last holder may have given the store its time zone, which a connection reads when it is opened.
    connection.read_zone(options);
  }
  backends::InitRun run(connection.statements(), options.log, first_rules_of(options, connection.now()), nullptr);
  if (!run_init(run, connection, options).has_new_zone) return;
  Connection in_zone(options);
  set_time_defaults(in_zone, in_zone.now());
}

/// Gives the columns that the script defines for the outbox and the job queue their default in that zone.
std::string with_defaults_in(const Zone& zone, Timestamp now, std::string_view script) {
  if (!zone) return std::string(script);
  std::string text;
  for (std::string& statement : statements_of(script)) {
    for (const std::string table : {backends::kOutboxName, backends::kJobsName})
      if (statement.starts_with("CREATE TABLE IF NOT EXISTS " + table + " ") ||
          statement.starts_with("ALTER TABLE " + table + " "))
        statement = backends::replaced_everywhere(std::move(statement), "DEFAULT (UTC_TIMESTAMP(6))",
                                                  "DEFAULT " + time_default_sql(*zone, now));
    text += statement + ";\n\n";
  }
  return text;
}

std::string record_migration_sql(std::size_t version) {
  return "INSERT IGNORE INTO waybill_schema (version, name)\nVALUES (" + std::to_string(version) + ", '" +
         std::string(texts::kSchema[version - 1].name) + "');\n\n";
}

/// Returns the script for a new store.
std::string printed_schema(const MysqlOptions& options) {
  const Timestamp now = options.clock ? options.clock->now() : SystemClock{}.now();
  const Zone zone = is_on_own_layout(options) ? backends::TimeZone::find_or_throw(options.time_zone) : nullptr;
  std::string text = std::string(texts::create_version_table) + ";\n\n";
  std::size_t version = 0;
  for (const auto& step : texts::kSchema) {
    text += render(step.text, options) + "\n\n" + record_migration_sql(++version);
  }
  text += std::string(texts::add_lock_spacers) + "\n\n";
  std::optional<Connection> connection;
  const auto connect = [&]() -> auto& { return connection.emplace(options).statements(); };
  constexpr std::string_view kIfThere = "\nON DUPLICATE KEY UPDATE value = VALUES(value)";
  // Like the other first notes, that of the zone must not reach tables that were there before.
  if (is_move(zone, "", now))
    text += first_note_sql(*driver_of(nullptr).dialect, std::string(notes::kTimeZone), zone->name(),
                           notes::named(notes::kServedTable, known_table(backends::kJobsName)->delivery_table),
                           {backends::kOutboxName, backends::kJobsName});
  text += delivery_tables_sql(driver_of(nullptr), kIfThere, options.table,
                              backends::server_option_rules(options).first_rules({}, {}), connect,
                              [&](const std::string& script) { return render(script, options); });
  text += render(texts::create_subscription_tables, options) + "\n\n";
  if (options.full_indexes) text += std::string(texts::full_indexes) + "\n";
  return backends::spaced_out(with_defaults_in(zone, now, text));
}

/// Returns what `init` would run on a database that has a table of events, and what opening the store would then do
/// about its rules and its zone.
std::string recorded_script(Connection& connection, const MysqlOptions& options) {
  Statements& real = connection.statements();
  const Timestamp now = connection.now();
  const std::size_t found = known_version(real, "the database");
  backends::InitScript script(real);
  // Rules without a date leave the question of the zone to the first relay.
  backends::InitRun run(real, options.log, first_rules_of(options, found == 0 ? Timestamp{} : now), script);
  if (found == 0) script.add(std::string(texts::create_version_table));
  const std::string rules = run_init(run, connection, options).rules_note;
  // A script does not see that it has converted the table.
  if (options.convert) run.statements().named("erase_note").add(notes::kApplicationsOutbox.name).run();
  const backends::OptionRules asked = backends::server_option_rules(options);
  const bool has_their_outbox = script.note(std::string(notes::kApplicationsOutbox)).has_value();
  script.set_note(rules, asked.note_after_init(script.note(rules), {}, has_their_outbox, now));

  const std::string noted = script.note(std::string(notes::kTimeZone)).value_or("");
  Zone zone = backends::TimeZone::find_or_throw(noted.empty() ? "UTC" : noted);
  if (is_on_own_layout(options)) {
    const StoreRules stored = StoreRules::from_note(script.note(rules).value_or(""));
    if (const Zone wanted = backends::TimeZone::find_or_throw(asked.values_by(stored).at("time_zone"));
        is_move(wanted, noted, now)) {
      zone = wanted;
      convert_times(run.statements(), noted, *zone, now);
    }
    // A script that only renewed the defaults would never be empty.
    for (std::string& change : time_default_changes(real, *zone, now, !script.is_empty()))
      script.add(std::move(change));
  }

  std::string text = with_defaults_in(zone, now, script.schema_changes());
  if (text.find("ALTER TABLE") != std::string::npos)
    text = kShortenTableWait + (";\n" + text) + kRestoreTableWait + ";\n";
  // The note of the zone must match the rows, also if the script fails.
  const bool moves = script.writes().find("UPDATE IGNORE") != std::string::npos;
  text += moves ? "START TRANSACTION;\n" + script.writes() + "COMMIT;\n" : script.writes();
  for (std::size_t done = found; done < texts::kSchema.size(); ++done) text += record_migration_sql(done + 1);
  return backends::spaced_out(without_comments(std::move(text), is_mariadb(connection.handle())));
}

}  // namespace

// Runs the migrations that are missing, makes what the database has lost of the others, and mends what tools have
// altered. DDL commits by itself, so every step may be repeated; two processes take turns.
void Store::migrate() {
  constexpr int kMostRuns = 10;
  for (int runs = 1;; ++runs) {
    try {
      return init_in_turn(options_);
    } catch (const ServerError& error) {
      // The table of the lease is created without it, and Galera lets that abort the statements of other nodes.
      if (error.number() != kDeadlock || runs == kMostRuns) throw;
    }
  }
}

void notice_replaced_outbox(Store& store) {
  backends::tolerating({ErrorCode::denied}, [&] {
    store.guarded("note", [&] {
      // Without a note, the application's table is recognised by its times in whole seconds.
      if (store.connection().has_exact_times()) return;
      backends::InitRun run(store.connection().statements(), store.options().log, {}, nullptr);
      note_replaced_outbox(run);
    });
  });
}

// No migration makes these tables.
void create_subscription_tables(Store& store) {
  store.guarded("subscriptions", [&] {
    const auto missing = missing_of(store.rows(), render(texts::create_subscription_tables, {}));
    if (backends::lacks_needed_part(missing)) make_parts(store.rows(), missing, {});
  });
}

std::vector<MissingPart> missing_parts(backends::Table& table) {
  const MysqlOptions lean;
  Statements& statements = table.rows();
  std::string script = current_schema(lean);
  if (!indexes_of(statements, "waybill_subscription").empty())
    script += render(texts::create_subscription_tables, lean) + "\n";
  auto missing =
      table.needed(with_lock_spacers(statements, missing_of(statements, script + render(table.schema(), lean))));
  std::erase_if(missing, [&](const MissingPart& part) { return is_hidden(statements, part.table); });
  return missing;
}

std::map<std::string, std::string> indexes_of(Statements& statements, std::string_view table) {
  std::map<std::string, std::string> indexes;
  const Query rows(statements.get(texts::index_columns).add(table));
  while (rows->next()) indexes.emplace(rows->text(0), rows->text(1));
  return indexes;
}

// The seed has retry_count as the third column.
bool Connection::claim_index_has_tries(Statements& rows) {
  const auto indexes = indexes_of(rows, rows.texts().table);
  const auto found = indexes.find("idx_status_retry_time");
  return found != indexes.end() && found->second.find("retry_count") != std::string::npos;
}

}  // namespace waybill::mysql

namespace waybill {

std::string mysql_schema_sql(const MysqlOptions& options) { return mysql::printed_schema(options); }

std::string mysql_schema_sql(const MysqlOptions& options, MysqlServerKind kind) {
  return mysql::without_comments(mysql::printed_schema(options), kind == MysqlServerKind::mariadb);
}

std::string mysql_schema_sql_for_database(const MysqlOptions& options) {
  const MysqlServerKind kind = mysql_server_kind(options);
  const MysqlOptions reading = remote::in_mode(options, OpenMode::read_only);
  std::optional<mysql::Connection> connection;
  try {
    connection.emplace(reading).execute("SET SESSION TRANSACTION READ ONLY");
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::schema && error.code() != ErrorCode::denied) throw;
    // The database may be made later, by the tool that runs the script.
    if (options.log) options.log(LogLevel::warning, error.what() + std::string(". So the text is for a new store"));
    return mysql_schema_sql(options, kind);
  }
  return backends::has_event_tables(connection->statements()) ? mysql::recorded_script(*connection, reading)
                                                              : mysql_schema_sql(options, kind);
}

MysqlServerKind mysql_server_kind(const MysqlOptions& options) {
  MysqlOptions server = remote::in_mode(options, OpenMode::read_only);
  server.database.clear();
  return mysql::is_mariadb(mysql::Connection(server).handle()) ? MysqlServerKind::mariadb : MysqlServerKind::mysql;
}

std::vector<std::string> mysql_init_plan(const MysqlOptions& options) {
  const MysqlOptions reading = remote::in_mode(options, OpenMode::read_only);
  mysql::Connection connection(reading);
  connection.execute("SET SESSION TRANSACTION READ ONLY");
  std::vector<std::string> plan;
  backends::InitRun run(connection.statements(), options.log, mysql::first_rules_of(options, connection.now()), &plan);
  if (mysql::run_init(run, connection, reading).has_new_zone) return plan;
  const mysql::Zone asked = connection.statements().driver().writers_zone;
  const std::string noted = mysql::noted_zone(connection.statements()).value_or("");
  if (mysql::is_on_own_layout(options) && mysql::is_move(asked, noted, connection.now()))
    plan.push_back("move " + mysql::move_in_words(noted, *asked));
  return plan;
}

}  // namespace waybill
