#pragma once
// A conformance check for custom stores: check_store() tests the behaviour that a relay relies on. See
// docs/reference/extending.md.

#include <memory>
#include <string>
#include <vector>

#include "waybill/detail/contract_run.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/manual_clock.hpp"
#include "waybill/new_event.hpp"

namespace waybill::testing {

/// Returns a connection to a new, empty store that takes its time from this clock.
using MakeStore = std::function<std::unique_ptr<IEventRepository>(std::shared_ptr<const IClock>)>;

namespace contract {

/// Each public method is one rule. An event's aggregate is the first letter of its number.
class StoreRules {
 public:
  explicit StoreRules(const MakeStore& make) : store_(make(clock_)) {}

  void keeps_events() {
    NewEvent given = event("A1");
    given.topic = "order.paid";
    given.max_retry_count = 7;
    const AppendResult first = append(given);
    const Event stored = get("A1");
    expect(first.status == AppendStatus::inserted && stored.id == first.id, "the id of the stored event");
    expect(content_difference(stored, given).empty() && stored.max_retry_count == 7, "the fields that were given");
    expect(stored.publish_status == Status::pending && stored.create_time == clock_->now(), "a pending event of now");
    expect(append(event("A2")).id > first.id, "rising ids");
    expect(!store_->find("A3"), "nothing under another number");
  }
  void knows_numbers() {
    const std::int64_t id = append(event("A1")).id;
    const AppendResult again = append(event("A1"));
    expect(again.status == AppendStatus::duplicate && again.id == id, "a duplicate with the first id");
    NewEvent other = event("A1");
    other.event_type = "OTHER";
    expect(append(other).status == AppendStatus::conflict && get("A1").event_type != "OTHER", "a conflict, no change");
    const std::vector twice{event("B1"), event("B1")};
    expect(store_->append(twice).at(1).status == AppendStatus::duplicate, "a duplicate within a batch");
  }
  void appends_all_or_nothing() {
    std::vector batch{event("A1"), event("A2")};
    batch[1].event_payload = "{";
    try {
      (void)store_->append(batch);
    } catch (const InvalidEvent&) {
      return expect(!store_->find("A1"), "nothing of the batch");
    }
    expect(false, "InvalidEvent for a payload that is no JSON");
  }
  void claims_oldest_once() {
    add({"C1", "B1", "A1"});
    request_.limit = 2;
    expect(claim() == "C1 B1" && claim() == "A1" && claim().empty(), "each event once, in the order of the ids");
    const Event held = get("A1");
    expect(held.publish_status == Status::in_progress && held.locked_by == request_.owner && held.version == 1 &&
               held.lock_until == clock_->now() + request_.lease,
           "owner, lease and version in the stored event");
  }
  void waits_for_due_times() {
    NewEvent later = event("A1");
    later.next_retry_time = clock_->now() + kMinute;
    append(later);
    expect(store_->claim(request_).next_due == later.next_retry_time, "no event, but its time as next_due");
    clock_->advance(kMinute);
    expect(claim() == "A1", "the event at its time");
    settle("A1", Command::fail, clock_->now() + kMinute);
    expect(claim().empty() && get("A1").retry_count == 1, "a failed event to wait, with one attempt counted");
    clock_->advance(kMinute);
    expect(claim() == "A1", "the retry at its time");
  }
  void settles() {
    add({"A1", "B1", "C1"});
    claim();
    settle("A1", Command::succeed);
    settle("B1", Command::reject);
    settle("C1", Command::release);
    expect(get("A1").publish_status == Status::succeeded && is_dead(get("B1")), "one succeeded and one dead event");
    expect(get("C1").retry_count == 0 && claim() == "C1", "only the released event again, with no attempt counted");
  }
  void recovers_and_fences() {
    add({"A1"});
    claim();
    const Token old = token_of(get("A1"));
    clock_->advance(request_.lease / 2);
    expect(store_->extend({&old, 1}, request_.lease).at(0) == SettleStatus::applied, "a lease that can be extended");
    clock_->advance(request_.lease * 3 / 4);
    expect(store_->expired(10).empty(), "no expiry within the extended lease");
    clock_->advance(request_.lease);
    const std::vector<ExpiredLease> expired = store_->expired(10);
    expect(expired.size() == 1 && expired[0].token == old && claim().empty(), "an expired lease, and no claim yet");
    settle("A1", Command::expire, clock_->now());
    expect(claim() == "A1", "the event again after its expiry");
    const Settlement late{old, Command::succeed, {}, {}};
    expect(store_->settle({&late, 1}).at(0) == SettleStatus::fenced &&
               store_->extend({&old, 1}, request_.lease).at(0) == SettleStatus::fenced &&
               get("A1").publish_status == Status::in_progress,
           "the old token to change nothing");
  }
  void keeps_order() {
    add({"A1", "A2", "B1", "A3"});
    request_.ordering = Ordering::aggregate;
    request_.limit = 1;
    expect(claim() == "A1" && claim() == "B1" && claim().empty(), "nothing behind an event that is in progress");
    settle("A1", Command::fail, clock_->now() + kMinute);
    expect(claim().empty(), "nothing behind an event that waits for a retry");
    clock_->advance(kMinute);
    expect(claim() == "A1", "the retry first");
    settle("A1", Command::reject);
    expect(claim().empty(), "nothing behind a dead event");
    request_.dead_head = DeadHead::skip;
    request_.limit = 10;
    expect(claim() == "A2 A3", "the rest of the aggregate in one claim, with DeadHead::skip");
  }
  void obeys_routes() {
    NewEvent wanted = event("A2");
    wanted.topic = "mail.sent";
    add({"A1"});
    append(wanted);
    request_.routes = {{RoutePattern::parse("mail.*")}};
    request_.ordering = Ordering::aggregate;
    expect(claim().empty(), "an event of another route to hold its aggregate");
    request_.ordering = Ordering::none;
    expect(claim() == "A2", "only the events of the routes");
  }

