#include "metrics/store_figures.hpp"

#include <atomic>
#include <latch>

#include "support/catch.hpp"
#include "support/forwarding_services.hpp"
#include "support/process.hpp"
#include "support/store_calls.hpp"
#include "support/temp_dir.hpp"
#include "waybill/backends/memory.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

using server::MetricsPage;
using server::StoreFigures;

std::string page_of(const StoreFigures& figures) {
  MetricsPage page;
  figures.write(page);
  return page.text();
}

TEST_CASE("counting rests a hundred times as long as it took, but not long after a count that was only delayed") {
  using std::chrono::milliseconds;
  using std::chrono::seconds;
  CHECK(server::pause_after_count(milliseconds{1}) == seconds{1});
  CHECK(server::pause_after_count(milliseconds{30}) == seconds{3});
  CHECK(server::pause_after_count(milliseconds{900}) == seconds{10});
  CHECK(server::pause_after_count(milliseconds{900}, 1'000'000) == seconds{90});
  CHECK(server::pause_after_count(milliseconds{30}, 1'000'000) == seconds{3});
  CHECK(server::pause_after_count(seconds{2}) == seconds{200});
}

TEST_CASE("figures come from the store, and the last ones stay while it is away") {
  const auto database = make_memory_database();
  std::atomic<bool> away{true};
  const auto open = [&]() -> std::unique_ptr<IEventRepository> {
    if (away) throw StorageError(ErrorCode::unavailable, "nobody answers");
    return make_memory_repository(database);
  };
  std::atomic<int> warnings{0};
  const StoreFigures figures{open, {}, [&](LogLevel, std::string_view) { ++warnings; }};
  REQUIRE(eventually([&] { return figures.problem() == "nobody answers"; }));
  REQUIRE(page_of(figures).find("waybill_store_up 0\n") != std::string::npos);
  REQUIRE(figures.latest() == nullptr);
  away = false;
  REQUIRE(eventually([&] { return figures.latest() != nullptr; }));
  const std::string page = page_of(figures);
  REQUIRE(page.find("waybill_store_up 1\n") != std::string::npos);
  REQUIRE(page.find("waybill_events{status=\"pending\"} 0\n") != std::string::npos);
  REQUIRE(page.find("waybill_store_file_bytes") == std::string::npos);
  REQUIRE(warnings == 1);
}

/// Counts when it may.
class SlowRepository final : public ForwardingServices {
 public:
  SlowRepository(std::unique_ptr<IEventRepository> inner, std::latch& may_count)
      : ForwardingServices(std::move(inner)), may_count_(may_count) {}
  EventCounts count_all() override {
    may_count_.wait();
    return ForwardingServices::count_all();
  }

 private:
  std::latch& may_count_;
};

TEST_CASE("the next server answers with the last figures before it has counted, and its minutes go on") {
  const auto database = make_memory_database();
  const auto store = make_memory_repository(database);
  (void)store->append(std::vector<NewEvent>{make_event("a"), make_event("b")});
  {
    const StoreFigures first{[&] { return make_memory_repository(database); }, {}, {}, StoreFigures::Memory::store};
    REQUIRE(eventually([&] { return store->note("figures").has_value(); }));
  }
  (void)store->append(std::vector<NewEvent>{make_event("c")});

  std::latch may_count{1};
  const auto open_slow = [&] { return std::make_unique<SlowRepository>(make_memory_repository(database), may_count); };
  const StoreFigures next{open_slow, {}, {}, StoreFigures::Memory::store};
  const auto remembered = next.latest(patience());
  may_count.count_down();
  REQUIRE(remembered != nullptr);
  REQUIRE(remembered->stats.of(Status::pending) == 2);
  REQUIRE(remembered->backlog.pending == 3);  // quickly counted, so not remembered
  REQUIRE(eventually([&] { return next.latest()->stats.of(Status::pending) == 3; }));
  std::uint64_t accepted = 0;
  for (const server::Activity& minute : next.activity(std::chrono::minutes{1}, 120)) accepted += minute.accepted;
  REQUIRE(accepted == 1);  // since the first server began
}

TEST_CASE("a note that no server has written is passed over") {
  const auto database = make_memory_database();
  make_memory_repository(database)->set_note("figures", GENERATE("", "[1]", "{}", R"({"time":"now"})"));
  const StoreFigures figures{[&] { return make_memory_repository(database); }, {}, {}, StoreFigures::Memory::store};
  REQUIRE(figures.latest(patience()) != nullptr);
}

TEST_CASE("an SQLite file's size, its log's and its bounds are told, the bounds only where there are some") {
  const TempDir folder;
  const std::string path = (folder.path() / "a.db").string();
  write_file(path, std::string(5000, 'x'));
  write_file(path + "-wal", std::string(300, 'x'));
  const auto open = [] { return make_memory_repository(make_memory_database()); };
  const std::string bounded = page_of(StoreFigures{open, {path, 1000, 1 << 20}, {}});
  for (const char* line : {"waybill_store_file_bytes 5000\n", "waybill_store_wal_bytes 300\n",
                           "waybill_store_limit_events 1000\n", "waybill_store_limit_bytes 1048576\n"})
    REQUIRE(bounded.find(line) != std::string::npos);
  REQUIRE(page_of(StoreFigures{open, {path}, {}}).find("limit") == std::string::npos);
}

}  // namespace
}  // namespace waybill::test
