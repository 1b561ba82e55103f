// Write-once delivery on a store that fails in the middle of a call, and delivery records that are damaged or left
// over.

#include "engine/write_once_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE_METHOD(WithoutClaims, "outcomes that the store fails to take halfway can be given again") {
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

TEST_CASE_METHOD(WithoutClaims, "an exchange whose claim fails still says what was settled") {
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

TEST_CASE_METHOD(WithoutClaims, "a store that fails while a batch is read makes no event lose its turn") {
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

TEST_CASE_METHOD(WithoutClaims, "events come again when the first claim after a crash fails") {
  start_after_crash();
  append_to("x", {"x1", "x2", "x3"});
  meddling.fail(Call::claim);
  CHECK_THROWS_AS(take(in_order(1)), StorageError);
  CHECK(deliver_all(*worker, in_order(1)) == Names{"x1", "x2", "x3"});
}

TEST_CASE_METHOD(WithoutClaims, "a usual claim that has failed holds up no later event") {
  const ClaimRequest request = up_to(100);
  worker = worker_of("a");
  meddling.fail(Call::claim);
  CHECK_THROWS_AS(take(request), StorageError);
  start_busy();
  append({"e"});
  CHECK(names(take()) == Names{"e"});
}

TEST_CASE_METHOD(WithoutClaims, "a relay that has no room for its lease claims as usual, and reports other errors") {
  worker = worker_of("a");
  append({"e1", "e2", "e3"});
  REQUIRE(take(up_to(2)).size() == 2);
  meddling.fail(Call::replace_note, ErrorCode::unavailable);
  CHECK_THROWS_AS(take(), StorageError);
  meddling.fail(Call::replace_note, ErrorCode::full);
  CHECK(names(take()) == Names{"e3"});
  CHECK(status_of("e3") == Status::in_progress);
}

TEST_CASE_METHOD(WithoutClaims, "a full disk does not make a relay repeat the events of a record") {
  record_two();
  clock->advance(20s);
  meddling.fail(Call::replace_note, ErrorCode::full);
  CHECK_THROWS_AS(take(), StorageError);
  CHECK(deliver_all(*worker) == Names{"e3"});
}

TEST_CASE_METHOD(WithoutClaims, "a record stays until its rows are written and it is erased") {
  record_two();
  meddling.fail(GENERATE(Call::complete, Call::erase));
  CHECK_THROWS_AS(worker->write_deferred(), StorageError);
  CHECK(unwritten() == 2);
  CHECK(deliver_all(*worker) == Names{"e3"});
  CHECK(status_of("e1") == Status::succeeded);
  CHECK(unwritten() == 0);
}

TEST_CASE_METHOD(WithoutClaims, "a record that is lost while its relay lives repeats no event") {
  record_two();
  IWriteOnceTable& table = *store->write_once_table();
  table.erase_notes(table.note_names("delivered "));
  clock->advance(20s);
  CHECK(deliver_all(*worker) == Names{"e3"});
}

TEST_CASE_METHOD(WithoutClaims, "two workers do not write the same record") {
  record_two();
  const Connection colleague = worker_of("a");
  meddling.next[Call::complete] = [&] { REQUIRE_FALSE(colleague->write_deferred()); };
  CHECK(worker->write_deferred());
  CHECK(unwritten() == 0);
}

TEST_CASE_METHOD(WithoutClaims, "a record that was saved without the relay learning of it is erased in the end") {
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

TEST_CASE_METHOD(WithoutClaims, "a record that is one lease old is written although the burst goes on") {
  record_two();
  append({"e4", "e5"});
  const std::vector<Event> taken = take(up_to(2));
  clock->advance(30s);
  CHECK(worker->settle(successes(taken)) == Statuses(2, SettleStatus::applied));
  CHECK(status_of("e1") == Status::succeeded);
}

TEST_CASE_METHOD(WithoutClaims, "only the locked rows of a record wait, and a crash does not repeat them") {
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

TEST_CASE_METHOD(WithoutClaims, "a record that is shortened while a new relay reads it repeats no event") {
  record_two();
  clock->advance(31s);
  meddling.locked = {get("e2").id};
  meddling.next[Call::note] = [&] {
    REQUIRE(worker->write_deferred());
    meddling.locked.clear();
  };
  CHECK(deliver_all(*worker_of("b")) == Names{"e3"});
}

TEST_CASE_METHOD(WithoutClaims, "writing the records at a stop says how many are left") {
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

TEST_CASE_METHOD(WithoutClaims, "a record that can't be read in full is erased, and marks no row as delivered") {
  record_two();
  const std::string name = store->write_once_table()->note_names("delivered ").at(0);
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

TEST_CASE_METHOD(WithoutClaims, "a note that only begins like a record is neither counted nor erased") {
  const std::string name = GENERATE(as<std::string>{}, "delivered x.1 1", "delivered 1.x 1", "delivered 1.1 1x");
  store->set_note(name, "by a person");
  CHECK_FALSE(count_unwritten(*store).oldest);
  CHECK(write_recorded(*store) == 0);
  CHECK(store->note(name) == "by a person");
}

TEST_CASE_METHOD(WithoutClaims, "a record speaks only for the pending events that it names") {
  record_two();
  Event other = get("e1");
  REQUIRE(recorded_delivery(*store, other) == clock->now());
  SECTION("another event has the id") { other.event_no = "another"; }
  SECTION("the row is cancelled") { other.publish_status = Status::cancelled; }
  CHECK_FALSE(recorded_delivery(*store, other));
}

TEST_CASE_METHOD(WithoutClaims, "the unwritten events are as old as the first record") {
  record_two();
  const Timestamp first = clock->now();
  clock->advance(1s);
  (void)worker->settle(successes(take(up_to(1))));
  CHECK(unwritten() == 3);
  CHECK(count_unwritten(*store).oldest == first);
}

TEST_CASE_METHOD(WithoutClaims, "a user who may not read the notes sees no records, but other errors are reported") {
  record_two();
  const Connection plain = connect();
  meddling.fail(Call::names, ErrorCode::denied);
  CHECK(count_unwritten(*plain).events == 0);
  meddling.fail(Call::names, ErrorCode::unavailable);
  CHECK_THROWS_AS(count_unwritten(*plain), StorageError);
}

}  // namespace
}  // namespace waybill::test
