#include "contract/store_under_test.hpp"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <stdexcept>

#include "contract/shop_table.hpp"
#include "support/manual_store.hpp"
#include "support/prepared.hpp"
#include "support/skip.hpp"
#include "waybill/backends/memory.hpp"
#include "waybill/forwarding_repository.hpp"
#ifdef WAYBILL_WITH_SQLITE
#include <SQLiteCpp/Database.h>

#include "waybill/backends/sqlite.hpp"
#endif
#ifdef WAYBILL_WITH_MYSQL
#include "support/mysql_server.hpp"
#endif
#ifdef WAYBILL_WITH_POSTGRES
#include "support/postgres_server.hpp"
#endif

namespace waybill::test {
namespace {

class MemoryTestDatabase final : public TestDatabase {
 public:
  explicit MemoryTestDatabase(const StoreSettings& settings) {
    MemoryOptions options;
    options.clock = shared_clock();
    options.limits = settings.limits;
    options.max_events = settings.max_events;
    options.drop_oldest = settings.drop_oldest;
    database_ = make_memory_database(options);
  }
  std::unique_ptr<IEventRepository> open() override { return make_memory_repository(database_); }

 private:
  std::shared_ptr<MemoryDatabase> database_;
};

class ManualTestDatabase final : public TestDatabase {
 public:
  explicit ManualTestDatabase(const StoreSettings& /*settings*/) {}
  std::unique_ptr<IEventRepository> open() override { return store_.connect(); }

 private:
  Store store_{vector_store(shared_clock())};
};

class MessageRepository final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    std::vector<NewEvent> messages(events.begin(), events.end());
    for (NewEvent& message : messages) message.topic.reset();
    return inner_->append(messages);
  }
};

#ifdef WAYBILL_WITH_SQLITE
class SqliteTestDatabase : public TestDatabase {
 public:
  explicit SqliteTestDatabase(const StoreSettings& settings, const char* table_sql = "",
                              std::optional<TableModel> model = std::nullopt) {
    options_.path = (directory_.path() / "contract.db").string();
    options_.durability = Durability::normal;  // no power cuts here, and far fewer fsyncs
    options_.clock = shared_clock();
    options_.limits = settings.limits;
    options_.max_events = settings.max_events;
    options_.on_full = settings.drop_oldest ? OnFull::drop_oldest : OnFull::reject;
    options_.table = std::move(model);
    std::filesystem::copy_file(empty_store(table_sql), options_.path);
  }
  std::unique_ptr<IEventRepository> open() override { return open_sqlite(options_); }
  std::optional<TableModel> table() const override { return options_.table; }
  bool run(const std::string& sql) override {
    SQLite::Database(options_.path, SQLite::OPEN_READWRITE).exec(sql);
    return true;
  }

 private:
  /// Returns a file that `init` has made with these options, since that takes several times as long as most cases.
  std::filesystem::path empty_store(const char* table_sql) const {
    std::filesystem::path file = prepared_folder() / (options_.table ? options_.table->table : "outbox");
    file += "-" + std::to_string(options_.max_events) + (options_.on_full == OnFull::reject ? ".db" : "-dropping.db");
    if (std::filesystem::exists(file)) return file;
    const TempDir draft{"draft", prepared_folder()};  // Another test may be doing the same.
    SqliteOptions creating = options_;
    creating.path = (draft.path() / "contract.db").string();
    creating.mode = OpenMode::create;
    if (options_.table) SQLite::Database(creating.path, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE).exec(table_sql);
    (void)open_sqlite(creating);
    // The cases give their own settings, which the rules of a new store would override. A server's has none either.
    SQLite::Database(creating.path, SQLite::OPEN_READWRITE)
        .exec("DELETE FROM waybill_note WHERE name LIKE 'rules%'; PRAGMA wal_checkpoint(TRUNCATE)");
    std::error_code was_there;
    std::filesystem::create_hard_link(creating.path, file, was_there);
    return file;
  }

  TempDir directory_{"waybill-contract", quick_root()};
  SqliteOptions options_;
};

class SqliteTableDatabase final : public SqliteTestDatabase {
 public:
  explicit SqliteTableDatabase(const StoreSettings& settings)
      : SqliteTestDatabase(settings, kSqliteShopTable, shop_table()) {}
};

class SqliteMessageDatabase final : public SqliteTestDatabase {
 public:
  explicit SqliteMessageDatabase(const StoreSettings& settings)
      : SqliteTestDatabase(settings, "", *known_table("biz_message_event")) {}
  std::unique_ptr<IEventRepository> open() override {
    return std::make_unique<MessageRepository>(SqliteTestDatabase::open());
  }
};
#endif

