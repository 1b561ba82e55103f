// `waybill doctor` on a server: what is wrong, where, what to do.

#include <cstdlib>

#include "mysql/mysql_fixture.hpp"
#include "support/manual_clock.hpp"
#include "waybill/table_model.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;
using Level = Finding::Level;

Finding finding_of(IEventRepository& store, const std::string& name) {
  for (const Finding& finding : store.diagnose())
    if (finding.name == name) return finding;
  FAIL("doctor has no finding '" << name << "'");
  return {};
}

TEST_CASE("doctor finds a fresh database good, on both servers", "[doctor]") {
  for (const MysqlServer& server : mysql_servers()) {
    INFO(server.name);
    const MysqlDatabase database(server, true);
    const auto store = open_mysql(database.options());
    for (const Finding& finding : store->diagnose()) {
      INFO(finding.name << ": " << finding.detail);
      CHECK(finding.level == Level::ok);
      CHECK(finding.advice.empty());
    }
    CHECK_THAT(finding_of(*store, "claim-plan").detail, Contains("idx_status_retry_time"));
    CHECK_THAT(finding_of(*store, "session").detail, Contains("READ-COMMITTED") && Contains("time zone +00:00;"));
  }
}

TEST_CASE("doctor names what a foreign hand broke", "[doctor]") {
  for (const MysqlServer& server : mysql_servers()) {
    INFO(server.name);
    MysqlDatabase database(server);
    const auto store = open_mysql(database.options());
    (void)claimed(*store, "E1");
    database.run("UPDATE biz_outbox_event SET lock_until = NULL");
    CHECK(finding_of(*store, "leases").level == Level::error);
    database.run("UPDATE biz_outbox_event SET lock_until = UTC_TIMESTAMP(6) - INTERVAL 1 HOUR");
    CHECK(finding_of(*store, "leases").level == Level::warning);
  }
}

/// On tables that nobody else uses.
class Patient : public OnPrivateServers {
 protected:
  [[nodiscard]] Finding finding(const std::string& name) const { return finding_of(*open(), name); }
  [[nodiscard]] ProcessResult command(const std::string& verb) const {
    ProcessOptions process;
    process.program = WAYBILL_COMMAND;
    process.arguments = {verb, "--store",
                         "mysql://" + options.user + ":" + options.password +
                             "@127.0.0.1:" + std::to_string(options.port) + "/" + options.database};
    return run_process(process, {}, folder_.path());
  }

 private:
  TempDir folder_;
};

TEST_CASE_METHOD(Patient, "doctor misses every index that our statements rely on", "[doctor]") {
  const std::pair<std::string, std::string> indexes[] = {{"biz_outbox_event", "uk_event_no"},
                                                         {"biz_outbox_event", "idx_status_retry_time"},
                                                         {"biz_outbox_event", "idx_aggregate"},
                                                         {"biz_outbox_event", "idx_create_time"},
                                                         {"biz_outbox_event_archive", "idx_archive_update_time"},
                                                         {"biz_outbox_event_archive", "idx_archive_create_time"},
                                                         {"biz_event_stat", "idx_stat_status"},
                                                         {"biz_message_event", "uk_event_no"},
                                                         {"biz_message_event_archive", "idx_archive_update_time"}};
  const auto store = open();
  for (const auto& [table, index] : indexes) {
    value("ALTER TABLE " + table + " DROP KEY " + index);
    const Finding missing = finding_of(*store, "indexes");
    CHECK(missing.level == Level::error);
    CHECK_THAT(missing.detail, Contains("index " + index + " of " + table));
    CHECK_THAT(missing.advice, Contains("waybill init"));
  }
}

TEST_CASE_METHOD(Patient, "doctor, the command, reports a missing index beside all else, and init makes it",
                 "[doctor]") {
  const ProcessResult good = command("doctor");
  INFO(good.out << good.err);
  CHECK(good.exit_code == 0);
  value("ALTER TABLE biz_outbox_event DROP KEY idx_status_retry_time");
  const ProcessResult bad = command("doctor");
  INFO(bad.out << bad.err);
  CHECK(bad.exit_code == 2);
  for (const char* name : {"server", "indexes", "claim-plan", "transactions", "backlog", "dead", "routes"})
    CHECK_THAT(bad.out, Contains(std::string(" ") + name + " "));
  CHECK_THAT(command("init").err, Contains("created index idx_status_retry_time of biz_outbox_event"));
  CHECK(command("doctor").exit_code == 0);
}

