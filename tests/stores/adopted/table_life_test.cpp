// What an existing table does and has done to it while it is served.

#include "adopted/tables.hpp"
#include "core/internal/store_services.hpp"
#include "support/subscribers.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/backlog_age.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/health.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

template <class Shops>
class WithParcels : public Shops {
 protected:
  void adopt(const std::string& key = "INTEGER", const std::string& constraint = "") {
    this->shop->run("CREATE TABLE parcel (id " + key +
                    " PRIMARY KEY, who VARCHAR(9) NOT NULL, body TEXT, state VARCHAR(9) NOT NULL, made DATETIME NULL" +
                    constraint + ")");
    this->shop->run("CREATE INDEX parcel_state ON parcel (state)");
    model.table = "parcel";
    model.columns = {
        {"aggregate_id", "who"}, {"event_payload", "body"}, {"publish_status", "state"}, {"create_time", "made"}};
    model.status = {{"NEW"}, {"SENDING"}, {}, {"SENT"}, {"FAILED"}, {}, true};
    model.time_zone = "+00:00";
    store = this->shop->adopt(model);
  }
  void write(const std::string& key, const std::string& who, const std::string& state = "NEW",
             const std::string& made = "2020-01-01 00:00:00") {
    this->shop->run("INSERT INTO parcel VALUES ('" + key + "', '" + who + "', '{}', '" + state + "', '" + made + "')");
  }
  Rows states() { return this->shop->rows("SELECT state FROM parcel ORDER BY id"); }

  TableModel model;
  std::unique_ptr<IEventRepository> store;
};
using Parcels = WithParcels<InAllShops>;
using ParcelsOnServers = WithParcels<OnAllServers>;

TEST_CASE_METHOD(Parcels, "a row that another sender left in progress blocks its aggregate for one lease") {
  adopt();
  write("1", "Ada", "SENDING");
  write("2", "Ada");
  ClaimRequest request = ordered_request();
  request.lease = 10s;
  CHECK(store->claim(request).events.empty());
  shop->clock->advance(9s);
  CHECK(store->expired(10).empty());
  shop->clock->advance(2s);
  const std::vector<ExpiredLease> expired = store->expired(10);
  REQUIRE(expired.size() == 1);
  CHECK(settle(*store, {expired[0].token, Command::expire, store->now(), "left"}) == SettleStatus::applied);
  CHECK(deliver_all(*store, request) == Numbers{"parcel:1", "parcel:2"});
}

TEST_CASE_METHOD(Parcels,
                 "a row that a unique key keeps from being marked as sent becomes dead, and blocks no other row") {
  adopt("INTEGER", ", UNIQUE (who, state)");
  write("1", "Ada", "SENT");
  write("2", "Ada");
  write("3", "Bo");
  std::vector<Settlement> successes;
  for (const Event& event : claim_soon(*store)) successes.push_back(settlement_of(event, Command::succeed));
  CHECK(store->settle(successes) == std::vector(2, SettleStatus::applied));
  CHECK(states() == Rows{"SENT", "FAILED", "SENT"});
  CHECK(numbers_of(store->claim(claim_request()).dead) == Numbers{"parcel:2"});
  CHECK_THAT(store->find("parcel:2").value().fail_reason.value(),
             Contains("refuses the new state") && Contains(shop->is_sqlite() ? "UNIQUE" : "uplicate"));
  shop->run("DELETE FROM parcel WHERE id = 1");
  shop->run("UPDATE parcel SET state = 'NEW' WHERE id = 2");
  CHECK(deliver_all(*store) == Numbers{"parcel:2"});
}

