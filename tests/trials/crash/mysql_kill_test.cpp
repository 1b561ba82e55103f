// The same on MySQL and MariaDB, whose servers die too.

#include <algorithm>
#include <atomic>
#include <csignal>
#include <iostream>
#include <thread>
#include <utility>

#include "crash/scenario.hpp"
#include "mysql/private_server.hpp"
#include "support/catch.hpp"
#include "support/mysql_server.hpp"
#include "support/rounds.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill::test {
namespace {

constexpr bool kFullIndexes = false;  // as `waybill init` makes them

MortalServer mortal(PrivateServer& server) {
  return {[&server] { server.kill(); }, [&server] { server.start(); }};
}

/// The server is killed during the first delivery, which lasts until the store must ask it for the time again.
class DeadlyTransport final : public ITransport {
 public:
  DeadlyTransport(PrivateServer& server, std::vector<std::string>& delivered)
      : server_(server), delivered_(delivered) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration) override {
    if (delivered_.empty()) {
      server_.kill();
      std::this_thread::sleep_for(std::chrono::milliseconds{1500});
    }
    for (const Event& event : events) delivered_.push_back(event.event_no);
    return std::vector<Outcome>(events.size(), Outcome::delivered());
  }

 private:
  PrivateServer& server_;
  std::vector<std::string>& delivered_;
};

std::vector<NewEvent> plain_events(std::size_t count) {
  std::vector<NewEvent> events(count);
  for (NewEvent& event : events) {
    event.event_no = "e" + std::to_string(&event - events.data());
    event.aggregate_type = event.aggregate_id = event.event_type = "x";
    event.event_payload = "{}";
  }
  return events;
}

TEST_CASE("MySQL: what was delivered while the server died is recorded when it is back, and not delivered again",
          "[slow]") {
  for (const std::string& kind : private_kinds()) {
    INFO(kind);
    PrivateServer server(kind);
    const MysqlOptions options = server.new_database();
    const auto store = open_mysql(options);
    (void)store->append(plain_events(20));
    std::vector<std::string> delivered;
    const auto open_routes = [&](std::size_t) {
      std::vector<Route> routes;
      routes.push_back({RoutePattern{}, "deadly", std::make_unique<DeadlyTransport>(server, delivered)});
      return routes;
    };
    RunnerOptions running;
    running.relay.claim.owner = "relay";
    running.relay.claim.limit = 10;
    running.relay.has_rules_applied = true;  // Or its own batch would be logged, before the server has died.
    running.drain = true;
    NoTelemetry telemetry;
    std::atomic<bool> noticed{false};
    RelayRunner runner([&] { return open_mysql(options); }, open_routes, running, telemetry,
                       [&](LogLevel, std::string_view) { noticed = true; });
    std::thread relay([&] { (void)runner.run(); });
    CHECK(eventually([&] { return noticed.load(); }));
    server.start();
    relay.join();
    CHECK(delivered.size() == 20);
    CHECK(store->stats({}).of(Status::succeeded) == 20);
  }
}

TEST_CASE("MySQL: kills without order lose nothing, and the books balance", "[slow]") {
  for (const MysqlServer& server : mysql_servers()) {
    INFO(server.name);
    const MysqlDatabase database(server, kFullIndexes);
    Site site{StoreUrl{database.url()}};
    run_turmoil("kills without order on " + server.name,
                {.setup = TurmoilPlan::Setup::claims_without_order, .rounds = test_rounds(12), .on_server = true},
                site);
  }
}

TEST_CASE("MySQL: kills with order by aggregate leave first deliveries in order", "[slow]") {
  for (const MysqlServer& server : mysql_servers()) {
    INFO(server.name);
    const MysqlDatabase database(server, kFullIndexes);
    Site site{StoreUrl{database.url()}};
    run_turmoil("kills with order by aggregate on " + server.name,
                {.setup = TurmoilPlan::Setup::claims,
                 .rounds = test_rounds(12),
                 .shared_output = true,
                 .freeze_percent = 25,
                 .on_server = true},
                site);
  }
}

TEST_CASE("MySQL: a write-once relay that is killed in a burst repeats one batch at most", "[slow]") {
  constexpr std::size_t kEvents = 2000;
  constexpr std::size_t kBatch = 20;
  const Words words{"--write-once", "--batch", std::to_string(kBatch), "--lease", "2s", "--recovery", "200ms"};
  for (const MysqlServer& server : mysql_servers()) {
    INFO(server.name);
    const MysqlDatabase database(server, kFullIndexes);
    const Site site{StoreUrl{database.url()}};
    site.run({"put"}, to_lines(input_events(kEvents, 40)));
    Process relay(site.relay("killed", words));
    REQUIRE(eventually([&] {
      const std::string lines = read_file(site.output_of("killed"));
      return std::cmp_greater(std::count(lines.begin(), lines.end(), '\n'), 10 * kBatch);
    }));
    relay.signal(SIGKILL);
    REQUIRE(relay.wait().signal == SIGKILL);
    std::vector<Delivery> deliveries = read_output(read_file(site.output_of("killed"))).deliveries;
    CHECK(site.books().succeeded + kBatch >= deliveries.size());

    const std::vector<Delivery> rest = read_output(site.drain("successor", words)).deliveries;
    deliveries.insert(deliveries.end(), rest.begin(), rest.end());
    CHECK(numbers_of(deliveries).size() == kEvents);
    CHECK(count_repeats(deliveries) <= kBatch);
    CHECK(order_breaks(deliveries) == std::vector<std::string>{});
    CHECK(site.books().succeeded == kEvents);
  }
}

TEST_CASE("MySQL: the server is killed, too, and everybody goes on when it is back", "[slow]") {
  for (const std::string& kind : private_kinds()) {
    INFO(kind);
    PrivateServer server(kind);
    Site site{StoreUrl{url_of(server.new_database(false))}};
    run_turmoil("kills of the server " + kind,
                {.rounds = test_rounds(12),
                 .shared_output = true,
                 .freeze_percent = 25,
                 .on_server = true,
                 .server_dies_every = 3},
                site, mortal(server));
  }
}

TEST_CASE("MySQL: without kills two relays deliver each event once, and both have work", "[slow]") {
  for (const MysqlServer& server : mysql_servers()) {
    INFO(server.name);
    const MysqlDatabase database(server, kFullIndexes);
    const Site site{StoreUrl{database.url()}};
    for (const auto& [name, delivered] : deliver_each_once(site)) {
      INFO(name);
      CHECK(delivered > 0);
    }
  }
}

}  // namespace
}  // namespace waybill::test
