// Whole histories of subscriptions on SQLite, against a plain table with one state for each subscription and event.
//
// The store has no such table: it works the states out from fan-out records, queues and held rows, and learns of plain
// SQL by scans. Each request that a relay sends must be allowed by the plain table, and each view must agree with it.

#include <SQLiteCpp/Database.h>

#include <algorithm>
#include <map>
#include <set>

#include "core/internal/owed_events.hpp"
#include "models/sqlite_files.hpp"
#include "models/trial.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {
namespace {

struct PlainDelivery {
  /// A delivery is `withdrawn` while its event is cancelled, and comes back with it.
  enum class State { owed, dead, delivered, cancelled, withdrawn };
  [[nodiscard]] bool is_unfinished() const { return state == State::owed || state == State::dead; }

  State state{State::owed};
  bool was_tried{false};
};

struct PlainSubscription {
  [[nodiscard]] bool wants(const Event& event) const { return definition.wants.wants(event); }

  Subscription definition;
  std::map<Id, PlainDelivery> deliveries{};
  std::uint64_t delivered{0};
};

class SubscriptionHistory {
 public:
  SubscriptionHistory(Dice& dice, const SqliteOptions& options, std::shared_ptr<ManualClock> clock)
      : dice_(dice),
        clock_(std::move(clock)),
        store_(open_sqlite(options)),
        sql_(options.path, SQLite::OPEN_READWRITE) {
    sql_.exec("PRAGMA synchronous = OFF");
    subscribers_.options.relay.claim.limit = dice.one_of<std::size_t>({2, 5, 100});
    for (const std::string name : {"a", "b", "c"})
      subscribers_[name].answer = [this, name](const Event& event) { return receive(name, event); };
    for (const char* owner : {"relay-a", "relay-b"})
      relays_.push_back(subscribers_.relay(*connections_.emplace_back(open_sqlite(options)), owner));
    append();
    subscribe();
  }

  void play() {
    adopt_cancellations_by_filters();
    const int what = dice_.between(0, 99);
    if (what < 18) return append();
    if (what < 42) return is_healthy_ && dice_.percent(50) ? drain() : work();
    if (what < 50) return wait(dice_.one_of<Duration>({1s, 5s, 2min}));
    if (what < 60) return dice_.percent(50) ? subscribe() : change_subscription();
    if (what < 63) return note("a route delivers all"), finish_by_route(*store_), read_events();
    if (what < 78) return events_.empty() ? void() : change_event(dice_.pick(events_).second);
    if (what < 88) return command();
    compare_views();
  }

  /// Lets all receivers take everything, and requires that only deliveries behind a dead one are left.
  void finish() {
    is_healthy_ = true;
    for (auto& [name, one] : plain_) {
      (void)subscriptions_.resume(name, "test");
      one.definition.paused.reset();
    }
    wait(20min);
    for (int rounds = 0; free_delivery(clock_->now() + 1000h); ++rounds) {
      check(rounds < 30, "a delivery is never made");
      wait(2min);
      relays_[0]->look_everywhere();
      subscribers_.drain(*relays_[0]);
      check(wrong_.empty(), wrong_);
    }
    compare_views();
    for (const SubscriptionStats& stats : subscriptions_.stats())
      check(stats.delivered == plain_.at(stats.subscription.name).delivered, "the count of delivered ones is wrong");
  }

 private:
  using State = PlainDelivery::State;

