// How much memory the connections to one file take for their pages.

#include <sqlite3.h>

#include "backends/sqlite_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE("a connection's page cache stays small while another connection writes, and grows afterwards") {
  constexpr sqlite3_int64 kBetweenTheSizes = 10 << 20;
  const StoreFile file;
  const std::unique_ptr<IEventRepository> one = file.create();
  const std::unique_ptr<IEventRepository> other = file.open();
  int appended = 0;
  const auto append_batch = [&](IEventRepository& store, int count) {
    std::vector<NewEvent> events = make_events("batch" + std::to_string(++appended) + "-", count);
    for (NewEvent& event : events) event.event_payload = '"' + std::string(100000, 'x') + '"';
    REQUIRE(store.append(events).size() == events.size());
  };
  const sqlite3_int64 before = sqlite3_memory_used();

  append_batch(*other, 1);
  append_batch(*one, 150);
  CHECK(sqlite3_memory_used() - before < kBetweenTheSizes);

  for (int alone = 0; alone < 16; ++alone) append_batch(*one, 1);
  append_batch(*one, 150);
  CHECK(sqlite3_memory_used() - before > kBetweenTheSizes);
}

}  // namespace
}  // namespace waybill::test
