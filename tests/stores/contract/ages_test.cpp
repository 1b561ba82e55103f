// Order and age, whatever the clock says.

#include <array>
#include <random>

#include "contract/contract_fixture.hpp"
#include "core/internal/store_services.hpp"
#include "support/seed.hpp"

namespace waybill::test {
namespace {

constexpr Timestamp kUnsetClock{24h};
constexpr Duration kThirtyDays = 30 * 24h;

class Replayed : public Contract {
 protected:
  Replayed() : Contract(outbox_kinds()) { (void)store->published({}); }
};

TEST_CASE_METHOD(Replayed, "replay positions keep increasing across clock changes, restarts and purges", "[clock]") {
  const auto seed = test_seed();
  CAPTURE(seed);
  std::mt19937_64 random(seed);
  const std::array<Timestamp, 4> eras{now(), kUnsetClock, now() - 400 * 24h, now() + 400 * 24h};
  Position last;
  for (int round = 0; round < 16; ++round) {
    clock().set(eras.at(static_cast<std::size_t>(random() % eras.size())) + round * 1s);
    if (random() % 2 == 0) reopen();
    notice_clock();
    const std::string number = "E" + std::to_string(round);
    append(make_event(number));
    const Event event = claim_one(number);
    CHECK(store->waits_ahead() == 0);
    REQUIRE(succeed(event) == SettleStatus::applied);
    const PublishedPage page = store->published({.after = last, .owner = {}});
    REQUIRE(numbers_of(page.events) == Numbers{number});
    CHECK(page.complete);
    CHECK(page.seen == position_of(event));
    last = page.seen;
    if (random() % 4 == 0) (void)store->purge(eras.back() + 1h, 100);
  }
}

TEST_CASE_METHOD(Replayed, "retry waits that are set after the clock went back keep their length", "[clock]") {
  (void)add_in(Status::succeeded, "first");
  clock().advance(-10min);
  (void)add_in(Status::failed, "failed");
  REQUIRE(release(add_in(Status::in_progress, "paused"), now() + 5min) == SettleStatus::applied);
  CHECK(store->expired(10).empty());
  CHECK(get("failed").next_retry_time == now() + 1h);
  CHECK(get("paused").next_retry_time == now() + 5min);
}

TEST_CASE_METHOD(Contract,
                 "events finished while the clock was behind start their retention when the clock is corrected",
                 "[clock]") {
  (void)add_in(Status::succeeded, "old");
  clock().advance(kThirtyDays + 1h);
  (void)add_in(Status::succeeded, "before");
  const Timestamp right = now() + 1h;
  clock().set(GENERATE(true, false) ? kUnsetClock : now() - 400 * 24h);
  reopen();
  notice_clock();
  (void)add_in(Status::cancelled, "cancelled");
  clock().advance(50h);
  reopen();
  notice_clock();
  (void)add_in(Status::succeeded, "delivered");
  clock().set(right);
  reopen();
  CHECK(store->services().count_due(Removal::purge, now() - kThirtyDays, 10) == 1);
  CHECK(store->purge(now() - kThirtyDays, 10) == 1);
  CHECK_FALSE(store->find("old"));
  clock().advance(kThirtyDays - 1min);
  CHECK(store->purge(now() - kThirtyDays, 10) == 1);
  clock().advance(2min);
  CHECK(store->purge(now() - kThirtyDays, 10) == 2);
}

TEST_CASE_METHOD(Contract, "an event dated in the future neither hides the oldest pending event nor stops a purge",
                 "[clock]") {
  const Timestamp right = now();
  clock().advance(3000 * 24h);
  append({"future"});
  clock().set(right);
  append({"old"});
  clock().advance(48h);
  CHECK(store->backlog().oldest == right);
  CHECK(store->stats({}).oldest_pending == right);
  for (const Event& event : claim()) REQUIRE(succeed(event) == SettleStatus::applied);
  clock().advance(1h);
  CHECK(store->purge(now() - 1min, 10) == 2);
}

TEST_CASE_METHOD(Contract, "the first and the last Timestamp are bounds like any other", "[clock]") {
  append({"one", "two"});
  for (const Event& event : claim()) REQUIRE(succeed(event) == SettleStatus::applied);
  EventFilter always;
  always.created_from = Timestamp::min();
  always.created_until = Timestamp::max();
  CHECK(store->query(always, {}).size() == 2);
  CHECK(store->purge(Timestamp::min(), 10) == 0);
  CHECK(store->purge(Timestamp::max(), 1) == 1);
  CHECK(store->purge(Timestamp::max(), 10) == 1);
}

}  // namespace
}  // namespace waybill::test
