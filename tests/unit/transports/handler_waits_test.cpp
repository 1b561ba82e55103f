// RetryLater and DependencyDown. The test relay takes whole batches, and a HandlerRelay has a window.

#include <limits>

#include "support/catch.hpp"
#include "support/in_virtual_time.hpp"
#include "support/manual_clock.hpp"
#include "waybill/backends/builtin.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/backends/testing.hpp"
#include "waybill/transports/handler_relay.hpp"

namespace waybill::test::waits {
namespace {

using namespace std::chrono_literals;
using testing::Numbers;
using testing::TestRelay;

/// Its aggregate is the first letter of its number. One counted attempt would make it dead.
NewEvent frail(const std::string& number, const std::string& type = "MAIL") {
  NewEvent event = waybill::new_event(number, {"ORDER", number.substr(0, 1)}, type, "{}");
  event.max_retry_count = 1;
  return event;
}

std::unique_ptr<ITransport> calling(HandlerMap::Handler handler) {
  const auto handlers = std::make_shared<HandlerMap>();
  handlers->add("*", std::move(handler));
  return make_handler_transport(handlers);
}

template <class Error>
std::optional<Duration> wait_after(const Error& error) {
  return calling([&](const Event&) { throw error; })->deliver(std::vector<Event>(1), 1h).at(0).retry_after;
}

}  // namespace

TEST_CASE("RetryLater in a batch costs no attempt, and holds back only its aggregate") {
  TestRelay relay;
  const Duration wait = GENERATE(as<Duration>{}, 90s, 24h);
  std::vector<Duration> calls;
  relay.destination().pass_to(calling([&](const Event& event) {
    if (event.event_no == "x") throw RejectEvent("this makes the batch go round again");
    if (event.event_no != "a1") return;
    calls.push_back(relay.clock().now() - testing::kRelayStartTime);
    if (calls.size() < 3) throw RetryLater(wait);
  }));
  for (const char* number : {"a1", "a2", "x", "b"}) relay.append(frail(number));
  CHECK(relay.run() == 1);
  relay.run_for(72h);
  CHECK(calls == std::vector<Duration>{0s, wait, 2 * wait});
  CHECK(relay.destination().delivered() == Numbers{"b", "a1", "a2"});
}

TEST_CASE("RetryLater uses up no attempt with concurrent handlers, and blocks its aggregate only if ordered") {
  const InVirtualTime time;
  const bool is_ordered = GENERATE(false, true);
  const auto clock = std::make_shared<ManualClock>();
  const Store store = init_store("memory:", {.clock = clock, .log = {}});
  (void)store.connect()->append(std::vector{frail("a1"), frail("a2"), frail("b")});
  std::string calls;
  HandlerRelay relay(store, {.ordering = is_ordered ? Ordering::aggregate : Ordering::none});
  relay.on("MAIL", [&](const Event& event) {
    calls += event.event_no;
    if (calls == "a1") throw RetryLater(90s, "still packing");
  });
  CHECK(relay.drain().total.delivered == (is_ordered ? 1 : 2));
  clock->advance(80s);
  CHECK(relay.drain().total.delivered == 0);
  clock->advance(20s);
  relay.drain();
  CHECK(calls == (is_ordered ? "a1ba1a2" : "a1a2ba1"));
}

TEST_CASE("a drain gets past more postponed events than fit in a batch") {
  const Store store = init_store("memory:");
  std::vector<NewEvent> events;
  events.reserve(60);
  for (int at = 0; at < 60; ++at) events.push_back(frail(std::to_string(at), at < 50 ? "MAIL" : "PAID"));
  (void)store.connect()->append(events);
  HandlerRelay relay(store, {.ordering = Ordering::none, .batch = 10});
  relay.on("MAIL", [](const Event&) { throw RetryLater(1h); }).on("PAID", [](const Event&) {});
  CHECK(relay.drain().total.delivered == 10);
}

TEST_CASE("no wait that a handler asks for makes a busy loop or an overflow") {
  using Seconds = std::chrono::duration<double>;
  using Limits = std::numeric_limits<double>;
  for (const double none : {0.0, -1.0, -Limits::infinity(), Limits::quiet_NaN()}) {
    CHECK(wait_after(RetryLater(Seconds{none})) == 1s);
    CHECK_FALSE(wait_after(DependencyDown("down", Seconds{none})));
  }
  CHECK(wait_after(RetryLater(1ns)) == 100ms);
  CHECK(wait_after(RetryLater(std::chrono::hours::max())) == std::chrono::days{30});
  CHECK(wait_after(DependencyDown("down", 5min)) == 5min);
  CHECK(wait_after(DependencyDown("down", Seconds{Limits::infinity()})) == 24h);
}

TEST_CASE("DependencyDown from a handler pauses only that event type, and uses up no attempt") {
  const bool is_plain = GENERATE(false, true);
  TestRelay relay;
  bool is_down = true;
  relay.destination().pass_to(calling([&](const Event& event) {
    if (!is_down || event.event_type != "MAIL") return;
    if (is_plain) throw TransportError("no link");
    throw DependencyDown("no mail server");
  }));
  for (const char* number : {"a", "b", "c"}) relay.append(frail(number));
  CHECK(relay.run_for(1h) == 0);
  relay.append(frail("d", "PAID"));
  CHECK(relay.run() == 1);
  is_down = false;
  CHECK(relay.run_for(10min) == 3);
}

TEST_CASE("an event whose handler always throws DependencyDown neither becomes dead nor blocks its type") {
  TestRelay relay;
  relay.destination().pass_to(calling([](const Event& event) {
    if (event.event_no == "x") throw DependencyDown("no such mail server");
  }));
  for (const char* number : {"x", "a"}) relay.append(frail(number));
  CHECK(relay.run_for(1h) == 1);
  relay.append(frail("b"));
  CHECK(relay.run() == 1);
  CHECK(relay.dead().empty());
}

}  // namespace waybill::test::waits