  void note(const std::string& line) { story_ += line + '\n'; }
  void check(bool holds, const std::string& what) const {
    if (!holds) FAIL(what << ", after:\n" << story_);
  }
  /// A delivery that the filter has ceased to match is cancelled when its turn comes, which the model does not predict.
  void adopt_cancellations_by_filters() {
    for (auto& [name, one] : plain_)
      for (auto& [id, delivery] : one.deliveries) {
        if (delivery.state != State::owed || one.wants(events_.at(id))) continue;
        for (const Delivery& stored : subscriptions_.deliveries_of(events_.at(id)))
          if (stored.subscription == name && stored.state == Delivery::State::cancelled)
            delivery.state = State::cancelled;
      }
  }
  void wait(Duration length) {
    note("wait " + std::to_string(length / 1s) + "s");
    clock_->advance(length);
    subscribers_.stopwatch += length;
    read_events();
  }
  void read_events() {
    events_.clear();
    for (const Event& event : all_events(*store_)) {
      events_[event.id] = event;
      if (is_scheduled(event)) once_scheduled_.insert(event.id);
      if (holds_aggregate(event, clock_->now()) && for_later_.erase(event.id) != 0) offer(event);
    }
  }
  static bool is_withdrawn(const Event& event) { return event.publish_status == Status::cancelled; }

  // --- producers ---

  void append() {
    for (int count = dice_.between(1, 6); count > 0; --count) {
      NewEvent event = make_event("e" + std::to_string(++appended_), std::to_string(dice_.between(1, 3)));
      event.topic = dice_.word({"x", "y"});
      event.event_payload = dice_.word({R"({"n":1})", R"({"n":2})"});
      if (dice_.percent(is_healthy_ ? 40 : 15))
        event.next_retry_time = clock_->now() + dice_.one_of<Duration>({3s, 1min});
      const Id id = store_->append({&event, 1}).at(0).id;
      read_events();
      offer(events_.at(id));
    }
  }
  void offer(const Event& event) {
    note("event " + std::to_string(event.id) + " of " + event.aggregate_id + (event.next_retry_time ? ", later" : ""));
    if (!holds_aggregate(event, clock_->now())) return (void)for_later_.insert(event.id);
    for (auto& [name, one] : plain_)
      if (one.wants(event)) one.deliveries[event.id] = {is_withdrawn(event) ? State::withdrawn : State::owed};
  }

  void change_event(Event event) {
    const std::string where = " WHERE id = " + std::to_string(event.id);
    const auto each_delivery = [&](const auto& change) {
      for (auto& [name, one] : plain_)
        if (one.deliveries.contains(event.id)) change(one.deliveries[event.id]);
    };
    bool was_tried = false;
    each_delivery([&](const PlainDelivery& one) { was_tried = was_tried || one.was_tried; });
    if (dice_.percent(25)) {
      delete_or_replace(event, where);
    } else if (is_withdrawn(event)) {
      note("restore" + where);
      once_scheduled_.insert(event.id);  // Once a route has claimed it, its row looks like that.
      check(store_->make_due(with_ids({event.id}), 1) == 1, "the event is not restored");
      each_delivery([](PlainDelivery& one) { one.state = one.state == State::withdrawn ? State::owed : one.state; });
    } else if (event.publish_status == Status::pending && (was_tried || !event.next_retry_time || dice_.percent(30))) {
      note("cancel" + where);
      if (dice_.percent(50))
        run_sql("UPDATE biz_outbox_event SET publish_status = 4" + where);
      else
        check(store_->cancel(with_ids({event.id}), "not wanted", 1) == 1, "the event is not cancelled");
      each_delivery([](PlainDelivery& one) {
        if (one.state == State::owed && !one.was_tried) one.state = State::withdrawn;
      });
    } else if (event.publish_status == Status::pending && event.next_retry_time && !event.last_publish_time) {
      // Others may overtake an event that was scheduled until its time has come, even if that is moved very near.
      const Duration delay = dice_.one_of<Duration>({0s, is_scheduled(event) ? 0s : 4s, 10min, 20min});
      note("due in " + std::to_string(delay / 1s) + "s" + where);
      if (is_scheduled(event) || delay > 4s) scan(), subscriptions_.update();  // It counts as offered once it was due.
      (void)store_->set_due_time(with_ids({event.id}), clock_->now() + delay, 1);
    }
    read_events();
  }