 private:
  static constexpr Duration kMinute = std::chrono::minutes{1};

  static NewEvent event(const std::string& number) {
    return new_event(number, {"ORDER", number.substr(0, 1)}, "PAID", "{}");
  }
  AppendResult append(const NewEvent& one) { return store_->append({&one, 1}).at(0); }
  void add(std::initializer_list<const char*> numbers) {
    for (const char* number : numbers) append(event(number));
  }
  Event get(const std::string& number) { return store_->find(number).value(); }
  /// Returns the numbers, with blanks between them.
  std::string claim() {
    ClaimResult result = store_->claim(request_);
    while (result.events.empty() && result.more) result = store_->claim(request_);
    std::string numbers;
    for (const Event& one : result.events) numbers += (numbers.empty() ? "" : " ") + one.event_no;
    return numbers;
  }
  void settle(const std::string& number, Command command, std::optional<Timestamp> next = {}) {
    const Settlement settlement{token_of(get(number)), command, next, "the contract says so"};
    expect(store_->settle({&settlement, 1}).at(0) == SettleStatus::applied, "the holder's settlement to be applied");
  }

  std::shared_ptr<ManualClock> clock_ = std::make_shared<ManualClock>();
  std::unique_ptr<IEventRepository> store_;
  ClaimRequest request_{.owner = "contract", .routes = {}};
};

}  // namespace contract

/// Checks IDeliveryStore and find(), each rule on a new store. It uses one connection and one thread.
[[nodiscard]] inline Violations check_store(const MakeStore& make) {
  using Rules = contract::StoreRules;
  Violations violations;
  const auto check = [&](const char* name, void (Rules::*rule)()) {
    contract::try_rule(violations, name, [&] { (Rules(make).*rule)(); });
  };
  check("an append keeps the event", &Rules::keeps_events);
  check("a number names one event", &Rules::knows_numbers);
  check("an append writes all of its batch or nothing", &Rules::appends_all_or_nothing);
  check("a claim takes the oldest events, once", &Rules::claims_oldest_once);
  check("an event waits for its time", &Rules::waits_for_due_times);
  check("a settlement ends a claim", &Rules::settles);
  check("a lease runs out, and its token is then fenced", &Rules::recovers_and_fences);
  check("an aggregate's events go in order", &Rules::keeps_order);
  check("a claim takes only the events of its routes", &Rules::obeys_routes);
  return violations;
}

}  // namespace waybill::testing
