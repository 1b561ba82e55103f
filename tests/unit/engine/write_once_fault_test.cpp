// Write-once delivery on a store that fails in the middle of a call, and the delivery records that relays of 0.6.0
// have left.

#include "core/internal/store_services.hpp"
#include "engine/write_once_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(WithoutClaims, "write-once: outcomes can be acknowledged again after the store fails halfway") {
  start_busy();
  append({"good", "bad"});
  const std::vector<Event> taken = take();
  const std::vector outcomes{outcome(taken.at(0), Command::succeed), failure(taken.at(1))};
  meddling.fail(GENERATE(Call::complete, Call::claim, Call::settle));
  CHECK_THROWS_AS(worker->settle(outcomes), StorageError);
  CHECK(worker->exchange(outcomes, up_to(100)).settled == Statuses(2, SettleStatus::applied));
  CHECK(status_of("good") == Status::succeeded);
  CHECK(get("bad").retry_count == 1);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: outcomes are reported as acknowledged even if the claim in the same call fails") {
  start_busy();
  append({"e1"});
  const std::vector<Event> taken = take();
  append({"e2"});
  meddling.fail(Call::list);
  const ExchangeResult result = worker->exchange(successes(taken), up_to(100));
  CHECK(result.settled == Statuses{SettleStatus::applied});
  CHECK(result.claimed.more);
  CHECK(deliver_all(*worker) == Names{"e2"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a store error while a batch is read does not reorder events") {
  start_busy();
  append_to("x", {"x1", "cancelled", "x2", "x3", "x4"});
  // The cancellation leaves room in the batch, so that a second read follows the one that has brought x1.
  meddling.next[Call::read] = [&] {
    cancel("cancelled");
    meddling.fail(Call::read);
  };
  CHECK_THROWS_AS(take(in_order(2)), StorageError);
  CHECK(deliver_all(*worker, in_order(2)) == Names{"x1", "x2", "x3", "x4"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: events are still delivered in order when the first claim after a crash fails") {
  start_after_crash();
  append_to("x", {"x1", "x2", "x3"});
  meddling.fail(Call::claim);
  CHECK_THROWS_AS(take(in_order(1)), StorageError);
  CHECK(deliver_all(*worker, in_order(1)) == Names{"x1", "x2", "x3"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a normal claim that has failed does not block later events") {
  const ClaimRequest request = up_to(100);
  worker = worker_of("a");
  meddling.fail(Call::claim);
  CHECK_THROWS_AS(take(request), StorageError);
  start_busy();
  append({"e"});
  CHECK(names(take()) == Names{"e"});
}

TEST_CASE_METHOD(
    WithoutClaims,
    "write-once: a relay falls back to claims if a full disk refuses its lease, and reports other errors") {
  worker = worker_of("a");
  append({"e1", "e2", "e3"});
  REQUIRE(take(up_to(2)).size() == 2);
  meddling.fail(Call::replace_note, ErrorCode::unavailable);
  CHECK_THROWS_AS(take(), StorageError);
  meddling.fail(Call::replace_note, ErrorCode::full);
  CHECK(names(take()) == Names{"e3"});
  CHECK(status_of("e3") == Status::in_progress);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a full disk does not make a relay repeat the events of a delivery record") {
  start_with_record();
  meddling.fail(Call::replace_note, ErrorCode::full);
  CHECK_THROWS_AS(take(), StorageError);
  CHECK(deliver_all(*worker) == Names{"e3"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a delivery record is kept if any step of applying it fails") {
  start_with_record();
  meddling.fail(GENERATE(Call::names, Call::note, Call::complete, Call::erase));
  CHECK_THROWS_AS(take(), StorageError);
  CHECK(delivery_records(*store).size() == 1);
  CHECK(deliver_all(*worker) == Names{"e3"});
  CHECK(status_of("e1") == Status::succeeded);
  CHECK(delivery_records(*store).empty());
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a relay that takes over partitions repeats nothing of their records") {
  start_busy();
  const Connection heir = take_over();
  std::vector<Event> recorded;
  for (int number = 0; number < 2500; ++number) {
    append(make_event("r" + std::to_string(number)));
    recorded.push_back(get("r" + std::to_string(number)));
    if (recorded.size() == 500) leave_delivery_record(*store, std::exchange(recorded, {}), clock->now());
  }
  append({"new"});
  ClaimRequest request = up_to(100);
  request.newest_first = GENERATE(false, true);  // That is a usual claim.
  CHECK(deliver_all(*heir, request) == Names{"new"});
  CHECK(store->backlog().depth() == 0);
  CHECK(delivery_records(*store).empty());
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a locked row of a delivery record is not sent again, and is written later") {
  start_with_record();
  meddling.locked = {get("e2").id};
  CHECK(deliver_all(*worker) == Names{"e3"});
  CHECK(status_of("e1") == Status::succeeded);
  append({"e4"});
  CHECK(deliver_all(*worker) == Names{"e4"});
  CHECK(worker->claim(up_to(100)).rescan_in == Duration{500ms});
  CHECK(delivery_records(*store).size() == 1);
  meddling.locked.clear();
  meddling.is_list_incomplete = GENERATE(false, true);
  CHECK(deliver_all(*worker).empty());
  clock->advance(500ms);
  CHECK(deliver_all(*worker).empty());
  CHECK(status_of("e2") == Status::succeeded);
  CHECK(delivery_records(*store).empty());
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a delivery record that shrinks while a new relay reads it repeats no event") {
  const std::string name = start_with_record();
  meddling.next[Call::note] = [&] {
    REQUIRE(store->settle(successes(store->claim(up_to(1)).events)) == Statuses{SettleStatus::applied});
    leave_delivery_record(*store, {get("e2")}, clock->now());
    store->services().write_once_table()->erase_notes({&name, 1});
  };
  CHECK(deliver_all(*worker) == Names{"e3"});
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a metadata entry whose name only resembles a delivery record's is left alone") {
  const std::string name = GENERATE(as<std::string>{}, "delivered x.1 1", "delivered 1.x 1", "delivered 1.1 1x");
  store->set_note(name, "by a person");
  start_with_record();
  CHECK(deliver_all(*worker) == Names{"e3"});
  CHECK(store->note(name) == "by a person");
}

}  // namespace
}  // namespace waybill::test
