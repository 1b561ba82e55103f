// Subscriptions in simulated time: they fail, pause, come and go, while relays stall and die and upkeep purges.

#include <algorithm>
#include <deque>
#include <set>

#include "contract/contract_fixture.hpp"
#include "simulation/chance.hpp"
#include "support/rounds.hpp"
#include "support/seed.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {
namespace {

/// One history. It knows what each subscription is owed, and checks each arrival against that.
class SubscriptionHistory {
 public:
  SubscriptionHistory(const StoreKind& kind, std::uint64_t seed) : database_(kind.make({})), chance_(seed) {
    subscribers_.options.relay.claim.limit = chance_.one_of<std::size_t>({1, 3, 20});
    for (std::size_t at = 0; at < relays_.size(); ++at) start(at);
    subscribe();
  }

  /// What arrived where, in order.
  std::string play(int actions) {
    for (int done = 0; done < actions; ++done) act();
    end();
    return text_;
  }

 private:
  enum class Mood { well, flaky, refusing, down };
  struct Account {
    std::string topic;  ///< a glob
    bool ordered{false};
    Mood mood{Mood::well};
    std::vector<std::size_t> owed{};  ///< places in events_
    std::set<std::string> arrived{};
    std::set<std::string> recorded{};  ///< by a relay within its lease: nothing excuses a repetition
  };
  struct Process {
    std::unique_ptr<IEventRepository> store;
    std::unique_ptr<SubscriptionRelay> relay;
    std::deque<std::pair<std::function<void()>, Timestamp>> deliveries;  ///< with when they were claimed
    std::vector<std::tuple<std::string, std::string, Timestamp>> unrecorded;
  };

  void start(std::size_t at) {
    Process& process = relays_[at];
    process.deliveries.clear();
    process.unrecorded.clear();
    process.relay.reset();
    process.store = database_->open();
    process.relay = subscribers_.relay(*process.store, "relay-" + std::to_string(++lives_));
  }

  void pass(Duration length) {
    database_->clock().advance(length);
    subscribers_.stopwatch += length;
  }

  void act() {
    const int dice = chance_.between(0, 99);
    const auto relay = static_cast<std::size_t>(chance_.between(0, 2));
    if (dice < 18) return append();
    if (dice < 45) return (void)step(relays_[relay]);
    if (dice < 72) return deliver(relays_[relay]);
    if (dice < 82) return pass(chance_.between(Duration{0}, Duration{chance_.permille(200) ? 70s : 2s}));
    if (dice < 84) return start(relay);
    if (dice < 87) return purge();
    if (dice < 90 || accounts_.empty()) return subscribe();
    auto& [name, account] = *std::next(accounts_.begin(), chance_.between(0, static_cast<int>(accounts_.size()) - 1));
    if (dice < 95)
      account.mood = static_cast<Mood>(chance_.between(0, 3));
    else if (dice < 97)
      set_paused(name, chance_.permille(500));
    else if (dice < 99)
      (void)subscriptions_.requeue(name, {});
    else {
      REQUIRE(subscriptions_.remove(name));
      accounts_.erase(std::string(name));
    }
  }

  void append() {
    for (int left = chance_.between(1, 4); left > 0; --left) {
      NewEvent event = make_event("e" + std::to_string(events_.size()), std::to_string(chance_.between(1, 4)));
      event.topic = chance_.permille(500) ? "a" : "b";
      event.max_retry_count = 2;
      event.create_time = database_->clock().now();
      if (chance_.permille(200))
        event.next_retry_time = *event.create_time + chance_.one_of<Duration>({kShortestSchedule, 6s, 20s});
      REQUIRE(store_->append({&event, 1}).size() == 1);
      for (auto& [name, account] : accounts_)
        if (glob_match(account.topic, *event.topic)) account.owed.push_back(events_.size());
      events_.push_back(event);
    }
  }

  /// Returns when the event is written, or if it is scheduled, when it is due. Then comes its place.
  std::pair<std::optional<Timestamp>, std::size_t> turn_of(std::size_t at) const {
    const NewEvent& event = events_[at];
    const bool is_scheduled = event.next_retry_time > event.create_time.value() + kShortestSchedule;
    return {is_scheduled ? event.next_retry_time : event.create_time, at};
  }

  void subscribe() {
    if (accounts_.size() == 5) return;
    const std::string name = "s" + std::to_string(++lives_);
    Account account{chance_.one_of<const char*>({"*", "a", "b"}), chance_.permille(750)};
    Subscription subscription = subscription_named(name, {account.topic});
    subscription.order = account.ordered ? Ordering::aggregate : Ordering::none;
    const bool from_oldest = chance_.permille(400);
    for (std::size_t at = 0; at < events_.size(); ++at)
      if ((from_oldest || turn_of(at).first > database_->clock().now()) &&
          glob_match(account.topic, events_[at].topic.value_or("")) && store_->find(events_[at].event_no))
        account.owed.push_back(at);
    REQUIRE(subscriptions_.add(subscription,
                               {from_oldest ? SubscriptionStart::From::oldest : SubscriptionStart::From::now}));
    accounts_.emplace(name, std::move(account));
    subscribers_[name].answer = [this, name](const Event& event) { return answer(name, event); };
  }

  void set_paused(const std::string& name, bool paused) {
    REQUIRE(subscriptions_.change(
        name, [&](Subscription& one) { one.paused = paused ? std::optional(Subscription::Pause{}) : std::nullopt; }));
  }

