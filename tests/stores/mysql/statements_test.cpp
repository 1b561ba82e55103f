// Each SQL text of the build is sent by the store.

#include "contract/shop_table.hpp"
#include "core/internal/store_services.hpp"
#include "mysql/blocked_init.hpp"
#include "mysql/mysql_fixture.hpp"
#include "mysql/proxy.hpp"
#include "mysql/seed_statements.hpp"
#include "mysql/statement_trace.hpp"
#include "support/sql_texts.hpp"
#include "support/store_tour.hpp"
#include "support/temp_dir.hpp"
#include "waybill/backends/backup.hpp"
#include "waybill/backends/mysql_outbox.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::test {
namespace {

class Tour : protected OnPrivateServers {
 protected:
  /// On new tables with one of the two sets of indexes.
  void use_store(bool full_indexes) {
    MysqlOptions fresh = server.new_database(false);
    fresh.mode = OpenMode::create;
    fresh.clock = clock;
    fresh.full_indexes = full_indexes;
    fresh.attempts = 10;
    const auto store = open_mysql(fresh);
    claim_in_every_way(*store, *clock);
    settle_in_every_way(*store, *clock);
    release_what_was_tried(*store);
    (void)store->wait_for_work(0ms);
    ask_in_every_way(*store, *clock);
    (void)fail_many(*store, "many", 250);
    pass_by_a_missing_row(*store);
    (void)store->attempts(fail_many(*store, "more", 1).front().token.id);
    pass_many_scheduled_events(*store);
  }

  void use_subscriptions() {
    MysqlOptions fresh = server.new_database();
    fresh.clock = clock;
    subscribe_in_every_way(*open_mysql(fresh), *clock);
    // Released versions made no such indexes.
    MysqlOptions older = server.new_database();
    older.clock = clock;
    (void)value_of(older, "ALTER TABLE waybill_subscription_queue DROP KEY idx_queue_event, DROP KEY idx_queue_age");
    subscribe_in_every_way(*open_mysql(older), *clock);
    for (const Finding& finding : open_mysql(older)->diagnose())
      if (finding.name == "indexes")
        CHECK((finding.level == Finding::Level::ok && finding.detail.find("idx_queue_event") != std::string::npos));
  }

  void use_write_once() {
    MysqlOptions fresh = server.new_database(false);
    fresh.mode = OpenMode::create;
    fresh.full_indexes = true;
    write_once_in_every_way(*open_mysql(fresh));
  }

  /// Among so many events that the first of a time are far from both ends.
  void ask_among_many() {
    const MysqlOptions many = server.new_database();
    (void)value_of(
        many,
        "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
        "publish_channel, event_payload, publish_status, create_time) "
        "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 179) "
        "SELECT CONCAT(a.i, ' ', b.i), 'ORDER', '1', 'PAID', 'plain', 'MQ', '{}', 2, "
        "TIMESTAMP '2026-01-01 00:00:00' + INTERVAL (180 * a.i + b.i) SECOND FROM n a, n b ORDER BY a.i, b.i");
    EventFilter old;
    old.created_until = Timestamp{std::chrono::seconds{1'767'225'600 + 11'000}};
    (void)open_mysql(many)->query(old, {1, true, std::nullopt});
  }

