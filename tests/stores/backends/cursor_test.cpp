// The cursor over new events, on rows that are only counted.

#include "../../../backends/src/sql/claim/new_event_cursor.hpp"
#include "support/catch.hpp"
#include "support/manual_clock.hpp"

namespace waybill::test {

TEST_CASE("the new-event cursor restarts from the first row after a minute even if all rows are blocked") {
  using backends::NewEventCursor;
  using namespace std::chrono_literals;
  struct AllBlocked final : NewEventCursor::RowScanner {
    NewEventCursor::Walk walk(std::int64_t after, std::int64_t /*until*/, std::size_t /*most*/) override {
      walks_from_the_front += after == 0 ? 1 : 0;
      return {.walked = NewEventCursor::kQuantum, .last_id = after + 1000};
    }
    std::size_t follow(std::span<const std::int64_t> /*hints*/, std::int64_t /*until*/, std::size_t /*most*/) override {
      return 0;
    }
    int walks_from_the_front{0};
  } rows;
  NewEventCursor cursor;
  Timestamp now = kNow;
  for (; rows.walks_from_the_front < 2 && now < kNow + 2min; now += 25ms) REQUIRE(cursor.take(rows, now, 100));
  CHECK(now - kNow == 60s + 25ms);
}

}  // namespace waybill::test