TEST_CASE_METHOD(Parcels, "a row whose updates a trigger refuses becomes a dead event and is not delivered again") {
  adopt();
  const std::string raise = GENERATE(as<std::string>{}, "ABORT, 'frozen'", "ROLLBACK, 'frozen'", "IGNORE");
  const std::string front = "CREATE TRIGGER frozen BEFORE UPDATE ON parcel FOR EACH ROW ";
  if (shop->is_postgres())
    shop->run("CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN " +
              std::string(raise == "IGNORE" ? "RETURN NULL" : "RAISE 'frozen'") + "; END $$; " + front +
              "WHEN (OLD.who = 'Ada') EXECUTE FUNCTION refuse()");
  else
    shop->run(front + "WHEN OLD.who = 'Ada' BEGIN SELECT RAISE(" + raise + "); END",
              front + "IF OLD.who = 'Ada' THEN " +
                  (raise == "IGNORE" ? "SET NEW.state = OLD.state" : "SIGNAL SQLSTATE '45000'") + "; END IF");
  write("1", "Ada");
  write("2", "Bo");
  // A rollback ends the call, and a relay calls again.
  const auto is_done = [&] {
    try {
      (void)deliver_all(*store);
      return true;
    } catch (const StorageError&) {
      return false;
    }
  };
  REQUIRE((is_done() || is_done() || is_done() || is_done()));
  CHECK(states() == Rows{"NEW", "SENT"});
  CHECK(store->stats({}).dead == 1);
  CHECK_THAT(store->find("parcel:1").value().fail_reason.value(), Contains("refuses every change"));
  CHECK(deliver_all(*store).empty());
}

TEST_CASE_METHOD(Parcels,
                 "a row that is deleted and inserted again while its success is recorded does not become dead") {
  if (!shop->is_sqlite() && !shop->is_postgres()) return;  // On MySQL a trigger can't write to its own table.
  adopt();
  write("1", "Ada");
  write("2", "Bo");
  std::vector<Settlement> successes;
  for (const Event& event : claim_soon(*store)) successes.push_back(settlement_of(event, Command::succeed));
  shop->run("CREATE TABLE aside AS SELECT * FROM parcel WHERE id = 2");
  shop->run("DELETE FROM parcel WHERE id = 2");
  // The trigger stands for a writer who commits between two statements of the settlement.
  const std::string trigger = "CREATE TRIGGER put_back AFTER UPDATE ON parcel FOR EACH ROW WHEN (NEW.id = 1) ";
  const std::string insert = "BEGIN INSERT INTO parcel SELECT * FROM aside; ";
  shop->run(shop->is_sqlite() ? trigger + insert + "END"
                              : "CREATE FUNCTION put_back() RETURNS trigger LANGUAGE plpgsql AS $$ " + insert +
                                    "RETURN NULL; END $$; " + trigger + "EXECUTE FUNCTION put_back()");
  CHECK(store->settle(successes) == std::vector(2, SettleStatus::applied));
  CHECK(states() == Rows{"SENT", "SENT"});
  CHECK(store->stats({}).dead == 0);
}

TEST_CASE_METHOD(Parcels, "delivery continues when the table's status index is replaced") {
  adopt();
  write("1", "Ada");
  REQUIRE(deliver_all(*store).size() == 1);
  shop->run("CREATE INDEX parcel_better ON parcel (state, who)");
  shop->run(shop->is_sqlite() || shop->is_postgres() ? "DROP INDEX parcel_state" : "DROP INDEX parcel_state ON parcel");
  write("2", "Ada");
  CHECK(deliver_all(*store) == Numbers{"parcel:2"});
}

TEST_CASE_METHOD(Parcels, "with text keys and no route, a subscription gets the rows written after it was added") {
  adopt("VARCHAR(9)");
  write("m", "Ada");
  REQUIRE(Subscriptions(*store).add(subscription_named("one")));
  write("a", "Ada");
  Subscribers subscribers;
  subscribers.drain(*subscribers.relay(*store));
  CHECK(subscribers["one"].taken == Numbers{"parcel:a"});
}

