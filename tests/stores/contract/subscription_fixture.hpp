#pragma once
// A store of each kind with subscriptions, their receivers, and a relay that the test steps.

#include "contract/contract_fixture.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {

using DeliveryIs = Delivery::State;

template <class Fixture>
class WithSubscribers : public Fixture {
 protected:
  Subscriptions subscriptions() { return Subscriptions(*this->store); }
  void subscribe(const Subscription& one, SubscriptionStart start = {}) { REQUIRE(subscriptions().add(one, start)); }
  StepResult drain() {
    if (relay == nullptr) relay = subscribers.relay(*this->store);
    return subscribers.drain(*relay);
  }
  void wait(Duration length) {
    this->clock().advance(length);
    subscribers.stopwatch += length;
  }
  void append_to(const std::string& aggregate, std::initializer_list<const char*> numbers) {
    for (const char* number : numbers) this->append(make_event(number, aggregate));
  }
  Delivery delivery(const std::string& number, const std::string& name) {
    for (const Delivery& one : subscriptions().deliveries_of(this->get(number)))
      if (one.subscription == name) return one;
    FAIL(name << " has no delivery of " << number);
    return {};
  }
  SubscriptionStats stats_of(const std::string& name) {
    for (const SubscriptionStats& one : subscriptions().stats())
      if (one.subscription.name == name) return one;
    FAIL("there is no " << name);
    return {};
  }
  Numbers listed(const std::string& name, const EventFilter& filter, const Page& page = {}) {
    return numbers_of(subscriptions().query(name, filter, page));
  }
  void refuse(const std::string& name, const std::string& number, const Outcome& outcome) {
    subscribers[name].answer = [=](const Event& event) {
      return event.event_no == number ? outcome : Outcome::delivered();
    };
  }
  void pause(const std::string& name, bool paused) {
    REQUIRE(subscriptions().change(
        name, [&](Subscription& one) { one.paused = paused ? std::optional(Subscription::Pause{}) : std::nullopt; }));
  }

  std::size_t cancel_event(const std::string& number) {
    EventFilter filter;
    filter.event_no = number;
    return this->store->cancel(filter, "not wanted", 1);
  }
  void append_delayed(const std::string& number, const std::string& aggregate, Duration delay) {
    NewEvent event = make_event(number, aggregate);
    event.next_retry_time = this->now() + delay;
    this->append(event);
  }
  /// A relay claims a batch for one subscription and dies. Returns how many events that were.
  std::size_t crash_with_a_batch() {
    const auto elsewhere = this->database->open();
    const auto doomed = subscribers.relay(*elsewhere, "doomed-" + std::to_string(++crashes));
    return doomed->step(1).result.claimed;
  }

  int crashes{0};
  Subscribers subscribers;
  std::unique_ptr<SubscriptionRelay> relay;
};
using Subscribed = WithSubscribers<Contract>;
using SubscribedAndArchiving = WithSubscribers<Archiving>;

[[nodiscard]] inline EventFilter with_status(Status status) {
  EventFilter filter;
  filter.statuses = {status};
  return filter;
}

}  // namespace waybill::test
