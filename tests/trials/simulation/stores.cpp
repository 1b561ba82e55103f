#include "simulation/stores.hpp"

#include <stdexcept>

#include "support/manual_store.hpp"
#include "support/temp_dir.hpp"
#include "waybill/backends/memory.hpp"
#include "waybill/backends/sqlite.hpp"
#include "waybill/rules.hpp"
#ifdef WAYBILL_WITH_MYSQL
#include "support/mysql_server.hpp"
#endif

namespace waybill::simulation {
namespace {

OpenStore make_memory(std::shared_ptr<const IClock> clock, const Scenario& scenario) {
  auto database = make_memory_database(MemoryOptions{std::move(clock), {}, scenario.max_events, scenario.drop_oldest});
  return [database] { return make_memory_repository(database); };
}

OpenStore make_sqlite(std::shared_ptr<const IClock> clock, const Scenario& scenario) {
  auto folder = std::make_shared<test::TempDir>("waybill-simulation", test::quick_root());
  SqliteOptions options;
  options.path = (folder->path() / "events.db").string();
  options.mode = OpenMode::create;
  options.durability = Durability::normal;  // no power cuts here, and far fewer fsyncs
  options.busy_timeout = Duration{0};       // no thread waits within a transaction, so none meets a lock
  options.clock = std::move(clock);
  options.max_events = scenario.max_events;
  options.on_full = scenario.drop_oldest ? OnFull::drop_oldest : OnFull::reject;
  (void)open_sqlite(options);
  options.mode = OpenMode::read_write;
  return [folder, options] { return open_sqlite(options); };
}

#ifdef WAYBILL_WITH_MYSQL
OpenStore make_mysql(const test::MysqlServer& server, std::shared_ptr<const IClock> clock) {
  auto database = std::make_shared<test::MysqlDatabase>(server);
  MysqlOptions options = database->options();
  options.clock = std::move(clock);
  // The database is used again and again, and has lost the rules that it got when it was new.
  (void)change_rules(*open_mysql(options), {{"preset", "production"}});
  return [database, options] { return open_mysql(options); };
}
#endif

}  // namespace

StoreKind memory_store() { return {"memory", make_memory, false}; }

StoreKind manual_store() {
  const auto make = [](std::shared_ptr<const IClock> clock, const Scenario& /*scenario*/) -> OpenStore {
    return [store = vector_store(std::move(clock))] { return store.connect(); };
  };
  return {"manual", make, false, false, false};
}

StoreKind sqlite_store() { return {"sqlite", make_sqlite}; }

std::vector<StoreKind> server_stores() {
  std::vector<StoreKind> kinds;
#ifdef WAYBILL_WITH_MYSQL
  for (const test::MysqlServer& server : test::mysql_servers()) {
    const auto make = [&server](auto clock, const Scenario&) { return make_mysql(server, std::move(clock)); };
    kinds.push_back({server.name, make, true, false});
  }
#endif
  return kinds;
}

std::vector<StoreKind> stores_named(const std::string& name) {
  if (name == "memory") return {memory_store()};
  if (name == "manual") return {manual_store()};
  if (name == "sqlite") return {sqlite_store()};
  if (name == "local") return {memory_store(), sqlite_store()};
  if (name == "servers") return server_stores();
  if (name == "mariadb" || name == "mysql")
    for (StoreKind& kind : server_stores())
      if (kind.name == name) return {std::move(kind)};
  throw std::runtime_error("no store '" + name +
                           "' here; there are memory, manual, sqlite, local, servers, mariadb and mysql");
}

}  // namespace waybill::simulation