TEST_CASE_METHOD(Parcels, "with text keys, the backlog's age is that of the oldest row even before a relay has run") {
  adopt("VARCHAR(9)");
  write("a", "Ada", "NEW", "2020-01-02 00:00:00");
  write("b", "Ada", "NEW", "2020-01-01 00:00:00");
  write("c", "Ada", "NEW", "2020-01-03 00:00:00");
  CHECK(store->backlog().oldest == parse_time("2020-01-01T00:00:00Z"));
}

TEST_CASE_METHOD(Parcels, "a row without a time is new until a relay has seen it, and ages from then") {
  adopt();
  shop->run("INSERT INTO parcel VALUES (1, 'Ada', '{}', 'NEW', NULL)");
  const auto is_about_now = [&](std::optional<Timestamp> time) {
    return time && std::chrono::abs(*time - store->now()) < 1min;
  };
  CHECK(is_about_now(aged_backlog(*store).oldest));
  CHECK(is_about_now(count_store(*store, {}).stats.oldest_pending));
  CHECK(is_about_now(store->query({}, {}).at(0).create_time));
  CHECK(is_about_now(store->sample_backlog(10).at(0).create_time));
  REQUIRE(claim_soon(*store).size() == 1);
  shop->clock->advance(1h);
  CHECK(store->now() - store->query({}, {}).at(0).create_time >= 1h);
}

TEST_CASE_METHOD(Parcels,
                 "with text keys, rows that no relay has seen count towards the backlog's age once they are due") {
  shop->run(
      "CREATE TABLE letter (id VARCHAR(9) PRIMARY KEY, body TEXT, state VARCHAR(9) NOT NULL, made DATETIME NULL, "
      "due DATETIME NULL)");
  model.table = "letter";
  model.columns = {
      {"event_payload", "body"}, {"publish_status", "state"}, {"create_time", "made"}, {"next_retry_time", "due"}};
  model.status = {{"NEW"}, {"SENDING"}, {}, {"SENT"}, {"FAILED"}, {}, true};
  model.time_zone = "+00:00";
  store = shop->adopt(model);
  const auto has_problem = [&] { return !read_health(*store, count_unfinished(*store)).problems.empty(); };
  shop->run("INSERT INTO letter VALUES ('a', '{}', 'NEW', '2020-01-01 00:00:00', '2999-01-01 00:00:00')");
  CHECK_FALSE(has_problem());
  if (GENERATE(true, false)) CHECK(store->claim(ordered_request()).events.empty());

  shop->run("INSERT INTO letter VALUES ('b', '{}', 'NEW', '2020-01-03 00:00:00', NULL)");
  CHECK(count_unfinished(*store).backlog.oldest == parse_time("2020-01-03T00:00:00Z"));
  CHECK(has_problem());
  shop->run("INSERT INTO letter VALUES ('c', '{}', 'NEW', '2020-01-01 00:00:00', '2020-01-02 00:00:00')");
  CHECK(count_store(*store).stats.oldest_pending == parse_time("2020-01-02T00:00:00Z"));
  CHECK(aged_backlog(*store).oldest == parse_time("2020-01-02T00:00:00Z"));
}

TEST_CASE_METHOD(Parcels, "a replay does not queue a row that a purge has removed since the replay's search") {
  class PurgedAfterSearch : public ForwardingRepository {
   public:
    using ForwardingRepository::ForwardingRepository;
    std::vector<Event> query(const EventFilter& filter, const Page& page) override {
      std::vector<Event> events = inner_->query(filter, page);
      CHECK(inner_->purge(inner_->now(), 10) == 1);
      return events;
    }
  };
  adopt();
  for (const char* key : {"1", "2"}) write(key, "Ada", key[0] == '1' ? "SENT" : "FAILED");
  REQUIRE(Subscriptions(*store).add(subscription_named("one")));
  PurgedAfterSearch racing(shop->open(model));
  CHECK(Subscriptions(racing).replay("one", {}) == 1);
}

