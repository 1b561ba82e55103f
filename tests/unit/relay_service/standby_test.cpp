// A relay stands by while a running one sends the same events to another destination.

#include <map>
#include <thread>

#include "core/internal/relay_list.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/transport_store.hpp"
#include "relay_service/service_fixture.hpp"
#include "support/temp_dir.hpp"
#include "waybill/admin.hpp"
#include "waybill/health.hpp"
#include "waybill/in_order.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill::test {
namespace {

class NamedReceiver final : public ITransport {
 public:
  NamedReceiver(std::string name, SharedLines& lines) : name_(std::move(name)), lines_(lines) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
    return deliver_in_order(events, [this](const Event& event) {
      lines_.add(name_ + " " + event.event_no);
      return Outcome::delivered();
    });
  }

 private:
  std::string name_;
  SharedLines& lines_;
};

/// Each line of `delivered` begins with the URL that the event went to.
class TwoDestinations : public ServiceFixture {
 protected:
  TwoDestinations() {
    connectors.open_route = [this](const std::string& url, const OpenContext& context) {
      if (const auto* given = context.open_store.target<detail::TransportStore>()) stores.insert_or_assign(url, *given);
      return std::make_unique<NamedReceiver>(url, delivered);
    };
  }
  std::unique_ptr<RelayService> start(const std::string& owner, std::vector<RouteOptions> routes) {
    options.owner = owner;
    served().routes = std::move(routes);
    auto service = std::make_unique<RelayService>(options, connectors);
    service->start();
    return service;
  }
  std::unique_ptr<RelayService> start(const std::string& owner, const char* url) {
    return start(owner, {{.url = url}});
  }
  /// Appends ten events, and returns how many of them went to this URL once all have arrived somewhere.
  int share_of(const std::string& url) {
    const int before = delivered.count();
    const int own_before = delivered.count(url);
    (void)plain->append(make_events("e" + std::to_string(before) + "-", 10));
    REQUIRE(has_delivered(before + 10));
    return delivered.count(url) - own_before;
  }
  /// Lets the store's time and that of the relays pass alike.
  void pass(std::chrono::seconds length) {
    for (; length > 0s; --length) {
      clock->advance(1s);
      let_pass(1s);
    }
  }
  bool takes_over() {
    return eventually([&] { return log.count("takes over the route") == 1; });
  }

  std::map<std::string, detail::TransportStore> stores;  ///< What the transport of each URL was given.
};

}  // namespace

TEST_CASE_METHOD(TwoDestinations, "a relay with another destination takes no event until the first one has ended") {
  const TempDir folder;
  if (GENERATE(false, true)) traits.file = folder.path();
  SECTION("with claims") {}
  SECTION("with partitions") { options.partitions = true; }
  SECTION("with write-once") { options.write_once = true; }
  SECTION("on flash storage") { traits.spares_flash = true; }
  const auto first = start("first", "billing:");
  const auto second = start("second", "mail:");
  pass(5s);
  CHECK(share_of("billing:") == 10);
  CHECK(log.count("stands by for the route *=mail:: the relay first takes the same events for *=billing:") == 1);
  CHECK(saved_routes(*plain).value().at(0).name == "*=billing:");

  stop_and_wait(*first);
  CHECK(share_of("mail:") == 10);
  CHECK_FALSE(listed_relays(*store).at(0).routes.at(0).stands_by);
  CHECK(eventually([&] { return saved_routes(*plain).value().at(0).name == "*=mail:"; }));
}

TEST_CASE_METHOD(TwoDestinations, "a relay that stands by is ready and not paused, and the store's health names it") {
  const auto first = start("first", "billing:");
  const auto second = start("second", "mail:");
  REQUIRE(eventually([&] { return second->status().problem.empty(); }));
  CHECK_FALSE(second->status().routes.at(0).paused);
  const std::vector<Problem> problems = read_health(*plain, count_store(*plain)).problems;
  REQUIRE(problems.size() == 1);
  CHECK(problems[0].kind == Problem::Kind::relay_conflict);
  CHECK(contains(problems[0].detail, "the relay second stands by for its route *=mail:"));
}

