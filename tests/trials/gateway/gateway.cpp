#include "gateway/gateway.hpp"

#include <utility>

#include "support/process.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/backends/sqlite.hpp"
#include "waybill/new_event.hpp"

namespace waybill::test {
namespace {

constexpr const char* kGatewayTables = R"(
  CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY AUTOINCREMENT, tag TEXT NOT NULL, remark TEXT);
  CREATE TABLE IF NOT EXISTS line (tag TEXT, order_id INTEGER NOT NULL REFERENCES orders (id) ON DELETE CASCADE);
  CREATE INDEX IF NOT EXISTS line_by_order ON line (order_id);
  CREATE TABLE IF NOT EXISTS allowed (id INTEGER PRIMARY KEY, tag TEXT);
  CREATE TABLE IF NOT EXISTS blocked (id INTEGER PRIMARY KEY, tag TEXT);
  CREATE TABLE IF NOT EXISTS setting (tag TEXT PRIMARY KEY, value INTEGER) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS default_setting (tag TEXT PRIMARY KEY, value INTEGER) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS audit (id INTEGER PRIMARY KEY, tag TEXT, about TEXT);
  CREATE TABLE IF NOT EXISTS heartbeat (id INTEGER PRIMARY KEY, beat);
  CREATE VIRTUAL TABLE IF NOT EXISTS memo USING fts5 (tag);
  CREATE TRIGGER IF NOT EXISTS audits AFTER INSERT ON orders BEGIN
    INSERT INTO audit (tag, about) VALUES ('audit' || substr(new.tag, 7), 'placed');
  END)";

class Link final : public ITransport {
 public:
  explicit Link(const std::atomic<bool>& is_down) : is_down_(is_down) {}
  std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
    if (is_down_) throw TransportError("the link is down");
    return {events.size(), Outcome::delivered()};
  }

 private:
  const std::atomic<bool>& is_down_;
};

/// The end repeats the number, so that damage hardly ever makes one tag of another.
std::string tag_of(const std::string& table, int number) {
  return table + ":" + std::to_string(number) + ":" + std::to_string(number * 7919LL % 100'003) + ".";
}

}  // namespace

Gateway::Gateway(GatewayOptions options)
    : options_(std::move(options)),
      disk_(SmallDisk::make(options_.disk_size)),
      path_((disk_ ? disk_->path() : folder_.path()) / "gateway.db") {
  if (options_.is_own_file) SQLite::Database(path_, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE).exec(kGatewayTables);
  start();
}

LogSink Gateway::log() {
  return [this](LogLevel, std::string_view line) {
    const std::lock_guard lock(mutex_);
    log_.append(line).append("\n");
  };
}

std::string Gateway::take_log() {
  const std::lock_guard lock(mutex_);
  return std::exchange(log_, {});
}

std::unique_ptr<RelayService> Gateway::new_relay() {
  ServiceOptions options;
  options.stores.push_back({.store = store_.value(), .routes = {{.url = "link:"}}});
  options.log = log();
  Connectors connectors;
  connectors.open_route = [this](const std::string&, const OpenContext&) {
    return std::make_unique<Link>(is_link_down);
  };
  return std::make_unique<RelayService>(options, connectors);
}

void Gateway::start() {
  store_ = init_store(url());
  if (options_.relay_runs_always) {
    relay_ = new_relay();
    relay_->start();
  }
  database_.emplace(path_, SQLite::OPEN_READWRITE);
  SqliteOutbox::configure(database().getHandle());
  database().exec(std::string("PRAGMA foreign_keys = ON; PRAGMA secure_delete = ") +
                  (options_.deletes_securely ? "ON" : "OFF"));
  run_timer();
}

void Gateway::stop() {
  relay_.reset();
  database_.reset();
}

void Gateway::lose_power() {
  std::map<std::string, std::string> files;
  database().exec("BEGIN IMMEDIATE");
  for (const char* suffix : {"", "-wal", "-mark"}) files[path_ + suffix] = read_file(path_ + suffix);
  database().exec("ROLLBACK");
  stop();
  for (const auto& [name, bytes] : files) write_file(name, bytes);
}

void Gateway::recover() { (void)init_store(url(), {.clock = {}, .log = log()}); }