TEST_CASE_METHOD(ParcelsOnServers, "a purge leaves a row that is being set to pending") {
  adopt();
  write("1", "Ada", "SENT");
  write("2", "Bo", "SENT");
  const auto program = shop->connect();
  program->run("BEGIN");
  program->run("UPDATE parcel SET state = 'NEW' WHERE id = 1");
  CHECK(store->purge(store->now(), 10) == 1);
  program->run("COMMIT");
  CHECK(deliver_all(*store) == Numbers{"parcel:1"});
}

TEST_CASE_METHOD(ParcelsOnServers, "only one connection at a time assigns ids to rows with text keys") {
  adopt("VARCHAR(9)");
  write("a", "Ada");
  const auto other = shop->connect();
  other->run("BEGIN");
  other->run("SELECT 1 FROM waybill_note WHERE name = 'table of waybill_delivery' FOR UPDATE");
  const ClaimResult claimed = store->claim(claim_request());
  CHECK(claimed.events.empty());
  CHECK(claimed.rescan_in.has_value());
  other->run("COMMIT");
  CHECK(store->claim(claim_request()).events.size() == 1);
}

TEST_CASE_METHOD(Parcels, "two filters on one table have separate attempts, metadata entries and subscriptions") {
  adopt();
  const bool name_their_own = GENERATE(false, true);
  const auto tenant = [&](const std::string& who) {
    TableModel one = model;
    one.filter = "t.who = '" + who + "'";
    if (name_their_own) one.delivery_table = "delivery_" + who;
    return one;
  };
  const auto ada = shop->adopt(tenant("ada"));
  const auto bo = shop->adopt(tenant("bo"));
  // Otherwise a relay of one filter would count as serving the same route of the other.
  if (shop->is_sqlite()) CHECK(ada->store_traits().name_in_file != bo->store_traits().name_in_file);
  ada->set_note("paused", "all");
  REQUIRE(Subscriptions(*ada).add(subscription_named("one")));
  CHECK_FALSE(bo->note("paused").has_value());
  CHECK_FALSE(Subscriptions(*bo).any());
  write("1", "ada");
  write("2", "bo");
  fail(*ada, claim_soon(*ada).at(0), 1h);
  CHECK(deliver_all(*bo) == Numbers{"parcel:2"});
  CHECK(ada->find("parcel:1").value().retry_count == 1);
  CHECK(bo->purge(bo->now(), 10) == 1);
  CHECK(ada->stats({}).purged == 0);
  CHECK(bo->services().writer_findings().empty());

  TableModel edited = tenant("ada");
  edited.filter += " OR t.who = 'cy'";
  CHECK_THAT(shop->open(edited)->services().writer_findings().at(0).advice, Contains("waybill init"));
  const auto widened = shop->adopt(edited);
  CHECK(widened->note("paused") == "all");
  CHECK(widened->find("parcel:1").value().retry_count == 1);
  CHECK(widened->services().writer_findings().empty());
}

TEST_CASE_METHOD(InAllShops, "the job table biz_message_event enforces max_events by rejecting or dropping jobs") {
  if (!shop->is_sqlite()) return;
  const auto job = [](const std::string& number) {
    NewEvent event = make_event(number);
    event.topic.reset();
    return std::vector{event};
  };
  const std::string on_full = GENERATE(as<std::string>{}, "reject", "drop_oldest");
  const auto store = open_store(shop->url("table=biz_message_event&max_events=2&on_full=" + on_full)).connect();
  for (const char* number : {"J1", "J2"}) (void)store->append(job(number));
  if (on_full == "reject") {
    CHECK_THAT(refusal(ErrorCode::full, [&] { (void)store->append(job("J3")); }), Contains("max_events=2"));
    CHECK(deliver_all(*store) == Numbers{"J1", "J2"});
  } else {
    (void)store->append(job("J3"));
    CHECK(store->stats({}).dropped == 1);
    CHECK(deliver_all(*store) == Numbers{"J2", "J3"});
  }
}

}  // namespace
}  // namespace waybill::test
