// A service that stops begins nothing new, records what is done, and releases nothing that still runs.

#include <atomic>
#include <filesystem>
#include <fstream>
#include <thread>

#include "support/catch.hpp"
#include "support/in_virtual_time.hpp"
#include "support/patience.hpp"
#include "support/temp_dir.hpp"
#include "transports/http_server.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/new_event.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/transports/connectors.hpp"
#include "waybill/transports/handler.hpp"

namespace waybill::test {
namespace {

/// The events E1 to E5 go to one destination, as a route or as a subscription, and the third takes long.
class StoppingService {
 protected:
  void serve(const std::string& url) {
    ServedStore served{.store = store};
    if (is_subscription)
      served.subscriptions = {{Subscription{.name = "a", .to = url}, {SubscriptionStart::From::oldest}}};
    else
      served.routes = {{.url = url}};
    options.stores = {served};
    for (const char* number : {"E1", "E2", "E3", "E4", "E5"}) {
      const NewEvent event = new_event(number, {"ORDER", "1"}, "PAID", "{}");
      REQUIRE(store.connect()->append({&event, 1}).front().status == AppendStatus::inserted);
    }
    handlers->add("*", [this](const Event& event) {
      ++handled;
      if (event.event_no == "E3") (void)eventually([this] { return may_end.load(); });
    });
    service = std::make_unique<RelayService>(options, builtin_connectors({}, handlers));
    running = std::jthread([this] { summary = service->run().summary; });
  }
  /// Returns how many events are recorded as delivered, and how many are neither that nor leased nor charged.
  std::pair<std::uint64_t, std::uint64_t> delivered_and_free() {
    const auto connection = store.connect();
    const Stats stats = connection->stats({});
    if (!is_subscription) return {stats.of(Status::succeeded), stats.of(Status::pending)};
    const SubscriptionStats one = Subscriptions(*connection).stats().at(0);
    return {one.delivered, one.served_by.empty() ? one.waiting : 0};
  }

  const bool is_subscription = GENERATE(false, true);
  const Store store = init_store("memory:");
  ServiceOptions options{.lease = kForever, .shutdown_deadline = Duration{0}};
  std::shared_ptr<HandlerMap> handlers = std::make_shared<HandlerMap>();
  std::atomic<int> handled{0};
  std::atomic<bool> may_end{false};
  std::unique_ptr<RelayService> service;
  RunSummary summary;
  std::jthread running;
};

using Counts = std::pair<std::uint64_t, std::uint64_t>;

}  // namespace

class StoppingHandlers : InVirtualTime, public StoppingService {};

TEST_CASE_METHOD(StoppingHandlers, "a stop waits for the running handler, records its outcome, and starts no other") {
  options.shutdown_deadline = kForever;
  serve("handler:");
  CHECK(eventually([&] { return handled == 3; }));
  service->stop();
  may_end = true;
  running.join();
  CHECK(handled == 3);
  CHECK(delivered_and_free() == Counts{3, 2});
}

TEST_CASE_METHOD(StoppingHandlers, "a handler running past the shutdown deadline keeps its lease, and is recorded") {
  serve("handler:");
  CHECK(eventually([&] { return handled == 3 && delivered_and_free().first == 2; }));
  service->stop();
  running.join();
  CHECK(summary.stuck);
  CHECK(eventually([&] { return delivered_and_free() == Counts{2, is_subscription ? 0 : 2}; }));
  may_end = true;
  service.reset();
  CHECK(delivered_and_free() == Counts{3, 2});
}

TEST_CASE_METHOD(StoppingService,
                 "at the shutdown deadline a hanging request is aborted, and earlier deliveries are recorded") {
  HttpServer server([](const HttpRequest& request) {
    return request.headers.at("ce-id") == "E3" ? HttpReply{"", HttpReply::Then::hang} : http_reply(204);
  });
  serve(server.url("/?timeout=10m"));
  CHECK(eventually([&] { return server.requests().size() == 3; }));
  service->stop();
  running.join();
  service.reset();
  CHECK(delivered_and_free() == Counts{2, 3});
}

TEST_CASE_METHOD(StoppingService,
                 "at the shutdown deadline a hanging program is killed, and earlier deliveries are recorded") {
  const TempDir folder;
  const std::string script = folder.path() / "script";
  std::ofstream(script) << "[ $WAYBILL_EVENT_NO != E3 ] || { trap '' TERM; touch \"$0.began\"; sleep 3600; }\n";
  serve("exec:sh " + script + "?timeout=10m");
  CHECK(eventually([&] { return std::filesystem::exists(script + ".began"); }));
  service->stop();
  running.join();
  service.reset();
  CHECK(delivered_and_free() == Counts{2, 3});
}

}  // namespace waybill::test
