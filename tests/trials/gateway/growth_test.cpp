// The application writes, the link is down, and the disk is small. 100,000 events with WAYBILL_TEST_PERCENT=100.

#include <filesystem>

#include "gateway/gateway.hpp"
#include "support/catch.hpp"
#include "support/patience.hpp"
#include "support/rounds.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/backends/sqlite.hpp"
#include "waybill/new_event.hpp"

namespace waybill::test {
namespace {

constexpr std::uintmax_t kMiB = 1 << 20;

class Growth {
 public:
  explicit Growth(const GatewayOptions& options) : gateway(options) {
    gateway.is_link_down = true;
    gateway.database().exec("CREATE TABLE state (id INTEGER PRIMARY KEY, value)");
  }

  void insert(bool with_event = true) {
    gateway.database().exec("BEGIN IMMEDIATE; REPLACE INTO state VALUES (1, random());" +
                            std::string(with_event ? R"(
      INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, publish_channel,
                                    event_payload)
      VALUES (hex(randomblob(8)), 'SENSOR', '7', 'MEASURED', 'gateway', 'MQ', json_quote(hex(zeroblob(150))));)"
                                                   : "") +
                            "COMMIT");
    largest_wal = std::max(largest_wal, wal());
    largest = std::max(largest, wal() + std::filesystem::file_size(gateway.path()));
  }
  [[nodiscard]] std::uintmax_t wal() const { return std::filesystem::file_size(gateway.path() + "-wal"); }
  [[nodiscard]] std::uintmax_t used() {
    return gateway.database()
        .execAndGet(
            "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, "
            "pragma_page_size")
        .getUInt();
  }
  [[nodiscard]] Stats stats() const { return open_store(gateway.url()).connect()->stats({}); }

  Gateway gateway;
  std::uintmax_t largest_wal{0};
  std::uintmax_t largest{0};
};

TEST_CASE("an application's configured connection keeps the WAL below 5 MiB without any relay") {
  Growth growth({.query = GENERATE("profile=standard", "profile=device")});
  for (int i = 0; i < 5000; ++i) growth.insert();
  CHECK(growth.largest_wal > 3 * kMiB);
  CHECK(growth.largest_wal < 5 * kMiB);
}

TEST_CASE("an idle relay checkpoints the WAL for an application that has checkpoints turned off") {
  Growth growth({.query = "checkpoint_pages=100", .relay_runs_always = true});
  growth.gateway.database().exec("PRAGMA wal_autocheckpoint = 0");
  const bool with_events = GENERATE(false, true);
  for (int i = 0; i < 2000; ++i) {
    growth.insert(with_events);
    // On a busy machine the relay's thread may be late, so the program waits for it.
    REQUIRE(eventually([&] { return growth.wal() < 2 * kMiB; }));
  }
}

TEST_CASE("plain INSERTs stay within twice max_bytes while the link is down", "[slow]") {
  const bool runs_always = GENERATE(true, false);
  const std::string profile = GENERATE("standard", "device");
  Growth growth({.query = "max_bytes=8MiB&on_full=drop_oldest&profile=" + profile,
                 .relay_runs_always = runs_always,
                 .disk_size = "24m"});
  const int events = std::max(test_rounds(100'000), 30'000);
  for (int i = 1; i <= events; ++i) {
    growth.insert();
    if (i % 2000 == 0) growth.gateway.run_timer();
    if (i % 100 == 0 && runs_always)
      REQUIRE(eventually([&] { return growth.used() < 7 * kMiB && growth.wal() < 5 * kMiB; }));
  }
  CHECK(growth.largest_wal < 8 * kMiB);
  CHECK(growth.largest < 16 * kMiB);
  const Stats stats = growth.stats();
  CHECK(stats.of(Status::pending) > 5000);
  CHECK(stats.of(Status::pending) + stats.of(Status::in_progress) + stats.dropped ==
        static_cast<std::uint64_t>(events));
  CHECK_THAT(growth.gateway.take_log(), Catch::Matchers::Contains("the file has reached max_bytes"));
}

TEST_CASE("events still get space when the application's own tables exceed max_bytes", "[slow]") {
  const std::string on_full = GENERATE("reject", "drop_oldest");
  Growth growth({.query = "max_bytes=2MiB&on_full=" + on_full});
  for (int i = 0; i < 100; ++i) growth.insert();
  growth.gateway.database().exec("INSERT INTO state VALUES (2, zeroblob(5000000))");
  growth.gateway.run_timer();
  const NewEvent event = new_event({"SENSOR", "7"}, "MEASURED", "{}");
  CHECK(open_store(growth.gateway.url()).connect()->append({&event, 1}).at(0).status == AppendStatus::inserted);
  CHECK(growth.stats().dropped == 0);
  for (int i = 0; i < 4000; ++i) growth.insert();
  growth.gateway.run_timer();
  CHECK((growth.stats().dropped > 0) == (on_full == "drop_oldest"));
  CHECK(growth.stats().of(Status::pending) > 500);
}

}  // namespace
}  // namespace waybill::test