  // A row that takes a used id is found only by a scan, as is a commit that comes late.
  void delete_or_replace(const Event& event, const std::string& where) {
    for (auto& [name, one] : plain_) one.deliveries.erase(event.id);
    for_later_.erase(event.id);
    if (dice_.percent(50)) return run_sql("DELETE FROM biz_outbox_event" + where);
    const std::string number = "'e" + std::to_string(++appended_) + "'";
    run_sql("UPDATE biz_outbox_event SET publish_status = 0, next_retry_time = NULL, topic = '" +
            dice_.word({"x", "y"}) + "', event_no = " + number + ", aggregate_id = " + number + where);
    read_events();
    offer(events_.at(event.id));
  }
  void run_sql(const std::string& statement) {
    note(statement);
    sql_.exec(statement);
    needs_scan_ = true;
  }
  /// Lets a relay find what plain SQL has changed, and fan it out without sending anything.
  void scan() {
    if (!std::exchange(needs_scan_, false)) return;
    note("scan");
    relays_[0]->look_everywhere();
    for (int steps = 0; relays_[0]->step(0).result.more; ++steps) check(steps < 100, "the scan does not end");
    // The scans leave the queue to the claims, so a cancelled delivery is counted until its turn comes. Hasten that.
    ISubscriptionTables& tables = *store_->subscription_tables();
    for (const auto& [id, event] : events_)
      if (const Ids ids{id}; is_withdrawn(event) && !plain_.empty())
        tables.write([&] { tables.enqueue(ISubscriptionTables::kChanged, ids, kNow); });
    subscriptions_.update();
  }

  // --- operators ---

  SubscriptionFilter random_wants() {
    SubscriptionFilter wants;
    if (dice_.percent(40)) wants.topics = {dice_.word({"x", "y"})};
    if (dice_.percent(25)) wants.members = {MemberMatch::parse("payload.n=1")};
    return wants;
  }

  void subscribe() {
    Subscription one = subscription_named(dice_.word({"a", "b", "c"}));
    one.wants = random_wants();
    one.order = dice_.one_of({Ordering::aggregate, Ordering::aggregate, Ordering::none});
    one.dead_head = dice_.one_of({DeadHead::block, DeadHead::skip});
    one.cancel_dead = dice_.percent(20);
    const SubscriptionStart start{static_cast<SubscriptionStart::From>(dice_.below(3)), clock_->now() - 3s};
    scan();
    if (plain_.erase(one.name) != 0) check(subscriptions_.remove(one.name), "the subscription is not removed");
    for (const auto& [id, event] : events_)  // The marks go with the last subscription.
      if (plain_.empty() && !holds_aggregate(event, clock_->now())) for_later_.insert(id);
    note("subscribe " + one.name + " from " + std::to_string(static_cast<int>(start.from)));
    check(subscriptions_.add(one, start), "the subscription is not added");
    PlainSubscription& added = plain_[one.name] = {one};
    for (const auto& [id, event] : events_)
      if (added.wants(event) && !for_later_.contains(id) && !is_withdrawn(event) &&
          start.from != SubscriptionStart::From::now &&
          (start.from == SubscriptionStart::From::oldest || event.create_time >= start.time))
        added.deliveries[id] = {};
  }

  // A new filter applies to the events that are not fanned out yet, so none is left in that state.
  void change_subscription() {
    Subscription& one = dice_.pick(plain_).second.definition;
    scan();
    subscriptions_.update();
    if (dice_.percent(30)) one.wants = random_wants();
    if (dice_.percent(30)) one.order = dice_.one_of({Ordering::aggregate, Ordering::none});
    if (dice_.percent(30)) one.dead_head = dice_.one_of({DeadHead::block, DeadHead::skip});
    one.paused = dice_.percent(30) ? std::optional(Subscription::Pause{}) : std::nullopt;
    note("change " + one.name + (one.order == Ordering::none ? " unordered" : " ordered") +
         (one.dead_head == DeadHead::skip ? " skip" : " block") + (one.paused ? " paused" : ""));
    check(subscriptions_.change(one.name, [&](Subscription& stored) { stored = one; }), "nothing is changed");
  }