  void purge() {
    finish_by_route(*store_);
    pass(1ms);
    (void)store_->purge(database_->clock().now(), 1000);
  }

  /// Returns whether the relay asks for another step at once.
  bool step(Process& process) {
    SubscriptionRelay::Step step = process.relay->step(3);
    const Timestamp now = database_->clock().now();
    for (const auto& [name, number, claimed] : std::exchange(process.unrecorded, {}))
      if (now < claimed + subscribers_.options.relay.claim.lease && accounts_.contains(name))
        accounts_.at(name).recorded.insert(number);
    for (auto& delivery : step.deliveries) process.deliveries.emplace_back(std::move(delivery), now);
    return step.result.more;
  }

  void deliver(Process& process) {
    if (process.deliveries.empty()) return;
    delivering_ = &process;
    process.deliveries.front().first();
    process.deliveries.pop_front();
  }

  Outcome answer(const std::string& name, const Event& event) {
    const auto found = accounts_.find(name);
    if (found == accounts_.end()) return Outcome::delivered();  // it was under way
    Account& account = found->second;
    const auto place = std::find_if(account.owed.begin(), account.owed.end(),
                                    [&](std::size_t at) { return events_[at].event_no == event.event_no; });
    INFO(name << " is offered " << event.event_no << " after\n" << text_);
    REQUIRE(place != account.owed.end());
    REQUIRE_FALSE(account.recorded.contains(event.event_no));
    REQUIRE(events_[*place].next_retry_time <= database_->clock().now());
    const auto is_overtaken = [&](std::size_t at) {
      const NewEvent& earlier = events_[at];
      return same_aggregate(earlier, event) && !account.arrived.contains(earlier.event_no) &&
             turn_of(at) < turn_of(*place);
    };
    REQUIRE_FALSE((account.ordered && std::ranges::any_of(account.owed, is_overtaken)));
    if (account.mood == Mood::down) return Outcome::unavailable("down");
    if (account.mood == Mood::refusing && chance_.permille(500)) return Outcome::rejected("400");
    if (account.mood == Mood::flaky && chance_.permille(500)) return Outcome::retry("500");
    account.arrived.insert(event.event_no);
    delivering_->unrecorded.emplace_back(name, event.event_no, delivering_->deliveries.front().second);
    text_ += name + ":" + event.event_no + " ";
    return Outcome::delivered();
  }

  void end() {
    for (std::size_t at = 0; at < relays_.size(); ++at) start(at);
    pass(2min);
    for (auto& [name, account] : accounts_) {
      account.mood = Mood::well;
      set_paused(name, false);
    }
    // Recovering the last crash's lease may make a delivery dead, so the dead ones are requeued only after that.
    work_off();
    for (const auto& [name, account] : accounts_) (void)subscriptions_.requeue(name, {});
    pass(1s);
    do work_off();
    while (is_busy());
    for (const SubscriptionStats& stats : subscriptions_.stats()) {
      const Account& account = accounts_.at(stats.subscription.name);
      INFO(stats.subscription.name << " after\n" << text_);
      CHECK(account.arrived.size() == account.owed.size());
      CHECK(std::tuple(stats.delivered, stats.lost, stats.cancelled) == std::tuple(account.owed.size(), 0U, 0U));
    }
  }

  void work_off() {
    Process& last = relays_.front();
    do {
      while (!last.deliveries.empty()) deliver(last);
    } while (step(last) || !last.deliveries.empty());
  }

  bool is_busy() {
    for (const SubscriptionStats& one : subscriptions_.stats()) {
      if (one.waiting + one.retrying + one.dead == 0) continue;
      CAPTURE(one.subscription.name, one.waiting, one.retrying, one.dead);
      REQUIRE(++idle_steps_ < 1000);
      return true;
    }
    return false;
  }

  std::unique_ptr<TestDatabase> database_;
  std::unique_ptr<IEventRepository> store_{database_->open()};
  Subscriptions subscriptions_{*store_};
  simulation::Chance chance_;
  Subscribers subscribers_;
  std::array<Process, 3> relays_;
  Process* delivering_{nullptr};
  std::vector<NewEvent> events_;
  std::map<std::string, Account> accounts_;
  int lives_{0};
  int idle_steps_{0};
  std::string text_;
};

constexpr int kActionsOfAHistory = 400;

TEST_CASE("in random histories with faults, subscriptions get all their events in order, without stray duplicates",
          "[large][built-in]") {
  const std::uint64_t first = test_seed();
  for (const StoreKind& kind : store_kinds()) {
    const int histories = kind.name == "memory" ? 150 : std::max(1, 10 * kind.share_percent / 100);
    for (std::uint64_t seed = first; seed < first + static_cast<unsigned>(test_rounds(histories)); ++seed) {
      INFO(kind.name << ", WAYBILL_TEST_SEED=" << seed);
      (void)SubscriptionHistory(kind, seed).play(kActionsOfAHistory);
    }
  }
}

TEST_CASE("the same random sequence of subscription operations gives the same results on every store", "[built-in]") {
  for (const std::uint64_t seed : {1U, 2U}) {
    const std::string expected = SubscriptionHistory(reference_kind(), seed).play(kActionsOfAHistory);
    REQUIRE(expected.size() > 500);
    for (const StoreKind& kind : outbox_kinds()) {
      INFO(kind.name << ", seed " << seed);
      CHECK(SubscriptionHistory(kind, seed).play(kActionsOfAHistory) == expected);
    }
  }
}

}  // namespace
}  // namespace waybill::test
