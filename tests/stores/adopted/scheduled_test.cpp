// Until a row is due, the application may change it or delete it with plain SQL.

#include "adopted/tables.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {
namespace {

class Reminders : public InAllShops {
 protected:
  Reminders() {
    shop->run(
        "CREATE TABLE reminder (k VARCHAR(20) PRIMARY KEY, body TEXT, kind VARCHAR(20) DEFAULT 'OLD', due BIGINT, made "
        "BIGINT, who VARCHAR(9) DEFAULT 'Ada', state VARCHAR(8) NOT NULL DEFAULT 'NEW')");
    TableModel model;
    model.table = "reminder";
    model.columns = {{"event_no", "k"},          {"event_payload", "body"}, {"event_type", "kind"},
                     {"next_retry_time", "due"}, {"create_time", "made"},   {"aggregate_id", "who"}};
    model.time_zone = "+00:00";
    if (has_status) {
      model.columns["publish_status"] = "state";
      model.status = {{"NEW"}, {}, {}, {"SENT"}, {}, {}, true};
    }
    store = shop->adopt(model);
    if (!is_subscription) return;
    REQUIRE(Subscriptions(*store).add(subscription_named("one")));
    subscribers["one"].answer = [this](const Event& event) {
      arrived.push_back(event.event_no + " " + event.event_type);
      return Outcome::delivered();
    };
    relay = subscribers.relay(*store);
  }

  [[nodiscard]] std::string in(Duration delay) const {
    return std::to_string(
        std::chrono::floor<std::chrono::seconds>(shop->clock->now() + delay).time_since_epoch().count());
  }
  void write(const std::string& key, Duration delay) {
    shop->run("INSERT INTO reminder (k, body, due, made) VALUES ('" + key + "', '{}', " + in(delay) + ", " + in(0s) +
              ")");
  }
  void set(const std::string& key, const std::string& what) {
    shop->run("UPDATE reminder SET " + what + " WHERE k = '" + key + "'");
  }
  /// Lets the time pass without a relay, and returns what one delivers then.
  Numbers after(Duration time) {
    shop->clock->advance(time);
    if (is_subscription) (void)subscribers.drain(*relay);
    ClaimRequest request = ordered_request();
    request.full_scan = searches_all ? ++searches : searches;
    for (bool more = !is_subscription; more;) {
      const ClaimResult claimed = store->claim(request);
      more = claimed.more || !claimed.events.empty();
      for (const Event& event : claimed.events) {
        arrived.push_back(event.event_no + " " + event.event_type);
        REQUIRE(succeed(*store, event) == SettleStatus::applied);
      }
    }
    return std::exchange(arrived, {});
  }

  const bool has_status = GENERATE(true, false);
  const bool is_subscription = GENERATE(false, true);
  std::unique_ptr<IEventRepository> store;
  Subscribers subscribers;
  std::unique_ptr<SubscriptionRelay> relay;
  Numbers arrived;
  bool searches_all{true};  ///< A relay does that every few seconds.
  std::uint64_t searches{0};
};

TEST_CASE_METHOD(Reminders, "a scheduled row is read when it is due", "[mariadb][postgres]") {
  CAPTURE(has_status, is_subscription);
  for (const char* key : {"postponed", "deleted", "edited"}) write(key, 1h);
  write("forward", 48h);
  write("at once", 48h);
  CHECK(after(1s).empty());
  CHECK(after(1min).empty());

  set("postponed", "due = " + in(5h));
  set("forward", "due = " + in(10min));
  set("at once", "due = NULL");
  set("edited", "kind = 'NEW'");
  shop->run("DELETE FROM reminder WHERE k = 'deleted'");
  CHECK(after(1min) == Numbers{"at once OLD"});
  CHECK(after(2h) == Numbers{"forward OLD", "edited NEW"});
  CHECK(after(3h) == Numbers{"postponed OLD"});
  CHECK(after(72h).empty());
}

TEST_CASE_METHOD(Reminders, "a row that is postponed in its last second does not go") {
  CAPTURE(has_status, is_subscription);
  write("late", 1min);
  CHECK(after(1s).empty());
  CHECK(after(57s).empty());
  searches_all = false;
  set("late", "due = " + in(1h));
  CHECK(after(2s).empty());
  CHECK(after(1h) == Numbers{"late OLD"});
}

TEST_CASE_METHOD(Reminders, "a scheduled row that its own transaction deletes is delivered from its copy") {
  shop->run("BEGIN");
  write("gone", 1h);
  shop->run("DELETE FROM reminder");
  shop->run("COMMIT");
  CHECK(after(1min).empty());
  CHECK(after(1h) == (has_status ? Numbers{} : Numbers{"gone OLD"}));
}

}  // namespace
}  // namespace waybill::test
