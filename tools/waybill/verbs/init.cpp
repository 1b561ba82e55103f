// The verb `waybill init`, which creates a store's tables or brings them up to date. It can also print the schema or
// the planned changes instead.

#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/command_line.hpp"
#include "config/store_list.hpp"
#include "core/internal/choice.hpp"
#include "core/internal/notes.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "store/store_setup.hpp"
#include "verb.hpp"
#include "waybill/backends/schema_tools.hpp"
#include "waybill/origin.hpp"
#ifdef WAYBILL_WITH_MYSQL
#include "waybill/backends/mysql.hpp"
#endif
#ifdef WAYBILL_WITH_POSTGRES
#include "waybill/backends/postgres.hpp"
#endif
#ifdef WAYBILL_WITH_SQLITE
#include "output/json_text.hpp"
#include "waybill/backends/sqlite.hpp"
#endif

namespace waybill::cli {
namespace {

constexpr const char* kInitExamples =
    R"(Creates the tables, brings older ones up to date, re-creates missing parts such as an index, and undoes an ORM's
changes to the tables, without making a column narrower. It prints each change to an existing table; running it again
changes nothing. With [[store]]s in --config it initializes every store, or only the one that --store NAME names.
  --preset NAME    production or device: rules for order, retries, retention and speed, for all users of the
                   store. New tables get production; an older store gets a preset only if you name one
  --indexes lean   what delivery needs (the default)
  --indexes full   also indexes for searching big tables; slows every write

--print-sql prints what init would run: the tables of a new store, the upgrade of an older one, and nothing for one that
is up to date. An empty line follows each statement; run them with the database's client or a migration tool. With
--dialect, or if no server answers, it prints the tables of a new store. MySQL and MariaDB name their collations
differently; unless the kind is known, the SQL has both in version comments, and Liquibase needs stripComments:false.

Examples:
  waybill init --store sqlite:events.db
  waybill init --store 'sqlite:sensor.db?max_bytes=64MiB' --preset device
  waybill init --store sqlite:events.db --indexes full
  waybill init --store sqlite:sensor.db --origin device-7
  waybill init --store sqlite:events.db --dry-run
  waybill init --store sqlite:events.db --print-sql | sqlite3 events.db
  waybill init --store mysql://app@db.example/shop)";

struct InitOptions {
  std::string indexes;
  std::string origin;
  std::string dialect;
  bool print_sql{false};
  bool dry_run{false};
};

/// Returns the URL with the `indexes=` of the flag, which only stores with tables accept.
Url with_indexes(Url url, const std::string& indexes) {
  if (indexes.empty()) return url;
  std::erase_if(url.query, [](const auto& pair) { return pair.first == "indexes"; });
  url.query.emplace_back("indexes", indexes);
  return url;
}

#ifdef WAYBILL_WITH_MYSQL
bool is_mysql_url(const Url& url) { return url.scheme == "mysql" || url.scheme == "mariadb"; }

/// Returns the schema for --dialect. If that is empty, the server is asked whether it is MySQL or MariaDB, and if it
/// does not answer, the text is the one that suits both.
std::string mysql_schema_for_dialect(const MysqlOptions& options, const std::string& dialect) {
  if (dialect == "any") return mysql_schema_sql(options);
  const MysqlServerKind kind = dialect == "mariadb" ? MysqlServerKind::mariadb : MysqlServerKind::mysql;
  if (!dialect.empty()) return mysql_schema_sql(options, kind);
  try {
    (void)mysql_server_kind(options);
  } catch (const StorageError& error) {
    const std::string text = mysql_schema_sql(options);
    options.log(LogLevel::warning,
                std::string(error.what()) +
                    ". So the text is for a new store, and names the collations of both servers in " +
                    "comments; for a tool that strips comments, use --dialect mysql or --dialect mariadb");
    return text;
  }
  return mysql_schema_sql_for_database(options);
}
#endif

/// Returns the statements that give a store its origin, which has no character that needs an escape. `table` is the
/// one that the store's options choose.
[[maybe_unused]] std::string origin_sql(const std::string& origin, const std::optional<TableModel>& table) {
  if (origin.empty()) return {};
  if (table) throw ConfigError("--print-sql can't set the --origin of an existing table; run `waybill init` for that");
  const std::string name = "'" + std::string(notes::kOrigin) + "'";
  return "\nDELETE FROM waybill_note WHERE name = " + name + ";\n\nINSERT INTO waybill_note (name, value)\nVALUES (" +
         name + ", '" + origin + "');\n";
}

std::string schema_text(const Url& url, [[maybe_unused]] const InitOptions& options, const Session& session) {
  [[maybe_unused]] const OpenContext context = session.open_context(OpenMode::read_only);
#ifdef WAYBILL_WITH_SQLITE
  if (url.scheme == "sqlite") {
    const SqliteOptions store = sqlite_options(url, context);
    return (options.dialect.empty() ? sqlite_schema_sql_for_database(store) : sqlite_schema_sql(store)) +
           origin_sql(options.origin, store.table);
  }
#endif
#ifdef WAYBILL_WITH_MYSQL
  if (is_mysql_url(url)) {
    const MysqlOptions store = mysql_options(url, context);
    return mysql_schema_for_dialect(store, options.dialect) + origin_sql(options.origin, store.table);
  }
#endif
#ifdef WAYBILL_WITH_POSTGRES
  if (url.scheme == "postgres" || url.scheme == "postgresql") {
    const PostgresOptions store = postgres_options(url, context);
    return (options.dialect.empty() ? postgres_schema_sql_for_database(store) : postgres_schema_sql(store)) +
           origin_sql(options.origin, store.table);
  }
#endif
  throw ConfigError("the store " + redacted_with_unknown(url, {}) + " has no tables to print");
}

std::vector<std::string> planned_changes(const Url& url, const Session& session) {
#ifdef WAYBILL_WITH_SQLITE
  if (url.scheme == "sqlite") return sqlite_init_plan(sqlite_options(url, session.open_context(OpenMode::read_only)));
#endif
#ifdef WAYBILL_WITH_MYSQL
  if (is_mysql_url(url)) return mysql_init_plan(mysql_options(url, session.open_context(OpenMode::read_only)));
#endif
#ifdef WAYBILL_WITH_POSTGRES
  if (url.scheme == "postgres" || url.scheme == "postgresql")
    return postgres_init_plan(postgres_options(url, session.open_context(OpenMode::read_only)));
#endif
  session.stores.check(url.to_string());
  return {};
}

/// Returns whether the store already has the preset that the URL names. The URL must have that option.
bool has_preset(const Url& url, const Session& session) try {
  OpenContext context = session.open_context(OpenMode::read_only);
  context.log = nullptr;
  const std::string stored = read_rules(*session.stores.open(url.to_string(), context)).value("preset");
  return !detail::find_choice(*url.option("preset"), stored).empty();
} catch (const StorageError&) {
  return false;
}

/// Names the store's preset and says when finished events are deleted, which the user should learn without asking.
std::string preset_notice(const StoreRules& rules) {
  if (rules.find("preset") == nullptr) return {};
  const std::optional<Duration> age = parse_duration(rules.value("purge-after"));
  return ", with the preset " + rules.value("preset") + ". Finished events are " +
         (age ? "deleted after " + format_duration(*age) : "kept") + "; `waybill rules` shows and changes all rules";
}

void print_plan(const Url& url, const InitOptions& options, const Session& session) {
  std::vector<std::string> changes = planned_changes(url, session);
  if (const std::string* preset = url.option("preset"); preset != nullptr && !has_preset(url, session)) {
    const std::string line = "store the rules of the preset " + *preset;
    if (std::find(changes.begin(), changes.end(), line) == changes.end()) changes.push_back(line);
  }
  if (!options.origin.empty()) changes.push_back("set the origin to " + options.origin);
  if (session.common.json) {
    print_json_line(object_text({{"store", session.store_name()}, {"dry_run", true}, {"changes", changes}}));
    return;
  }
  for (const std::string& change : changes) print_line(safe_text(session.common.log_prefix + "would " + change));
  session.tell("init: " + session.store_name() + " needs " + counted(changes.size(), "change") + "; none was made");
}

int run(const InitOptions& options, const Session& session) {
  const Url url = with_indexes(session.store_url(), options.indexes);
  if (!options.origin.empty() && !is_origin(options.origin))
    throw ConfigError("--origin must be 1 to 64 letters, digits and -._:/@");
  if (options.print_sql) {
    const std::string text = schema_text(url, options, session);
    print(text);
    if (text.empty())
      session.tell("init: " + session.store_name() + " is up to date; with --dialect any, the SQL is for a new store");
    return kDone;
  }
  if (options.dry_run) {
    print_plan(url, options, session);
    return kDone;
  }
  const auto repository = session.open(url, OpenMode::create);
  if (!options.origin.empty()) notes::kOrigin.write(*repository, options.origin);
  const StoreRules rules = read_rules(*repository);
  const std::string preset = rules.value("preset");
  if (session.common.json)
    print_line(object_text({{"store", session.store_name()}, {"ready", true}, {"preset", preset, !preset.empty()}}));
  else
    session.tell("init: " + session.store_name() + " is ready" + preset_notice(rules));
  return kDone;
}

/// Initializes each [[store]] of the configuration, or the single store. One that fails does not stop the others.
int init_each_store(const InitOptions& options, const Session& session) {
  // --origin and --print-sql are for one store, so with several of them run() throws and asks for a choice.
  if (session.common.listed.empty() || !options.origin.empty() || options.print_sql) return run(options, session);
  int status = kDone;
  for (const Session& store : store_sessions(session)) {
    try {
      (void)run(options, store);
    } catch (const StorageError& error) {
      session.complain("init", store.common.log_prefix + error.what());
      status = kFailed;
    }
  }
  return status;
}

}  // namespace

Action define_init(CLI::App& app, Session& session) {
  const auto options = std::make_shared<InitOptions>();
  session.add_preset_option(app);
  add_choice(app, "--indexes", options->indexes, "SET", "full|lean",
             "which indexes to create: lean or full (see below); default: the option indexes= of the store's URL");
  app.add_option("--origin", options->origin,
                 "this store's id, sent with its events so that a receiver can tell senders apart; default: random")
      ->type_name("NAME");
  app.add_flag("--print-sql", options->print_sql,
               "only print the statements that create or upgrade the store; nothing is changed");
  add_choice(app, "--dialect", options->dialect, "KIND", "mysql|mariadb|any",
             "with --print-sql: SQL for a new store on mysql, mariadb or any server of the URL's kind; default: the "
             "store is asked");
  app.add_flag("--dry-run", options->dry_run, "only say what would be changed");
  app.footer(kInitExamples);
  return [options, &session] { return init_each_store(*options, session); };
}

}  // namespace waybill::cli
