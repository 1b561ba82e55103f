// Write-once delivery on a store that fails in the middle of a call, and delivery records that are damaged or left
// over.

#include "engine/write_once_fixture.hpp"
#include "waybill/detail/store_services.hpp"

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
                 "write-once: a full disk does not make a relay repeat events that are recorded as delivered") {
  record_two();
  clock->advance(20s);
  meddling.fail(Call::replace_note, ErrorCode::full);
  CHECK_THROWS_AS(take(), StorageError);
  CHECK(deliver_all(*worker) == Names{"e3"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a delivery record is kept if updating its rows or erasing it fails") {
  record_two();
  meddling.fail(GENERATE(Call::complete, Call::erase));
  CHECK_THROWS_AS(worker->write_deferred(), StorageError);
  CHECK(unwritten() == 2);
  CHECK(deliver_all(*worker) == Names{"e3"});
  CHECK(status_of("e1") == Status::succeeded);
  CHECK(unwritten() == 0);
}

TEST_CASE_METHOD(WithoutClaims, "write-once: losing a delivery record repeats no event while its relay is running") {
  record_two();
  IWriteOnceTable& table = *store->services().write_once_table();
  table.erase_notes(table.note_names("delivered "));
  clock->advance(20s);
  CHECK(deliver_all(*worker) == Names{"e3"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: two workers do not apply the same delivery record") {
  record_two();
  const Connection colleague = worker_of("a");
  meddling.next[Call::complete] = [&] { REQUIRE_FALSE(colleague->write_deferred()); };
  CHECK(worker->write_deferred());
  CHECK(unwritten() == 0);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a delivery record whose commit had an unknown outcome is erased in the end") {
  start_busy(100);
  append({"e1", "e2"});
  const std::vector<Event> taken = take(up_to(2));
  meddling.fail(Call::note_saved, ErrorCode::outcome_unknown);
  CHECK_THROWS_AS(worker->settle(successes(taken)), StorageError);
  REQUIRE(take().empty());  // The relay has caught up, so the second try writes the rows.
  CHECK(worker->settle(successes(taken)) == Statuses(2, SettleStatus::applied));
  REQUIRE(unwritten() == 2);
  clock->advance(61s);
  CHECK(deliver_all(*worker).empty());
  CHECK(unwritten() == 0);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: rows are updated at the latest one lease after their delivery, even during a burst") {
  record_two();
  append({"e4", "e5"});
  const std::vector<Event> taken = take(up_to(2));
  clock->advance(30s);
  CHECK(worker->settle(successes(taken)) == Statuses(2, SettleStatus::applied));
  CHECK(status_of("e1") == Status::succeeded);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: only the locked rows of delivered events are updated late, and a crash repeats none") {
  record_two();
  meddling.locked = {get("e2").id};
  CHECK(worker->write_deferred());
  CHECK(status_of("e1") == Status::succeeded);
  CHECK(unwritten() == 1);
  CHECK_FALSE(worker->write_deferred());
  clock->advance(500ms);
  CHECK(worker->write_deferred());
  CHECK(unwritten() == 1);
  meddling.locked.clear();
  clock->advance(31s);
  CHECK(deliver_all(*worker_of("b")) == Names{"e3"});
  CHECK(status_of("e2") == Status::succeeded);
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a delivery record that shrinks while a new relay reads it repeats no event") {
  record_two();
  clock->advance(31s);
  meddling.locked = {get("e2").id};
  meddling.next[Call::note] = [&] {
    REQUIRE(worker->write_deferred());
    meddling.locked.clear();
  };
  CHECK(deliver_all(*worker_of("b")) == Names{"e3"});
}

TEST_CASE_METHOD(WithoutClaims, "write-once: applying the delivery records at shutdown reports how many are left") {
  record_two();
  const Connection plain = connect();
  CHECK(write_recorded(*plain, [] { return false; }) == 1);
  CHECK(unwritten() == 2);
  meddling.locked = {get("e1").id};
  CHECK(write_recorded(*plain) == 1);
  CHECK(unwritten() == 1);
  meddling.locked.clear();
  CHECK(write_recorded(*plain) == 0);
  CHECK(status_of("e1") == Status::succeeded);
}

TEST_CASE_METHOD(WithoutClaims, "write-once: a malformed delivery record is erased, and marks no row as delivered") {
  record_two();
  const std::string name = store->services().write_once_table()->note_names("delivered ").at(0);
  const std::string text = store->note(name).value();
  const std::size_t last = text.rfind(' ') + 1;
  const auto with = [&](std::size_t at, const char* more) { return std::string(text).insert(at, more); };
  // These are another format, a bad time, four bad distances between ids, and one event too many.
  const std::string damaged =
      GENERATE_REF(as<std::string>{}, "2" + text.substr(1), with(2, "x"), with(last, "1!:"), with(last, "0:"),
                   with(last, "-1:"), with(last, "1y2p0ij32e8e7:"), text + " 1");
  INFO(damaged);
  store->set_note(name, damaged);
  CHECK_FALSE(recorded_delivery(*store, get("e1")));
  CHECK(write_recorded(*store) == 0);
  CHECK(status_of("e1") == Status::pending);
  CHECK_FALSE(store->note(name));
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: a metadata entry whose name only resembles a delivery record's is left alone") {
  const std::string name = GENERATE(as<std::string>{}, "delivered x.1 1", "delivered 1.x 1", "delivered 1.1 1x");
  store->set_note(name, "by a person");
  CHECK_FALSE(count_unwritten(*store).oldest);
  CHECK(write_recorded(*store) == 0);
  CHECK(store->note(name) == "by a person");
}

TEST_CASE_METHOD(
    WithoutClaims,
    "write-once: a delivery record does not apply to a cancelled row, or to another event with the same id") {
  record_two();
  Event other = get("e1");
  REQUIRE(recorded_delivery(*store, other) == clock->now());
  SECTION("another event has the id") { other.event_no = "another"; }
  SECTION("the row is cancelled") { other.publish_status = Status::cancelled; }
  CHECK_FALSE(recorded_delivery(*store, other));
}

TEST_CASE_METHOD(WithoutClaims,
                 "write-once: the age of the deferred row updates is that of the oldest delivery record") {
  record_two();
  const Timestamp first = clock->now();
  clock->advance(1s);
  (void)worker->settle(successes(take(up_to(1))));
  CHECK(unwritten() == 3);
  CHECK(count_unwritten(*store).oldest == first);
}

TEST_CASE_METHOD(
    WithoutClaims,
    "write-once: a user who may not read metadata sees no delivery records, but other errors are reported") {
  record_two();
  const Connection plain = connect();
  meddling.fail(Call::names, ErrorCode::denied);
  CHECK(count_unwritten(*plain).events == 0);
  meddling.fail(Call::names, ErrorCode::unavailable);
  CHECK_THROWS_AS(count_unwritten(*plain), StorageError);
}

}  // namespace
}  // namespace waybill::test
