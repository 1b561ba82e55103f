// Each SQL text of the build is run by the store, and the claim's texts search their indexes.

#include <algorithm>

#include "backends/sqlite_fixture.hpp"
#include "backends/statement_trace.hpp"
#include "contract/shop_table.hpp"
#include "core/internal/write_once_table.hpp"
#include "support/sql_texts.hpp"
#include "support/store_tour.hpp"
#include "support/subscribers.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::test {
namespace {

using sql::sqlite::kQueries;
using sql::sqlite::Named;

void put_off_the_order_index() {
  StoreFile file;
  const auto store = file.create();
  append_many(*store, "D", 70);
  file.other_program().exec("UPDATE biz_outbox_event SET aggregate_id = 'one', next_retry_time = create_time - id");
  const ClaimRestriction restriction;
  ClaimRequest request = ordered_request(1);
  request.restriction = &restriction;
  (void)settle(*store, settlement_of(store->claim(request).events.at(0), Command::succeed));
  (void)store->claim(request);
  (void)store->claim(ordered_request());
}

void fan_out_and_purge_a_backlog() {
  StoreFile file;
  const auto store = file.create();
  REQUIRE(Subscriptions(*store).add(subscription_named("all")));
  Subscribers subscribers;
  const auto relay = subscribers.relay(*store);
  for (const int count : {300, 1}) {
    append_many(*store, "B" + std::to_string(count) + "-", count);
    subscribers.drain(*relay);
  }
  file.other_program().exec("UPDATE biz_outbox_event SET publish_status = 2");
  CHECK(store->purge(file.clock->now() + 1h, 1000) == 301);
}

void claim_beside_many_scheduled() {
  StoreFile file;
  const auto store = file.create();
  append_many(*store, "S", 300);
  file.other_program().exec("UPDATE biz_outbox_event SET aggregate_id = 'one', next_retry_time = 2 * create_time");
  append(*store, make_event("new", "one"));
  REQUIRE(store->claim(ordered_request(1)).events.size() == 1);
}

void claim_overdue_scheduled_events() {
  for (const bool has_order_index : {false, true}) {
    StoreFile file;
    file.options.full_indexes = has_order_index;
    const auto store = file.create();
    append_many(*store, "O", has_order_index ? 300 : 2);
    file.other_program().exec(
        "UPDATE biz_outbox_event SET aggregate_id = 'one', next_retry_time = create_time - id, create_time = "
        "create_time - 60000000");
    const ClaimRestriction restriction;
    ClaimRequest request = ordered_request(1);
    if (!has_order_index) request.restriction = &restriction;
    for (int round = 0; round < 2; ++round)
      (void)settle(*store, settlement_of(store->claim(request).events.at(0), Command::succeed));
  }
}

/// Pieces of other statements.
bool is_fragment(const Named& query) {
  return query.name == "filter" || query.name == "unowed" || query.name == "unqueued" ||
         query.name.starts_with("copy_n") || query.name == "create_copy_trigger" || query.name == "in_partitions" ||
         query.name == "drop_stage" || query.name == "adopted_change" || query.name == "copy_change" ||
         query.name == "copy_differs";
}

void fill_a_buffer() {
  StoreFile file;
  file.options.max_events = 1;
  file.options.on_full = OnFull::drop_oldest;
  const auto store = file.create();
  REQUIRE(Subscriptions(*store).add({.name = "dropped", .to = "test:"}));
  append(*store, make_event("B1"));
  append(*store, make_event("B2"));
  file.other_program().exec("UPDATE biz_outbox_event SET event_no = CAST(event_no AS BLOB)");
  (void)deliver_all(*store);
}

void drop_in_order(StoreFile& file) {
  file.options.max_events = 1;
  file.options.on_full = OnFull::drop_oldest;
  file.options.max_bytes = 1U << 20;
  for (const char* last : {"other", "order.*"}) {
    file.options.drop_order = {{}, RoutePattern::parse(last)};
    const auto store = file.create();
    append(*store, make_event(last));
    (void)store->stats({});
  }
  file.options.max_events = 0;
  file.other_program().exec("DELETE FROM waybill_note WHERE name = 'rules'");  // They would keep max_events.
  const auto store = file.open();
  for (NewEvent& event : make_events("large", 30)) {
    event.event_payload = '"' + std::string(40'000, 'x') + '"';
    append(*store, event);
  }
}

/// 250 events, each once. How many of them the store remembers to have failed; the newest are first.
std::vector<bool> fail_often(std::uint32_t attempts) {
  StoreFile file;
  file.options.attempts = attempts;
  const auto store = file.create();
  const std::vector<Settlement> failures = fail_many(*store, "F", 250);
  std::vector<bool> remembered;
  for (auto failure = failures.rbegin(); failure != failures.rend(); ++failure)
    remembered.push_back(!store->attempts(failure->token.id).empty());
  return remembered;
}

void consume(StoreFile& file) {
  SQLite::Database database = file.other_program();
  SqliteInbox inbox(database.getHandle(), file.clock);
  database.exec("BEGIN");
  (void)inbox.consume_once("stock", "E1");
  (void)inbox.consume_once("stock", {"E1", "eu"});
  SqliteOutbox outbox(database.getHandle(), {.clock = file.clock});
  NewEvent timeout = make_event("timeout");
  timeout.next_retry_time = file.clock->now() + std::chrono::hours{1};
  (void)outbox.append(timeout);
  (void)outbox.cancel("timeout");
  database.exec("COMMIT");
  (void)inbox.forget(file.clock->now(), 1);
}

/// Waits for the store to look behind the newest row it knows, which it does unless it looks at all rows just then.
void look_behind(StoreFile& file, IEventRepository& store, const StatementTrace& trace) {
  const auto looked = [&] {
    for (const std::string& text : trace.texts())
      if (holds(text, "INSERT INTO `waybill_delivery` {values} > ?3")) return true;
    return false;
  };
  for (int i = 0; i < 200 && !looked(); ++i) {
    append(store, make_event("L" + std::to_string(i)));
    (void)store.claim(claim_request());
    (void)store.claim(claim_request());
  }
  file.clock->advance(1h);
}

/// On a table of the user's own, with rows of its own.
void adopt_a_table(const StatementTrace& trace) {
  StoreFile file;
  file.other_program().exec(kSqliteShopTable);
  file.options.table = shop_table();
  const auto store = file.create();
  append(*store, make_event("A1"));
  append(*store, make_event("A2"));
  (void)store->claim(ordered_request());
  look_behind(file, *store, trace);
  for (int i = 0; i < 3; ++i) (void)deliver_all(*store);
  append(*store, make_event("unfit"));
  file.other_program().exec("UPDATE shop_event SET what = X'FF' WHERE nr = 'unfit'");
  (void)store->requeue({}, 10);
  (void)store->diagnose();
  (void)store->find("A1");
  (void)store->purge(file.clock->now() + 1h, 1);
  finish_under_a_wrong_clock(*store, *file.clock);
  for (const char* name : {"first", "second"}) REQUIRE(Subscriptions(*store).add({.name = name, .to = "test:"}));
}

void adopt_odd_tables(StoreFile& file) {
  const auto adopt = [&](const TableModel& model) {
    file.options.table = model;
    return file.create();
  };
  adopt_in_every_way(adopt, [&](const std::string& sql) { file.other_program().exec(sql); });
}

/// Plain SQL repeats the id and the number of an archived event, and a tool makes a table anew.
void meet_other_programs() {
  StoreFile file;
  const auto store = file.create();
  for (const char* status : {"2", "2", "0"}) {
    file.other_program().exec(
        "INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_source, "
        "publish_channel, event_payload, update_time, publish_status) VALUES (1, 'R', 'A', '1', 'T', 'plain', 'MQ', "
        "'{}', 1, " +
        std::string(status) + ")");
    (void)store->claim(claim_request());
    (void)store->archive(store->now(), 10);
  }
  file.other_program().exec("DROP TABLE biz_outbox_event_archive");
  file.other_program().exec("CREATE TABLE biz_outbox_event_archive (id INTEGER PRIMARY KEY, event_no TEXT)");
  (void)store->diagnose();
}

/// With a create_time in milliseconds.
void mend_a_unit() {
  StoreFile file;
  const auto store = file.create();
  append(*store, make_event("M1"));
  file.other_program().exec("UPDATE biz_outbox_event SET create_time = create_time / 1000");
  (void)store->rollup(1);
}

/// Those that the store's own connection has.
void declare_functions(SQLite::Database& database) {
  for (const char* name : {"waybill_is_utf8", "waybill_text", "waybill_hash", "waybill_partition"})
    database.createFunction(name, 1, true, nullptr, [](sqlite3_context*, int, sqlite3_value**) {});
  for (const char* name : {"waybill_time", "waybill_time_like"})
    database.createFunction(name, -1, true, nullptr, [](sqlite3_context*, int, sqlite3_value**) {});
}

constexpr const char* kVirtualTable = "CREATE VIRTUAL TABLE shapes USING rtree (id, low, high)";

/// The file has a virtual table, and loses its end and then a definition. At last it gets a limit.
void salvage_a_file(StoreFile& file) {
  file.options.salvage = true;
  append_many(*file.create(), "S", 100);
  file.other_program().exec(kVirtualTable);
  append_many(*file.open(), "T", 2000);
  fs::resize_file(file.path(), fs::file_size(file.path()) * 9 / 10);
  (void)file.open();
  file.other_program().exec("CREATE INDEX by_key ON biz_event_inbox (event_no)");
  std::string bytes = read_file(file.path());
  write_file(file.path(), bytes.replace(bytes.rfind("CREATE TABLE biz_event_inbox") + 20, 1, 1, '\0'));
  file.options.max_bytes = 1U << 20U;
  file.options.on_full = OnFull::drop_oldest;
  const auto store = file.open();
  for (int i = 0; store->stats({}).dropped == 0; ++i) append_many(*store, "U" + std::to_string(i) + "-", 100);
  file.other_program().exec("CREATE TABLE photos AS SELECT zeroblob(2000000)");
  append_many(*store, "V", 100);
}

/// Every way to use a store; the texts it ran.
std::set<std::string> texts_of_a_tour() {
  StatementTrace trace;
  StoreFile file;
  file.options.full_indexes = true;
  {
    const auto store = file.create();
    claim_in_every_way(*store, *file.clock);
    settle_in_every_way(*store, *file.clock);
    ask_in_every_way(*store, *file.clock);
  }
  file.options.durability = Durability::full;
  file.options.boot_id = "another boot";
  (void)file.open();
  StoreFile subscribed;
  subscribe_in_every_way(*subscribed.create(), *subscribed.clock);
  StoreFile written_once;
  write_once_in_every_way(*written_once.create());
  StoreFile batched;
  append_many(*batched.create(), "M", 16);
  fill_a_buffer();
  StoreFile ordered;
  drop_in_order(ordered);
  mend_a_unit();
  put_off_the_order_index();
  claim_beside_many_scheduled();
  claim_overdue_scheduled_events();
  fan_out_and_purge_a_backlog();
  (void)fail_often(10);
  consume(file);
  adopt_a_table(trace);
  StoreFile odd;
  adopt_odd_tables(odd);
  odd.other_program().exec("INSERT INTO waybill_note VALUES ('backup', '')");  // as a restore leaves it
  (void)odd.open();
  meet_other_programs();
  StoreFile damaged;
  salvage_a_file(damaged);
  return trace.texts();
}

TEST_CASE("every SQL text of the build is run by the store") {
  const std::set<std::string> texts = texts_of_a_tour();
  REQUIRE(texts.size() > kQueries.size());
  for (const Named& query : kQueries) {
    // An existing table's view takes the place of the table in these statements.
    if (query.name == "count_in_one_pass" || query.name == "sample_waiting") continue;
    INFO(query.name << ": no method runs it, or this tour lacks that method");
    CHECK(was_run(texts, query.name, query.text, !is_fragment(query)));
  }
}

TEST_CASE("a store remembers the newest failed deliveries, about as many as it is told") {
  const std::vector<bool> ten = fail_often(10);
  REQUIRE(ten.size() == 250);
  CHECK(std::all_of(ten.begin(), ten.begin() + 10, [](bool one) { return one; }));
  CHECK(std::count(ten.begin(), ten.end(), true) <= 110);  // the oldest go now and then
  const std::vector<bool> none = fail_often(0);
  CHECK(std::count(none.begin(), none.end(), true) == 0);
}

TEST_CASE("a purge of messages leaves what is remembered of the outbox's events") {
  StoreFile file;
  const auto outbox = file.create();
  append(*outbox, make_event("E1"));
  const Event event = outbox->claim(claim_request()).events.at(0);
  REQUIRE(settle(*outbox, settlement_of(event, Command::fail)) == SettleStatus::applied);
  file.options.table = *known_table("biz_message_event");
  (void)file.open()->purge(file.clock->now() + 1h, 10);
  CHECK(outbox->attempts(event.id).size() == 1);
  (void)outbox->purge(file.clock->now() + 1h, 10);
  CHECK(outbox->attempts(event.id).empty());
}

TEST_CASE("every SQL text the store runs can be prepared on a fresh schema") {
  const std::set<std::string> texts = texts_of_a_tour();
  StoreFile file;
  file.options.full_indexes = true;
  SQLite::Database database = file.other_program();
  database.exec(sqlite_schema_sql(full_schema(true)));
  for (const Named& query : kQueries)
    if (query.name == "order_index" || query.name == "held_index" || query.name == "published_index")
      database.exec(std::string(query.text));
  database.exec(*std::find_if(texts.begin(), texts.end(), [](const std::string& text) {
    return text.starts_with("CREATE INDEX idx_outbox_drop");
  }));
  database.exec(std::string(sql::sqlite::create_salvage_loss) + "; " + kVirtualTable);
  declare_functions(database);
  database.exec(kSqliteShopTable);
  file.options.table = shop_table();
  (void)file.create()->claim(ordered_request());
  adopt_odd_tables(file);
  for (const std::string& text : texts) {
    if (text.starts_with("CREATE ") || text.starts_with("ALTER ") || text.starts_with("DROP ")) continue;  // done
    INFO(text);
    database.exec("PRAGMA writable_schema = ON");  // To prepare a pragma may have turned it off.
    CHECK_NOTHROW(SQLite::Statement(database, text));
  }
}

// --- Plans ---

/// A million rows are not needed to mislead the planner: ANALYZE of a table where nearly all rows are of one kind does.
void skew(SQLite::Database& database, int status, const std::string& next_retry_time) {
  database.exec("DELETE FROM biz_outbox_event");
  database.exec(
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3000) INSERT INTO biz_outbox_event "
      "(event_no, aggregate_type, aggregate_id, event_type, event_source, publish_channel, event_payload, "
      "publish_status, next_retry_time) SELECT 'N' || i, 'ORDER', i % 3, 'CREATED', 'plain', 'MQ', '{}', CASE WHEN i % "
      "1000 = 0 THEN (i / 1000) % 4 ELSE " +
      std::to_string(status) + " END, " + next_retry_time + " FROM n");
  database.exec("ANALYZE");
}

struct Expected {
  std::string_view name;
  std::string_view index;
};

constexpr std::array<Expected, 15> kPlans{{
    {"claim_new", "idx_outbox_new"},
    {"claim_retries", "idx_outbox_failed"},
    {"claim_scheduled", "idx_outbox_new"},
    {"aggregate_run", "idx_outbox_order"},
    {"earlier_unsettled", "idx_outbox_order"},
    {"earlier_held", "idx_outbox_held"},
    {"held_run", "idx_outbox_held"},
    {"leased_after", "idx_outbox_lease"},
    {"expired", "idx_outbox_lease"},
    {"published", "idx_outbox_published"},
    {"list_new", "idx_outbox_new"},
    {"list_given_up", "idx_outbox_failed"},
    {"list_cancelled", "idx_outbox_aside"},
    {"find", "uk_event_no"},
    {"find_archived", "uk_archive_event_no"},
}};

/// Each step of the plan.
std::vector<std::string> plan_of(SQLite::Database& database, const std::string& text) {
  SQLite::Statement query(database, "EXPLAIN QUERY PLAN " + text);
  std::vector<std::string> steps;
  while (query.executeStep()) steps.push_back(query.getColumn(3).getString());
  return steps;
}

void check_plans(SQLite::Database& database, const std::set<std::string>& texts) {
  for (const Expected& expected : kPlans) {
    const auto named =
        std::find_if(kQueries.begin(), kQueries.end(), [&](const Named& query) { return query.name == expected.name; });
    REQUIRE(named != kQueries.end());
    int variants = 0;
    for (const std::string& text : texts) {
      if (!fits(text, even_space(named->text))) continue;
      ++variants;
      INFO(text);
      bool uses_index = false;
      for (const std::string& step : plan_of(database, text)) {
        INFO(step);
        CHECK(step.find("TEMP B-TREE") == std::string::npos);
        CHECK((step.find("SCAN") == std::string::npos || step.find("json_each") != std::string::npos));
        uses_index |= step.find("SEARCH") == 0 && step.find(expected.index) != std::string::npos;
      }
      CHECK(uses_index);
    }
    INFO(expected.name << " was not run");
    CHECK(variants > 0);
  }
}

TEST_CASE("claims and lists search their indexes without a scan or a sort, whatever ANALYZE says", "[slow]") {
  const std::set<std::string> texts = texts_of_a_tour();
  StoreFile file;
  SQLite::Database database = file.other_program();
  database.exec(sqlite_schema_sql(full_schema(GENERATE(false, true))));
  for (const Named& query : kQueries)
    if (query.name == "order_index" || query.name == "held_index" || query.name == "published_index")
      database.exec(std::string(query.text));
  SECTION("no statistics") { check_plans(database, texts); }
  SECTION("all finished") {
    skew(database, 2, "NULL");
    check_plans(database, texts);
  }
  SECTION("all new") {
    skew(database, 0, "NULL");
    check_plans(database, texts);
  }
  SECTION("all scheduled for the same time") {
    skew(database, 0, "7");
    check_plans(database, texts);
  }
  SECTION("all waiting for a retry") {
    skew(database, 3, "7 + i");
    check_plans(database, texts);
  }
  SECTION("all in progress") {
    skew(database, 1, "NULL");
    check_plans(database, texts);
  }
}

/// Rows of an adopted table are many, and nearly all are delivered; what waits to be tried again may be many, too.
TEST_CASE("what is new in an adopted table is found by its status index, what was withdrawn by the delivery's indexes",
          "[slow]") {
  const std::set<std::string> texts = texts_of_a_tour();
  StoreFile file;
  file.other_program().exec(kSqliteShopTable);
  file.options.table = shop_table();
  (void)file.create();
  SQLite::Database database = file.other_program();
  if (GENERATE(false, true)) {  // a backlog, when ANALYZE looked: the status seemed to tell nothing
    database.exec(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3000) INSERT INTO shop_event (nr, "
        "kind, subject, what, shape, origin, channel, body, state, created, changed) SELECT i, 'ORDER', i, 'CREATED', "
        "1, 'shop', 'MQ', '{}', 'NEW', 1, 1 FROM n");
    database.exec("ANALYZE");
  }
  declare_functions(database);
  int searches = 0;
  for (const std::string& text : texts) {
    const bool registers = holds(text, "INSERT INTO `waybill_delivery` {values} LEFT JOIN `waybill_delivery`");
    const bool tidies = holds(text, "SELECT d.id FROM `waybill_delivery` AS d LEFT JOIN") ||
                        holds(text, "SELECT d.id FROM `shop_event` AS t");
    if (!registers && !tidies) continue;
    ++searches;
    INFO(text);
    bool by_index = false;
    for (const std::string& step : plan_of(database, text)) {
      INFO(step);
      CHECK(step.find("SCAN") == std::string::npos);
      const bool behind = holds(text, "> ?3") && step.find("SEARCH t USING INTEGER PRIMARY KEY") == 0;
      by_index |= behind || step.find("SEARCH t USING INDEX idx_shop_state") == 0 ||
                  step.find("SEARCH d USING INDEX idx_waybill_delivery_") == 0;
    }
    CHECK(by_index);
  }
  CHECK(searches == 5);
}

}  // namespace
}  // namespace waybill::test
