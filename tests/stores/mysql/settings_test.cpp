// Servers as people set them up: each setting works, or is one clear message that `doctor` gives too.

#include <random>
#include <sstream>

#include "contract/shop_table.hpp"
#include "mysql/mysql_fixture.hpp"
#include "support/seed.hpp"
#include "waybill/backends/mysql_outbox.hpp"

namespace waybill::test {
namespace {

Finding diagnosed(MysqlOptions options, const std::string& name) {
  options.mode = OpenMode::read_only;
  for (const Finding& finding : open_mysql(options)->diagnose())
    if (finding.name == name) return finding;
  FAIL("doctor has no finding '" << name << "'");
  return {};
}

class SetUpServer : protected OnPrivateServers {
 protected:
  /// A table of the user's; its name and that of its delivery table are as long as names can be.
  TableModel longest_named_table() {
    TableModel model = shop_table();
    model.table = std::string(64, 't');
    model.delivery_table = std::string(64, 'd');
    value(kMysqlShopTable);
    value("RENAME TABLE shop_event TO " + model.table);
    return model;
  }

  void live_through(const MysqlOptions& user) {
    const auto store = open_mysql(user);
    const std::vector<NewEvent> events = make_events("é😀", 3);
    for (const AppendStatus expected : {AppendStatus::inserted, AppendStatus::duplicate})
      for (const AppendResult& result : store->append(events)) CHECK(result.status == expected);
    const std::string numbers = user.table ? "nr FROM " + user.table->table : "event_no FROM biz_outbox_event";
    CHECK(value("SELECT " + numbers + " ORDER BY 1") == "é😀1");
    for (const Event& event : store->claim(claim_request()).events)
      CHECK(settle(*store, settlement_of(event, Command::reject)) == SettleStatus::applied);
    CHECK(store->requeue({}, 10) == 3);
    for (const Event& event : store->claim(claim_request()).events) (void)succeed(*store, event);
    store->set_note("routes", "é");
    CHECK(store->note("routes") == "é");
    for (const Finding& finding : store->diagnose()) {
      INFO(finding.name << ": " << finding.detail);
      CHECK(finding.level == Finding::Level::ok);
    }
    CHECK(store->purge(store->now() + 1h, 10) == 3);
  }

