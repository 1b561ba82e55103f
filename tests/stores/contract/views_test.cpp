// What the views and the operator's jobs ask of a store: one count, a sample of the backlog, and events made due.

#include "contract/contract_fixture.hpp"
#include "support/subscribers.hpp"
#include "waybill/admin.hpp"
#include "waybill/health.hpp"

namespace waybill::test {
namespace {

class Viewing : public Contract {
 protected:
  using Contract::Contract;

  /// Leaves an event in each state, named after it.
  void add_one_of_each() {
    for (const Status status : {Status::succeeded, Status::cancelled, Status::failed, Status::in_progress})
      add_in(status, std::string{to_string(status)});
    add_dead("dead");
    append_many("scheduled", 1, 1, now() + 2h);
    append_many("new", 1, 2);
    (void)store->claim({.owner = "relay-a", .routes = {{RoutePattern::parse("no.such.topic")}}});
  }
  ChangeResult send(const std::string& number, bool again = false) {
    return send_events(*store, {.numbers = {number}, .again = again});
  }
};

class ViewingOutbox : public Viewing {
 protected:
  ViewingOutbox() : Viewing(outbox_kinds()) {}
};

auto figures_of(const Stats& stats, const Backlog& backlog, const std::vector<ChannelBacklog>& by_channel) {
  std::map<std::string, std::uint64_t> depths;
  for (const ChannelBacklog& one : by_channel) depths[one.publish_channel + ":" + one.topic.value_or("-")] = one.depth;
  return std::tuple{stats.by_status,   stats.dead,     stats.oldest_pending, backlog.pending, backlog.in_progress,
                    backlog.retryable, backlog.oldest, backlog.dead,         depths};
}

}  // namespace

TEST_CASE_METHOD(Viewing, "count_all() agrees with stats(), backlog() and backlog_by_channel()") {
  const auto is_alike = [&] {
    const EventCounts all = store->count_all();
    return figures_of(all.stats, all.backlog, all.by_channel) ==
           figures_of(store->stats({}), store->backlog(), store->backlog_by_channel());
  };
  CHECK(is_alike());
  add_one_of_each();
  CHECK(is_alike());
  CHECK(store->count_all().stats.by_status == std::array<std::uint64_t, 5>{3, 1, 1, 2, 1});
  CHECK(store->backlog().dead == 1U);
  for (const char* number : {"new1", "succeeded"})
    if (!database->set_deleted_by_hand(number, true)) return;
  CHECK(is_alike());
}

TEST_CASE_METHOD(Viewing, "the backlog sample is ordered by id and has no dead events") {
  add_one_of_each();
  CHECK(numbers_of(store->sample_backlog(100)) == Numbers{"failed", "in_progress", "scheduled1", "new1", "new2"});
}

TEST_CASE_METHOD(Viewing, "the backlog sample includes a due event however many scheduled events precede it") {
  append_many("late", 1, 5, now() + 2h);
  append_many("new", 1, 1);
  CHECK(numbers_of(store->sample_backlog(1)) == Numbers{"late1", "new1"});
}

TEST_CASE_METHOD(ViewingOutbox,
                 "the backlog sample has the oldest new event and the scheduled event that is due first") {
  append_many("late", 1, 5, now() + 2h);
  append_many("soon", 1, 1, now() + 1h);
  append_many("new", 1, 3);
  CHECK(numbers_of(store->sample_backlog(1)) == Numbers{"soon1", "new1"});
}

TEST_CASE_METHOD(Viewing, "a scheduled event ages from its due time, also while it is delivered") {
  const Timestamp due = now() + 20h;
  append_many("reminder", 1, 1, due);
  clock().advance(4h);
  CHECK(count_store(*store).backlog.oldest == std::nullopt);
  CHECK(count_store(*store).stats.oldest_pending == std::nullopt);
  clock().advance(17h);
  CHECK(count_unfinished(*store).backlog.oldest == due);
  (void)claim_one("reminder1");
  CHECK(count_store(*store).backlog.oldest == due);
}

TEST_CASE_METHOD(Viewing, "the recent attempts are those of all events, the newest first", "[built-in]") {
  const Event first = add_in(Status::failed, "first");
  const Event second = add_dead("second");
  const std::vector<AttemptOfEvent> attempts = store->recent_attempts(2);
  REQUIRE(attempts.size() == 2);
  CHECK(attempts[0].event_id == second.id);
  CHECK(attempts[1].attempt == store->attempts(first.id).at(0));
  CHECK(store->recent_attempts(1).size() == 1);
}

TEST_CASE_METHOD(Viewing, "send makes a scheduled event due immediately, for its route and its subscriptions",
                 "[built-in]") {
  REQUIRE(Subscriptions{*store}.add(subscription_named("audit")));
  append_many("reminder", 1, 2, now() + 20h);
  Subscribers subscribers;
  const auto relay = subscribers.relay(*store);
  (void)subscribers.drain(*relay);
  CHECK(longest_wait(count_store(*store)).since.value_or(now()) >= now());

  CHECK(send("reminder2").changed == 1);
  CHECK(numbers_of(claim()) == Numbers{"reminder2"});
  (void)subscribers.drain(*relay);
  CHECK(subscribers["audit"].taken == Numbers{"reminder2"});
  CHECK(send("reminder2").refused.at(0).second == "it is in_progress");
}

TEST_CASE_METHOD(ViewingOutbox, "send repeats a finished event only with --again, and the daily counts stay correct") {
  const Status status = GENERATE(Status::succeeded, Status::cancelled);
  add_in(status, "done");
  add_in(status, "other");
  clock().advance(48h);
  while (store->rollup(10).more) continue;
  CHECK_THAT(send("done").refused.at(0).second, Catch::Matchers::Contains("--again"));
  CHECK(claim().empty());

  const std::optional<Timestamp> delivered = get("done").published_time;
  CHECK(send("done", true).changed == 1);
  REQUIRE(reject(claim_one("done")) == SettleStatus::applied);
  CHECK(send("done").changed == 1);
  CHECK(get("done").published_time == delivered);  // The message's id has it.
  REQUIRE(succeed(claim_one("done")) == SettleStatus::applied);
  while (store->rollup(10).more) continue;
  std::map<Status, std::uint64_t> daily;
  for (const DailyCount& line : store->daily_stats({})) daily[line.status] += line.count;
  CHECK(daily[Status::succeeded] == (status == Status::succeeded ? 2U : 1U));
  CHECK(daily[Status::cancelled] == (status == Status::succeeded ? 0U : 1U));
}

TEST_CASE_METHOD(ViewingOutbox, "send without a filter picks scheduled events, and with --again delivered ones") {
  add_one_of_each();
  CHECK(send_events(*store, {.dry_run = true}).changed == 1);
  CHECK(send_events(*store, {}).changed == 1);
  CHECK(send_events(*store, {.again = true}).changed == 1);
  CHECK(numbers_of(claim()) == Numbers{"succeeded", "scheduled1", "new1", "new2"});
}

}  // namespace waybill::test
