// Ids are what the server says, and any value of a column leaves the other rows alone.

#include <algorithm>
#include <csignal>
#include <filesystem>

#include "mysql/mysql_fixture.hpp"
#include "mysql/proxy.hpp"
#include "support/skip.hpp"
#include "support/store_tour.hpp"
#include "waybill/backends/mysql_outbox.hpp"
#include "waybill/write_once.hpp"

namespace waybill::test {
namespace {

/// Claims and settles until nothing is left.
Numbers succeed_with_all(IEventRepository& store, const ClaimRequest& request = claim_request()) {
  Numbers numbers;
  for (;;) {
    const ClaimResult result = store.claim(request);
    if (result.events.empty() && !result.more) return numbers;
    std::vector<Settlement> settlements;
    for (const Event& event : result.events) {
      numbers.push_back(event.event_no);
      settlements.push_back(settlement_of(event, Command::succeed));
    }
    for (const SettleStatus status : store.settle(settlements)) REQUIRE(status == SettleStatus::applied);
  }
}

/// A store and a program's own transaction, whose sessions stay open while the server's way to give ids changes.
class LongSessions {
 public:
  explicit LongSessions(const MysqlOptions& options)
      : store(open_mysql(options)), program(options), outbox_(program.handle()) {
    deliver_one(*store, "archived");
    REQUIRE(store->archive(store->now() + 1h, 10) == 1);
  }

  void append_around_the_archived() {
    for (const bool by_outbox : {false, true}) {
      const std::string round = std::to_string(++rounds_);
      CAPTURE(round);
      const std::vector<NewEvent> batch{make_event("a" + round), make_event("archived"), make_event("c" + round)};
      program.run("BEGIN");
      const std::vector<AppendResult> results = by_outbox ? outbox_.append(batch) : store->append(batch);
      program.run("COMMIT");
      for (std::size_t at = 0; at < batch.size(); ++at) {
        CHECK(results[at].status == (at == 1 ? AppendStatus::duplicate : AppendStatus::inserted));
        CHECK(results[at].id == store->find(batch[at].event_no).value_or(Event{}).id);
      }
      CHECK_THAT(succeed_with_all(*store), Catch::UnorderedEquals(Numbers{"a" + round, "c" + round}));
    }
  }

  std::unique_ptr<IEventRepository> store;
  PlainClient program;