/// Returns an empty database on a server. One that an earlier section has used comes again with its connection, in
/// which the server has the tables at hand.
template <class Database, class... Arguments>
std::shared_ptr<Database> lend(const std::string& server, const Arguments&... arguments) {
  static std::multimap<std::string, std::shared_ptr<Database>> all;
  for (const auto& [its_server, database] : all) {
    if (its_server != server || database.use_count() > 1) continue;
    database->empty_tables();
    return database;
  }
  return all.emplace(server, std::make_shared<Database>(arguments...))->second;
}

#ifdef WAYBILL_WITH_MYSQL
class MysqlTestDatabase : public TestDatabase {
 public:
  MysqlTestDatabase(const MysqlServer& server, const StoreSettings& settings, bool own_table)
      : database_(lend<MysqlDatabase>(server.url.to_string(), server, server.full_indexes, true)) {
    options_ = database_->options();
    options_.clock = shared_clock();
    options_.limits = settings.limits;
    if (!own_table) return;
    options_.table = shop_table();
    once_per_run("shop in " + std::to_string(std::hash<std::string>{}(database_->url())), [this] {
      database_->run(kMysqlShopTable);
      MysqlOptions creating = options_;
      creating.mode = OpenMode::create;
      (void)open_mysql(creating);
    });
    for (const char* table : {"shop_event", "waybill_delivery"}) database_->run(std::string("DELETE FROM ") + table);
  }
  std::unique_ptr<IEventRepository> open() override { return open_mysql(options_); }
  std::optional<TableModel> table() const override { return options_.table; }
  bool run(const std::string& sql) override {
    database_->run(sql);
    return true;
  }

 protected:
  std::shared_ptr<MysqlDatabase> database_;
  MysqlOptions options_;
};

class MysqlMessageDatabase final : public MysqlTestDatabase {
 public:
  MysqlMessageDatabase(const MysqlServer& server, const StoreSettings& settings)
      : MysqlTestDatabase(server, settings, false) {
    options_.table = *known_table("biz_message_event");
  }
  std::unique_ptr<IEventRepository> open() override {
    return std::make_unique<MessageRepository>(MysqlTestDatabase::open());
  }
};
#endif

#ifdef WAYBILL_WITH_POSTGRES
class PostgresTestDatabase : public TestDatabase {
 public:
  explicit PostgresTestDatabase(const StoreSettings& settings) {
    options_.clock = shared_clock();
    options_.limits = settings.limits;
  }
  std::unique_ptr<IEventRepository> open() override { return open_postgres(options_); }
  std::optional<TableModel> table() const override { return options_.table; }
  bool run(const std::string& sql) override {
    database_->run(sql);
    return true;
  }

 protected:
  std::shared_ptr<PostgresDatabase> database_ = lend<PostgresDatabase>("postgres", true);
  PostgresOptions options_{database_->options()};
};

class PostgresShopDatabase final : public PostgresTestDatabase {
 public:
  explicit PostgresShopDatabase(const StoreSettings& settings) : PostgresTestDatabase(settings) {
    options_.table = shop_table();
    once_per_run("shop in " + options_.schema, [this] {
      database_->run(kPostgresShopTable);
      PostgresOptions creating = options_;
      creating.mode = OpenMode::create;
      (void)open_postgres(creating);
    });
  }
};

class PostgresMessageDatabase final : public PostgresTestDatabase {
 public:
  explicit PostgresMessageDatabase(const StoreSettings& settings) : PostgresTestDatabase(settings) {
    options_.table = *known_table("biz_message_event");
  }
  std::unique_ptr<IEventRepository> open() override {
    return std::make_unique<MessageRepository>(PostgresTestDatabase::open());
  }
};
#endif

template <class Database>
StoreKind kind(std::string name) {
  return {std::move(name), [](const StoreSettings& settings) { return std::make_unique<Database>(settings); }};
}

std::string_view chosen_database() {
  const char* chosen = std::getenv("WAYBILL_TEST_DATABASE");
  return chosen == nullptr ? "" : chosen;
}

bool is_chosen(std::string_view database) {
  return chosen_database().empty() || chosen_database().starts_with(database);
}

#ifdef WAYBILL_WITH_MYSQL
/// Ends the process as a skipped test if WAYBILL_TEST_MYSQL lacks the chosen kind of server.
const std::vector<MysqlServer>& chosen_mysql_servers() {
  static const std::vector<MysqlServer> servers = [] {
    std::vector<MysqlServer> some;
    if (!is_chosen("mariadb") && !is_chosen("mysql9")) return some;
    for (const MysqlServer& server : mysql_servers())
      if (is_chosen(server.name == "mariadb" ? "mariadb" : "mysql9")) some.push_back(server);
    if (!some.empty()) return some;
    skip("WAYBILL_TEST_MYSQL names no server of this kind");
    std::_Exit(0);
  }();
  return servers;
}
#endif

