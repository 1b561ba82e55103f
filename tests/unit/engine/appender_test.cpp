#include "waybill/appender.hpp"

#include <atomic>
#include <latch>
#include <random>
#include <set>
#include <stdexcept>
#include <thread>

#include "engine/engine_fixture.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

/// Counts transactions; the first one waits until it is let go.
class GatedRepository final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  std::latch entered{1};
  std::latch go{1};
  std::atomic<int> transactions{0};
  bool full{false};

  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    if (++transactions == 1) {
      entered.count_down();
      go.wait();
    }
    if (full) throw StorageError(ErrorCode::full, "no room");
    return inner_->append(events);
  }
};

TEST_CASE_METHOD(Engine, "what comes while a transaction commits goes into the next one together") {
  auto owned = std::make_unique<GatedRepository>(make_memory_repository(database));
  GatedRepository& gate = *owned;
  Appender appender(std::move(owned));
  std::vector<std::future<AppendResult>> results;
  results.push_back(appender.submit(make_event("first")));
  gate.entered.wait();
  for (int number = 0; number < 20; ++number) results.push_back(appender.submit(make_event(std::to_string(number))));
  gate.go.count_down();
  for (auto& result : results) REQUIRE(result.get().status == AppendStatus::inserted);
  REQUIRE(gate.transactions == 2);
}

TEST_CASE_METHOD(Engine, "the queue is bounded by bytes, and an event larger than the bound still gets through") {
  auto owned = std::make_unique<GatedRepository>(make_memory_repository(database));
  GatedRepository& gate = *owned;
  Appender appender(std::move(owned), {.max_queue_bytes = 2500});
  const auto sized = [](int number, std::size_t bytes) {
    NewEvent event = make_event(std::to_string(number));
    event.event_payload = '"' + std::string(bytes, 'x') + '"';
    return event;
  };
  auto first = appender.submit(sized(100, 5000));
  gate.entered.wait();
  int taken = 0;
  while (taken < 10 && appender.try_submit({sized(taken, 1000)}, [](const auto&) {})) ++taken;
  gate.go.count_down();
  CHECK(taken == 3);
  CHECK(first.get().status == AppendStatus::inserted);
  CHECK(appender.append(sized(101, 5000)).status == AppendStatus::inserted);
}

TEST_CASE_METHOD(Engine, "each caller gets the answer for its own event") {
  Appender appender(make_memory_repository(database));
  REQUIRE(appender.append(make_event("a")).status == AppendStatus::inserted);
  REQUIRE(appender.append(make_event("a")).status == AppendStatus::duplicate);
  NewEvent other = make_event("a");
  other.event_payload = "[1]";
  REQUIRE_THROWS_AS(appender.append(other), EventConflict);
  REQUIRE_THROWS_WITH(appender.submit(other).get(), Catch::Contains("'a'") && Catch::Contains("event_payload"));
}

TEST_CASE_METHOD(Engine, "an event that breaks a limit does not touch the others of its group") {
  Appender appender(make_memory_repository(database));
  NewEvent bad = make_event("bad");
  bad.event_payload = "{";
  auto good = appender.submit(make_event("good"));
  REQUIRE_THROWS_AS(appender.append(bad), InvalidEvent);
  REQUIRE(good.get().status == AppendStatus::inserted);
}

TEST_CASE_METHOD(Engine, "a failed transaction is told to everyone in it") {
  auto owned = std::make_unique<GatedRepository>(make_memory_repository(database));
  GatedRepository& gate = *owned;
  gate.full = true;
  gate.go.count_down();
  Appender appender(std::move(owned));
  auto first = appender.submit(make_event("a"));
  auto second = appender.submit(make_event("b"));
  REQUIRE_THROWS_AS(first.get(), StorageError);
  REQUIRE_THROWS_AS(second.get(), StorageError);
  REQUIRE(store->stats({}).of(Status::pending) == 0);
}

class BuggyRepository final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    if (++calls_ == 1) throw std::length_error("a fault of the store's own");
    return inner_->append(events);
  }

 private:
  int calls_{0};
};

TEST_CASE_METHOD(Engine, "a fault that is no StorageError is told, too, and the appender lives on") {
  Appender appender(std::make_unique<BuggyRepository>(make_memory_repository(database)));
  REQUIRE_THROWS_AS(appender.append(make_event("a")), std::length_error);
  REQUIRE(appender.append(make_event("b")).status == AppendStatus::inserted);
}