  void command() {
    auto& [name, one] = dice_.pick(plain_);
    scan();
    const std::string verb = dice_.word({"cancel", "retry", "replay"});
    EventFilter filter;
    filter.aggregate_id = std::to_string(dice_.between(1, 3));
    if (verb == "retry") filter.dead = true;
    note(verb + " aggregate " + *filter.aggregate_id + " of " + name);
    std::size_t expected = 0;
    for (const auto& [id, event] : events_) {
      const bool is_unfinished = one.deliveries.contains(id) && one.deliveries[id].is_unfinished();
      const bool is_dead = is_unfinished && one.deliveries[id].state == State::dead;
      const bool is_replayed = one.wants(event) && (is_unfinished || !is_withdrawn(event));
      if (event.aggregate_id != filter.aggregate_id) continue;
      if (!(verb == "cancel" ? is_unfinished : verb == "retry" ? is_dead : is_replayed)) continue;
      ++expected;
      if (for_later_.contains(id)) continue;
      PlainDelivery& delivery = one.deliveries[id];
      delivery = {verb == "cancel" ? State::cancelled : State::owed, is_unfinished && delivery.was_tried};
    }
    const std::size_t count = verb == "cancel"  ? subscriptions_.cancel(name, filter)
                              : verb == "retry" ? subscriptions_.requeue(name, filter)
                                                : subscriptions_.replay(name, filter);
    check(count == expected, "the command has changed " + std::to_string(count));
  }

  // --- relays and receivers ---

  /// Two relays step and send in any order while events come. In the end nothing is under way.
  void work() {
    std::vector<std::function<void()>> tasks;
    const auto step = [&](std::size_t relay, std::size_t room) {
      note("step of relay " + std::to_string(relay));
      for (auto& task : relays_[relay]->step(room).deliveries) tasks.push_back(std::move(task));
    };
    const auto send = [&] {
      std::swap(dice_.pick(tasks), tasks.back());
      tasks.back()();
      tasks.pop_back();
    };
    for (int left = dice_.between(1, 10); left > 0; --left) {
      if (dice_.percent(10)) append();
      !tasks.empty() && dice_.percent(50) ? send() : step(dice_.below(2), 1 + dice_.below(3));
    }
    for (int steps = 0; !tasks.empty() || relays_[0]->under_way() + relays_[1]->under_way() > 0; ++steps) {
      check(steps < 100, "a delivery stays under way");
      tasks.empty() ? step(relays_[0]->under_way() > 0 ? 0 : 1, 0) : send();
    }
    check(wrong_.empty(), wrong_);
  }

  /// Without failures there is no reason to wait, so a relay that rests must have sent all that may go.
  void drain() {
    scan();
    wait(1s);
    note("drain");
    relays_[0]->look_everywhere();
    subscribers_.drain(*relays_[0]);
    check(wrong_.empty(), wrong_);
    const std::optional<std::string> left = free_delivery(clock_->now());
    check(!left, left.value_or("") + " waits for nothing");
  }