std::vector<StoreKind> those_that(bool StoreKind::*can) {
  std::vector<StoreKind> some = store_kinds();
  some.erase(std::remove_if(some.begin(), some.end(), [&](const StoreKind& one) { return !(one.*can); }), some.end());
  return some;
}

}  // namespace

bool TestDatabase::set_status_by_hand(Status status) {
  const std::optional<TableModel> model = table();
  return run("UPDATE " + (model ? model->delivery_table : "biz_outbox_event") +
             " SET publish_status = " + std::to_string(static_cast<int>(status)));
}

bool TestDatabase::set_deleted_by_hand(const std::string& event_no, bool deleted) {
  const std::string flag = deleted ? "1" : "0";
  return run(table() ? "UPDATE shop_event SET gone = " + flag + " WHERE nr = '" + event_no + "'"
                     : "UPDATE biz_outbox_event SET deleted = " + flag + " WHERE event_no = '" + event_no + "'");
}

const StoreKind& reference_kind() {
  static const StoreKind memory = kind<MemoryTestDatabase>("memory");
  return memory;
}

const std::vector<StoreKind>& store_kinds() {
  static const std::vector<StoreKind> kinds = [] {
    std::vector<StoreKind> all;
    if (is_chosen("memory")) all.push_back(reference_kind());
    if (chosen_database() == "manual") {  // Only then, since it lacks what some cases need.
      all.push_back(kind<ManualTestDatabase>("the manual's store"));
      all.back().has_archive = all.back().can_be_bounded = all.back().is_built_in = false;
    }
#ifdef WAYBILL_WITH_SQLITE
    if (is_chosen("sqlite")) {
      all.push_back(kind<SqliteTestDatabase>("sqlite"));
      all.push_back(kind<SqliteTableDatabase>("a table in sqlite"));
      all.back().has_archive = all.back().can_be_bounded = false;
    }
#endif
#ifdef WAYBILL_WITH_MYSQL
    for (const MysqlServer& server : chosen_mysql_servers())
      for (const bool own_table : {false, true})
        all.push_back({(own_table ? "a table in " : "") + server.name,
                       [&server, own_table](const StoreSettings& settings) {
                         return std::make_unique<MysqlTestDatabase>(server, settings, own_table);
                       },
                       !own_table, false, server.name != "mysql", own_table ? 15 : 30});
#endif
#ifdef WAYBILL_WITH_POSTGRES
    if (is_chosen("postgres")) {
      all.push_back(kind<PostgresTestDatabase>("postgres"));
      all.back().can_be_bounded = false;
      all.back().share_percent = 30;
      all.push_back(kind<PostgresShopDatabase>("a table in postgres"));
      all.back().has_archive = all.back().can_be_bounded = false;
      all.back().share_percent = 15;
    }
#endif
    if (all.empty()) throw std::runtime_error("WAYBILL_TEST_DATABASE names no database of this build");
    return all;
  }();
  return kinds;
}

const std::vector<StoreKind>& fixture_kinds() {
  return chosen_database().ends_with("_outbox") ? outbox_kinds() : store_kinds();
}

const std::vector<StoreKind>& outbox_kinds() {
  static const std::vector<StoreKind> kinds =
      store_kinds().front().is_built_in ? those_that(&StoreKind::has_archive) : store_kinds();
  return kinds;
}

const std::vector<StoreKind>& archiving_kinds() {
  static const std::vector<StoreKind> kinds = [] {
    std::vector<StoreKind> all = outbox_kinds();
#ifdef WAYBILL_WITH_SQLITE
    if (is_chosen("sqlite")) all.push_back(kind<SqliteMessageDatabase>("messages in sqlite"));
#endif
#ifdef WAYBILL_WITH_MYSQL
    for (const MysqlServer& server : chosen_mysql_servers()) {
      all.push_back({"messages in " + server.name, [&server](const StoreSettings& settings) {
                       return std::make_unique<MysqlMessageDatabase>(server, settings);
                     }});
      all.back().keeps_bytes = server.name != "mysql";
    }
#endif
#ifdef WAYBILL_WITH_POSTGRES
    if (is_chosen("postgres")) all.push_back(kind<PostgresMessageDatabase>("messages in postgres"));
#endif
    return all;
  }();
  return kinds;
}

const std::vector<StoreKind>& bounded_kinds() {
  static const std::vector<StoreKind> kinds = those_that(&StoreKind::can_be_bounded);
  return kinds;
}

}  // namespace waybill::test