/// Refuses a group that holds `bad` as a whole; one without it finds the disk full.
class FullRepository final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    const auto is_bad = [](const NewEvent& event) { return event.event_no == "bad"; };
    if (std::any_of(events.begin(), events.end(), is_bad)) throw StorageError(ErrorCode::invalid, "a bad one");
    throw StorageError(ErrorCode::full, "no room");
  }
};

/// What the appender calls back with.
std::future<std::vector<AppendAnswer>> submit_together(Appender& appender, std::vector<NewEvent> events) {
  const auto answers = std::make_shared<std::promise<std::vector<AppendAnswer>>>();
  const auto keep = [answers](std::vector<AppendAnswer> given) { answers->set_value(std::move(given)); };
  REQUIRE(appender.try_submit(std::move(events), keep));  // called twice, it would throw
  return answers->get_future();
}

AppendResult result_of(const AppendAnswer& answer) {
  if (const auto* error = std::get_if<std::exception_ptr>(&answer)) std::rethrow_exception(*error);
  return std::get<AppendResult>(answer);
}

TEST_CASE_METHOD(Engine, "no event of a group overtakes one in front of it for which there was no room") {
  Appender appender(std::make_unique<FullRepository>(make_memory_repository(database)));
  const std::vector<AppendAnswer> answers = submit_together(appender, {make_event("good"), make_event("bad")}).get();
  REQUIRE_THROWS_WITH(result_of(answers.at(0)), "no room");
  REQUIRE_THROWS_WITH(result_of(answers.at(1)), "no room");
}

std::vector<NewEvent> make_events(const std::string& prefix, int count) {
  std::vector<NewEvent> events;
  for (int number = 0; number < count; ++number) events.push_back(make_event(prefix + std::to_string(number)));
  return events;
}

TEST_CASE_METHOD(Engine, "who does not wait is called once everything has its answer, whatever it is") {
  const auto answered = [](Appender& appender, std::vector<NewEvent> events) {
    const std::size_t count = events.size();
    auto answers = submit_together(appender, std::move(events));
    return answers.wait_for(10ms) == std::future_status::ready && answers.get().size() == count;
  };
  NewEvent nameless = make_event("");
  Appender appender(make_memory_repository(database), AppenderOptions{2, 10000, Duration{0}, {}});
  REQUIRE(answered(appender, make_events("a", 25)));
  REQUIRE(answered(appender, {make_event("b"), nameless}));
  REQUIRE(answered(appender, {nameless}));
  REQUIRE(answered(appender, {}));
  Appender full(std::make_unique<FullRepository>(make_memory_repository(database)));
  REQUIRE(answered(full, {make_event("good"), make_event("bad")}));
}

TEST_CASE_METHOD(Engine, "the end of an appender writes what is queued") {
  auto owned = std::make_unique<GatedRepository>(make_memory_repository(database));
  owned->go.count_down();
  std::vector<std::future<AppendResult>> results;
  {
    Appender appender(std::move(owned), AppenderOptions{7, 10000, Duration{0}, {}});
    for (int number = 0; number < 100; ++number) results.push_back(appender.submit(make_event(std::to_string(number))));
  }
  for (auto& result : results) REQUIRE(result.get().status == AppendStatus::inserted);
  REQUIRE(store->stats({}).of(Status::pending) == 100);
}

TEST_CASE_METHOD(Engine, "many threads, a short queue and a linger lose nothing") {
  Appender appender(make_memory_repository(database), AppenderOptions{16, 4, 1ms, {}});
  std::vector<std::thread> producers;
  std::atomic<int> inserted{0};
  for (int producer = 0; producer < 8; ++producer)
    producers.emplace_back([&appender, &inserted, producer] {
      for (int number = 0; number < 50; ++number)
        if (appender.append(make_event(std::to_string(producer) + ":" + std::to_string(number))).status ==
            AppendStatus::inserted)
          ++inserted;
    });
  for (std::thread& producer : producers) producer.join();
  REQUIRE(inserted == 400);
  REQUIRE(store->stats({}).of(Status::pending) == 400);
}