TEST_CASE_METHOD(Patient, "doctor says of an adopted table what that one lacks, not the outbox", "[doctor]") {
  value("ALTER TABLE biz_outbox_event DROP KEY idx_status_retry_time");
  options.table = *known_table("biz_message_event");
  for (const Finding& finding : open()->diagnose()) {
    INFO(finding.name << ": " << finding.detail);
    CHECK(finding.level == Level::ok);
    CHECK_THAT(finding.detail, !Contains("biz_outbox_event"));
  }
  value("ALTER TABLE waybill_message_delivery DROP KEY idx_aggregate");
  value("ALTER TABLE biz_message_event DROP KEY uk_event_no");
  value("ALTER TABLE biz_message_stat DROP KEY idx_stat_status");
  CHECK_THAT(finding("indexes").detail,
             Contains("idx_aggregate") && Contains("uk_event_no") && Contains("idx_stat_status"));
}

TEST_CASE_METHOD(Patient, "doctor: tables that can't hold every character", "[doctor]") {
  value("ALTER TABLE biz_outbox_event CONVERT TO CHARACTER SET latin1");
  const Finding charset = finding("charset");
  CHECK(charset.level == Level::error);
  CHECK_THAT(charset.detail, Contains("latin1"));
  value(charset.advice.substr(0, charset.advice.find(';')));
  CHECK(finding("charset").level == Level::ok);
}

TEST_CASE_METHOD(Patient, "doctor: a server that cuts what other programs write", "[doctor]") {
  const GlobalSetting sql_mode(server, "sql_mode", "NO_ENGINE_SUBSTITUTION");
  const Finding session = finding("session");
  CHECK(session.level == Level::warning);
  CHECK_THAT(session.detail, Contains("sql_mode NO_ENGINE_SUBSTITUTION"));
  value(session.advice);
  CHECK(finding("session").level == Level::ok);
}

TEST_CASE_METHOD(Patient, "doctor: a clock that is wrong", "[doctor]") {
  const auto clock = std::make_shared<ManualClock>(SystemClock{}.now() - 1min);
  options.clock = clock;
  CHECK_THAT(finding("clock").detail, Contains("ahead of the server"));
  CHECK(finding("clock").level == Level::warning);
  clock->advance(2min);
  CHECK_THAT(finding("clock").detail, Contains("behind the server"));
  CHECK(finding("clock").level == Level::warning);
}

/// The server runs with TZ as given; the next test finds it as it was.
class ServerInZone {
 public:
  ServerInZone(PrivateServer& server, const char* zone) : server_(server) {
    server_.stop();
    ::setenv("TZ", zone, 1);
    server_.start();
    ::unsetenv("TZ");
  }
  ~ServerInZone() { server_.kill(); }
  ServerInZone(const ServerInZone&) = delete;
  ServerInZone& operator=(const ServerInZone&) = delete;

 private:
  PrivateServer& server_;
};

TEST_CASE_METHOD(Patient, "doctor: a long transaction is told from a young one wherever the server stands, and named",
                 "[doctor]") {
  const ServerInZone zone(server, GENERATE("WEST+8", "EAST-8"));
  PlainClient young(options);
  PlainClient old(options);  // the later connection has the greater number
  old.run("START TRANSACTION");
  old.run("INSERT INTO waybill_note (name, value) VALUES ('old', '')");
  // Starts are kept in whole seconds.
  const std::string begun = young.value("SELECT UNIX_TIMESTAMP(NOW(6))");
  REQUIRE(eventually([&] { return young.value("SELECT UNIX_TIMESTAMP(NOW(6)) > 1.1 + " + begun) == "1"; }));
  young.run("START TRANSACTION");
  young.run("INSERT INTO waybill_note (name, value) VALUES ('young', '')");

  const auto clock = std::make_shared<ManualClock>(SystemClock{}.now());
  options.clock = clock;
  const auto store = open();
  CHECK(finding_of(*store, "transactions").level == Level::ok);
  clock->advance(2min);
  // The server looks at its transactions ten times a second at most.
  CHECK(eventually([&] { return finding_of(*store, "transactions").detail.find("2 older than a minute") == 0; }));
  const Finding found = finding_of(*store, "transactions");
  CHECK(found.level == Level::warning);
  CHECK_THAT(found.detail, Contains("the oldest 12"));  // seconds
  CHECK_THAT(found.advice, Catch::Matchers::EndsWith("connection " + old.value("SELECT CONNECTION_ID()")));
}

}  // namespace
}  // namespace waybill::test
