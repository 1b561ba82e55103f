// The clock of the relay's machine is set, by hand or by NTP: leases and retries follow the server's.

#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <ctime>

#include "mysql/mysql_fixture.hpp"

namespace {

std::atomic<std::int64_t> steps{0};  // s

}  // namespace

/// In place of the C library's, for this whole program: std::chrono::system_clock asks it, too.
extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
  const long result = ::syscall(SYS_clock_gettime, clock, time);
  if (clock == CLOCK_REALTIME) time->tv_sec += steps;
  return static_cast<int>(result);
}

namespace waybill::test {
namespace {

TEST_CASE_METHOD(OnSharedServers, "a step of the client's clock ends no lease, and brings no retry forward",
                 "[session]") {
  const std::int64_t day = GENERATE(86400, -86400);
  CAPTURE(day);
  const auto store = open();
  const Event failed = claimed(*store, "failed");
  Settlement again = settlement_of(failed, Command::fail);
  again.next_retry_time = store->now() + 1h;
  REQUIRE(settle(*store, again) == SettleStatus::applied);
  const Event held = claimed(*store, "held");
  const auto begun = std::chrono::steady_clock::now();
  const Timestamp before = store->now();
  const Timestamp client = SystemClock{}.now();

  steps = day;
  const bool stepped = std::chrono::abs(SystemClock{}.now() - client) > 23h;
  const auto other = open();
  const std::vector<Duration> passed{store->now() - before, other->now() - before};
  const bool none_expired = store->expired(10).empty() && other->expired(10).empty();
  const Numbers brought = numbers_of(other->claim(claim_request(10, "relay-b")).events);
  const SettleStatus extended = store->extend(std::vector<Token>{token_of(held)}, 1min).front();
  const SettleStatus settled = succeed(*store, held);
  steps = 0;

  CHECK(stepped);
  const auto elapsed = std::chrono::steady_clock::now() - begun;
  for (const Duration& one : passed) CHECK(std::chrono::abs(one) < elapsed + 10s);
  CHECK(none_expired);
  CHECK(brought == Numbers{});
  CHECK(extended == SettleStatus::applied);
  CHECK(settled == SettleStatus::applied);
}

TEST_CASE_METHOD(OnSharedServers, "a writer's time zone is not taken for a step of the clock", "[session]") {
  const auto store = open();
  for (const Command command : {Command::fail, Command::release}) {
    Settlement later = settlement_of(claimed(*store, std::string(to_string(command))), command);
    later.next_retry_time = store->now() + 24h;
    REQUIRE(settle(*store, later) == SettleStatus::applied);
  }
  (void)claimed(*store, "held");
  PlainClient program(database.options());
  for (const std::string zone : {"+01:00", "+13:00", "-08:00"}) {
    CAPTURE(zone);
    program.run("SET time_zone = '" + zone + "'");
    program.run("UPDATE biz_outbox_event SET remark = '" + zone + "'");
    const std::vector<Event> before = store->query({}, {});
    CHECK(store->waits_ahead() == 0);
    (void)store->expired(10);
    CHECK(store->query({}, {}) == before);
  }
}

TEST_CASE_METHOD(OnSharedServers, "a wait from the future is found in a row that was changed since", "[session]") {
  const auto store = open();
  Settlement later = settlement_of(claimed(*store, "failed"), Command::fail);
  later.next_retry_time = store->now() + 1h;
  REQUIRE(settle(*store, later) == SettleStatus::applied);
  (void)claimed(*store, "held");
  database.run(
      "UPDATE biz_outbox_event SET last_publish_time = last_publish_time + INTERVAL 3650 DAY, "
      "lock_until = lock_until + INTERVAL 3650 DAY, next_retry_time = next_retry_time + INTERVAL 3650 DAY");
  CHECK(store->expired(10).empty());
  const Event held = store->find("held").value();
  CHECK(held.lock_until == held.update_time + 30s);
  CHECK(std::chrono::abs(store->find("failed").value().next_retry_time.value() - store->now() - 1h) < 5min);
}

}  // namespace
}  // namespace waybill::test
