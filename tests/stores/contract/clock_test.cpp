// No step of the clock delays an event by more than its own lease or retry time.

#include <array>
#include <map>
#include <random>

#include "contract/contract_fixture.hpp"
#include "support/seed.hpp"

namespace waybill::test {
namespace {

constexpr Duration kTenYears = 24h * 3650;

TEST_CASE_METHOD(Contract, "leases and waits for retries keep their length when the clock is set back", "[clock]") {
  const Duration step = GENERATE(Duration{7min}, kTenYears);
  (void)store->expired(10);
  (void)add_dead("requeued");
  const Event extended = add_in(Status::in_progress, "extended");
  const Event slow = add_in(Status::in_progress, "slow");
  clock().advance(step);
  (void)store->extend(std::vector{token_of(extended)}, 45s);
  REQUIRE(fail(slow, now() + 2h) == SettleStatus::applied);
  const Event held = add_in(Status::in_progress, "held");
  (void)add_in(Status::failed, "failed");
  REQUIRE(release(add_in(Status::in_progress, "paused"), now() + 5min) == SettleStatus::applied);
  EventFilter dead;
  dead.dead = true;
  REQUIRE(store->requeue(dead, 1) == 1);
  const Timestamp wanted = now() + 1min;
  append_many("scheduled", 1, 1, wanted);
  CHECK(store->waits_ahead() == 0);

  clock().advance(-step);  // unseen: the store last looked at this very time
  CHECK(store->waits_ahead() == 6);
  CHECK(store->expired(10).empty());
  CHECK(get("held").lock_until == now() + 30s);
  CHECK(get("held").last_publish_time == held.last_publish_time);
  CHECK(get("extended").lock_until == now() + 45s);
  CHECK(get("failed").next_retry_time == now() + 1h);
  CHECK(get("slow").next_retry_time == now() + 2h);
  CHECK(get("paused").next_retry_time == now() + 5min);
  CHECK(get("scheduled1").next_retry_time == wanted);
  CHECK(numbers_of(claim()) == Numbers{"requeued"});
  CHECK(succeed(held) == SettleStatus::applied);
  CHECK(store->waits_ahead() == 0);
}

TEST_CASE_METHOD(Contract, "a retry that is recorded after the clock was set back does not wait longer than its delay",
                 "[clock]") {
  clock().advance(kTenYears);
  append_many("E", 1, 3, now() - 1h);
  const std::vector<Event> held = claim();
  REQUIRE(held.size() == 3);
  const Timestamp wrong = now();
  clock().advance(-kTenYears);
  (void)store->expired(10);
  (void)release(held[0], held[0].next_retry_time);
  (void)fail(held[1], wrong + 1min);
  (void)fail(held[2], now() + 2min);
  for (int look = 0; look < 2; ++look) {
    (void)store->expired(10);
    CHECK(get("E1").next_retry_time == now());
    CHECK(get("E2").next_retry_time == now() + 1min);
    CHECK(get("E3").next_retry_time == now() + 2min);
  }
}

TEST_CASE_METHOD(Contract, "a heartbeat after the clock was set back a little extends the lease by its full length",
                 "[clock]") {
  const Event held = add_in(Status::in_progress, "E1");
  clock().advance(-29s);
  (void)store->extend(std::vector{token_of(held)}, 30s);
  (void)store->expired(10);
  CHECK(get("E1").lock_until == now() + 30s);
}

TEST_CASE_METHOD(Contract, "after the clock is set back, a retry's wait is corrected even among many scheduled events",
                 "[clock]") {
  const bool seen = GENERATE(true, false);
  const auto watcher = database->open();
  (void)watcher->expired(10);
  clock().advance(1h);
  (void)release(add_in(Status::in_progress, "paused"), now() + 1min);
  append_many("S", 1, seen ? 210 : 40, now() + 1min);
  reopen();
  REQUIRE(claim().empty());  // an adopted table's rows are known from here on
  if (seen) (void)watcher->expired(10);
  clock().advance(-1h);
  (void)watcher->expired(10);
  if (!seen) {
    CHECK(store->waits_ahead() == 1);  // an ordinary look reads only a few
    for (int look = 0; look < 2; ++look) (void)watcher->expired(10);
  }
  CHECK(get("S1").next_retry_time == now() + 61min);
  CHECK(get("paused").next_retry_time == now() + 1min);
}

TEST_CASE_METHOD(Contract, "correcting a lease's wait after a clock change keeps a concurrent heartbeat or cancel",
                 "[clock]") {
  const Token token = token_of(add_in(Status::in_progress, "E1"));
  if (!database->set_status_by_hand(Status::in_progress)) return;  // in memory a look is one step
  const auto other = database->open();
  for (const bool heartbeat : {true, false})
    for (int moment = 1; moment <= 7; ++moment) {
      CAPTURE(heartbeat, moment);
      REQUIRE(database->set_status_by_hand(Status::in_progress));
      (void)store->extend(std::vector{token}, 30s);
      clock().advance(-1h);
      std::optional<Event> written;
      int readings = 0;
      database->at_each_reading([&] {
        if (++readings != moment) return;
        if (heartbeat)
          (void)other->extend(std::vector{token}, 10min);
        else
          (void)database->set_status_by_hand(Status::cancelled);
        written = other->find("E1");
      });
      (void)store->expired(10);
      database->at_each_reading({});
      if (written) CHECK(get("E1") == *written);
    }
}

/// Two events of each aggregate, claimed in order, while the clock is set at random. `passed_` is the true time.
class SteppingClock : public Contract {
 protected:
  void play(std::uint64_t seed) {
    random_.seed(seed);
    for (int at = 0; at < kEvents; ++at) append(make_event(std::to_string(at), std::to_string(at / 2)));
    NewEvent scheduled = make_event("scheduled");
    scheduled.next_retry_time = kNow + kTenYears + 24h;
    append(scheduled);
    for (int turn = 0; turn < 40; ++turn) {
      if (pick(3) == 0) step_clock();
      if (pick(12) == 0) reopen();
      recover();
      take();
      if (pick(4) == 0) step_clock();
      for (int times = 0; times < 2 && !held_.empty(); ++times) act();
      recover();
      const Duration pause = 1s * pick(25);
      clock().advance(pause);
      passed_ += pause;
    }
    CHECK(get("scheduled").next_retry_time == scheduled.next_retry_time);
    CHECK(status_of("scheduled") == Status::pending);
  }

