// What a full buffer drops: under either bound the lowest class of drop_order, and of a class the oldest.

#include <sqlite3.h>

#include <map>

#include "backends/sqlite_fixture.hpp"
#include "backends/statement_trace.hpp"
#include "crash/chance.hpp"
#include "support/sql_texts.hpp"
#include "support/subscribers.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::test {
namespace {

SqliteOptions with_query(const StoreFile& file, const std::string& query) {
  OpenContext context;
  context.clock = file.clock;
  return sqlite_options(Url::parse(file.url("synchronous=normal&profile=device&" + query)), context);
}

void bound(StoreFile& file, const std::string& limit, const std::string& order) {
  file.options = with_query(file, limit + "&on_full=drop_oldest&drop_order=" + order);
}

NewEvent about(const std::string& event_no, std::optional<std::string> topic, std::size_t bytes = 10) {
  NewEvent event = make_event(event_no);
  event.topic = std::move(topic);
  event.event_payload = '"' + std::string(bytes, 'x') + '"';
  return event;
}

/// Appends as an application does, in a transaction of its own connection.
class Application {
 public:
  explicit Application(const StoreFile& file)
      : database_(file.other_program()),
        outbox_(database_.getHandle(), {.max_events = file.options.max_events,
                                        .max_bytes = file.options.max_bytes,
                                        .on_full = file.options.on_full,
                                        .clock = file.clock,
                                        .drop_order = file.options.drop_order}) {
    database_.exec("PRAGMA synchronous = OFF");
  }
  std::vector<AppendResult> append(std::span<const NewEvent> events) {
    database_.exec("BEGIN IMMEDIATE");
    std::vector<AppendResult> results = outbox_.append(events);
    database_.exec("COMMIT");
    return results;
  }
  SQLite::Database& database() { return database_; }

 private:
  SQLite::Database database_;
  SqliteOutbox outbox_;
};

/// Random appends, deliveries and cancellations on a store with three classes.
class DropTrial {
 public:
  static constexpr std::size_t kMostEvents = 25;
  /// The topic of each event that may be dropped, by its id.
  using Waiting = std::map<std::int64_t, std::string>;

  DropTrial(Chance& chance, bool by_bytes, bool is_ordered)
      : chance_(chance), by_bytes_(by_bytes), is_ordered_(is_ordered) {
    bound(file_, by_bytes ? "max_bytes=1MiB" : "max_events=25", is_ordered ? "debug.*,*,alarm" : "");
    store_ = file_.create();
    application_.emplace(file_);
  }

  void step(int alarms_in_hundred) {
    const int dice = chance_.between(1, 100);
    if (dice <= 8 && claimed_.size() < 5)
      for (Event& event : store_->claim(claim_request(3)).events) claimed_.push_back(std::move(event));
    else if (dice <= 16 && !claimed_.empty())
      settle_one();
    else if (dice <= 19)
      application_->database().exec("UPDATE biz_outbox_event SET publish_status = 4 WHERE publish_status = 3");
    else
      append_some(alarms_in_hundred);
  }

  void check_books() {
    std::vector<DroppedClass> classes;
    for (const auto& [pattern, events] : dropped_) classes.push_back({pattern, events});
    const Stats stats = store_->stats({});
    CHECK(stats.dropped_by_class == (is_ordered_ ? classes : std::vector<DroppedClass>{}));
    CHECK(classes.size() == 3);
    std::uint64_t kept = 0;
    for (const std::uint64_t count : stats.by_status) kept += count;
    CHECK(kept + stats.purged + stats.dropped == accepted_);
  }

 private:
  [[nodiscard]] int rank(const std::string& topic) const {
    return !is_ordered_ || topic == "debug.heap" ? 0 : topic == "alarm" ? 2 : 1;
  }

  void settle_one() {
    const std::array kEnds{Command::succeed, Command::reject, Command::release};
    (void)settle(*store_, settlement_of(claimed_.back(), kEnds.at(static_cast<std::size_t>(chance_.between(0, 2)))));
    claimed_.pop_back();
  }

  Waiting waiting() {
    Waiting rows;
    SQLite::Statement list(application_->database(),
                           "SELECT id, topic FROM biz_outbox_event WHERE publish_status IN (0, 3)");
    while (list.executeStep()) rows[list.getColumn(0).getInt64()] = list.getColumn(1).getString();
    return rows;
  }

