// A subscription's history, which packs attempts into lines and pages, against a plain list for each event.

#include "features/subscriptions/history.hpp"

#include <map>

#include "models/trial.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {
namespace {

using AttemptsByEvent = std::map<Id, std::vector<DeliveryAttempt>>;

void record_random_batch(Dice& dice, MemoryStore& memory, std::int64_t version, AttemptsByEvent& plain) {
  using Result = DeliveryAttempt::Result;
  const std::vector<std::pair<Outcome, std::optional<Result>>> answers{
      {Outcome::delivered(), Result::delivered},
      {Outcome::retry("HTTP 500: a|b 1 2"), Result::failed},
      {Outcome::retry("HTTP 502"), Result::failed},
      {Outcome::rejected("HTTP 502"), Result::rejected},
      {Outcome::unavailable(std::string(200, 'x')), Result::unavailable},
      {Outcome::not_attempted("behind"), std::nullopt}};
  const std::vector<Event> events = dice.some_of(all_events(*memory.store), dice.one_of({30, 95}));
  // The clock may go back, and the lease's version still orders the attempts.
  const Timestamp time = kNow + 1min * dice.between(0, 9);
  const Duration took = dice.between(0s, 9s);
  const bool is_expired = dice.percent(15);
  const auto& usual = dice.pick(answers);
  std::vector<Outcome> outcomes;
  for (const Event& event : events) {
    const auto& [outcome, result] = dice.percent(85) ? usual : dice.pick(answers);
    outcomes.push_back(outcome);
    if (is_expired)
      plain[event.id].push_back({"a", time, took, Result::lease_expired, ""});
    else if (result)
      plain[event.id].push_back({"a", time, took, *result, outcome.reason});
  }
  subscribed::BatchHistory batch;
  is_expired ? batch.add_expired({version, time, took}, events) : batch.add({version, time, took}, events, outcomes);
  subscribed::Catalog catalog;
  subscribed::write_txn(*memory.store, catalog, [&](subscribed::Transaction& txn) { batch.record(txn, 1); });
}

void require_history(Dice& dice, MemoryStore& memory, AttemptsByEvent& plain) {
  std::map<Id, Timestamp> delivered;
  std::size_t count = 0;
  for (const auto& [id, attempts] : plain)
    for (const DeliveryAttempt& attempt : attempts) {
      ++count;
      if (attempt.result == DeliveryAttempt::Result::delivered) delivered[id] = std::max(delivered[id], attempt.time);
    }
  REQUIRE(subscribed::delivery_times(*memory.store, "a") == delivered);
  for (const auto& [attempt, first] : subscribed::attempts_in_history(*memory.store, "a")) count -= attempt.events;
  REQUIRE(count == 0);
  for (int events = 0; events < 8; ++events) {
    const Event event = memory.row(dice.between(1, memory.appended));
    std::vector<DeliveryAttempt> newest = plain[event.id];
    if (newest.size() > 50) newest.erase(newest.begin(), newest.end() - 50);
    REQUIRE(Subscriptions(*memory.store).history_of(event) == newest);
  }
}

}  // namespace

TEST_CASE("the history has each event's own attempts in their order, until they are forgotten") {
  for_each_seed(100, [](Dice& dice) {
    MemoryStore memory;
    Subscriptions subscriptions(*memory.store);
    REQUIRE(subscriptions.add(subscription_named("a")));
    const bool is_wide = dice.percent(25);  // A batch then takes several lines.
    memory.append(dice, is_wide ? 400 : 6);
    subscriptions.update();
    AttemptsByEvent plain;
    std::int64_t version = 0;
    for (int purges = 0; purges < 4; ++purges) {
      for (int left = purges % 2 == 1 ? 0 : is_wide ? 3 : dice.one_of({2, 20, 120}); left > 0; --left)
        record_random_batch(dice, memory, ++version, plain);
      require_history(dice, memory, plain);
      const Timestamp before = kNow + 1min * dice.between(0, 10);
      subscriptions.forget_history(before);
      for (auto& [id, attempts] : plain)
        std::erase_if(attempts, [&](const DeliveryAttempt& attempt) { return attempt.time < before; });
      require_history(dice, memory, plain);
    }
  });
}

TEST_CASE("an attempt has an HTTP status only if its answer begins with one") {
  const auto status_of = [](const char* answer) { return DeliveryAttempt{.answer = answer}.http_status(); };
  CHECK(status_of("HTTP 503: busy") == 503);
  for (const char* answer : {"", "exit 127", "HTTP 42", "HTTP 5030", "HTTP -12"}) CHECK_FALSE(status_of(answer));
}

TEST_CASE("a damaged line of the history is passed over, and the lines around it stay") {
  for_each_seed(25, [](Dice& dice) {
    MemoryStore memory;
    Subscriptions subscriptions(*memory.store);
    REQUIRE(subscriptions.add(subscription_named("a")));
    memory.append(dice, 6);
    subscriptions.update();
    AttemptsByEvent plain;
    for (int version = 1; version < 4; ++version) record_random_batch(dice, memory, version, plain);
    subscribed::Catalog catalog;
    subscribed::write_txn(*memory.store, catalog, [&](subscribed::Transaction& txn) {
      std::string& lines = txn.edit_progress(1).history[dice.below(2)].unpaged_lines;
      for (const char* damaged : {"", "9 9", "9 9 9 0", "9  9 0 1Ab|", "9 9 9 0 1Ab", "9 9 9 -1 1Ab|", "9 9 9 5 1Ab|"})
        lines.insert(dice.percent(50) ? 0 : lines.size(), std::string(damaged) + '\n');
    });
    require_history(dice, memory, plain);
  });
}

}  // namespace waybill::test