TEST_CASE_METHOD(Engine, "events that stay together are one transaction, however many they are") {
  auto owned = std::make_unique<GatedRepository>(make_memory_repository(database));
  GatedRepository& gate = *owned;
  Appender appender(std::move(owned), AppenderOptions{10, 1000, Duration{0}, {}});
  auto first = appender.submit(make_event("first"));
  gate.entered.wait();
  auto alone = appender.submit(make_event("alone"));
  auto together = submit_together(appender, make_events("a", 25));
  auto others = submit_together(appender, make_events("b", 2));
  gate.go.count_down();
  for (const auto& answer : together.get()) REQUIRE(result_of(answer).status == AppendStatus::inserted);
  for (const auto& answer : others.get()) REQUIRE(result_of(answer).status == AppendStatus::inserted);
  REQUIRE(gate.transactions == 3);
}

TEST_CASE_METHOD(Engine, "a full queue is told, not waited for") {
  auto owned = std::make_unique<GatedRepository>(make_memory_repository(database));
  GatedRepository& gate = *owned;
  Appender appender(std::move(owned), AppenderOptions{10, 3, Duration{0}, {}});
  auto first = appender.submit(make_event("first"));
  gate.entered.wait();
  (void)submit_together(appender, make_events("a", 2));
  (void)submit_together(appender, make_events("b", 5));  // there was room for one
  REQUIRE_FALSE(appender.try_submit(make_events("c", 1), [](const auto&) { FAIL("nothing was taken"); }));
  gate.go.count_down();
}

/// Refuses an event by a rule of its own, as a server does that takes less nesting than waybill.
class PickyRepository final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    for (const NewEvent& event : events)
      if (event.event_no.starts_with("bad")) throw InvalidEvent("event_payload", "the server refused it");
    return inner_->append(events);
  }
};

TEST_CASE_METHOD(Engine, "an event that only the store refuses fails alone") {
  Appender appender(std::make_unique<PickyRepository>(make_memory_repository(database)));
  std::vector<NewEvent> events = make_events("good", 20);
  events[3].event_no = "bad3";
  events[17].event_no = "bad17";
  events[9].event_payload = "{";
  const std::vector<AppendAnswer> answers = submit_together(appender, std::move(events)).get();
  for (std::size_t at = 0; at < 20; ++at)
    if (at == 3 || at == 17 || at == 9)
      REQUIRE_THROWS_AS(result_of(answers[at]), InvalidEvent);
    else
      REQUIRE(result_of(answers[at]).status == AppendStatus::inserted);
  REQUIRE(store->stats({}).of(Status::pending) == 17);
}

TEST_CASE_METHOD(Engine,
                 "a group is stored as if event by event, with each refusal blocking the rest of its aggregate") {
  std::mt19937 chance(GENERATE(range(1U, 60U)));
  const bool blocks = chance() % 4 != 0;
  const auto plain = std::make_unique<PickyRepository>(make_memory_repository(make_memory_database()));
  Appender appender(std::make_unique<PickyRepository>(make_memory_repository(database)), {.refusal_blocks = blocks});
  for (int group = 0; group < 4; ++group) {
    std::vector<NewEvent> events;
    for (std::size_t left = chance() % 25; left-- > 0;) {
      const auto number = chance() % 60;
      events.push_back(make_event((chance() % 25 == 0 ? "bad" : "e") + std::to_string(number),
                                  chance() % 4 == 0 ? "other" : "orders", std::to_string(number % 5)));
      if (chance() % 25 == 0) events.back().event_payload = "{";
    }
    const std::vector<AppendAnswer> answers = submit_together(appender, events).get();
    std::set<std::string> blocked;
    for (std::size_t at = 0; at < events.size(); ++at) {
      CAPTURE(group, at);
      const NewEvent& event = events[at];
      if (blocked.contains(event.aggregate_id) || event.event_no.starts_with("bad") || event.event_payload == "{") {
        REQUIRE_THROWS_AS(result_of(answers[at]), InvalidEvent);
      } else {
        const AppendStatus status = plain->append({&event, 1}).front().status;
        REQUIRE(result_of(answers[at]).status == status);
        if (status != AppendStatus::conflict) continue;
      }
      if (blocks) blocked.insert(event.aggregate_id);
    }
    REQUIRE(store->stats({}).of(Status::pending) == plain->stats({}).of(Status::pending));
  }
}

}  // namespace
}  // namespace waybill::test
