// Pausing, resuming and probing destinations, and how relays obey.

#include "core/internal/saved_routes.hpp"
#include "relay_service/service_fixture.hpp"
#include "waybill/admin.hpp"

namespace waybill::test {
namespace {

class Commanding : public ServiceFixture {
 protected:
  using Kind = DestinationCommand::Kind;

  CommandedDestination command(Kind kind, const std::string& name = "*") {
    const CommandResult result = apply_command(*plain, {.kind = kind, .names = {name}, .by = "alice"});
    REQUIRE(result.destinations.size() == 1);
    return result.destinations[0];
  }
  std::string refusal(const DestinationCommand& wrong) {
    return refusal_of([&] { (void)apply_command(*store, wrong); });
  }
};

}  // namespace

TEST_CASE_METHOD(Commanding, "a command that does not name known destinations is refused and changes nothing") {
  CHECK(contains(refusal({.names = {"*"}}), "no relay has run on this table"));
  subscribe("audit");
  CHECK(refusal({.all_routes = true}) == "no routes are known, and subscriptions have to be named");
  record_routes({"order.*"});
  CHECK(contains(refusal({}), "or else ask for all routes"));
  CHECK(contains(refusal({.names = {"audit"}, .all_routes = true}), "or else ask for all routes"));
  CHECK(refusal({.names = {"order.*", "audi"}}) == "there is no route or subscription 'audi'; did you mean 'audit'?");
  CHECK(refusal({.names = {"audit"}, .reason = std::string(1001, 'x')}) == "the reason has more than 1000 bytes");
  CHECK(calls.count("write") == 0);
}

TEST_CASE_METHOD(Commanding, "a pause affects only the named destination, and pausing again changes nothing") {
  const std::string name = GENERATE("order.*", "audit");
  record_routes({"order.*", "*"});
  subscribe("audit");
  CHECK(command(Kind::pause, name).changed);
  CHECK_FALSE(saved_routes(*plain).value().at(1).paused.has_value());

  clock->advance(1min);
  const std::optional<std::string> subscriptions = plain->note("subscriptions");
  for (const Kind kind : {Kind::pause, Kind::try_now}) {
    const CommandedDestination again = command(kind, name);
    CHECK_FALSE(again.changed);
    CHECK(again.paused.value().since == kNow);
  }
  CHECK(plain->note("subscriptions") == subscriptions);

  CHECK(command(Kind::resume, name).changed);
  CHECK_FALSE(command(Kind::resume, name).changed);
}

TEST_CASE_METHOD(Commanding, "resuming a route that was never paused writes nothing") {
  record_routes({"*"});
  CHECK_FALSE(apply_command(*store, {.kind = Kind::resume, .all_routes = true}).destinations.at(0).changed);
  CHECK(calls.count("write") == 0);
}

TEST_CASE_METHOD(Commanding, "a paused route delivers nothing when the relay's first read of the pause state fails") {
  record_routes({"*"});
  command(Kind::pause);
  append_numbered({"e1"});
  RelayService service(options, connectors);
  service.open(RelayService::Until::drained);
  calls.once("read orders", [] { throw StorageError(ErrorCode::busy, "the store is busy"); });
  CHECK(service.run().left == 1U);
  CHECK(delivered.count() == 0);
  CHECK(log.count("*=test: is paused by alice") == 1);
}

TEST_CASE_METHOD(Commanding, "a route stays paused when the relay loses the privilege to read the pause state") {
  record_routes({"*"});
  command(Kind::pause);
  RelayService service(options, connectors);
  service.start();
  REQUIRE(eventually([&] { return service.status().routes.at(0).paused; }));
  std::atomic<bool> was_denied{false};
  calls.on("read orders", [&] {
    was_denied = true;
    throw StorageError(ErrorCode::denied, "no privilege");
  });
  CHECK(eventually([&] { return was_denied.load(); }));
  stop_and_wait(service);
  CHECK(service.status().routes.at(0).paused);
}

TEST_CASE_METHOD(Commanding, "a worker with a stale read does not undo a pause that another worker has seen") {
  record_routes({"*"});
  command(Kind::try_now);
  options.workers = 2;
  Hold slow_worker;
  RelayService service(options, connectors);
  service.open();
  calls.once("has read orders", [&] { slow_worker.wait(); });
  service.start();
  CHECK(slow_worker.is_reached());
  command(Kind::pause);
  CHECK(eventually([&] { return service.status().routes.at(0).paused; }));
  slow_worker.release();
  stop_and_wait(service);
  CHECK(log.count("is resumed") == 0);
}

TEST_CASE_METHOD(Commanding, "a busy relay does not query for pause commands and new subscriptions with each batch") {
  record_routes({"*"});
  command(Kind::try_now);
  serve_subscriptions();
  options.batch = 1;
  REQUIRE(plain->append(make_events("e", 200)).size() == 200);
  CHECK(drain().summary.total.delivered == 200);
  CHECK(calls.count("read orders") < 200);
  CHECK(calls.count("read subscriptions") < 200);
  CHECK(log.count() == 0);
}

}  // namespace waybill::test
