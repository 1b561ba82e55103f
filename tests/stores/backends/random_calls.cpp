#include "backends/random_calls.hpp"

#include <array>

#include "backends/sqlite_fixture.hpp"

namespace waybill::test {

RandomCalls::Call RandomCalls::next() {
  struct Kind {
    const char* name;
    int weight;
    Run (RandomCalls::*make)();
  };
  static constexpr std::array kinds{
      Kind{"append", 4, &RandomCalls::append},   Kind{"claim", 2, &RandomCalls::claim},
      Kind{"settle", 2, &RandomCalls::settle},   Kind{"exchange", 2, &RandomCalls::exchange},
      Kind{"extend", 1, &RandomCalls::extend},   Kind{"recover", 1, &RandomCalls::recover},
      Kind{"by hand", 1, &RandomCalls::by_hand}, Kind{"archive", 1, &RandomCalls::archive},
      Kind{"purge", 1, &RandomCalls::purge},     Kind{"rollup", 1, &RandomCalls::rollup}};
  constexpr int kAll = 16;
  clock_.advance(Duration{chance_.between(1, 20'000'000)});
  int place = chance_.between(1, kAll);
  const Kind* kind = kinds.data();
  while ((place -= kind->weight) > 0) ++kind;
  return {kind->name, (this->*kind->make)()};
}

NewEvent RandomCalls::any_event() {
  const int number = chance_.percent(10) ? chance_.between(0, appended_) : ++appended_;  // now and then one again
  NewEvent event = make_event("E" + std::to_string(number), "A" + std::to_string(number % 7));
  const int size = chance_.percent(10) ? 9000 : 100;  // more than a page, now and then
  event.event_payload = "\"" + std::string(static_cast<std::size_t>(size + number % 100), 'x') + "\"";
  event.max_retry_count = 2;
  return event;
}

RandomCalls::Run RandomCalls::append() {
  std::vector<NewEvent> events;
  for (int i = chance_.between(1, 5); i > 0; --i) events.push_back(any_event());
  return [events](IEventRepository& store) { (void)store.append(events); };
}

ClaimRequest RandomCalls::any_claim() {
  ClaimRequest request = claim_request(static_cast<std::size_t>(chance_.between(3, 8)));  // smaller ones take turns
  if (chance_.percent(30)) request.ordering = Ordering::aggregate;
  return request;
}

RandomCalls::Run RandomCalls::claim() {
  return [this, request = any_claim()](IEventRepository& store) { held_ = store.claim(request).events; };
}

std::vector<Settlement> RandomCalls::any_settlements() {
  std::vector<Settlement> settlements;
  for (const Event& event : held_) {
    static constexpr std::array commands{Command::succeed, Command::succeed, Command::succeed,
                                         Command::fail,    Command::reject,  Command::release};
    settlements.push_back(settlement_of(event, commands[static_cast<std::size_t>(chance_.between(0, 5))]));
    Settlement& settlement = settlements.back();
    if (settlement.command == Command::fail) settlement.next_retry_time = clock_.now() + 5s;
  }
  return settlements;
}

RandomCalls::Run RandomCalls::settle() {
  return [settlements = any_settlements()](IEventRepository& store) { (void)store.settle(settlements); };
}

RandomCalls::Run RandomCalls::exchange() {
  return [this, settlements = any_settlements(), request = any_claim()](IEventRepository& store) {
    held_ = store.exchange(settlements, request).claimed.events;
  };
}

RandomCalls::Run RandomCalls::extend() {
  std::vector<Token> tokens;
  for (const Event& event : held_) tokens.push_back(token_of(event));
  return [tokens](IEventRepository& store) { (void)store.extend(tokens, 1min); };
}

RandomCalls::Run RandomCalls::recover() {
  return [](IEventRepository& store) {
    std::vector<Settlement> settlements;
    for (const ExpiredLease& lease : store.expired(10))
      settlements.push_back({lease.token, Command::expire, store.now() + 1s, "lease expired", false});
    (void)store.settle(settlements);
  };
}

RandomCalls::Run RandomCalls::by_hand() {
  EventFilter filter;
  filter.aggregate_id = "A" + std::to_string(chance_.between(0, 6));
  if (chance_.percent(50)) return [filter](IEventRepository& store) { (void)store.requeue(filter, 5); };
  return [filter](IEventRepository& store) { (void)store.cancel(filter, "not wanted", 5); };
}

RandomCalls::Run RandomCalls::archive() {
  return [](IEventRepository& store) { (void)store.archive(store.now(), 10); };
}

RandomCalls::Run RandomCalls::purge() {
  return [](IEventRepository& store) { (void)store.purge(store.now() - 1min, 10); };
}

RandomCalls::Run RandomCalls::rollup() {
  return [](IEventRepository& store) { (void)store.rollup(10); };
}

}  // namespace waybill::test