  /// Returns why the delivery may not be sent now, or nullptr if it may. With `must_go` it returns why the delivery
  /// need not be sent yet. That has one more reason: an earlier delivery that the filter has ceased to match is
  /// cancelled only once it is due, and holds its aggregate until then.
  const char* obstacle(const PlainSubscription& one, Id id, Timestamp now, bool must_go = false) const {
    if (!one.deliveries.contains(id) || one.deliveries.at(id).state != State::owed) return "is not owed";
    if (one.definition.paused) return "is paused";
    const Event& event = events_.at(id);
    if (!one.wants(event)) return "is not wanted";
    if (event.publish_status == Status::pending && !is_due(event, now)) return "is not due";
    for (const auto& [earlier, delivery] : one.deliveries) {
      // The place of a scheduled event is tested elsewhere. Here any other event may go before it, and need not.
      const bool may_be_earlier = must_go && once_scheduled_.contains(id) && earlier > id &&
                                  (delivery.state == State::dead || !is_due(events_.at(earlier), now));
      if (one.definition.order == Ordering::none || (earlier >= id && !may_be_earlier)) continue;
      if (!must_go && once_scheduled_.contains(earlier)) continue;
      const bool counts = one.wants(events_.at(earlier)) || (must_go && !is_due(events_.at(earlier), now));
      const bool blocks = (delivery.state == State::owed && counts) ||
                          (delivery.state == State::dead && one.definition.dead_head == DeadHead::block);
      if (blocks && same_aggregate(events_.at(earlier), event) && holds_aggregate(events_.at(earlier), now))
        return "overtakes an earlier one";
    }
    return nullptr;
  }
  [[nodiscard]] std::optional<std::string> free_delivery(Timestamp time) const {
    for (const auto& [name, one] : plain_)
      for (const auto& [id, delivery] : one.deliveries)
        if (obstacle(one, id, time, true) == nullptr) return "event " + std::to_string(id) + " for " + name;
    return std::nullopt;
  }

  // The relay would take an exception for a failure of the transport, so what is wrong is only noted here.
  Outcome receive(const std::string& name, const Event& event) {
    const std::string what = "event " + std::to_string(event.id) + " for " + name;
    const char* wrong = plain_.contains(name) ? obstacle(plain_.at(name), event.id, clock_->now()) : "is not owed";
    if (wrong == nullptr && static_cast<const EventContent&>(event) != events_.at(event.id)) wrong = "is another one";
    if (wrong != nullptr) {
      if (wrong_.empty()) wrong_ = what + " is sent though it " + wrong;
      return Outcome::delivered();
    }
    PlainSubscription& one = plain_.at(name);
    PlainDelivery& delivery = one.deliveries.at(event.id);
    delivery.was_tried = true;
    if (is_healthy_ || dice_.percent(75)) {
      note(what + " arrives");
      delivery.state = State::delivered;
      ++one.delivered;
      return Outcome::delivered();
    }
    if (dice_.percent(60)) return note(what + " fails"), Outcome::retry("not now");
    note(what + " is rejected");
    delivery.state = one.definition.cancel_dead ? State::cancelled : State::dead;
    return Outcome::rejected("never");
  }

  // --- views ---

  static State plain_state(Delivery::State state) {
    if (state == Delivery::State::dead) return State::dead;
    if (state == Delivery::State::delivered) return State::delivered;
    return state == Delivery::State::cancelled ? State::cancelled : State::owed;
  }
  static State shown(State state) { return state == State::withdrawn ? State::cancelled : state; }

  void compare_views() {
    scan();
    adopt_cancellations_by_filters();
    std::set<Id> owed;
    for (const auto& [id, event] : events_) {
      std::map<std::string, State> expected;
      for (const auto& [name, one] : plain_)
        if (const auto found = one.deliveries.find(id); found != one.deliveries.end()) {
          expected[name] = shown(found->second.state);
          if (found->second.is_unfinished()) owed.insert(id);
        }
      if (!dice_.percent(40)) continue;
      std::map<std::string, State> found;
      for (const Delivery& one : subscriptions_.deliveries_of(event)) found[one.subscription] = plain_state(one.state);
      check(found == expected, "the deliveries of event " + std::to_string(id) + " are shown wrongly");
    }
    const std::vector<Event> without_payloads = store_->query({}, {1000, false, std::nullopt, false});
    const std::set<Id> told = owed_to_subscriptions(*store_, without_payloads);
    CAPTURE(told, owed);
    check(told == owed, "maintenance is told of other owed events");
    for (const auto& [name, one] : plain_) compare_lists(one);
  }