  void append_some(int alarms_in_hundred) {
    std::vector<NewEvent> events;
    for (int left = chance_.between(1, 3); left > 0; --left) {
      const char* usual = chance_.percent(50) ? "debug.heap" : "temp";
      const int bytes = by_bytes_ ? chance_.between(10, 20'000) : 10;
      events.push_back(about("E" + std::to_string(++accepted_), chance_.percent(alarms_in_hundred) ? "alarm" : usual,
                             static_cast<std::size_t>(bytes)));
    }
    const Waiting before = waiting();
    const bool by_store = by_bytes_ || chance_.percent(80);  // Only the store keeps the WAL within its share.
    const std::vector<AppendResult> results = by_store ? store_->append(events) : application_->append(events);
    Waiting offered = before;
    int highest_new = 0;
    for (std::size_t at = 0; at < events.size(); ++at) {
      REQUIRE(results.at(at).status == AppendStatus::inserted);
      REQUIRE(offered.emplace(results[at].id, *events[at].topic).second);
      highest_new = std::max(highest_new, rank(*events[at].topic));
    }
    const Waiting after = waiting();
    for (const auto& [id, topic] : offered) {
      if (after.contains(id)) continue;
      ++dropped_[topic == "temp" ? "*" : topic == "alarm" ? "alarm" : "debug.*"];
      REQUIRE(rank(topic) <= highest_new);
      // With max_bytes, an event later in the batch may fit into the room that was made for an earlier one.
      for (const auto& [other, its_topic] : after)
        if ((!by_bytes_ || before.contains(other)) && std::pair{rank(its_topic), other} < std::pair{rank(topic), id})
          FAIL(topic << " " << id << " was dropped before " << its_topic << " " << other);
    }
    if (by_bytes_)
      REQUIRE(file_.bytes_on_disk() <= 1U << 20);
    else
      REQUIRE(after.size() == std::min(offered.size(), kMostEvents - claimed_.size()));
  }

  Chance& chance_;
  bool by_bytes_;
  bool is_ordered_;
  StoreFile file_;
  std::unique_ptr<IEventRepository> store_;
  std::optional<Application> application_;
  std::vector<Event> claimed_;
  std::uint64_t accepted_{0};
  std::map<std::string, std::uint64_t> dropped_;
};

TEST_CASE("a full store drops the oldest events of the lowest priority first, and counts drops per priority") {
  Chance chance("drop order");
  const bool by_bytes = GENERATE(false, true);
  const bool is_ordered = GENERATE(false, true);
  CAPTURE(by_bytes, is_ordered);
  DropTrial trial(chance, by_bytes, is_ordered);
  for (const int alarms_in_hundred : {5, 60, 5})
    for (int step = 0; step < 200; ++step) trial.step(alarms_in_hundred);
  trial.check_books();
}

TEST_CASE("drop_order: an event gets the priority of the narrowest matching pattern, and of the later one in a tie") {
  struct Case {
    std::string order;
    std::optional<std::string> topic;
    std::string expected;
  };
  const std::vector<Case> cases{{"temp", "alarm", "*"},
                                {"*, alarm", "alarm", "alarm"},
                                {"*,alarm", std::nullopt, "*"},
                                {"s.*,*,s.alarm", "s.alarm", "s.alarm"},
                                {"s.debug,*,s.*", "s.debug", "s.debug"},
                                {"a.*,*.b", "a.b", "*.b"},
                                {"*.b,a.*", "a.b", "a.*"},
                                {"MQ:*,HTTP:*", "a", "MQ:*"},
                                {"Alarm", "alarm", "*"},
                                {"t%3F", "t\u00e9", "t?"},
                                {"[a]", "a", "*"},
                                {"[a]'{b}", "[a]'{b}", "[a]'{b}"}};
  for (const Case& one : cases) {
    INFO(one.order);
    StoreFile file;
    bound(file, "max_events=1", one.order);
    const auto store = file.create();
    for (NewEvent event : {about("E1", one.topic), about("E2", one.topic)}) {
      event.publish_channel = "MQ";
      append(*store, event);
    }
    CHECK(store->stats({}).dropped_by_class == std::vector<DroppedClass>{{one.expected, 1}});
  }
}

TEST_CASE("drop_order: an order that can't work is refused") {
  const StoreFile file;
  const std::string drops = "max_events=1&on_full=drop_oldest&drop_order=";
  for (const std::string& query : Numbers{"max_events=1&drop_order=a", "on_full=drop_oldest&drop_order=a",
                                          drops + "a,,b", drops + "a,*,a", drops + std::string(300, 'a')}) {
    INFO(query);
    CHECK_THROWS_AS(with_query(file, query), ConfigError);
  }
}

TEST_CASE("drop_order: the priority index is built once, follows a changed rule, and covers plain SQL changes") {
  StoreFile file;
  append_many(*file.create(), "plain", 2);
  SQLite::Database other = file.other_program();
  bound(file, "max_events=3", "*,alarm");
  append(*file.open(), about("alarm", "alarm"));
  const std::int64_t version = number_of(other, "PRAGMA schema_version");
  other.exec("UPDATE biz_outbox_event SET topic = CAST('alarm' AS BLOB) WHERE event_no = 'plain1'");
  append(*file.open(), about("temp1", "temp"));
  CHECK(number_of(other, "PRAGMA schema_version") == version);
  const std::string kept = "SELECT event_no FROM biz_outbox_event ORDER BY id";
  CHECK(rows_of(other, kept) == Numbers{"plain1", "alarm", "temp1"});
  bound(file, "max_events=3", "alarm");
  append(*file.open(), about("temp2", "temp"));
  CHECK(rows_of(other, kept) == Numbers{"alarm", "temp1", "temp2"});
  CHECK(is_sound(other));
}

TEST_CASE("drop_order: a large low-priority event evicts no high-priority one, and a duplicate counts as no drop") {
  StoreFile file;
  bound(file, "max_bytes=4MiB", "*,alarm");
  const auto store = file.create();
  const NewEvent held = about("held", "temp", 300'000);
  append(*store, held);
  REQUIRE(store->claim(claim_request()).events.size() == 1);
  for (int n = 0; store->stats({}).dropped == 0; ++n) append(*store, about("A" + std::to_string(n), "alarm", 9000));
  SQLite::Database other = file.other_program();
  const std::int64_t pages = number_of(other, "PRAGMA page_count");
  const Stats before = store->stats({});
  CHECK(append(*store, about("large", "temp", 300'000)).status == AppendStatus::inserted);
  CHECK(append(*store, held).status == AppendStatus::duplicate);
  CHECK(store->stats({}).by_status == before.by_status);
  CHECK(store->stats({}).dropped_by_class == std::vector<DroppedClass>{{"*", 1}, {"alarm", before.dropped}});
  CHECK(number_of(other, "PRAGMA page_count") <= pages + 8);
}

TEST_CASE("drop_order: an event that only a subscription still needs is dropped after all lower-priority events") {
  StoreFile file;
  bound(file, "max_bytes=1MiB", "*,alarm");
  const auto store = file.create();
  REQUIRE(Subscriptions(*store).add(subscription_named("away")));
  NewEvent scheduled = about("older", "alarm");
  scheduled.next_retry_time = store->now() + 1h;
  append(*store, scheduled);
  append(*store, about("owed", "alarm"));
  finish_by_route(*store);
  Subscriptions(*store).update();
  for (int n = 0; n < 50; ++n) append(*store, about("R" + std::to_string(n), "temp", 30'000));
  CHECK(store->stats({}).dropped > 0);
  for (int n = 0; store->stats({}).dropped <= 50; ++n) {
    REQUIRE(store->find("owed").has_value());
    append(*store, about("A" + std::to_string(n), "alarm", 30'000));
  }
  CHECK_FALSE(store->find("owed").has_value());
  CHECK(Subscriptions(*store).stats().at(0).lost >= 1);
}

/// Returns how many hundreds of its instructions SQLite runs for 300 readings, in a full file that has these alarms.
int work_behind_alarms(int alarms) {
  StoreFile file;
  bound(file, "max_bytes=8MiB", "*,alarm");
  (void)file.create();
  Application application(file);
  std::vector<NewEvent> events = make_events("A", alarms);
  for (NewEvent& event : events) event.topic = "alarm";
  (void)application.append(events);
  const auto add_readings = [&](const std::string& prefix) {
    for (int n = 0; n < 300; ++n) (void)application.append(std::array{about(prefix + std::to_string(n), "t", 25'000)});
  };
  add_readings("fill");
  int hundreds = 0;
  const auto count = [](void* sum) {
    ++*static_cast<int*>(sum);
    return 0;
  };
  sqlite3_progress_handler(application.database().getHandle(), 100, count, &hundreds);
  add_readings("more");
  sqlite3_progress_handler(application.database().getHandle(), 0, nullptr, nullptr);
  return hundreds;
}

TEST_CASE("drop_order: the cost of dropping events does not grow with the number of high-priority events") {
  CHECK(work_behind_alarms(5000) < work_behind_alarms(10) * 3 / 2);
}

TEST_CASE("max_events: an append recounts the events only after another connection or a trigger has written") {
  StatementTrace trace;
  StoreFile file;
  bound(file, "max_events=3", "");
  const auto store = file.create();
  const auto counts_for = [&](const std::string& event_no) {
    trace.clear();
    append(*store, make_event(event_no));
    return trace.texts().contains(even_space(sql::sqlite::count_unsettled));
  };
  append_many(*store, "E", 3);
  CHECK_FALSE(counts_for("alone"));
  file.other_program().exec("DELETE FROM biz_outbox_event WHERE event_no = 'alone'");
  CHECK(counts_for("after another"));
  file.other_program().exec(
      "CREATE TRIGGER latest AFTER INSERT ON biz_outbox_event BEGIN "
      "UPDATE biz_outbox_event SET publish_status = 4 WHERE id < new.id; END");
  for (const char* event_no : {"T1", "T2", "T3", "T4", "T5"}) CHECK(counts_for(event_no));
  CHECK(store->stats({}).dropped == 1);
}

}  // namespace
}  // namespace waybill::test