  /// The server's clock, a caller's transaction with a snapshot of before, and a COMMIT without an answer.
  void use_others_transactions() {
    const auto store = open();
    PlainClient program(options);
    MysqlOutbox outbox(program.handle());
    program.run("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    program.run("START TRANSACTION WITH CONSISTENT SNAPSHOT");
    (void)append(*store, make_event("e1"));
    (void)outbox.append(std::vector<NewEvent>{make_event("e1"), make_event("e2")});
    NewEvent timeout = make_event("timeout");
    timeout.next_retry_time = store->now() + 1h;
    (void)outbox.append(timeout);
    (void)outbox.cancel("timeout");
    MysqlInbox inbox(program.handle());
    (void)inbox.consume_once("stock", "e1");
    (void)inbox.consume_once("stock", {"e1", "eu"});
    (void)inbox.forget(store->now(), 1);
    program.run("COMMIT");
    Proxy proxy(options.port);
    MysqlOptions by_proxy = options;
    by_proxy.socket.clear();
    by_proxy.host = "127.0.0.1";
    by_proxy.port = proxy.port();
    by_proxy.tls = MysqlTls::off;
    const auto far = open_mysql(by_proxy);
    const std::vector<Event> events = far->claim(claim_request()).events;
    proxy.prepare(Proxy::Fault::lose_answer, "COMMIT");
    (void)far->settle(std::vector{settlement_of(events.at(0), Command::succeed)});
  }

  /// The second user may not read performance_schema.
  void block_init() {
    PlainClient application(options);
    for (const MysqlOptions& user : {options, user_with("ALL")}) (void)error_of_blocked_init(user, application);
  }

  /// Plain SQL repeats the id and the number of an archived event, and a tool alters the table.
  void meet_other_programs() {
    const MysqlOptions shared = server.new_database();
    const auto store = open_mysql(shared);
    for (const char* status : {"2", "2", "0"}) {
      (void)value_of(
          shared,
          "INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_source, "
          "publish_channel, event_payload, publish_status) VALUES (1, 'R', 'A', '1', 'T', 'plain', 'MQ', '{}', " +
              std::string(status) + ")");
      (void)store->claim(claim_request());
      (void)store->archive(store->now() + 1h, 10);
    }
    (void)value_of(shared, "ALTER TABLE biz_outbox_event DROP KEY uk_event_no, MODIFY publish_status INT");
    (void)store->diagnose();
  }

  /// With a key that rises, and with one that doesn't.
  void use_own_table(const std::string& key) {
    MysqlOptions shop = server.new_database(false);
    (void)value_of(shop, kMysqlShopTable);
    (void)value_of(shop, "ALTER TABLE shop_event MODIFY what VARCHAR(64)");
    shop.clock = clock;
    shop.mode = OpenMode::create;
    shop.table = shop_table();
    shop.table->columns["id"] = key;
    shop.table->order = key == "seq" ? "" : "created";
    const auto store = open_mysql(shop);
    for (int round = 0; round < 20; ++round) {
      (void)append(*store, make_event("A" + std::to_string(round)));
      for (const Event& event : store->claim(claim_request()).events) (void)succeed(*store, event);
      clock->advance(1min);
    }
    pass_by_a_missing_row(*store);
    (void)append(*store, make_event("unfit"));
    (void)value_of(shop, "UPDATE shop_event SET what = NULL WHERE nr = 'unfit'");
    (void)store->requeue({}, 10);
    (void)store->diagnose();
    (void)store->find("A1");
    (void)store->purge(clock->now() + 1h, 1);
    finish_under_a_wrong_clock(*store, *clock);
    for (const char* name : {"first", "second"}) REQUIRE(Subscriptions(*store).add({.name = name, .to = "test:"}));
  }

  void use_odd_tables() {
    MysqlOptions shop = server.new_database(false);
    shop.mode = OpenMode::create;
    auto adopt = [shop](const TableModel& model) mutable {
      shop.table = model;
      return open_mysql(shop);
    };
    adopt_in_every_way(adopt, [&](const std::string& sql) { (void)value_of(shop, sql); });
    (void)value_of(shop, "CREATE TABLE note (id INT PRIMARY KEY, nr VARCHAR(9))");
    TableModel notes;
    notes.table = "note";
    notes.delivery_table = "note_delivery";
    notes.columns = {{"event_no", "nr"}, {"event_payload", "nr"}};
    (void)adopt(notes);
    (void)value_of(shop, "ALTER TABLE note MODIFY nr VARBINARY(9)");
    (void)adopt(notes);
    (void)value_of(shop, "ALTER TABLE pair MODIFY body VARCHAR(10) NOT NULL");
    notes.table = "pair";
    notes.delivery_table = "pair_delivery";
    notes.columns = {{"event_payload", "body"}, {"published_time", "made"}};
    (void)adopt(notes);
    (void)append(*open_mysql(shop), make_event("kept"));
    const TempDir folder{"tour"};
    const BackupFile file{(folder.path() / "backup.sql").string()};
    (void)back_up(shop, file);
    (void)restore(server.new_database(false), file);
  }

  /// A store with subscriptions moves to another zone, a table has a number for a time, and for another the zone
  /// is asked.
  void use_other_times() {
    MysqlOptions zoned = server.new_database();
    REQUIRE(Subscriptions(*open_mysql(zoned)).add({.name = "first", .to = "test:"}));
    zoned.time_zone = "+08:00";
    (void)open_mysql(zoned)->services().writer_findings();
    (void)value_of(zoned, kMysqlShopTable);
    (void)value_of(zoned, "ALTER TABLE shop_event MODIFY created BIGINT");
    zoned.mode = OpenMode::create;
    zoned.table = shop_table();
    (void)open_mysql(zoned);
    MysqlOptions made_by_application = server.new_database(false);
    (void)value_of(made_by_application, seed::text_for(server.is_mariadb(), seed::kOutboxTable));
    made_by_application.mode = OpenMode::create;
    (void)open_mysql(made_by_application);
    const GlobalSetting zone(server, "time_zone", "+03:00");
    CHECK_THROWS_AS(open_mysql(made_by_application), ConfigError);
    made_by_application.mode = OpenMode::read_write;
    CHECK_THROWS_AS(open_mysql(made_by_application)->claim(claim_request()), ConfigError);
  }

  std::shared_ptr<ManualClock> clock = std::make_shared<ManualClock>();

 private:
  static void pass_by_a_missing_row(IEventRepository& store) {
    (void)settle(store, {.token = {1'000'000, 1, "nobody"}, .next_retry_time = {}, .reason = {}, .skip_locked = true});
  }

  void pass_many_scheduled_events(IEventRepository& store) {
    std::vector<NewEvent> events;
    for (int number = 0; number < 1000; ++number) {
      events.push_back(make_event("reminder " + std::to_string(number)));
      events.back().aggregate_id = "busy";
      events.back().next_retry_time = clock->now() + 24h;
    }
    events.back().next_retry_time.reset();
    (void)store.append(events);
    ClaimRequest request = claim_request();
    request.ordering = Ordering::aggregate;
    for (int round = 0; round < 2; ++round) (void)store.claim(request);
  }

  void release_what_was_tried(IEventRepository& store) {
    (void)fail_many(store, "tried", 2);
    (void)store.requeue({}, 10);
    for (const Event& event : store.claim(claim_request()).events)
      (void)settle(store, settlement_of(event, Command::release));
    (void)store.claim(claim_request());
  }
};

TEST_CASE_METHOD(Tour, "every SQL text of the build is sent to the server") {
  (void)take_sent_statements();
  use_store(true);
  use_store(false);
  ask_among_many();
  use_subscriptions();
  use_write_once();
  use_others_transactions();
  meet_other_programs();
  use_own_table("seq");
  use_own_table("nr");
  use_odd_tables();
  use_other_times();
  block_init();
  const std::set<std::string> texts = take_sent_statements();
  for (const sql::mysql::Named& query : sql::mysql::kQueries) {
    // These need a huge backlog or table of locks, a deleted event or an existing table. tests/stores/sql runs each
    // against its model.
    const std::set<std::string_view> elsewhere{"has_more_unsettled", "next_slice",     "count_slice", "count_backlog",
                                               "count_in_one_pass",  "sample_waiting", "forget_locks"};
    if (elsewhere.contains(query.name)) continue;
    INFO(query.name << ": no method sends it, or this tour lacks that method");
    const bool is_fragment =
        query.name.starts_with("unqueued") || query.name == "queue_front" || query.name == "pending_marks_before" ||
        query.name == "unowed" || query.name == "in_partitions" || query.name.starts_with("copy_n") ||
        query.name == "adopted_change" || query.name == "copy_change" || query.name == "copy_differs";
    CHECK(was_run(texts, query.name, query.text, !is_fragment));
  }
}

}  // namespace
}  // namespace waybill::test
