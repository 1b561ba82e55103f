// The short way in: init_store, new_event and HandlerRelay together.

#include "waybill/transports/handler_relay.hpp"

#include <csignal>
#include <future>
#include <set>
#include <stdexcept>

#include "support/catch.hpp"
#include "support/in_virtual_time.hpp"
#include "support/manual_clock.hpp"
#include "support/patience.hpp"
#include "support/temp_dir.hpp"
#include "waybill/backends/builtin.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/detail/silence_timer.hpp"
#include "waybill/new_event.hpp"
#include "waybill/verdict.hpp"

namespace waybill::test {
namespace {

void append_order_event(const Store& store, const std::string& number, const std::string& order,
                        const std::string& type = "PAID") {
  NewEvent event = new_event(number, {"ORDER", order}, type, "{}");
  event.topic = type;
  REQUIRE(store.connect()->append(std::span(&event, 1)).front().status == AppendStatus::inserted);
}

}  // namespace

TEST_CASE("a handler relay can be drained repeatedly, and keeps an aggregate in order across a retry") {
  const InVirtualTime time;
  const auto clock = std::make_shared<ManualClock>();
  const Store store = init_store("memory:", {.clock = clock, .log = {}});
  std::string seen;
  HandlerRelay relay(store, {.retry = RetryPolicy::parse("1s")});
  relay.on("PAID", [&seen, calls = 0](const Event& event) mutable {
    if (++calls == 1) throw std::runtime_error("not yet");
    seen += event.event_no;
  });
  append_order_event(store, "a", "1");
  append_order_event(store, "b", "1");
  append_order_event(store, "c", "2");

  CHECK(relay.drain().total.retried == 1);
  CHECK(seen == "c");
  clock->advance(std::chrono::seconds{2});
  CHECK(relay.drain().total.delivered == 2);
  CHECK(seen == "cab");
}

TEST_CASE("a handler relay leaves events outside its pattern pending") {
  const InVirtualTime time;
  const Store store = init_store("memory:");
  append_order_event(store, "handled", "1");
  append_order_event(store, "foreign", "3", "SHIPPED");
  const RunSummary summary = HandlerRelay(store, {.pattern = "PA*"}).on("*", [](const Event&) {}).drain();
  CHECK(summary.total.delivered == 1);
  CHECK(store.connect()->stats({}).of(Status::pending) == 1);
}

TEST_CASE("a handler relay records outcomes while the next handler runs, and calls handlers on one thread") {
  const InVirtualTime time;
  const Store store = init_store("memory:");
  for (const char* number : {"quick", "slow", "last"}) append_order_event(store, number, number);
  std::promise<void> release;
  std::set<std::thread::id> threads;
  const auto delivered = [&] { return store.connect()->stats({}).of(Status::succeeded); };
  HandlerRelay relay(store);
  relay.on("PAID", [&, released = release.get_future().share()](const Event& event) {
    threads.insert(std::this_thread::get_id());
    if (event.event_no == "slow") released.wait();
  });
  std::jthread delivering = relay.start();
  let_pass();
  CHECK(delivered() == 1);
  release.set_value();
  let_pass();
  CHECK(delivered() == 3);
  delivering = {};
  CHECK(threads.size() == 1);
}

TEST_CASE("a handler relay's thread outlives the relay object, and records its outcomes before it ends") {
  const InVirtualTime time;
  const Store store = init_store("memory:");
  std::promise<void> called;
  {
    const std::jthread thread =
        HandlerRelay(store, {.workers = 3}).on("*", [&](const Event&) { called.set_value(); }).start();
    append_order_event(store, "a", "1");
    REQUIRE(called.get_future().wait_for(patience()) == std::future_status::ready);
  }
  CHECK(store.connect()->stats({}).of(Status::succeeded) == 1);
}

TEST_CASE("a relay's threads take none of the program's signals, and leave its own mask alone") {
  const InVirtualTime time;
  const auto is_blocked = [](int signal) {
    sigset_t mask;
    pthread_sigmask(SIG_BLOCK, nullptr, &mask);
    return sigismember(&mask, signal) == 1;
  };
  const Store store = init_store("memory:");
  append_order_event(store, "a", "1");
  std::vector<bool> blocked;
  HandlerRelay(store)
      .on("PAID",
          [&](const Event&) {
            blocked = {is_blocked(SIGTERM), is_blocked(SIGUSR1), is_blocked(SIGSEGV)};
          })
      .drain();
  CHECK(blocked == std::vector{true, true, false});
  CHECK_FALSE(is_blocked(SIGTERM));
}

TEST_CASE("an event without a handler stays pending until a handler is added") {
  const InVirtualTime time;
  const Store store = init_store("memory:");
  append_order_event(store, "new", "1", "WRAPPED");
  append_order_event(store, "behind", "1");
  append_order_event(store, "other", "2");
  std::string seen;
  HandlerRelay relay(store, {.log = {}});
  relay.on("PAID", [&](const Event& event) { seen += event.event_no + " "; }).drain();
  CHECK(store.connect()->find("new")->version == 0);
  relay.on("WRAPPED", [&](const Event& event) { seen += event.event_no + " "; }).drain();
  CHECK(seen == "other new behind ");
}

TEST_CASE("on a device, an event without a handler is dead") {
  const InVirtualTime time;
  const Store store = init_store("memory:?preset=device");
  append_order_event(store, "unknown", "1", "PACKED");
  CHECK(HandlerRelay(store, {.log = {}}).on("PAID", [](const Event&) {}).drain().total.dead == 1);
}

TEST_CASE("a hanging handler is logged once, shows in the health check, and blocks only its worker") {
  const InVirtualTime time;
  const Store store = init_store(GENERATE("memory:", "memory:?preset=device"));
  append_order_event(store, "stuck", "1");
  std::promise<void> release;
  std::atomic<int> warnings{0};
  const auto log = [&](LogLevel, std::string_view line) {
    warnings += line.find("stuck has not") != line.npos ? 1 : 0;
  };
  HandlerRelay relay(store, {.workers = 2, .log = log});
  relay.on("PAID", [released = release.get_future().share()](const Event& event) {
    if (event.event_no == "stuck") released.wait();
  });
  const std::jthread delivering = relay.start();
  const auto summary_after = [&](Duration wait) {
    std::this_thread::sleep_for(wait);
    return judge_health(*store.connect(), {}).summary();
  };
  CHECK(summary_after(std::chrono::seconds{29}).empty());
  append_order_event(store, "other", "2");
  CHECK_THAT(summary_after(std::chrono::seconds{5}), Catch::Contains("stuck has not returned within 30s"));
  CHECK(store.connect()->find("other")->publish_status == Status::succeeded);
  release.set_value();
  CHECK(summary_after(std::chrono::seconds{5}).empty());
  CHECK(warnings == 1);
}

TEST_CASE("a delivery that makes progress keeps its lease, and hangs only from a lease after its last progress") {
  using std::chrono::seconds;
  const InVirtualTime time;
  const Store store = init_store("memory:");
  append_order_event(store, "large", "1");
  std::atomic<int> calls{0};
  HandlerRelay relay(store, {.workers = 2});
  relay.on("PAID", [&](const Event&) {
    ++calls;
    detail::SilenceTimer timer(seconds{10});
    for (std::uint64_t second = 0; second < 105; ++second) {
      std::this_thread::sleep_for(seconds{1});
      timer.look({.taken = std::min<std::uint64_t>(second, 50), .waiting = 1});
    }
  });
  const std::jthread delivering = relay.start();
  const auto summary_after = [&](Duration wait) {
    std::this_thread::sleep_for(wait);
    return judge_health(*store.connect(), {}).summary();
  };
  CHECK_THAT(summary_after(seconds{70}), !Catch::Contains("has not returned"));
  CHECK_THAT(summary_after(seconds{30}), Catch::Contains("has not returned"));
  CHECK(summary_after(seconds{15}).empty());
  CHECK(calls == 1);
}

TEST_CASE("a handler relay that is used wrongly throws in the caller's thread") {
  const Store store = init_store("memory:");
  const auto ignore = [](const Event&) {};
  CHECK_THROWS_AS(HandlerRelay(store).drain(), ConfigError);
  CHECK_THROWS_AS(HandlerRelay(store, {.workers = 0}).on("*", ignore).start(), ConfigError);
  CHECK_THROWS_AS(HandlerRelay(store, {.batch = 0}).on("*", ignore).start(), ConfigError);

  HandlerRelay relay(store, {.lease = std::chrono::seconds{3}});
  {
    const std::jthread thread = relay.on("PAID", ignore).start();
    CHECK_THROWS_WITH(relay.on("PACKED", ignore), Catch::Contains("before start()"));
  }
  CHECK_NOTHROW(relay.on("PACKED", ignore));
}

TEST_CASE("init_store creates missing tables and keeps existing events, while open_store creates nothing") {
  CHECK_THROWS_AS(init_store("nosuch:x"), ConfigError);
  CHECK_THROWS_AS(init_store("memory://host"), ConfigError);
  append_order_event(init_store("memory:"), "a", "1");
  CHECK_FALSE(init_store("memory:").connect()->find("a").has_value());

  BackendRegistry backends("store");
  register_builtin_backends(backends);
  if (!backends.knows("sqlite")) return;
  const TempDir folder("waybill-open", quick_root());
  const std::string url = "sqlite:" + (folder.path() / "shop.db").string();
  CHECK_THROWS_AS(open_store(url), StorageError);
  append_order_event(init_store(url), "a", "1");
  CHECK(init_store(url).connect()->find("a").has_value());
  CHECK(open_store(url).connect()->find("a").has_value());
}

}  // namespace waybill::test