  void grant_what_doctor_says(const MysqlOptions& user) {
    const Finding rights = diagnosed(user, "rights");
    CHECK(rights.level == Finding::Level::warning);
    std::istringstream grants(rights.advice);
    for (std::string grant; std::getline(grants, grant, ';');) value(grant);
    CHECK(diagnosed(user, "rights").level == Finding::Level::ok);
  }
};

TEST_CASE_METHOD(SetUpServer, "Waybill's and existing tables work with unusual session defaults", "[settings]") {
  MysqlOptions user = user_with("ALL");
  const TableModel model = longest_named_table();
  const GlobalSetting short_keys(server, "innodb_default_row_format", "compact");
  const GlobalSetting session(server, "init_connect",
                              "SET NAMES latin1, sql_safe_updates = 1, sql_select_limit = 1, max_join_size = 1, "
                              "autocommit = 0, completion_type = 2, sql_auto_is_null = 1, sql_mode = ANSI, "
                              "default_storage_engine = MyISAM");
  live_through(user);
  user.table = model;
  user.mode = OpenMode::create;
  live_through(user);

  PlainClient program(user);
  CHECK(is(error_of([&] { MysqlOutbox garbling(program.handle()); }), ErrorCode::invalid, {"latin1", "utf8mb4"}));
  program.run("SET NAMES utf8mb4, sql_big_selects = 1");
  const auto store = open();
  for (const char* number : {"old1", "old2"}) deliver_one(*store, number);
  REQUIRE(store->archive(store->now() + 1h, 10) == 2);
  for (const AppendResult& result :
       MysqlOutbox(program.handle()).append(std::vector{make_event("old1"), make_event("old2")}))
    CHECK(result.status == AppendStatus::duplicate);

  value("ALTER TABLE " + model.table + " ENGINE=MyISAM");
  value(diagnosed(user, "engine").advice);
  CHECK(diagnosed(user, "engine").level == Finding::Level::ok);
}

TEST_CASE_METHOD(SetUpServer,
                 "a missing privilege or locked account is named, and doctor's advice fixes the privileges",
                 "[settings]") {
  MysqlOptions user = user_with("");
  const auto refusal = [&] { return error_of([&] { (void)open_mysql(user); }); };
  value("GRANT SELECT ON biz_outbox_event TO " + user.user);
  REQUIRE(is(refusal(), ErrorCode::denied, {"waybill_schema", "GRANT"}));
  CHECK_FALSE(is(refusal(), ErrorCode::denied, {"waybill init"}));
  value("GRANT SELECT ON waybill_schema TO " + user.user);
  grant_what_doctor_says(user);
  live_through(user);
  deliver_one(*open_mysql(user), "counted");
  CHECK(open_mysql(user)->archive(SystemClock{}.now() + 1h, 1) == 1);
  CHECK_NOTHROW(open_mysql(user)->rollup(10));
  {
    const GlobalSetting replica(server, "read_only", "1");
    const Finding writes = diagnosed(user, "writes");
    CHECK(writes.level == Finding::Level::ok);
    CHECK(writes.detail.find("read-only") != std::string::npos);
  }
  {
    const GlobalSetting failing(server, "init_connect", "DO nothing");
    CHECK(is(refusal(), ErrorCode::unavailable, {"init_connect"}));
  }
  user.table = *known_table("biz_message_event");
  CHECK(is(refusal(), ErrorCode::denied, {"biz_message_event", "GRANT"}));
  value("GRANT SELECT ON biz_message_event TO " + user.user);
  grant_what_doctor_says(user);
  CHECK(open_mysql(user)->claim(claim_request()).events.empty());
  value("ALTER USER " + user.user + " PASSWORD EXPIRE");
  CHECK(is(refusal(), ErrorCode::denied, {"has expired"}));
  value("ALTER USER " + user.user + " ACCOUNT LOCK");
  CHECK(is(refusal(), ErrorCode::denied, {"UNLOCK"}));
}

TEST_CASE_METHOD(SetUpServer, "doctor tells a monitor's account what a relay needs, without a warning", "[settings]") {
  const Finding rights = diagnosed(user_with("SELECT"), "rights");
  CHECK(rights.level == Finding::Level::ok);
  CHECK(rights.detail.find("may only read") != std::string::npos);
  CHECK(rights.advice.starts_with("GRANT INSERT, UPDATE, DELETE ON"));
}

TEST_CASE("a binary log of statements is refused at the start, and found by doctor", "[settings]") {
  for (const std::string& kind : private_kinds()) {
    if (kind != "mariadb") continue;  // the log takes a server of its own, and MySQL is slow to start
    PrivateServer server(kind, std::vector<std::string>{"--log-bin", "--innodb-log-file-size=4M"});
    const MysqlOptions options = server.new_database();
    value_of(options, "SET GLOBAL binlog_format = 'STATEMENT'");
    CHECK(is(error_of([&] { (void)open_mysql(options); }), ErrorCode::denied, {"binlog_format = 'ROW'"}));
    CHECK(diagnosed(options, "writes").level == Finding::Level::error);
    value_of(options, "SET GLOBAL binlog_format = 'MIXED'");
    deliver_one(*open_mysql(options), "e1");
  }
}

TEST_CASE_METHOD(OnSharedServers, "an UPDATE from a session in a western time zone does not get an event purged early",
                 "[settings]") {
  const auto store = open();
  deliver_one(*store, "delivered");
  (void)append(*store, make_event("cancelled"));
  REQUIRE(store->cancel({}, "not wanted", 10) == 1);
  PlainClient program(database.options());
  program.run("SET time_zone = '-12:00'");
  program.run("UPDATE biz_outbox_event SET remark = 'seen'");
  CHECK(store->archive(store->now() - 4h, 10) == 0);
  CHECK(store->archive(store->now() + 1min, 10) == 2);
  CHECK(store->purge(store->now() - 4h, 10) == 0);
  CHECK(store->purge(store->now() + 1min, 10) == 2);
}

TEST_CASE_METHOD(OnPrivateServers, "a warning is logged once if, and only if, the server rounds a number in a payload",
                 "[settings]") {
  int warnings = 0;
  const LogSink count = [&](LogLevel, std::string_view) { ++warnings; };
  options = server.new_database(false);
  options.mode = OpenMode::create;
  options.text_payload = false;  // The default column keeps every digit.
  (void)open();
  options.mode = OpenMode::read_write;
  PlainClient program(options);
  const std::uint64_t seed = test_seed();
  INFO("seed " << seed);
  std::mt19937_64 random(seed);
  NewEvent event = make_event("e1");
  for (int round = 0; round < 60; ++round) {
    std::string number(13 + random() % 10, '0');
    for (char& digit : number) digit = static_cast<char>('1' + random() % 9);
    if (random() % 2 == 0) number.insert(1 + random() % 12, ".");
    if (random() % 2 == 0) number.insert(0, "-");
    event.event_payload =
        "[" + std::string(random() % 16, ' ') + number + (round % 2 == 0 ? "]" : R"(, "\"1234567890123456789012345"])");
    INFO(event.event_payload);
    warnings = 0;
    program.run("START TRANSACTION");
    (void)MysqlOutbox(program.handle(), {{}, count}).append(event);
    const bool kept = program.value("SELECT JSON_EXTRACT(event_payload, '$[0]') FROM biz_outbox_event") == number;
    program.run("ROLLBACK");
    CHECK(warnings == (kept ? 0 : 1));
  }
  options.log = count;
  const auto store = open_mysql(options);
  event.event_payload = "[0.12345678901234567890123]";
  warnings = 0;
  CHECK(append(*store, event) == AppendStatus::inserted);
  CHECK(append(*store, event) == AppendStatus::duplicate);
  const bool rounds = !server.is_mariadb();
  CHECK(warnings == (rounds ? 1 : 0));
  CHECK((diagnosed(options, "payload").detail.find("payload=text") != std::string::npos) == rounds);
}

}  // namespace
}  // namespace waybill::test
