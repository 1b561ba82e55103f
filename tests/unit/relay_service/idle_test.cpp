// Which services slow down while nothing comes, and that they then stay prompt.

#include "core/internal/store_services.hpp"
#include "relay_service/service_fixture.hpp"
#include "waybill/admin.hpp"

namespace waybill::test {
namespace {

/// A server that has news only when the test says so.
struct PlayedServer final : detail::StoreServices {
  using StoreServices::StoreServices;
  [[nodiscard]] bool is_on_server() const noexcept override { return is_server; }
  void doze(Duration timeout) override { std::this_thread::sleep_for(timeout); }
  bool has_news() override {
    ++looks;
    return news.exchange(false);
  }

  bool is_server{true};
  std::atomic<bool> news{false};
  std::atomic<int> looks{0};
};

class Idling : public ServiceFixture {
 protected:
  Idling() { care = &server; }

  void set_rules(const RuleValues& values) { (void)change_rules(*plain, values, "alice"); }
  Duration longest_look() {
    append_numbered({"E1"});
    RelayService service(options, connectors);
    service.start();
    CHECK(has_delivered(1));
    const Duration look = service.status().pace.longest_look;
    stop_and_wait(service);
    return look;
  }

  PlayedServer server{*plain};
};

TEST_CASE_METHOD(Idling, "an idle relay polls a database server only once a second") { CHECK(longest_look() == 1s); }

TEST_CASE_METHOD(Idling, "idle polling keeps its pace with idle-poll off, explicit intervals, or an embedded store") {
  SECTION("the rule is off") { set_rules({{"idle-poll", "off"}}); }
  SECTION("another poll") { options.poll = 200ms; }
  SECTION("the usual poll, by name") { options.named = {"poll"}; }
  SECTION("another recovery") { options.recovery = 200ms; }
  SECTION("no server") { server.is_server = false; }
  CHECK(longest_look() == 0s);
}

// With so many workers, one that has slowed down claims by itself only after minutes.
TEST_CASE_METHOD(Idling, "workers that poll slowly still react to a resume and to a new event") {
  options.workers = 64;
  served().routes = {{RoutePattern::parse("bill.*"), "test:"}, {RoutePattern::parse("order.*"), "test:"}};
  record_routes({"bill.*", "order.*"});
  (void)apply_command(*plain, {.names = {"order.*"}});
  append_numbered({"held"});
  RelayService service(options, connectors);
  service.start();
  const auto slows_down = [&] { return eventually([&] { return service.status().pace.quiet > 3500ms; }); };

  REQUIRE(slows_down());
  CHECK(eventually([&] { return server.looks > 0; }));  // After a step, each of so many workers pauses for a while.
  (void)apply_command(*plain, {.kind = DestinationCommand::Kind::resume, .names = {"order.*"}});
  let_pass(3s);
  CHECK(delivered.count("held") == 1);

  REQUIRE(slows_down());
  append_numbered({"new"});
  server.news = true;
  let_pass(3s);
  CHECK(delivered.count("new") == 1);
  stop_and_wait(service);
}

}  // namespace
}  // namespace waybill::test