  void compare_lists(const PlainSubscription& one) {
    for (const State state : {State::owed, State::dead, State::delivered, State::cancelled}) {
      EventFilter filter;
      if (state == State::owed) filter = unfinished_events();
      if (state == State::dead) filter.dead = true;
      if (state == State::delivered) filter.statuses = {Status::succeeded};
      if (state == State::cancelled) filter.statuses = {Status::cancelled};
      Page page{1 + dice_.below(20), dice_.percent(50), std::nullopt, dice_.percent(50)};
      if (dice_.percent(40)) page.after_id = dice_.between(1, appended_);
      Ids expected;
      for (const auto& [id, delivery] : one.deliveries)
        if (shown(delivery.state) == state &&
            (!page.after_id || (page.newest_first ? id < *page.after_id : id > *page.after_id)))
          expected.push_back(id);
      if (page.newest_first) std::reverse(expected.begin(), expected.end());
      expected.resize(std::min(expected.size(), page.limit));
      const Ids found = ids_of(subscriptions_.query(one.definition.name, filter, page));
      CAPTURE(one.definition.name, state, found, expected);
      check(found == expected, "a list is wrong");
    }
    // The counts follow a cancel or its undoing only when that has been fanned out.
    if (std::any_of(events_.begin(), events_.end(), [](const auto& event) { return is_withdrawn(event.second); }) ||
        story_.find("restore") != std::string::npos)
      subscriptions_.update();
    std::map<State, std::uint64_t> counts;
    for (const auto& [id, delivery] : one.deliveries) ++counts[delivery.state];
    for (const SubscriptionStats& stats : subscriptions_.stats()) {
      if (stats.subscription.name != one.definition.name) continue;
      const std::uint64_t owed = stats.waiting + stats.retrying + stats.scheduled;
      CAPTURE(one.definition.name, owed, counts[State::owed]);
      check(owed == counts[State::owed] && stats.dead == counts[State::dead], "the backlog is counted wrongly");
    }
  }

  Dice& dice_;
  std::shared_ptr<ManualClock> clock_;
  std::unique_ptr<IEventRepository> store_;
  SQLite::Database sql_;
  Subscriptions subscriptions_{*store_};
  Subscribers subscribers_;
  std::vector<std::unique_ptr<IEventRepository>> connections_;
  std::vector<std::unique_ptr<SubscriptionRelay>> relays_;
  std::map<Id, Event> events_;
  std::map<std::string, PlainSubscription> plain_;
  std::set<Id> for_later_;  ///< These events have not been due yet, and so have no deliveries.
  std::set<Id> once_scheduled_;
  int appended_{0};
  bool needs_scan_{false};
  bool is_healthy_{dice_.percent(30)};  ///< The receivers take everything.
  std::string story_;
  std::string wrong_;  ///< It describes the first request that should not have been sent.
};

}  // namespace

TEST_CASE("a replay does not revive the dead delivery of an event that the subscription no longer wants") {
  const MemoryStore memory;
  Subscriptions subscriptions(*memory.store);
  REQUIRE(subscriptions.add(subscription_named("a")));
  (void)memory.store->append(make_events("e", 1));
  Subscribers subscribers;
  subscribers["a"].answer = [](const Event&) { return Outcome::rejected("never"); };
  subscribers.drain(*subscribers.relay(*memory.store));
  REQUIRE(subscriptions.change("a", [](Subscription& one) { one.wants.topics = {"other"}; }));
  CHECK(subscriptions.replay("a", {}) == 0);
  CHECK(subscriptions.stats().at(0).dead == 1);
}

TEST_CASE("subscriptions get what they are owed, once and in order, and every view says the same") {
  const SqliteFiles files;
  for_each_seed(200, [&](Dice& dice) {
    const auto clock = std::make_shared<ManualClock>();
    SubscriptionHistory history(dice, files.empty_store(clock), clock);
    for (int step = 0; step < 50; ++step) history.play();
    history.finish();
    SUCCEED();
  });
}

}  // namespace waybill::test
