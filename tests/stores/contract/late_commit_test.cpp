// Every scan that catches a late commit runs again within its longest pause, however long it took.

#include "contract/subscription_fixture.hpp"

namespace waybill::test {
namespace {

/// "late" has the lowest id, and nobody sees it before commit_late().
class LateCommit : public Subscribed {
 protected:
  LateCommit() {
    subscribers.options.relay.stopwatch = [this] { return subscribers.stopwatch += each_reading; };
    database->set_stopwatch(subscribers.options.relay.stopwatch);
    reopen();
    last_id = append(make_event("late")).id + 20'000;
  }
  ~LateCommit() { database->set_stopwatch({}); }

  /// Returns false for the store without SQL, which has no scans.
  [[nodiscard]] bool hide() { return database->set_deleted_by_hand("late", true); }
  void commit_late() {
    each_reading = Duration{0};
    REQUIRE(database->set_deleted_by_hand("late", false));
  }
  /// On Waybill's own table the ids are far above that of "late", so that PostgreSQL's scans get a floor.
  void append_later(const std::string& prefix, int count) {
    std::vector<NewEvent> events = make_events(prefix, count);
    for (NewEvent& event : events)
      if (has_archive()) event.id = ++last_id;
    (void)store->append(events);
  }
  bool delivers_late(const ClaimRequest& request) {
    const std::vector<Event> events = store->claim(request).events;
    std::vector<Settlement> outcomes;
    for (const Event& event : events) outcomes.push_back(settlement_of(event, Command::succeed));
    (void)store->settle(outcomes);
    return std::any_of(events.begin(), events.end(), [](const Event& event) { return event.event_no == "late"; });
  }
  bool has_reached_subscriber() {
    const Numbers& taken = subscribers["all"].taken;
    return std::count(taken.begin(), taken.end(), "late") == 1;
  }

  Duration each_reading{0};  ///< With an hour, every scan seems to take hours.
  std::int64_t last_id{0};
};

TEST_CASE_METHOD(LateCommit,
                 "a claim finds the event of a transaction that commits late, within the longest rescan interval",
                 "[claim][late]") {
  if (!hide()) return;
  ClaimRequest request = claim_request(40);
  request.ordering = GENERATE(Ordering::none, Ordering::aggregate);
  append_later("e", 400);
  each_reading = 1h;
  for (int claims = 0; claims < 4; ++claims) REQUIRE_FALSE(delivers_late(request));
  commit_late();
  subscribers.stopwatch += kind_name() == "postgres" ? 60s : 5s;
  CHECK(delivers_late(request));
}

TEST_CASE_METHOD(LateCommit, "a subscription gets the event of a transaction that commits late, within a bounded time",
                 "[subscription][late]") {
  if (has_archive() && GENERATE(false, true)) finish_by_route(*store);
  if (!hide()) return;
  subscribe(subscription_named("all"));
  append_later("e", 3);
  (void)drain();
  REQUIRE(subscribers["all"].taken.size() == 3);
  database->open()->set_note("test", "On SQLite, only another connection's commit starts a scan.");
  each_reading = 1h;
  (void)drain();
  commit_late();
  for (int pages = 0; pages < 4; ++pages) {
    subscribers.stopwatch += 5s;
    (void)drain();
  }
  CHECK(has_reached_subscriber());
}

TEST_CASE_METHOD(LateCommit, "a late commit is not overtaken in a subscription, beside few or many pending events",
                 "[subscription][late]") {
  NewEvent follower = make_event("follower", store->find("late")->aggregate_id);
  if (!hide() || !has_archive()) return;
  subscribe(subscription_named("all"));
  append_later("e", GENERATE(3, 300));
  (void)drain();
  commit_late();
  follower.id = ++last_id;
  (void)store->append({&follower, 1});
  for (int steps = 0; steps < 4; ++steps)  // No time passes, so no scan comes to help.
    for (const auto& delivery : relay->step(1).deliveries) delivery();
  const Numbers& taken = subscribers["all"].taken;
  CHECK(Numbers(taken.end() - 2, taken.end()) == Numbers{"late", "follower"});
}

TEST_CASE_METHOD(LateCommit, "a subscription gets an event that was inserted with an explicit id below all others",
                 "[subscription][late]") {
  if (!has_archive()) return;
  subscribe(subscription_named("all"));
  append_later("e", 1);
  (void)drain();
  NewEvent low = make_event("low");
  low.id = last_id - 100;
  (void)database->open()->append({&low, 1});
  for (int pages = 0; pages < 4; ++pages) (void)drain();
  CHECK(subscribers["all"].taken.back() == "low");
}

TEST_CASE_METHOD(LateCommit, "a subscription gets a late commit while new events keep a backlog",
                 "[subscription][late][large][local]") {
  if (!hide() || !has_archive()) return;
  subscribe(subscription_named("all"));
  (void)drain();
  append_later("e", 12'000);
  const auto step = [&] {
    for (const auto& delivery : relay->step(1).deliveries) delivery();
  };
  step();
  commit_late();
  subscribers.stopwatch += 5s;
  for (int steps = 0; steps < 3; ++steps) step();
  CHECK(has_reached_subscriber());
}

}  // namespace
}  // namespace waybill::test
