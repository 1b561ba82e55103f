#include "contract/store_under_test.hpp"

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <stdexcept>

#include "contract/shop_table.hpp"
#include "support/skip.hpp"
#include "waybill/backends/memory.hpp"
#include "waybill/forwarding_repository.hpp"
#ifdef WAYBILL_WITH_SQLITE
#include <SQLiteCpp/Database.h>

#include "support/temp_dir.hpp"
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
  explicit SqliteTestDatabase(const StoreSettings& settings) {
    options_.path = (directory_.path() / "contract.db").string();
    options_.durability = Durability::normal;  // no power cuts here, and far fewer fsyncs
    options_.clock = shared_clock();
    options_.limits = settings.limits;
    options_.max_events = settings.max_events;
    options_.on_full = settings.drop_oldest ? OnFull::drop_oldest : OnFull::reject;
  }
  SqliteTestDatabase(const StoreSettings& settings, const char* table_sql, TableModel model)
      : SqliteTestDatabase(settings) {
    SQLite::Database(options_.path, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE).exec(table_sql);
    options_.table = std::move(model);
  }
  std::unique_ptr<IEventRepository> open() override {
    SqliteOptions options = options_;
    if (!created_) options.mode = OpenMode::create;
    auto repository = open_sqlite(options);
    created_ = true;
    return repository;
  }
  std::optional<TableModel> table() const override { return options_.table; }
  bool run(const std::string& sql) override {
    SQLite::Database(options_.path, SQLite::OPEN_READWRITE).exec(sql);
    return true;
  }

 private:
  TempDir directory_{"waybill-contract", quick_root()};
  SqliteOptions options_;
  std::atomic<bool> created_{false};  // several threads open it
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

#ifdef WAYBILL_WITH_MYSQL
class MysqlTestDatabase : public TestDatabase {
 public:
  MysqlTestDatabase(const MysqlServer& server, const StoreSettings& settings, bool own_table) : database_(server) {
    options_ = database_.options();
    options_.clock = shared_clock();
    options_.limits = settings.limits;
    if (!own_table) return;
    database_.run(kMysqlShopTable);
    options_.table = shop_table();
    MysqlOptions creating = options_;
    creating.mode = OpenMode::create;
    (void)open_mysql(creating);
    for (const char* table : {"shop_event", "waybill_delivery"}) database_.run(std::string("DELETE FROM ") + table);
  }
  std::unique_ptr<IEventRepository> open() override { return open_mysql(options_); }
  std::optional<TableModel> table() const override { return options_.table; }
  bool run(const std::string& sql) override {
    database_.run(sql);
    return true;
  }

 protected:
  MysqlDatabase database_;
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
    database_.run(sql);
    return true;
  }

 protected:
  PostgresDatabase database_;
  PostgresOptions options_{database_.options()};
};
class PostgresShopDatabase final : public PostgresTestDatabase {
 public:
  explicit PostgresShopDatabase(const StoreSettings& settings) : PostgresTestDatabase(settings) {
    database_.run(kPostgresShopTable);
    options_.table = shop_table();
    PostgresOptions creating = options_;
    creating.mode = OpenMode::create;
    (void)open_postgres(creating);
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

bool is_chosen(std::string_view database) {
  const char* chosen = std::getenv("WAYBILL_TEST_DATABASE");
  return chosen == nullptr || database == chosen;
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

const std::vector<StoreKind>& outbox_kinds() {
  static const std::vector<StoreKind> kinds = those_that(&StoreKind::has_archive);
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
