// Tables of `waybill init`, by both servers.

#include <future>
#include <mutex>
#include <set>

#include "adopted/seed_statements.hpp"
#include "mysql/mysql_fixture.hpp"
#include "mysql/seed_statements.hpp"
#include "mysql/statement_trace.hpp"
#include "waybill/backends/schema_tools.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::test {
namespace {

MysqlOptions creating(MysqlOptions options) {
  options.mode = OpenMode::create;
  return options;
}

/// What a database's tables are made of, as the server sees it. Only tables that init creates have a hidden column.
std::string shape_of(const MysqlOptions& options) {
  PlainClient client(options);
  client.run("SET SESSION group_concat_max_len = 1000000");
  return client.value(
             "SELECT GROUP_CONCAT(CONCAT_WS(' ', table_name, column_name, column_type, collation_name, is_nullable, "
             "column_default, extra) ORDER BY table_name, ordinal_position SEPARATOR '\n') "
             "FROM information_schema.columns WHERE table_schema = DATABASE() AND extra NOT LIKE '%INVISIBLE%'") +
         "\n" +
         client.value(
             "SELECT GROUP_CONCAT(CONCAT_WS(' ', table_name, index_name, seq_in_index, column_name, non_unique) "
             "ORDER BY table_name, index_name, seq_in_index SEPARATOR '\n') "
             "FROM information_schema.statistics WHERE table_schema = DATABASE()");
}

TEST_CASE("init may be repeated and keeps the rows", "[schema]") {
  for (const MysqlServer& server : mysql_servers()) {
    INFO(server.name);
    MysqlDatabase database(server);
    database.run("INSERT INTO waybill_note (name, value) VALUES ('kept', 'yes')");
    const auto repository = open_mysql(creating(database.options()));
    CHECK(repository->note("kept") == "yes");
  }
}

TEST_CASE("the first replay builds its index", "[schema]") {
  for (const MysqlServer& server : mysql_servers()) {
    INFO(server.name);
    MysqlDatabase database(server);
    CHECK_THROWS(database.run("DROP INDEX idx_published ON biz_outbox_event"));
    (void)open_mysql(database.options())->published({});
    CHECK_NOTHROW(database.run("DROP INDEX idx_published ON biz_outbox_event"));
  }
}

TEST_CASE_METHOD(OnPrivateServers, "a new table has no hidden column, and doctor says how to drop that of an old one",
                 "[schema]") {
  CHECK_THAT(value("SELECT GROUP_CONCAT(extra) FROM information_schema.columns WHERE table_schema = DATABASE()"),
             !Catch::Matchers::Contains("STORED"));
  const std::vector<std::string> plan = mysql_init_plan(options);
  value(
      "ALTER TABLE biz_outbox_event ADD waybill_room VARBINARY(56) "
      "AS (IF(last_publish_time IS NULL, REPEAT(' ', 56), NULL)) STORED INVISIBLE");
  CHECK(mysql_init_plan(options) == plan);
  const auto store = open();
  deliver_one(*store, "e1");
  std::string said;
  for (const Finding& finding : store->diagnose()) said += finding.detail + finding.advice;
  CHECK_THAT(said, Catch::Matchers::Contains("ALTER TABLE biz_outbox_event DROP waybill_room"));
}

TEST_CASE_METHOD(OnPrivateServers, "init sends no versioned comment, at which readers of the binary log stop",
                 "[schema]") {
  options = server.new_database(false);
  (void)take_sent_statements();
  (void)open_mysql(creating(options));
  value("ALTER TABLE biz_outbox_event MODIFY event_no VARCHAR(9) NULL");
  value("DROP TABLE waybill_note");
  (void)open_mysql(creating(options));
  std::size_t with_collation = 0;
  for (const std::string& text : take_sent_statements()) {
    if (!text.starts_with("CREATE") && !text.starts_with("ALTER")) continue;
    CHECK_THAT(text, !Catch::Matchers::Contains("/*"));
    with_collation += text.find("COLLATE") != std::string::npos;
  }
  CHECK(with_collation > 5);
}

TEST_CASE_METHOD(OnPrivateServers, "init makes what the database has lost, also by several at once, and says what",
                 "[schema]") {
  options = server.new_database(false);
  options.full_indexes = GENERATE(true, false);
  (void)open_mysql(creating(options));
  const std::string shape = shape_of(options);
  for (const char* loss :
       {"ALTER TABLE biz_outbox_event DROP KEY uk_event_no, DROP KEY idx_status_retry_time, DROP KEY idx_create_time",
        "ALTER TABLE biz_outbox_event_archive DROP KEY idx_archive_update_time",
        "ALTER TABLE biz_message_event DROP KEY uk_event_no", "DROP TABLE biz_event_stat",
        "ALTER TABLE waybill_message_delivery DROP KEY idx_status_retry_time"})
    value(loss);
  std::mutex mutex;
  std::multiset<std::string> said;
  options.log = [&](LogLevel, std::string_view line) {
    const std::lock_guard lock(mutex);
    said.emplace(line);
  };
  std::vector<std::future<std::unique_ptr<IEventRepository>>> openings;
  for (int count = 0; count < 3; ++count)
    openings.push_back(std::async(std::launch::async, [&] { return open_mysql(creating(options)); }));
  for (auto& opening : openings) (void)opening.get();
  CHECK(shape_of(options) == shape);
  CHECK(said == std::multiset<std::string>{"created index idx_archive_update_time of biz_outbox_event_archive",
                                           "created index idx_create_time of biz_outbox_event",
                                           "created index idx_status_retry_time of biz_outbox_event",
                                           "created index idx_status_retry_time of waybill_message_delivery",
                                           "created index uk_event_no of biz_message_event",
                                           "created index uk_event_no of biz_outbox_event",
                                           "created table biz_event_stat"});
}

TEST_CASE_METHOD(OnPrivateServers, "init leaves somebody's own biz_message_event alone", "[schema]") {
  options = server.new_database(false);
  value("CREATE TABLE biz_message_event (id INT PRIMARY KEY, event_no VARCHAR(64))");
  for (int time = 1; time <= 2; ++time) (void)open_mysql(creating(options));
  CHECK(value("SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND "
              "table_name = 'biz_message_event'") == "1");
  for (const Finding& finding : open()->diagnose()) {
    INFO(finding.name << ": " << finding.detail);
    CHECK(finding.level == Finding::Level::ok);
  }
}

TEST_CASE_METHOD(OnPrivateServers, "init by several at once makes the tables once, and all may go on", "[schema]") {
  options = server.new_database(false);
  std::vector<std::future<std::unique_ptr<IEventRepository>>> openings;
  for (int count = 0; count < 4; ++count)
    openings.push_back(std::async(std::launch::async, [&] { return open_mysql(creating(options)); }));
  int number = 0;
  for (auto& opening : openings) deliver_one(*opening.get(), "e" + std::to_string(++number));
  CHECK(value("SELECT COUNT(*) FROM waybill_schema") == std::to_string(sql::mysql::kSchema.size()));
}

TEST_CASE_METHOD(OnPrivateServers, "init waits for another that is at work on the database", "[schema]") {
  options = server.new_database(false);
  PlainClient another(options);
  REQUIRE(another.value("SELECT GET_LOCK(CONCAT('waybill init ', DATABASE()), 0)") == "1");
  auto opening = std::async(std::launch::async, [&] { return open_mysql(creating(options)); });
  const auto waits = [](const MysqlSession& one) { return one.in_same_database && one.state == "User lock"; };
  CHECK(eventually([&] { return another.other_sessions(waits).size() == 1; }));
  CHECK(another.value("SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = DATABASE()") == "0");
  another.run("DO RELEASE_LOCK(CONCAT('waybill init ', DATABASE()))");
  deliver_one(*opening.get(), "e1");
}

TEST_CASE_METHOD(OnPrivateServers, "init converts a table that the seed's own statement has created, if asked",
                 "[schema]") {
  const bool with_indexes = GENERATE(false, true);
  INFO("with the seed's indexes: " << with_indexes);
  const MysqlOptions fresh = [&] {
    MysqlOptions made = server.new_database(false);
    made.text_payload = false;  // The conversion leaves the type of the payload as it is.
    (void)open_mysql(creating(made));
    return made;
  }();
  options = server.new_database(false);
  value(seed::text_for(server.is_mariadb(), seed::kOutboxTable));
  if (with_indexes) value(std::string(seed::kOutboxIndexes));
  value(
      "INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_source, "
      "publish_channel, event_payload) VALUES (1234567890123, 'old', 'ORDER', '1', 'ORDER_CREATED', 'shop', 'MQ', "
      "'{}')");
  options.convert = true;
  options.text_payload = fresh.text_payload;
  options.time_zone = "UTC";
  const auto store = open_mysql(creating(options));
  if (!with_indexes) CHECK(shape_of(options) == shape_of(fresh));
  for (const char* event_no : {"new", "NEW", "new "})
    CHECK(append(*store, make_event(event_no)) == AppendStatus::inserted);
  CHECK(store->find("new")->id > 1234567890123);
  const std::vector<Event> events = store->claim(claim_request()).events;
  REQUIRE(numbers_of(events) == Numbers{"old", "new", "NEW", "new "});
  for (const Event& event : events) {
    CHECK(event.lock_until == *event.last_publish_time + 30s);
    CHECK(store->find(event.event_no)->lock_until == event.lock_until);  // to the microsecond
    CHECK(settle(*store, settlement_of(event, Command::succeed)) == SettleStatus::applied);
  }
  CHECK(store->archive(store->now() + 1h, 100) == 4);
}

TEST_CASE_METHOD(OnPrivateServers, "tables of a newer waybill are refused, by init too, and stay as they are",
                 "[schema]") {
  value("INSERT INTO waybill_schema (version, name) VALUES (99, 'of the future')");
  const std::string shape = shape_of(options);
  for (const MysqlOptions& opening : {options, creating(options)})
    CHECK(is(error_of([&] { (void)open_mysql(opening); }), ErrorCode::schema,
             {"99", std::to_string(sql::mysql::kSchema.size()), "newer waybill"}));
  CHECK(shape_of(options) == shape);
  value("DELETE FROM waybill_schema WHERE version = 99");
  value("DELETE FROM waybill_schema ORDER BY version DESC LIMIT 1");
  CHECK(is(error_of([&] { (void)open(); }), ErrorCode::schema, {"waybill init"}));
}

TEST_CASE_METHOD(OnPrivateServers, "init brings tables of the version before up to date, whatever their indexes",
                 "[schema]") {
  MysqlOptions fresh = server.new_database(false);
  fresh.full_indexes = GENERATE(true, false);
  (void)open_mysql(creating(fresh));
  const bool has_index = GENERATE(true, false);  // of the seed's set, which init makes with indexes=full
  options = fresh;
  for (const char* undo : {"DROP TABLE biz_event_stat", "DROP TABLE waybill_stat_day",
                           "ALTER TABLE biz_outbox_event_archive DROP KEY idx_archive_create_time",
                           "DELETE FROM waybill_schema WHERE version >= 5"})
    value(undo);
  if (!has_index) value("ALTER TABLE biz_outbox_event DROP KEY idx_create_time");
  CHECK(is(error_of([&] { (void)open(); }), ErrorCode::schema, {"version 4", "waybill init"}));
  const auto store = open_mysql(creating(options));
  MysqlOptions other = server.new_database(false);
  other.full_indexes = fresh.full_indexes;
  (void)open_mysql(creating(other));
  CHECK(shape_of(options) == shape_of(other));
  deliver_one(*store, "e1");
  CHECK(store->rollup(10) == RollupResult{1, false});
}

TEST_CASE_METHOD(OnPrivateServers, "the printed schema runs through the server's own client and is what init makes",
                 "[schema]") {
  for (const bool full_indexes : {true, false}) {
    for (const bool text_payload : {true, false}) {
      INFO("full " << full_indexes << ", text " << text_payload);
      MysqlOptions by_init = server.new_database(false);
      by_init.full_indexes = full_indexes;
      by_init.text_payload = text_payload;
      (void)open_mysql(creating(by_init));
      options = server.new_database(false);
      const ProcessResult result = server.client("USE " + options.database + ";\n" + mysql_schema_sql(by_init));
      INFO(result.err);
      REQUIRE(result.exit_code == 0);
      CHECK(shape_of(options) == shape_of(by_init));
      deliver_one(*open(), "e1");
    }
  }
}

}  // namespace
}  // namespace waybill::test
