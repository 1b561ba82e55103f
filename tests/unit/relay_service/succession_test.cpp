// A relay that starts beside a write-once relay, or after one.

#include <sys/wait.h>
#include <unistd.h>

#include <thread>

#include "core/internal/partition_lease.hpp"
#include "core/internal/relay_list.hpp"
#include "relay_service/service_fixture.hpp"
#include "support/delivery_records.hpp"
#include "support/temp_dir.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/health.hpp"
#include "waybill/write_once.hpp"

namespace waybill::test {
namespace {

class Succession : public ServiceFixture {
 protected:
  Succession() {
    options.batch = 2;
    options.write_once = true;
  }
  /// Returns the first relay of the list, once it holds partitions.
  ListedRelay holder() {
    ListedRelay relay = listed_relays(*plain).at(0);
    REQUIRE(eventually([&] { return holds(relay); }));
    return relay;
  }
  bool holds(const ListedRelay& relay) {
    return PartitionLease(relay.partition_group, relay.partition_owner, 30s).look(*plain).owner;
  }
  /// Leaves the entry and the lease of a relay as a kill does. Returns the entry's text.
  std::string leave_a_killed_relay() {
    RelayService service(options, connectors);
    service.start();
    (void)plain->append(make_events("before", 6));
    const std::string lease = "partitions " + holder().partition_group;
    const std::string leases = plain->note(lease).value();
    std::string entry = plain->note("relays").value();
    REQUIRE(has_delivered(6));
    stop_and_wait(service);
    plain->set_note(lease, leases);
    plain->set_note("relays", entry);
    return entry;
  }
};

/// A RelayRunner of a program's own on the fixture's store and destination. It runs for as long as the object lives.
class BareRunner {
 public:
  BareRunner(ServiceFixture& test, const std::string& owner, bool writes_once)
      : runner_([this, &test,
                 writes_once] { return writes_once ? once_.wrap(test.watched.connect()) : test.watched.connect(); },
                [&test](std::size_t) {
                  std::vector<Route> routes;
                  routes.push_back({{}, "test:", test.connectors.open_route("test:", {})});
                  return routes;
                },
                runner_options(owner), telemetry_, test.options.log),
        thread_([this] { (void)runner_.run(); }) {}
  ~BareRunner() {
    runner_.stop();
    thread_.join();
  }
  BareRunner(const BareRunner&) = delete;
  BareRunner& operator=(const BareRunner&) = delete;

  [[nodiscard]] bool has_begun() const { return runner_.problem().empty(); }

 private:
  static RunnerOptions runner_options(const std::string& owner) {
    RunnerOptions options;
    options.shutdown_deadline = kForever;
    options.relay.claim.owner = owner;
    options.relay.claim.limit = 2;
    return options;
  }

