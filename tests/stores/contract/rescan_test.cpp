// Events that become claimable among those that claims have passed over. The clock stands still unless a test moves it,
// so a store that rests from its sweeps rests for good.

#include "contract/contract_fixture.hpp"
#include "support/in_virtual_time.hpp"
#include "support/patience.hpp"
#include "waybill/endpoint.hpp"

namespace waybill::test {
namespace {

/// "head" is in progress elsewhere, "follower" waits for it, and many events of another route stand behind both.
class PassedOver : public Contract {
 protected:
  PassedOver() = default;
  explicit PassedOver(const std::vector<StoreKind>& kinds) : Contract(kinds) {}

  void pass_over(std::optional<Timestamp> due = std::nullopt) {
    // More than one claim passes over: of delayed events, it takes two looks at 1,000.
    std::vector<NewEvent> events = make_events("foreign", due ? 2100 : 1100);
    events.insert(events.begin(), {make_event("head", "one"), make_event("follower", "one")});
    events[0].topic = "heads";
    events[1].topic = "ours";
    for (NewEvent& event : events) event.next_retry_time = due;
    (void)store->append(events);
    ClaimRequest heads = ordered_request(1);
    heads.routes = {{RoutePattern::parse("heads"), true}};
    head_ = other_->claim(heads).events.at(0);
    request.routes = {{RoutePattern::parse("ours"), true}};
  }
  void free_follower() { REQUIRE(test::succeed(*other_, head_) == SettleStatus::applied); }

  /// Claims for as long as the store says `more`; returns its last answer.
  ClaimResult look() {
    for (int round = 0; round < 100; ++round) {
      ClaimResult result = store->claim(request);
      for (const Event& event : result.events) taken.push_back(event.event_no);
      if (!result.more) return result;
    }
    FAIL("the store always has more");
    return {};
  }
  /// As a worker does that hears of no commit: it comes back only when the store has said when. Returns how long that
  /// took.
  Duration look_until_asleep() {
    const Timestamp begun = now();
    const auto give_up = std::chrono::steady_clock::now() + patience();
    for (ClaimResult last = look(); last.rescan_in; last = look()) {
      if (std::chrono::steady_clock::now() > give_up) FAIL("the store never lets its worker sleep");
      clock().advance(*last.rescan_in);
      (void)store->wait_for_work(*last.rescan_in);  // an adopted table rests by the steady clock
    }
    return now() - begun;
  }

  ClaimRequest request = ordered_request();
  Numbers taken;

 private:
  std::unique_ptr<IEventRepository> other_ = database->open();
  Event head_;
};

/// For the stores that tell of every commit, so that their workers need not poll.
class PassedOverUnpolled : InVirtualTime, public PassedOver {
 protected:
  PassedOverUnpolled() : PassedOver(unpolled_kinds()) {}

 private:
  static const std::vector<StoreKind>& unpolled_kinds() {
    static const std::vector<StoreKind> kinds = [] {
      std::vector<StoreKind> some = store_kinds();
      std::erase_if(some, [](const StoreKind& one) {
        return one.is_built_in && one.name != "memory" && !one.name.ends_with("sqlite");
      });
      return some;
    }();
    return kinds;
  }
};

TEST_CASE_METHOD(PassedOver, "a full scan finds at once an event that was unblocked after claims had skipped it",
                 "[claim][large]") {
  pass_over();
  (void)look();
  free_follower();
  ++request.full_scan;
  (void)look();
  CHECK(taken == Numbers{"follower"});
}

TEST_CASE_METHOD(PassedOver, "setting the clock back does not delay the rescan for unblocked events",
                 "[claim][clock]") {
  pass_over();
  (void)look();
  free_follower();
  clock().advance(-1h);
  (void)look();
  CHECK(taken == Numbers{"follower"});
}

TEST_CASE_METHOD(PassedOverUnpolled, "a store that postpones the rescan for unblocked events says when to claim again",
                 "[claim][large][local]") {
  pass_over();
  (void)look();
  free_follower();
  CHECK(look_until_asleep() < 1min);
  CHECK(taken == Numbers{"follower"});
}

TEST_CASE_METHOD(PassedOverUnpolled,
                 "an event that is unblocked in the middle of a scan is claimed before the relay goes idle",
                 "[claim][large][local]") {
  const bool is_delayed = GENERATE(false, true);
  pass_over(is_delayed ? std::optional(now()) : std::nullopt);
  (void)look_until_asleep();
  clock().advance(1min);
  REQUIRE(store->claim(request).events.empty());  // the first part of a walk
  free_follower();
  (void)look_until_asleep();
  CHECK(taken == Numbers{"follower"});
}

TEST_CASE_METHOD(PassedOverUnpolled,
                 "a skipped event is claimed before the relay goes idle once its endpoint may be probed",
                 "[claim][large][local]") {
  pass_over();
  request.ordering = Ordering::none;
  const auto allow = [&](std::size_t most) {
    EndpointLimits limits;
    limits.fields.topic = true;
    limits.most[Endpoint::of(limits.fields, get("follower"))] = most;
    request.routes.front().endpoints = std::make_shared<EndpointLimits>(limits);
  };
  allow(0);
  (void)look_until_asleep();
  allow(1);
  (void)look_until_asleep();
  CHECK(taken == Numbers{"follower"});
}

}  // namespace
}  // namespace waybill::test
