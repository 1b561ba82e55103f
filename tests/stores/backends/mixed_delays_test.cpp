// Delayed events whose times are in another order than their ids. tests/command/views/backlog_test.py tries the
// servers.

#include <map>

#include "backends/sqlite_fixture.hpp"
#include "core/internal/write_once_table.hpp"
#include "waybill/backends/memory.hpp"

namespace waybill::test {
namespace {

TEST_CASE("mixed delays: claims keep each aggregate in order, and pass only a scheduled event") {
  StoreFile file;
  const auto store = GENERATE(false, true) ? file.create() : make_memory_repository();
  std::vector<NewEvent> events;
  for (int n = 0; n < 3000; ++n) {
    events.push_back(make_event(std::to_string(n)));
    events.back().aggregate_id = std::to_string(n % 2);
    events.back().next_retry_time = store->now() - 1s * (n * 7919 % 3001);
  }
  events[2000].next_retry_time.reset();
  events[2001].next_retry_time = store->now() + 1h;
  events[2501].create_time = events[2501].next_retry_time = store->now() + 1h;  // Its writer's clock is fast.
  (void)store->append(events);
  const ClaimRestriction timed{.scope = ClaimRestriction::Scope::timed};
  ClaimRequest request = ordered_request();
  request.restriction = &timed;
  std::map<std::string, int> next{{"0", 0}, {"1", 1}};
  for (int claims = 0; claims < 40; ++claims) {
    std::vector<Settlement> settlements;
    for (const Event& event : store->claim(request).events) {
      REQUIRE(event.event_no == std::to_string(next[event.aggregate_id]));
      next[event.aggregate_id] += event.event_no == "1999" ? 4 : 2;
      settlements.push_back(settlement_of(event, Command::succeed));
    }
    (void)store->settle(settlements);
  }
  CHECK(next["0"] == 2000);
  CHECK(next["1"] == 2501);
}

}  // namespace
}  // namespace waybill::test