  NoTelemetry telemetry_;
  WriteOnce once_{{}};
  RelayRunner runner_;
  std::thread thread_;
};

std::string replaced(std::string text, const std::string& part, const std::string& by) {
  return text.replace(text.find(part), part.size(), by);
}

}  // namespace

TEST_CASE_METHOD(Succession, "a relay that starts beside a write-once relay repeats none of its events") {
  const TempDir folder;
  if (GENERATE(false, true)) traits.file = folder.path();
  Hold hold;
  answer = [&](const Event& event) {
    if (event.event_no == "e4") hold.wait();
    return Outcome::delivered();
  };
  options.owner = "first";
  RelayService first(options, connectors);
  first.start();
  (void)plain->append(make_events("e", 10));
  REQUIRE(hold.is_reached());
  REQUIRE(status_of("e4") == Status::pending);

  options.owner = "second";
  SECTION("without the flag") { options.write_once = false; }
  SECTION("with --partitions in its place") { options.partitions = std::exchange(options.write_once, false); }
  SECTION("with a further route") { served().routes.push_back({RoutePattern::parse("mail.*"), "test:"}); }
  RelayService second(options, connectors);
  second.start();
  REQUIRE(eventually([&] { return log.count("waits until the write-once relay first") == 1; }));
  const ListedRelay listed = holder();
  clock->advance(1s);
  hold.release();
  CHECK(eventually([&] { return !holds(listed); }));
  stop_and_wait(first);
  (void)plain->append(make_events("later", 10));
  CHECK(has_delivered(20));
  stop_and_wait(second);
  CHECK(delivered.count() == 20);
  CHECK(log.count("claims events as usual while second runs") == 1);
  CHECK(log.count("may deliver events") == 0);
}

TEST_CASE_METHOD(Succession, "a write-once relay does not wait for the partitions of a normal relay") {
  Hold hold;
  answer = [&](const Event& event) {
    if (event.event_no == "e1") hold.wait();
    return Outcome::delivered();
  };
  ServiceOptions claiming = options;
  claiming.partitions = std::exchange(claiming.write_once, false);
  RelayService first(claiming, connectors);
  first.start();
  (void)plain->append(make_events("e", 1));
  REQUIRE(hold.is_reached());
  (void)holder();

  (void)BareRunner(*this, "second", true);  // A runner looks for its predecessors even when it is stopped at once.
  CHECK(log.count("waits until") == 0);
  hold.release();
}

TEST_CASE_METHOD(Succession, "a normal relay delivers at once while a write-once relay is idle") {
  list_relay("idle", "*", R"(,"write_once":true,"partition_owner":"idle")");
  REQUIRE(listed_relays(*plain).at(0).write_once);
  options.write_once = false;
  (void)plain->append(make_events("e", 2));
  CHECK(drain().summary.total.delivered == 2);
  CHECK(log.count("write-once relay") == 0);
}

TEST_CASE_METHOD(Succession, "a standalone RelayRunner and a write-once relay do not repeat each other's events") {
  const TempDir folder;
  if (GENERATE(false, true)) traits.file = folder.path();
  Hold hold;
  answer = [&](const Event& event) {
    if (event.event_no == "e4") hold.wait();
    return Outcome::delivered();
  };
  std::optional<RelayService> service;
  std::optional<BareRunner> runner;
  const auto start = [&](bool is_bare, const std::string& owner, bool writes_once) {
    options.owner = owner;
    options.write_once = writes_once;
    if (is_bare) runner.emplace(*this, owner, writes_once);
    if (!is_bare) service.emplace(options, connectors).start();
  };
  const bool is_first_bare = GENERATE(false, true);
  start(is_first_bare, "first", true);
  (void)plain->append(make_events("e", 10));
  REQUIRE(hold.is_reached());
  REQUIRE(status_of("e4") == Status::pending);

  start(!is_first_bare, "second", GENERATE(false, true));
  CHECK(eventually([&] { return log.count("waits until the write-once relay first") + delivered.count("e4") > 0; }));
  const ListedRelay listed = holder();
  clock->advance(1s);
  hold.release();
  CHECK(eventually([&] { return !holds(listed); }));
  (void)plain->append(make_events("later", 10));
  CHECK(has_delivered(20));
  runner.reset();
  stop_and_wait(*service);
  CHECK(delivered.count() == 20);
  CHECK(listed_relays(*plain).empty());
}

TEST_CASE_METHOD(Succession,
                 "a standalone RelayRunner on a file does not register, yet a write-once relay falls back to claims") {
  const TempDir folder;
  traits.file = folder.path();
  const BareRunner runner(*this, "bare", false);
  REQUIRE(eventually([&] { return runner.has_begun(); }));
  RelayService once(options, connectors);
  once.open();
  Hold hold;
  answer = [&](const Event& event) {
    if (event.event_no == "e1") hold.wait();
    return Outcome::delivered();
  };
  (void)plain->append(make_events("e", 10));
  REQUIRE(hold.is_reached());
  once.start();
  CHECK(has_delivered(8));
  hold.release();
  CHECK(has_delivered(10));
  CHECK(log.count("claims events as usual while bare runs") == 1);
}

TEST_CASE_METHOD(Succession,
                 "an idle standalone RelayRunner renews its registration, so that it is not taken for gone") {
  const BareRunner runner(*this, "bare", false);
  REQUIRE(eventually([&] { return runner.has_begun(); }));
  clock->advance(1h);
  REQUIRE_FALSE(listed_relays(*plain).at(0).running);
  let_pass(16s);
  CHECK(listed_relays(*plain).at(0).running);
}

TEST_CASE_METHOD(Succession, "a standalone RelayRunner that may not write metadata warns once, and delivers") {
  calls.fail("write", ErrorCode::denied);
  const BareRunner runner(*this, "bare", false);
  (void)plain->append(make_events("e", 4));
  CHECK(has_delivered(4));
  CHECK(log.count("showing this relay to others") == 1);
}

TEST_CASE_METHOD(Succession, "a relay on a file that the list lacks is shown as running even without any delivery") {
  const TempDir folder;
  traits.file = folder.path();
  options.write_once = false;
  calls.fail("write relays", ErrorCode::full);
  const auto status = [this](const std::string& name_in_file) {
    StoreTraits seen = traits;  // The relay's threads read the original.
    seen.name_in_file = name_in_file;
    ConnectionWithTraits viewer(watched.connect(), std::move(seen));
    return read_health(viewer, count_store(viewer)).routes.at(0).status;
  };
  RelayService service(options, connectors);
  service.open();
  (void)plain->append(make_events("e", 1));
  REQUIRE(listed_relays(*plain).empty());
  CHECK(status("") == DestinationHealth::Status::up);
  CHECK(status("another store in the same file") == DestinationHealth::Status::no_relay);
  service.start();
  stop_and_wait(service);
  CHECK(status("") == DestinationHealth::Status::no_relay);
}

TEST_CASE_METHOD(Succession,
                 "a write-once relay falls back to claims while an unregistered relay runs on the same file") {
  const TempDir folder;
  traits.file = folder.path();
  calls.fail("write relays", ErrorCode::full);
  ServiceOptions claiming = options;
  claiming.write_once = false;
  RelayService unlisted(claiming, connectors);
  unlisted.open();
  let_pass();
  calls.on("write relays", {});
  RelayService once(options, connectors);
  once.start();
  (void)plain->append(make_events("e", 10));
  CHECK(has_delivered(10));
  CHECK(listed_relays(*plain).size() == 1);
  CHECK(log.count("claims events as usual while a relay that is not listed runs") == 1);
}

TEST_CASE_METHOD(Succession, "a write-once relay keeps its mode if the other relays take other events or are gone") {
  list_relay("lost", "*");
  clock->advance(50s);
  served().routes = {{RoutePattern::parse("MQ:*"), "test:"}};
  list_relay("elsewhere", "HTTP:*");
  RelayService service(options, connectors);
  service.open();
  clock->advance(20s);
  service.start();
  (void)plain->append(make_events("e", 10));
  CHECK(has_delivered(10));
  CHECK(log.count("claims events as usual") == 0);
}

TEST_CASE_METHOD(Succession,
                 "a restarted relay takes over the partitions of a previous relay that is known to have died") {
  const TempDir folder;
  SECTION("by the lock on a file") {
    traits.file = folder.path();
    (void)leave_a_killed_relay();
  }
  SECTION("by its process id") {
    const std::string entry = leave_a_killed_relay();
    const pid_t ended = ::fork();
    if (ended == 0) ::_exit(0);
    REQUIRE(::waitpid(ended, nullptr, 0) == ended);
    const std::string dead =
        replaced(entry, "\"pid\":" + std::to_string(::getpid()), "\"pid\":" + std::to_string(ended));
    CHECK(listed_relays(*plain).at(0).running);
    plain->set_note("relays", replaced(dead, R"("pid_space":")", R"("pid_space":"of another machine)"));
    CHECK(listed_relays(*plain).at(0).running);
    plain->set_note("relays", dead);
  }
  REQUIRE(listed_relays(*watched.connect()).at(0).is_dead);
  (void)plain->append(make_events("after", 6));
  CHECK(drain().summary.total.delivered == 6);
  CHECK(log.count("has died, so its partitions are free") == 1);
}

TEST_CASE_METHOD(Succession, "a restarted relay logs no takeover if the crashed relay held no partitions") {
  const TempDir folder;
  traits.file = folder.path();
  options.write_once = GENERATE(false, true);
  RelayService killed(options, connectors);
  killed.start();
  REQUIRE(eventually([&] { return !listed_relays(*plain).empty(); }));
  const std::string entry = plain->note("relays").value();
  stop_and_wait(killed);
  plain->set_note("relays", entry);
  REQUIRE(listed_relays(*watched.connect()).at(0).is_dead);

  calls.reset_counts();
  (void)plain->append(make_events("after", 6));
  CHECK(drain().summary.total.delivered == 6);
  CHECK(log.count("has died") == 0);
  CHECK(calls.count("read partitions ") == 0);  // A relay without partitions has no such note.
}

TEST_CASE_METHOD(Succession, "a relay leaves the partitions of a predecessor that may be alive") {
  (void)leave_a_killed_relay();
  const ListedRelay silent = holder();
  RelayService service(options, connectors);
  service.open();
  CHECK(holds(silent));
}

TEST_CASE_METHOD(ServiceFixture,
                 "with --partitions, a relay whose destination is down gives up its partitions until it probes") {
  options.partitions = true;
  answer = [](const Event&) { return Outcome::unavailable("cut off"); };
  RelayService service(options, connectors);
  service.start();
  (void)plain->append(make_events("e", 1));
  CHECK(eventually([&] { return log.count("holds 0 of 64 partitions") == 1; }));
  clock->advance(1s);
  CHECK(eventually([&] { return log.count("holds 64 of 64 partitions") == 2; }));
}

TEST_CASE_METHOD(Succession, "with --partitions, a write-once relay holds its partitions while it is idle") {
  options.partitions = true;
  RelayService service(options, connectors);
  service.start();
  CHECK(eventually([&] { return log.count("holds 64 of 64 partitions") == 1; }));
  CHECK(holds(holder()));
}

TEST_CASE_METHOD(Succession, "a relay repeats no event of the delivery records that a relay of 0.6.0 has left") {
  options.write_once = GENERATE(false, true);
  (void)plain->append(make_events("e", 3));
  leave_delivery_record(*plain, {plain->find("e1").value(), plain->find("e2").value()}, clock->now());
  drain();
  CHECK(delivered.count() == 1);
  CHECK(plain->backlog().depth() == 0);
  CHECK(delivery_records(*plain).empty());
}

}  // namespace waybill::test
