// Which leases and retry times start again after the clock was set back, and with what length.

#include "core/internal/wait.hpp"

#include "relay_service/watched_store.hpp"

namespace waybill::test {

TEST_CASE("after the clock is set back, leases and retries keep their length, and schedules keep their time") {
  struct Case {
    const char* name;
    Wait wait;
    std::optional<Duration> length;
  };
  const Timestamp then = kNow + 1h;
  const Case cases[] = {
      {"a lease", {Status::in_progress, then + 30s, then, then}, 30s},
      {"a lease that was extended", {Status::in_progress, then + 40s, then + 10s, then}, 30s},
      {"a lease whose row has no time of change", {Status::in_progress, then + 30s, {}, then}, 30s},
      {"a lease that was extended by the new clock", {Status::in_progress, kNow + 30s, kNow, kNow + 5s}, {}},
      {"a retry", {Status::failed, then + 1min, then, then - 1s, true}, 1min},
      {"a retry that was timed by the new clock", {Status::failed, kNow + 1min, kNow, then, true}, {}},
      {"a retry that is due", {Status::failed, kNow, then, then, true}, {}},
      {"a retry under a right clock", {Status::failed, then, kNow, kNow, true}, {}},
      {"a producer's schedule", {Status::pending, then + 1min, then, {}}, {}},
  };
  for (const Case& one : cases) {
    CAPTURE(one.name);
    CHECK(length_if_ahead(one.wait, kNow) == one.length);
  }
}

TEST_CASE("a clock change does not reschedule an event that is cancelled, dead or has no due time") {
  Event event;
  event.publish_status = Status::failed;
  event.update_time = kNow + 1h;
  event.last_publish_time = kNow + 1h;
  event.next_retry_time = kNow + 61min;
  REQUIRE(length_if_ahead(event, kNow) == Duration{1min});
  SECTION("cancelled") { event.publish_status = Status::cancelled; }
  SECTION("dead") { event.retry_count = event.max_retry_count; }
  SECTION("due at once") {
    event.publish_status = Status::pending;
    event.next_retry_time.reset();
  }
  CHECK_FALSE(length_if_ahead(event, kNow).has_value());
}

TEST_CASE("a future update_time counts as local time only within a zone's offset and without a lease") {
  const auto is_local = [](Status status, Duration ahead) {
    return may_be_local_time({status, kNow + 1min, kNow + ahead, kNow - 2h, true}, kNow);
  };
  CHECK(is_local(Status::failed, 8h));
  CHECK_FALSE(is_local(Status::failed, 0h));
  CHECK_FALSE(is_local(Status::failed, 15h));
  CHECK_FALSE(is_local(Status::in_progress, 8h));
}

}  // namespace waybill::test