void Gateway::mend_own_indexes() {
  create_tables();
  if (database().tryExec("INSERT INTO memo (memo) VALUES ('integrity-check')") != SQLite::OK)
    database().exec("INSERT INTO memo (memo) VALUES ('rebuild')");
  if (database().execAndGet("PRAGMA integrity_check(line)").getString() != "ok") database().exec("REINDEX line");
}

void Gateway::run_timer() {
  if (!options_.relay_runs_always) (void)new_relay()->drain();
}

void Gateway::create_tables() { database().exec(std::string("BEGIN IMMEDIATE;") + kGatewayTables + "; COMMIT"); }

std::string Gateway::new_tag(const std::string& table) { return tag_of(table, ++tags_); }

bool Gateway::is_tag(const std::string& text) {
  const std::size_t colon = text.find(':');
  if (colon == std::string::npos || text.find_first_not_of("abcdefghijklmnopqrstuvwxyz_") != colon) return false;
  return text == tag_of(text.substr(0, colon), static_cast<int>(std::strtol(text.c_str() + colon + 1, nullptr, 10)));
}

void Gateway::transact(Chance& chance) {
  SQLite::Database& db = database();
  const auto tag = [&](const std::string& table) { return "'" + new_tag(table) + "'"; };
  SQLite::Transaction transaction(db, SQLite::TransactionBehavior::IMMEDIATE);
  db.exec("INSERT INTO orders (tag, remark) VALUES (" + tag("orders") + ", printf('%.*c', " +
          std::to_string(chance.between(1, 90)) + ", 'x'))");
  const std::string id = std::to_string(db.getLastInsertRowid());
  for (int i = 0; i < 4; ++i) {
    db.exec("INSERT INTO line VALUES (" + tag("line") + ", " + id + ")");
    for (const std::string table : {"allowed", "blocked", "memo"})
      db.exec("INSERT INTO " + table + " (tag) VALUES (" + tag(table) + ")");
    for (const std::string table : {"setting", "default_setting"})
      db.exec("INSERT INTO " + table + " VALUES (" + tag(table) + ", 1)");
  }
  db.exec("UPDATE allowed SET tag = " + tag("allowed") + " WHERE id = " + std::to_string(chance.between(1, 500)));
  if (chance.percent(4)) {  // Whole pages become free, and keep their rows unless secure_delete is on.
    for (const std::string table : {"orders", "allowed", "blocked", "audit", "memo"})
      db.exec("DELETE FROM " + table + " WHERE rowid IN (SELECT rowid FROM " + table +
              " ORDER BY rowid DESC LIMIT 200 OFFSET 400)");
    for (const std::string table : {"setting", "default_setting"})
      db.exec("DELETE FROM " + table + " WHERE tag IN (SELECT tag FROM " + table +
              " ORDER BY tag LIMIT 200 OFFSET 400)");
  }
  const NewEvent placed = new_event(new_tag("biz_outbox_event"), {"ORDER", id}, "ORDER_PLACED", R"({"cents":5990})");
  if (SqliteOutbox(db.getHandle()).append(placed).status != AppendStatus::inserted)
    throw std::logic_error("the number is taken");
  transaction.commit();
}

void Gateway::work(Chance& chance, int transactions) {
  create_tables();
  for (int i = 0; i < transactions; ++i) transact(chance);
  if (chance.percent(30)) (void)store_.value().connect()->purge(SystemClock{}.now(), 1000);
  if (database().execAndGet("SELECT count(*) FROM memo WHERE memo MATCH 'memo'").getInt() < transactions)
    throw std::logic_error("the search does not find the new memos");
}

void Gateway::idle() {
  for (int i = 0; i < 3; ++i) database().exec("REPLACE INTO heartbeat VALUES (1, random())");
}

Tables Gateway::tables() {
  Tables all;
  for (const std::string table :
       {"orders", "line", "allowed", "blocked", "setting", "default_setting", "audit", "memo", "biz_outbox_event"}) {
    Tags& tags = all[table];
    const std::string stored = table == "memo" ? "memo_content" : table;
    if (!database().tableExists(stored)) continue;
    const char* column = table == "memo" ? "c0" : table == "biz_outbox_event" ? "event_no" : "tag";
    for (SQLite::Statement row(database(), std::string("SELECT ") + column + " FROM " + stored + " NOT INDEXED");
         row.executeStep();)
      tags.insert(row.getColumn(0).getString());
  }
  return all;
}

}  // namespace waybill::test