 private:
  static constexpr int kEvents = 8;
  struct Promise {
    Duration length{0};
    Duration earliest{0};  ///< in true time
    Duration latest{0};
    bool lease{false};
    bool done{false};
  };

  int pick(unsigned below) { return static_cast<int>(random_() % below); }
  Promise& promise_of(const Event& event) { return promises_.at(std::stoul(event.event_no)); }
  void promise(const Event& event, Duration length, bool lease) {
    promise_of(event) = {length, passed_ + length, passed_ + length, lease};
  }

  bool is_postponed(const std::string& number) {
    const Event event = get(number);
    return event.publish_status == Status::pending && event.next_retry_time;
  }

  void step_clock() {
    constexpr std::array<Duration, 7> kErrors{0s, 20s, -20s, 9min, -9min, kTenYears, -kTenYears};
    const Timestamp to = kNow + passed_ + kErrors.at(static_cast<std::size_t>(random_() % kErrors.size()));
    for (Promise& one : promises_) {
      if (to > now()) one.earliest = Duration{0};
      if (to < now()) one.latest = passed_ + one.length + 1s;
    }
    clock().set(to);
  }

  void recover() {
    for (const ExpiredLease& lease : store->expired(100)) {
      const Event event = held_.at(lease.token.id);
      REQUIRE(passed_ >= promise_of(event).earliest);
      REQUIRE(release(event, event.next_retry_time) == SettleStatus::applied);
      held_.erase(event.id);
      promise(event, 0s, false);
    }
  }

  void take() {
    (void)store->expired(0);  // for what was just released
    for (bool more = true; more;) {
      const ClaimResult claimed = store->claim(ordered_request());
      for (const Event& event : claimed.events) {
        held_[event.id] = event;
        promise(event, 30s, true);
      }
      more = claimed.more;
    }
    for (std::size_t at = 0; at < promises_.size(); ++at) {
      const Promise& one = promises_[at];
      // A released event with a time also waits for a later one that is in progress.
      const bool blocked = !one.lease && (at % 2 == 1 ? !promises_[at - 1].done
                                                      : promises_[at + 1].lease && is_postponed(std::to_string(at)));
      CAPTURE(at, passed_.count(), one.lease, one.latest.count());
      REQUIRE((one.done || blocked || passed_ <= one.latest + 1s));
    }
  }

  void act() {
    const Event event = std::next(held_.begin(), pick(static_cast<unsigned>(held_.size())))->second;
    const Duration length = 10s * (1 + pick(9));
    const int what = pick(12);
    promise(event, length, what < 3);
    if (what < 3) {
      REQUIRE(store->extend(std::vector{token_of(event)}, length).at(0) == SettleStatus::applied);
      return;
    }
    held_.erase(event.id);
    if (what == 3) {
      REQUIRE(succeed(event) == SettleStatus::applied);
      promise_of(event).done = true;
    } else if (what < 6 && event.last_publish_time > now() - 30min) {  // else, on MySQL, it may be a time zone
      REQUIRE(release(event, now() + length) == SettleStatus::applied);
    } else if (what < 10 && event.retry_count + 1 < event.max_retry_count) {
      REQUIRE(fail(event, now() + length) == SettleStatus::applied);
    } else {
      REQUIRE(reject(event) == SettleStatus::applied);
      EventFilter it;
      it.event_no = event.event_no;
      REQUIRE(store->requeue(it, 1) == 1);
      promise(event, 0s, false);
    }
  }

  std::mt19937_64 random_;
  Duration passed_{0};
  std::array<Promise, kEvents> promises_{};
  std::map<std::int64_t, Event> held_;
};

TEST_CASE_METHOD(SteppingClock, "a clock change never delays an event by more than the length of its own wait",
                 "[clock]") {
  const std::uint64_t seed = test_seed();
  CAPTURE(seed);
  play(seed);
}

}  // namespace
}  // namespace waybill::test
