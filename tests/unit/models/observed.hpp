#pragma once

#include "engine/observed_store.hpp"
#include "models/trial.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {

/// A store in memory with subscriptions whose calls are counted. They have the ids 1, 2 and so on, as events do.
struct ObservedSubscriptions : MemoryStore {
  static std::string name_of(int number) { return "s" + std::to_string(1000 + number); }
  /// Adds so many more subscriptions that are like `one`.
  void subscribe(int count, Subscription one = subscription_named("")) {
    for (; count > 0; --count) {
      one.name = name_of(++subscribed);
      REQUIRE(subscriptions.add(one));
    }
  }
  void wait(Duration length) {
    clock->advance(length);
    subscribers.stopwatch += length;
  }

  Dice dice{1};
  Observation seen;
  ObservedStore observed{make_memory_repository(database), seen};
  Subscriptions subscriptions{observed};
  Subscribers subscribers;
  int subscribed{0};
};

}  // namespace waybill::test
