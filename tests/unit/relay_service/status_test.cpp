// What a service writes into its store about itself, and what it spares the store.

#include <thread>

#include "core/internal/periodic_task.hpp"
#include "core/internal/saved_routes.hpp"
#include "relay_service/service_fixture.hpp"

namespace waybill::test {

TEST_CASE_METHOD(ServiceFixture,
                 "to spare flash storage, a relay records only its routes, its start and its end, and no history") {
  traits.spares_flash = true;
  append_numbered({"e1"});
  RelayService service(options, connectors);
  answer = [&](const Event&) {
    service.stop();
    return Outcome::delivered();
  };
  CHECK(service.run().left == 0U);
  CHECK(calls.count("write relays") == 2);
  CHECK(calls.count("write") == calls.count("write routes") + 2);
}

TEST_CASE_METHOD(ServiceFixture, "a relay warns of events that no route takes, unless it is told not to") {
  served().routes = {{RoutePattern::parse("invoice.*"), "test:"}};
  options.warn_of_unroutable = GENERATE(true, false);
  append_numbered({"e1"});
  CHECK(drain().left == 1U);
  CHECK((log.count("1 event unroutable") > 0) == options.warn_of_unroutable);
}

TEST_CASE_METHOD(ServiceFixture, "a relay whose route takes all events never counts the backlog by topic") {
  append_numbered({"e1"});
  CHECK(drain().left == 0U);
  CHECK(calls.count("backlog_by_channel") == 0);
}

TEST_CASE_METHOD(ServiceFixture, "an unavailable store delays a relay's shutdown by only one failed call") {
  RelayService service(options, connectors);
  service.open(RelayService::Until::drained);
  int failed = 0;
  calls.on("read", [&, closer = std::this_thread::get_id()] {
    if (std::this_thread::get_id() != closer) return;
    ++failed;
    throw StorageError(ErrorCode::unavailable, "no answer in time");
  });
  (void)service.run();
  CHECK(failed == 1);
}

TEST_CASE_METHOD(ServiceFixture, "a running relay records each new error of a route that is up") {
  answer = [](const Event& event) { return Outcome::retry("HTTP 500: " + event.event_no); };
  RelayService service(options, connectors);
  service.start();
  for (const std::string number : {"e1", "e2"}) {
    append_numbered({number});
    CHECK(eventually([&] { return saved_routes(*plain)->at(0).destination.last_error == "HTTP 500: " + number; }));
  }
}

TEST_CASE_METHOD(ServiceFixture, "neither deliveries nor a source's status changes make a relay rewrite its routes") {
  std::atomic<int> looks{0};
  served().sources = {idle_source([&] { return SourceStatus{.trouble = "trouble " + std::to_string(++looks)}; })};
  RelayService service(options, connectors);
  start_and_settle(service);
  append_numbered({"e1"});
  REQUIRE(eventually([&] { return status_of("e1") == Status::succeeded; }));
  REQUIRE(eventually([&] { return calls.count("read routes") == 2; }));
  append_numbered({"e2"});
  REQUIRE(eventually([&] { return status_of("e2") == Status::succeeded; }));
  const int signed_before = calls.count("write relays");
  REQUIRE(eventually([&] { return calls.count("write relays") > signed_before; }));
  stop_and_wait(service);
  // One is for the start, one for the first share of successes, and one for the end.
  CHECK(calls.count("read routes") == 3);
}

TEST_CASE("a throttled task runs only when requested and after its interval, and sets no timer otherwise") {
  int runs = 0;
  const auto run = [&](ThrottledTask& task) { task.run_if_due([&] { ++runs; }); };
  ThrottledTask eager{0s};
  run(eager);
  run(eager);
  CHECK(runs == 1);
  CHECK_FALSE(eager.wait().has_value());

  ThrottledTask resting{kForever};
  run(resting);
  resting.want();
  run(resting);
  CHECK(runs == 2);
  CHECK(resting.wait() > Duration{0});
}

}  // namespace waybill::test
