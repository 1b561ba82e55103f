#pragma once
// What every outbox does about delayed events and the order of commits. A `Program` is an application with a connection
// of its own: it has the member `outbox`, and `run(sql)`.

#include <future>
#include <thread>

#include "core/internal/store_services.hpp"
#include "support/catch.hpp"
#include "support/patience.hpp"
#include "support/store_calls.hpp"
#include "support/subscribers.hpp"
#include "waybill/scheduled_change.hpp"

namespace waybill::test {

inline void append_due_at(IEventRepository& store, const std::string& event_no, Timestamp due) {
  NewEvent event = make_event(event_no);
  event.next_retry_time = due;
  (void)store.append({&event, 1});
}

template <class Program>
void check_answers_to_changes(Program& program, IEventRepository& store) {
  using enum ChangeAnswer;
  using std::chrono::hours;
  const Timestamp now = std::chrono::floor<std::chrono::seconds>(store.now());
  append_due_at(store, "retried", now - hours{1});
  Settlement failure = settlement_of(store.claim(claim_request()).events.at(0), Command::fail);
  failure.next_retry_time = now + hours{1};
  (void)settle(store, failure);
  for (const char* number : {"cancelled", "moved", "kept"}) append_due_at(store, number, now + hours{1});
  append_due_at(store, "due", now - std::chrono::seconds{1});
  (void)store.append(make_events("plain", 1));
  auto& outbox = program.outbox;
  CHECK_THROWS_WITH(outbox.cancel("kept"), Catch::Contains("no transaction is open"));

  program.run("BEGIN");
  CHECK(outbox.cancel("kept") == done);
  program.run("ROLLBACK");
  program.run("BEGIN");
  CHECK(outbox.cancel("cancelled") == done);
  CHECK(outbox.cancel("cancelled") == done);
  CHECK(outbox.reschedule("cancelled", now + hours{2}) == too_late);
  CHECK(outbox.reschedule("moved", now + hours{2}) == done);
  CHECK_THROWS_AS(outbox.reschedule("moved", Timestamp::max()), InvalidEvent);
  for (const char* number : {"retried", "due", "plain1"}) {
    CAPTURE(number);
    CHECK(outbox.cancel(number) == too_late);
    CHECK(outbox.reschedule(number, now + hours{2}) == too_late);
  }
  for (const char* number : {"none", "KEPT", "kept ", "", "\xff"}) CHECK(outbox.cancel(number) == unknown);
  program.run("COMMIT");

  CHECK(store.find("kept")->publish_status == Status::pending);
  CHECK(store.find("cancelled")->publish_status == Status::cancelled);
  CHECK(store.find("moved")->next_retry_time == now + hours{2});
  CHECK(numbers_of(store.claim(claim_request()).events) == Numbers{"due", "plain1"});
  REQUIRE(store.archive(now + hours{1}, 10) == 1);
  program.run("BEGIN");
  CHECK(outbox.cancel("cancelled") == done);
  CHECK(outbox.reschedule("cancelled", now + hours{2}) == too_late);
  program.run("COMMIT");
}

/// The change is made in time, but the transaction stays open until relays have come for the events.
template <class Program>
void check_change_that_commits_late(Program& program, IEventRepository& store) {
  using namespace std::chrono_literals;
  const bool commits = GENERATE(true, false);
  Subscribers subscribers;
  REQUIRE(Subscriptions(store).add(subscription_named("all")));
  const auto relay = subscribers.relay(store);
  const auto has_taken = [&](std::size_t count) {
    (void)subscribers.drain(*relay);
    return subscribers["all"].taken.size() >= count;
  };
  // A slow machine may miss the time, which is no fault, so it gets more.
  std::string round;
  for (Duration lead = 200ms;; lead *= 2) {
    round += 'x';
    const Timestamp due = store.now() + lead;
    for (const char* number : {"cancelled", "moved", "other"}) append_due_at(store, number + round, due);
    (void)subscribers.drain(*relay);
    program.run("BEGIN");
    if (program.outbox.cancel("cancelled" + round) == ChangeAnswer::done &&
        program.outbox.reschedule("moved" + round, due + 1h) == ChangeAnswer::done)
      break;
    program.run("ROLLBACK");
    finish_by_route(store);
    REQUIRE(eventually([&] { return has_taken(3); }));
    subscribers["all"].taken.clear();
  }
  REQUIRE(eventually([&] { return has_taken(1); }));
  finish_by_route(store);
  CHECK(subscribers["all"].taken == Numbers{"other" + round});
  program.run(commits ? "COMMIT" : "ROLLBACK");
  finish_by_route(store);
  CHECK(eventually(
      [&] { return has_taken(commits ? 1 : 3) && Subscriptions(store).stats().at(0).cancelled == (commits ? 1 : 0); }));
  CHECK(subscribers["all"].taken.size() == (commits ? 1 : 3));
  CHECK(store.find("cancelled" + round)->publish_status == (commits ? Status::cancelled : Status::succeeded));
  CHECK(store.find("moved" + round)->publish_status == (commits ? Status::pending : Status::succeeded));
}

/// A subscription may have taken the event while the cancel waited for the row.
template <class Program>
void check_cancel_that_waits_too_long(Program& program, Program& holder, IEventRepository& store) {
  const Timestamp due = store.now() + std::chrono::milliseconds{300};
  append_due_at(store, "timeout", due);
  holder.run("BEGIN");
  holder.run("UPDATE biz_outbox_event SET remark = 'held' WHERE event_no = 'timeout'");
  program.run("BEGIN");
  auto answer = std::async(std::launch::async, [&] { return program.outbox.cancel("timeout"); });
  CHECK(eventually([&] { return store.now() > due; }));
  holder.run("ROLLBACK");
  CHECK(answer.get() == ChangeAnswer::too_late);
  program.run("COMMIT");
}

/// `locks` counts the aggregates in waybill_lock, and `fill` adds 262,144, spread evenly.
template <class Program, class Count, class Fill>
void check_trimming_of_locks(Program& program, IEventRepository& store, Count locks, Fill fill) {
  program.run("BEGIN");
  (void)program.outbox.append(make_events("e", 5));
  program.run("COMMIT");
  finish_by_route(store);
  CHECK(store.purge(store.now() + std::chrono::hours{1}, 4) == 4);
  CHECK(store.services().return_space(32) == 0);
  CHECK(locks() == 5);
  fill();
  program.run("BEGIN");
  (void)program.outbox.append(make_event("open", "id-e1"));
  CHECK(store.services().return_space(32) != 0);
  CHECK(std::abs(locks() - (262'144 - 1024)) <= 5);
  CHECK(store.purge(store.now() + std::chrono::hours{1}, 4) == 1);
  CHECK(locks() == 1);  // The open transaction holds that one.
  program.run("COMMIT");
}

/// Each transaction appends before it counts up a row, as an ORM does that writes at the commit. Returns whether the
/// events' ids are in the order of the commits. With `locks_row_first` they count up first, and append lists of
/// aggregates in either order; a deadlock would throw.
template <class MakeProgram>
[[nodiscard]] bool writers_keep_commit_order(MakeProgram make_program, IEventRepository& store, bool locks_row_first) {
  constexpr int kWriters = 8;
  constexpr int kRounds = 25;
  const auto first = make_program();
  first->run("DELETE FROM biz_event_inbox");
  first->run("INSERT INTO biz_event_inbox (consumer, event_no, consume_time) VALUES ('order', '17', now())");
  std::mutex mutex;
  Numbers committed;
  const auto write = [&](int writer) {
    const auto program = make_program();
    for (int round = 0; round < kRounds; ++round) {
      const std::string number = std::to_string(writer) + '-' + std::to_string(round);
      std::vector<NewEvent> events{make_event(number, "17"), make_event("beside " + number, "18")};
      if (writer % 2 == 0) std::swap(events[0], events[1]);
      const auto lock_row = [&] { program->run("SELECT 1 FROM biz_event_inbox WHERE consumer = 'order' FOR UPDATE"); };
      program->run("BEGIN");
      if (locks_row_first) lock_row();
      (void)program->outbox.append(events);
      std::this_thread::sleep_for(std::chrono::microseconds{300 * (writer % 4)});
      lock_row();
      {
        const std::lock_guard lock(mutex);
        committed.push_back(number);
      }
      program->run("COMMIT");
    }
  };
  std::vector<std::future<void>> writers;
  for (int writer = 0; writer < kWriters; ++writer) writers.push_back(std::async(std::launch::async, write, writer));
  for (auto& writer : writers) writer.get();
  EventFilter filter;
  filter.aggregate_type = "ORDER";
  filter.aggregate_id = "17";
  return numbers_of(store.query(filter, {.limit = kWriters * kRounds, .after_id = {}})) == committed;
}

}  // namespace waybill::test
