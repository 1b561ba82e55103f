// A subscription records its outcomes without apply(). This holds it to the table of transitions all the same.

#include "contract/subscription_fixture.hpp"
#include "support/property.hpp"

namespace waybill::test {
namespace {

/// Gives the same commands to a subscription's delivery of one event, and to a DeliveryState.
class BesideTheTable : public Subscribed {
 protected:
  void begin(std::int32_t attempts) {
    relay.reset();
    (void)subscriptions().remove("one");
    Subscription one = subscription_named("one");
    one.retry = "1m,2m,3m,4m;jitter=0";
    one.attempts = attempts;
    subscribe(one);
    append(make_event("e" + std::to_string(++events_)));
    subscriptions().update();
    model_ = {};
    model_.max_retry_count = attempts;
  }

  /// Each command is tried in each state, so what the table forbids must change nothing.
  void play(Command command) {
    if (command == Command::requeue) {
      RC_ASSERT((subscriptions().requeue("one", {}) == 1) == to_model(command));
    } else if (command == Command::cancel) {
      RC_ASSERT((subscriptions().cancel("one", {}) == 1) == to_model(command));
    } else if (command == Command::expire) {
      crash();
    } else {
      attempt(command);
    }
  }

  void compare() {
    const DeliveryState real = subscriptions().query("one", {}, {}).at(0);
    RC_ASSERT(std::string(to_string(real.publish_status)) == std::string(to_string(model_.publish_status)));
    if (is_final(model_.publish_status)) return;  // A finished delivery keeps nothing else.
    RC_ASSERT(real.retry_count == model_.retry_count);
    RC_ASSERT(is_dead(real) == is_dead(model_));
    RC_ASSERT(wait_of(real) == wait_of(model_));
  }

 private:
  std::int64_t wait_of(const DeliveryState& state) {
    return (std::max(state.next_retry_time.value_or(now()), now()) - now()).count();
  }

  bool to_model(Command command, std::optional<Timestamp> next = {}) {
    return waybill::apply(model_, {command, now(), "relay", model_.version, Duration{0}, next, "no"});
  }

  void attempt(Command command) {
    constexpr Duration kPutOff = 90s;
    const Outcome outcome = command == Command::succeed  ? Outcome::delivered()
                            : command == Command::fail   ? Outcome::retry("no")
                            : command == Command::reject ? Outcome::rejected("no")
                                                         : Outcome{Outcome::Kind::not_attempted, "later", kPutOff};
    subscribers["one"] = {.answer = [outcome](const Event&) { return outcome; }};
    drain();
    RC_ASSERT(subscribers["one"].offered.size() == (to_model(Command::claim) ? 1U : 0U));
    to_model(command, now() + (command == Command::release ? kPutOff : (model_.retry_count + 1) * 1min));
    // The one difference: a delivery that has failed stays so when it is put off, whereas an event becomes pending.
    if (model_.publish_status == Status::pending && model_.retry_count > 0) model_.publish_status = Status::failed;
  }

  /// The relay that finds the expired lease goes on with the delivery, so an attempt follows.
  void crash() {
    relay.reset();
    wait(1min);
    RC_ASSERT((crash_with_a_batch() == 1) == to_model(Command::claim));
    wait(1min);
    to_model(Command::expire, now());
    attempt(Command::fail);
  }

  DeliveryState model_;
  int events_{0};
};

TEST_CASE_METHOD(BesideTheTable, "a delivery's status, attempts and due time follow the event state machine",
                 "[built-in]") {
  const auto commands = rc::gen::weightedElement<Command>({{6, Command::fail},
                                                           {3, Command::requeue},
                                                           {3, Command::release},
                                                           {2, Command::reject},
                                                           {2, Command::expire},
                                                           {1, Command::succeed},
                                                           {1, Command::cancel}});
  const auto property = [&] {
    begin(*rc::gen::element(1, 2, 3, 4));
    for (const Command command : *rc::gen::container<std::vector<Command>>(8, commands)) {
      RC_LOG() << to_string(command) << '\n';
      play(command);
      compare();
      wait(*rc::gen::element(0, 59, 60, 600) * 1s);
    }
  };
  check_property("status, attempts and due time agree", property, 1, share_percent());
}

}  // namespace
}  // namespace waybill::test
