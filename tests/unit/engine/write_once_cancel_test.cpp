// A cancel of events that a relay has taken without a claim is honoured, or says that it came too late.

#include "engine/subscription_fixture.hpp"
#include "engine/write_once_fixture.hpp"
#include "waybill/admin.hpp"

namespace waybill::test {
namespace {

class WriteOnceCancel : public WithoutClaims {
 protected:
  bool is_late(const std::string& number) { return is_cancelled_too_late(*store, get(number)); }
};

std::vector<std::string> refused_numbers(const ChangeResult& result) {
  std::vector<std::string> numbers;
  for (const auto& [number, why] : result.refused) numbers.push_back(why.starts_with("too late") ? number : why);
  return numbers;
}

TEST_CASE_METHOD(WriteOnceCancel,
                 "write-once: the store knows which events were cancelled after their delivery had begun") {
  start_busy();
  append({"delivered", "failed", "hanging", "waiting"});
  const std::vector<Event> taken = take(up_to(4));
  for (const Event& event : taken) cancel(event.event_no);
  (void)worker->settle(std::vector{outcome(taken.at(0), Command::succeed), failure(taken.at(1))});
  CHECK(is_late("delivered"));
  CHECK(is_late("failed"));
  clock->advance(2s);
  const bool is_released_first = GENERATE(true, false);
  if (!is_released_first) worker->claim_slow_events();
  CHECK(settle(outcome(taken.at(3), Command::release)) == SettleStatus::applied);
  worker->claim_slow_events();
  CHECK(is_late("delivered"));
  CHECK(is_late("hanging"));
  CHECK_FALSE(is_late("waiting"));
  clock->advance(10s);
  (void)settle(outcome(taken.at(2), Command::release));
  CHECK(is_late("hanging"));
}

TEST_CASE_METHOD(
    WriteOnceCancel,
    "write-once: a cancelled event that reuses a delivered event's id is not marked as cancelled too late") {
  start_busy();
  append({"new"});
  meddling.edit_rows = [](UnclaimedEvents& read) { read.events.at(0).event_no = "old"; };
  const Event old = take().at(0);
  cancel("new");
  (void)settle(outcome(old, Command::succeed));
  CHECK_FALSE(is_late("new"));
}

TEST_CASE_METHOD(WriteOnceCancel, "cancel reports events that a write-once relay is already delivering as too late") {
  start_busy();
  append({"delivered", "hanging", "waiting", "unread"});
  const std::vector<Event> taken = take(up_to(3));
  ChangeRequest request;
  if (GENERATE(false, true)) request.numbers = {"delivered", "hanging", "waiting", "unread"};
  request.progress = [&](std::size_t changed) {
    if (changed < 4) return;
    clock->advance(2s);
    (void)settle(outcome(taken.at(2), Command::release));
    worker->claim_slow_events();
    (void)settle(outcome(taken.at(0), Command::succeed));
  };
  const ChangeResult result = cancel_events(*store, request);
  CHECK(result.changed == 2);
  CHECK(refused_numbers(result) == Names{"delivered", "hanging"});
}

TEST_CASE_METHOD(WriteOnceCancel, "cancel does not wait for a write-once relay that can't have read the events") {
  if (GENERATE(false, true)) {
    start_busy();
    append_delayed("e", 1h);
  } else {
    append({"e"});
  }
  // After a wait, the list of late cancels would be read.
  const ChangeRequest request{.progress = [&](std::size_t) {
    store->set_note("late cancels", std::to_string(get("e").id) + ':' + std::to_string(fingerprint_of_number("e")));
  }};
  const ChangeResult result = cancel_events(*store, request);
  CHECK(result.changed == 1);
  CHECK(result.refused.empty());
}

TEST_CASE_METHOD(Subscribing, "cancel reports a subscription delivery that is already in flight as too late") {
  subscribe({.name = "a"});
  append({"taken"});
  ChangeRequest request;
  const bool is_delivery = GENERATE(true, false);
  if (is_delivery) request.search.subscription = "a";
  if (GENERATE(false, true)) request.numbers = {"taken", "later"};
  ChangeResult result;
  destination->answer = [&](std::span<const Event> events) {
    append({"later"});
    result = cancel_events(*store, request);
    return std::vector(events.size(), Outcome::delivered());
  };
  drain();
  CHECK(destination->delivered == Names{"taken"});
  CHECK(result.changed == 1);
  CHECK(refused_numbers(result) == Names{"taken"});
  CHECK(delivery_of("taken").state == State::cancelled);
  CHECK((delivery_of("taken").reason.find("too late") != std::string::npos) == is_delivery);
  CHECK(is_cancelled_too_late(*store, get("taken")) == !is_delivery);
}

}  // namespace
}  // namespace waybill::test