TEST_CASE_METHOD(TwoDestinations, "a relay stands by only for the route that conflicts, and holds no partition of it") {
  options.write_once = GENERATE(false, true);
  options.partitions = !options.write_once;
  const RoutePattern other = RoutePattern::parse("other.*");
  const auto first = start("first", {{other, "same:"}, {.url = "billing:"}});
  const auto second = start("second", {{other, "same:"}, {.url = "mail:"}});
  pass(2s);
  for (int round = 0; round < 3; ++round) CHECK(share_of("billing:") == 10);
  const std::vector<ListedRoute> routes = listed_relays(*plain).at(1).routes;
  CHECK_FALSE(routes.at(0).stands_by);
  CHECK(routes.at(1).stands_by);
}

TEST_CASE_METHOD(TwoDestinations, "routes with one name share the events, whatever their URLs are") {
  const auto first = start("first", {{.url = "near:", .label = "billing"}});
  const auto second = start("second", {{.url = "far:", .label = "billing"}});
  CHECK_FALSE(listed_relays(*plain).at(1).routes.at(0).stands_by);
}

TEST_CASE_METHOD(TwoDestinations,
                 "of two replicas of a ZeroMQ route one sends, and the other's transport knows which") {
  const RouteOptions other{RoutePattern::parse("other.*"), "same:"};
  const auto first = start("first", {other, {.url = "zmq+pub://a:1", .label = "local"}});
  const auto second = start("second", {other, {.url = "zmq+pub://b:1", .label = "local"}});
  pass(2s);
  CHECK(share_of("zmq+pub://a:1") == 10);
  CHECK(stores.at("zmq+pub://a:1").other_sender(*plain) == std::nullopt);
  CHECK(stores.at("zmq+pub://b:1").other_sender(*plain) == "first/1");
  CHECK(read_health(*plain, count_store(*plain)).problems.empty());

  stop_and_wait(*first);
  CHECK(share_of("zmq+pub://b:1") == 10);
  CHECK(stores.at("zmq+pub://b:1").other_sender(*plain) == std::nullopt);
}

TEST_CASE_METHOD(TwoDestinations, "an event is not sent again if that would move it in a replay") {
  const bool has_replay = GENERATE(true, false);
  const char* const url = has_replay ? "zmq+pub://a:1" : "zmq+pub://a:1?replay=no";
  const auto relay = start("first", url);
  REQUIRE(share_of(url) == 10);
  stop_and_wait(*relay);
  ChangeRequest request;
  request.again = true;
  if (GENERATE(true, false)) request.numbers = {plain->query({}, {}).at(0).event_no};
  const ChangeResult result = send_events(*plain, request);
  CHECK((result.changed == 0) == has_replay);
  CHECK(result.refused.empty() != has_replay);
}

TEST_CASE_METHOD(TwoDestinations, "of two relays that start at once, the one that is listed first takes the events") {
  std::unique_ptr<RelayService> quicker;
  const ServiceOptions slower_options = options;
  calls.once("write relays", [&] { quicker = start("quicker", "billing:"); });
  RelayService slower(slower_options, connectors);
  if (GENERATE(false, true)) {
    CHECK(contains(refusal_of([&] { (void)slower.drain(); }), "the relay quicker takes the same events"));
    CHECK(listed_relays(*plain).size() == 1);
  } else {
    slower.start();
  }
  pass(5s);
  CHECK(share_of("billing:") == 10);
}

TEST_CASE_METHOD(TwoDestinations, "of several relays that stand by, one destination takes over") {
  const auto first = start("first", "billing:");
  const auto second = start("second", "mail:");
  const auto third = start("third", "audit:");
  stop_and_wait(*first);
  pass(20s);
  CHECK(share_of("mail:") % 10 == 0);
  CHECK(log.count("takes over the route") == 1);
}