 private:
  MysqlOutbox outbox_;
  int rounds_{0};
};

TEST_CASE("batch appends on Galera return the right ids when an arbitrator joins or leaves", "[ids]") {
  const std::string provider = "/usr/lib/galera/libgalera_smm.so";
  ProcessOptions garbd;
  for (const char* path : {"/usr/bin/garbd", "/usr/sbin/garbd"})
    if (std::filesystem::exists(path)) garbd.program = path;
  if (!std::filesystem::exists(provider) || garbd.program.empty()) {
    skip("needs the packages galera-4 and galera-arbitrator-4");
    return;
  }
  const auto free_address = [] { return "127.0.0.1:" + std::to_string(Proxy(0).port()); };
  const std::string address = free_address();
  // With its weight the node stays in charge whatever becomes of the other; neither takes a busy machine for a dead
  // one.
  const std::string patient = ";evs.suspect_timeout=PT60S;evs.inactive_timeout=PT90S;evs.install_timeout=PT60S";
  PrivateServer node("mariadb", std::vector<std::string>{
                                    "--binlog-format=ROW", "--innodb-autoinc-lock-mode=2", "--innodb-log-file-size=4M",
                                    "--wsrep-on=ON", "--wsrep-provider=" + provider, "--wsrep-cluster-name=test",
                                    "--wsrep-cluster-address=gcomm://", "--wsrep-node-address=127.0.0.1",
                                    "--wsrep-provider-options=pc.weight=2;gcache.size=4M;gmcast.listen_addr=tcp://" +
                                        address + patient});
  REQUIRE(eventually([&] {
    return value_of(node.administrator(), "SHOW STATUS WHERE Variable_name = 'wsrep_ready' AND Value = 'ON'") ==
           "wsrep_ready";
  }));
  const auto await_distance = [](LongSessions& sessions, const std::string& distance) {
    REQUIRE(eventually([&] { return sessions.program.value("SELECT @@auto_increment_increment") == distance; }));
  };
  LongSessions opened_alone(node.new_database());
  const TempDir folder;
  garbd.directory = folder.path();
  garbd.errors = folder.path() / "log";
  garbd.arguments = {"--address", "gcomm://" + address,
                     "--group",   "test",
                     "--options", "base_host=127.0.0.1;gmcast.listen_addr=tcp://" + free_address() + patient};
  Process arbitrator(garbd);
  await_distance(opened_alone, "2");
  opened_alone.append_around_the_archived();
  LongSessions opened_in_company(node.new_database());
  arbitrator.signal(SIGTERM);
  await_distance(opened_in_company, "1");
  opened_in_company.append_around_the_archived();
}

TEST_CASE_METHOD(OnPrivateServers,
                 "a batch gets the right ids with any auto_increment_increment, and when a trigger sets them",
                 "[ids]") {
  const GlobalSetting distance(server, "auto_increment_increment", "3");
  options.attempts = 10;
  LongSessions sessions(options);
  for (const std::string other : {"1", "7"}) {
    sessions.program.run("SET auto_increment_increment = " + other);
    sessions.append_around_the_archived();
  }
  value("CREATE TRIGGER own_id BEFORE INSERT ON biz_outbox_event FOR EACH ROW SET NEW.id = CRC32(NEW.event_no)");
  sessions.append_around_the_archived();
  (void)fail_many(*sessions.store, "first", 50);
  (void)fail_many(*sessions.store, "second", 50);
  CHECK(value("SELECT COUNT(*) FROM waybill_attempt") == "10");
}

TEST_CASE_METHOD(OnPrivateServers, "trimming old attempts is not blocked by a lock on a newer attempt", "[ids]") {
  options.attempts = 150;
  const auto store = open();
  for (const char* prefix : {"first", "second"}) (void)fail_many(*store, prefix, 100);
  PlainClient other(options);
  other.run("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED");  // no lock on the gap where new ones go
  other.run("BEGIN");
  other.run("SELECT id FROM waybill_attempt ORDER BY id DESC LIMIT 1 FOR UPDATE");
  (void)fail_many(*store, "third", 100);
  CHECK(value("SELECT COUNT(*) FROM waybill_attempt") == "150");
}

Finding rows_finding_of(IEventRepository& store) {
  for (const Finding& finding : store.diagnose())
    if (finding.name == "rows") return finding;
  return {};
}

Numbers listed_by_pages(IEventRepository& store, const EventFilter& filter) {
  Numbers numbers;
  for (Page page{7, false, std::nullopt};;) {
    const std::vector<Event> events = store.query(filter, page);
    if (events.empty() || numbers.size() > 1000) return numbers;
    for (const Event& event : events) numbers.push_back(event.event_no);
    page.after_id = events.back().id;
  }
}

TEST_CASE_METHOD(OnPrivateServers, "a write-once relay delivers ids from 2^63 too", "[ids]") {
  const auto relay = WriteOnce({}).wrap(open());
  (void)relay->append(make_events("first", 4));
  REQUIRE(succeed_with_all(*relay, claim_request(2)).size() == 4);  // Full batches make it go on without claims.
  (void)append(*relay, make_event("low"));
  (void)append(*relay, make_event("high"));
  value("UPDATE biz_outbox_event SET id = 14411518807585587201 WHERE event_no = 'high'");
  CHECK(succeed_with_all(*relay) == Numbers{"low", "high"});
}

TEST_CASE_METHOD(OnSharedServers, "write-once skips a prefetched id that is reused in another partition", "[ids]") {
  const auto relay = WriteOnce({}).wrap(open());
  ClaimRequest request = claim_request(2);
  request.partitions.bits = std::uint64_t{1} << (Partitions::hash_of("ours") % Partitions::kCount);
  REQUIRE_FALSE(request.partitions.has("theirs"));
  for (const char* number : {"1", "2", "3", "4", "5", "6"}) (void)append(*relay, make_event(number, "ours"));
  REQUIRE(numbers_of(relay->claim(request).events) == Numbers{"1", "2"});
  REQUIRE(numbers_of(relay->claim(request).events) == Numbers{"3", "4"});  // The claim lists the ids of all.
  database.run("UPDATE biz_outbox_event SET event_no = 'other', aggregate_id = 'theirs' WHERE event_no = '5'");
  CHECK(numbers_of(relay->claim(request).events) == Numbers{"6"});
}

TEST_CASE_METHOD(OnPrivateServers, "ids from 0 to beyond 2^63 are delivered in their order", "[ids]") {
  options.mode = OpenMode::create;  // with all indexes
  const auto store = open();
  Numbers all;
  for (const std::string first : {"1", "9223372036854775800", "14411518807585587201"}) {
    value("ALTER TABLE biz_outbox_event AUTO_INCREMENT = " + first);
    std::vector<NewEvent> events = make_events(first + "+", 25);
    for (NewEvent& event : events) {
      event.aggregate_id = "one";
      all.push_back(event.event_no);
    }
    const std::int64_t id = store->append(events).front().id;
    CHECK(std::to_string(static_cast<std::uint64_t>(id)) == first);
    CHECK_NOTHROW(store->rollup(10));
  }
  value("UPDATE biz_outbox_event SET id = 0 WHERE id = 1");
  CHECK_THAT(rows_finding_of(*store).detail, Catch::Contains("14411518807585587225"));
  EventFilter pending;
  pending.statuses = {Status::pending};
  CHECK(listed_by_pages(*store, pending) == all);
  CHECK(listed_by_pages(*store, {}) == all);
  for (const Ordering ordering : {Ordering::none, Ordering::aggregate})
    for (const std::size_t limit : {7U, 35U}) {
      value("UPDATE biz_outbox_event SET publish_status = 0");
      ClaimRequest request = claim_request(limit);
      request.ordering = ordering;
      CHECK(succeed_with_all(*store, request) == all);
    }
  const std::vector<Event> published = store->published({}).events;
  REQUIRE(numbers_of(published) == all);
  CHECK(std::is_sorted(published.begin(), published.end(),
                       [](const Event& a, const Event& b) { return position_of(a) < position_of(b); }));
  PublishedRequest rest;
  rest.after = parse_position(to_string(position_of(published[73]))).value();
  CHECK(numbers_of(store->published(rest).events) == Numbers{all.back()});
  CHECK(store->attempts(fail_many(*store, "failing", 1).front().token.id).size() == 1);
  CHECK(store->requeue({}, 10) == 1);
  CHECK(store->backlog().oldest.has_value());
  CHECK(store->archive(store->now() + 24h, 100) == all.size());
  CHECK(store->purge(store->now() + 24h, 100) == all.size());
  CHECK(value("SELECT COUNT(*) FROM biz_outbox_event_archive") == "0");
}

TEST_CASE_METHOD(OnSharedServers, "counters at their limits and invalid dates block no event", "[ids]") {
  const std::vector<std::string> oddities{"version = 2147483647",
                                          "version = -2147483648",
                                          "retry_count = 2147483647",
                                          "retry_count = -1",
                                          "max_retry_count = -1",
                                          "next_retry_time = '0000-00-00'",
                                          "next_retry_time = '0001-01-01'",
                                          "next_retry_time = '2020-00-00'",
                                          "next_retry_time = '2020-02-31'",
                                          "publish_status = 3, next_retry_time = '0000-00-00'",
                                          "create_time = '0000-00-00'",
                                          "create_time = '2020-02-31'",
                                          "lock_until = '0000-00-00', published_time = '0000-00-00'"};
  ClaimRequest request = claim_request();
  request.ordering = GENERATE(Ordering::none, Ordering::aggregate);
  const auto store = open();
  const std::size_t count = oddities.size() + 1;
  (void)store->append(make_events("e", static_cast<int>(count)));
  PlainClient lax(database.options());
  lax.run("SET sql_mode = 'ALLOW_INVALID_DATES'");
  for (std::size_t at = 0; at < oddities.size(); ++at)
    lax.run("UPDATE biz_outbox_event SET " + oddities[at] + " WHERE event_no = 'e" + std::to_string(at + 1) + "'");
  for (const Command command : {Command::release, Command::reject}) {
    const std::vector<Event> events = open()->claim(request).events;
    CHECK(events.size() == count);
    for (const Event& event : events) {
      CAPTURE(event.event_no);
      CHECK(parse_time(format_time(event.create_time)) == event.create_time);
      Settlement settlement = settlement_of(event, command);
      settlement.next_retry_time = event.next_retry_time;
      CHECK(settle(*store, settlement) == SettleStatus::applied);
    }
  }
  CHECK_NOTHROW(store->rollup(10));
  CHECK(store->requeue({}, 100) == count);
  CHECK(succeed_with_all(*store, request).size() == count);
  lax.run("UPDATE biz_outbox_event SET last_publish_time = '0000-00-00', update_time = '0000-00-00'");
  CHECK(store->archive(store->now(), 100) == count);
  CHECK(store->purge(store->now(), 100) == count);

  (void)append(*store, make_event("lost"));
  lax.run("UPDATE biz_outbox_event SET publish_status = 7");
  lax.run(rows_finding_of(*store).advice);
  CHECK(succeed_with_all(*store) == Numbers{"lost"});
}

TEST_CASE_METHOD(OnSharedServers,
                 "a claim gets past many blocked events with the same due time, including the zero date", "[ids]") {
  const std::string time = GENERATE("0000-00-00", "2020-01-01");
  (void)open()->append(make_events("e", 120));
  PlainClient lax(database.options());
  lax.run("SET sql_mode = ''");
  lax.run("UPDATE biz_outbox_event SET aggregate_id = event_no = 'e120', next_retry_time = '" + time + "'");
  lax.run("UPDATE biz_outbox_event SET publish_status = 3, next_retry_time = NULL WHERE event_no = 'e1'");
  ClaimRequest request = claim_request(10);
  request.ordering = Ordering::aggregate;
  CHECK(succeed_with_all(*open(), request) == Numbers{"e120"});
}

}  // namespace
}  // namespace waybill::test