TEST_CASE_METHOD(TwoDestinations, "a relay that restarts keeps its events from one that stands by") {
  auto first = start("first", "billing:");
  const auto second = start("second", "mail:");
  pass(5s);
  stop_and_wait(*first);
  pass(1s);
  first = start("first", "billing:");
  pass(10s);
  CHECK(share_of("billing:") == 10);
  CHECK(log.count("takes over the route") == 0);
}

TEST_CASE_METHOD(TwoDestinations, "a relay takes over from one that has fallen silent, once that is lost") {
  list_relay("silent", "*");
  const auto second = start("second", "mail:");
  pass(55s);
  CHECK(log.count("takes over the route") == 0);
  pass(7s);
  CHECK(log.count("takes over the route") == 1);
  CHECK(share_of("mail:") == 10);
}

TEST_CASE_METHOD(TwoDestinations, "a relay that is already lost holds up no successor with another destination") {
  list_relay("lost", "*");
  clock->advance(1min);
  served().routes = {{.url = "mail:"}};
  append_numbered({"e1"});
  CHECK(drain().summary.total.delivered == 1);
}

TEST_CASE_METHOD(TwoDestinations, "a step of the store's clock lets no relay take over from one that runs") {
  const auto first = start("first", "billing:");
  pass(7s);
  const auto second = start("second", "mail:");
  pass(9s);
  clock->advance(1h);
  pass(40s);
  CHECK(log.count("takes over the route") == 0);
  CHECK(share_of("billing:") == 10);
}

TEST_CASE_METHOD(TwoDestinations, "a relay that was taken for lost stands by when it finds its successor") {
  const auto first = start("first", "billing:");
  clock->advance(1h);
  const auto second = start("second", "mail:");
  pass(16s);
  CHECK(log.count("stands by for the route *=billing:") == 1);
  CHECK(share_of("mail:") == 10);
}

TEST_CASE_METHOD(TwoDestinations, "a relay takes over although the store is too full to record that") {
  const auto first = start("first", "billing:");
  const auto second = start("second", "mail:");
  stop_and_wait(*first);
  calls.fail("write relays", ErrorCode::full);
  CHECK(takes_over());
  CHECK(share_of("mail:") == 10);
}

TEST_CASE_METHOD(TwoDestinations, "a drain refuses the events of a running relay, and writes nothing") {
  list_relay("running", "*");
  served().routes = {{.url = "mail:"}};
  append_numbered({"e1"});
  CHECK(contains(refusal_of([&] { (void)drain(); }), "the relay running takes the same events for *=test:"));
  CHECK(calls.count("write") == 0);
  CHECK(status_of("e1") == Status::pending);
}

TEST_CASE_METHOD(TwoDestinations, "a RelayRunner stands by for a service, and a service for a RelayRunner") {
  const auto first = start("first", "billing:");
  const auto open_routes = [this](std::size_t) {
    std::vector<Route> routes;
    routes.push_back({{}, "", connectors.open_route("own:", {})});
    return routes;
  };
  NoTelemetry telemetry;
  RunnerOptions settings;
  settings.relay.claim.owner = "runner";
  RelayRunner runner([this] { return watched.connect(); }, open_routes, settings, telemetry, options.log);
  settings.drain = true;
  RelayRunner draining([this] { return watched.connect(); }, open_routes, settings, telemetry);
  CHECK(contains(refusal_of([&] { (void)draining.run(); }), "the relay first takes the same events"));

  runner.open();
  const std::jthread thread([&](const std::stop_token& end) {
    const std::stop_callback stop(end, [&] { runner.stop(); });
    (void)runner.run();
  });
  CHECK(share_of("billing:") == 10);
  stop_and_wait(*first);
  CHECK(share_of("own:") == 10);
  const auto third = start("third", "mail:");
  CHECK(share_of("own:") == 10);
  CHECK(listed_relays(*plain).at(1).routes.at(0).stands_by);
}

}  // namespace waybill::test
