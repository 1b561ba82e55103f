// RelayService as a program uses it. The tests of the command cover what it does with many stores and real receivers.

#include "waybill/relay_service.hpp"

#include <atomic>
#include <mutex>
#include <stdexcept>

#include "core/internal/periodic_task.hpp"
#include "core/internal/relay_list.hpp"
#include "core/internal/saved_routes.hpp"
#include "support/catch.hpp"
#include "support/in_virtual_time.hpp"
#include "support/process.hpp"
#include "waybill/admin.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/health.hpp"
#include "waybill/new_event.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/transports/connectors.hpp"
#include "waybill/transports/handler_relay.hpp"

namespace waybill::test {
namespace {

void append_paid(const Store& store, const std::string& number) {
  const NewEvent event = new_event(number, {"ORDER", number}, "PAID", "{}");
  REQUIRE(store.connect()->append({&event, 1}).front().status == AppendStatus::inserted);
}

/// Connectors whose `handler:` counts the events that it gets.
Connectors counting_connectors(std::atomic<int>& delivered) {
  const auto handlers = std::make_shared<HandlerMap>();
  handlers->add("*", [&delivered](const Event&) { ++delivered; });
  return builtin_connectors(AllowedDestinations({"handler:"}), handlers);
}

void command_all_routes(const Store& store, DestinationCommand::Kind kind) {
  const auto connection = store.connect();
  (void)apply_command(*connection, {.kind = kind, .all_routes = true, .by = "alice"});
}

/// Appends one event, and then fails or waits to be stopped.
class OneEventSource final : public IEventSource {
 public:
  OneEventSource(SourceContext context, bool fails) : context_(std::move(context)), fails_(fails) {}

  void run() override {
    const NewEvent event = new_event("from-source", {"ORDER", "1"}, "PAID", "{}");
    (void)context_.store.connect()->append({&event, 1});
    if (fails_) throw TransportError("the topic is gone");
    while (!context_.drain && stop_.sleep(std::chrono::hours{1})) continue;
  }
  void stop() noexcept override { stop_.stop(); }
  [[nodiscard]] SourceStatus status() const override { return {.name = "test:", .lag = 7}; }

 private:
  SourceContext context_;
  bool fails_;
  StopFlag stop_;
};

Source one_event_source(bool fails = false) {
  return [fails](const SourceContext& context) { return std::make_unique<OneEventSource>(context, fails); };
}

}  // namespace

#ifdef WAYBILL_WITH_SUBSCRIPTIONS
TEST_CASE("one drain of a service consumes, delivers to routes and subscriptions, and applies retention") {
  const Store store = init_store("memory:");
  REQUIRE(Subscriptions(*store.connect()).add({.name = "search", .to = "handler:"}));
  std::atomic<int> delivered{0};
  ServiceOptions options;
  options.stores.push_back({.store = store, .routes = {{.url = "handler:"}}, .sources = {one_event_source()}});
  options.maintenance.retention.purge_after = Duration{1};

  const ServiceReport report = RelayService(options, counting_connectors(delivered)).drain();
  CHECK(delivered == 2);
  CHECK(report.summary.total.delivered == 2);
  CHECK(report.left == 0);
  CHECK(report.sources.size() == 1);
  CHECK(store.connect()->stats({}).purged == 1);
}
#endif

TEST_CASE("a running service is listed with its routes and sources, obeys a pause, and signs off") {
  const InVirtualTime time;
  const Store store = init_store("memory:");
  std::atomic<int> delivered{0};
  ServiceOptions options{.poll = std::chrono::milliseconds{20}, .owner = "shop"};
  options.stores.push_back({.store = store, .routes = {{.url = "handler:"}}, .sources = {one_event_source()}});
  auto service = std::make_unique<RelayService>(options, counting_connectors(delivered));
  service->start();
  REQUIRE(eventually([&] { return delivered == 1; }));
  const std::vector<ListedRelay> relays = listed_relays(*store.connect());
  REQUIRE(relays.size() == 1);
  CHECK(relays[0].owner == "shop");
  CHECK(relays[0].routes.at(0).name == "*=handler:");
  CHECK(relays[0].sources.at(0).lag == 7);

  command_all_routes(store, DestinationCommand::Kind::pause);
  append_paid(store, "held");
  REQUIRE(eventually([&] { return service->status().routes.at(0).paused; }));
  CHECK(delivered == 1);
  command_all_routes(store, DestinationCommand::Kind::resume);
  CHECK(eventually([&] { return delivered == 2; }));
  service.reset();
  CHECK(listed_relays(*store.connect()).empty());
}

TEST_CASE("a failing source ends the service, and run() throws the source's error") {
  const InVirtualTime time;
  std::atomic<int> delivered{0};
  ServiceOptions options;
  options.stores.push_back(
      {.store = init_store("memory:"), .routes = {{.url = "handler:"}}, .sources = {one_event_source(true)}});
  RelayService service(options, counting_connectors(delivered));
  CHECK_THROWS_AS(service.run(), TransportError);
  CHECK_FALSE(service.hangs());
  CHECK_THROWS_AS(service.run(), ConfigError);
}

TEST_CASE("a service with only a source leaves the routes of relays as they are") {
  const Store store = init_store("memory:");
  (void)HandlerRelay(store).on("*", [](const Event&) {}).drain();
  ServiceOptions options;
  options.stores.push_back({.store = store, .sources = {one_event_source()}});
  (void)RelayService(options, {}).drain();
  CHECK(store.connect()->backlog().depth() == 1);
  CHECK(saved_routes(*store.connect()).value().at(0).name == "*=handler:");
}

TEST_CASE("a service with only a source does not count as a running relay") {
  const InVirtualTime time;
  const Store store = init_store("memory:");
  RelayService service({.stores = {{.store = store, .sources = {one_event_source()}}}}, {});
  service.start();
  const auto connection = store.connect();
  REQUIRE(listed_relays(*connection).size() == 1);
  CHECK(read_health(*connection, count_store(*connection)).relays == 0);
}

TEST_CASE("a crashed relay stays listed until another relay starts, even if a source-only service starts") {
  const Store store = init_store("memory:");
  store.connect()->set_note(
      "relays", R"([{"id":1,"owner":"gone","renewed":"2020-01-01T00:00:00Z","routes":[{"route":"*=stdout:"}]}])");
  const auto listed_after = [&](ServedStore served) {
    RelayService({.stores = {std::move(served)}}, builtin_connectors()).open();
    const std::vector<ListedRelay> relays = listed_relays(*store.connect());
    return relays.front().owner == "gone";
  };
  CHECK(listed_after({.store = store, .sources = {one_event_source()}}));
  CHECK_FALSE(listed_after({.store = store, .routes = {{.url = "stdout:"}}}));
}

#ifdef WAYBILL_WITH_SUBSCRIPTIONS
TEST_CASE("subscriptions do not look served while only a handler relay runs") {
  const InVirtualTime time;
  const Store store = init_store("memory:");
  const auto connection = store.connect();
  REQUIRE(Subscriptions(*connection).add({.name = "search", .to = "handler:"}));
  const std::jthread delivering = HandlerRelay(store).on("*", [](const Event&) {}).start();
  const StoreHealth health = read_health(*connection, count_store(*connection));
  CHECK(health.routes.at(0).status == DestinationHealth::Status::up);
  CHECK(health.subscriptions.at(0).status == DestinationHealth::Status::no_relay);
}
#endif

TEST_CASE("a service refuses wrong options before it starts anything") {
  const Store store = init_store("memory:");
  const auto refusal = [](std::vector<ServedStore> stores, Retention retention = {}) -> std::string {
    try {
      (void)RelayService({.stores = std::move(stores), .maintenance = {retention}}, builtin_connectors()).drain();
    } catch (const ConfigError& error) {
      return error.what();
    }
    return {};
  };
  const ServedStore sound{.store = store, .routes = {{.url = "stdout:"}}};
  CHECK(refusal({sound}).empty());
  CHECK(refusal({}) == "a service needs a store");
  CHECK(refusal({sound, sound}) == "each of several stores needs a name of its own");
  CHECK(refusal({{.store = store, .name = "eu"}}).starts_with("store eu: there is no route"));
  CHECK(refusal({{.store = store, .routes = {{.url = "stdout:", .policy = {.rate = "fast"}}}}}).starts_with("rate: "));
  CHECK(refusal({sound}, {.purge_after = Duration{0}}).find("must be above 0") != std::string::npos);
}

TEST_CASE("a handler relay obeys pause and resume, and by default does no maintenance and logs nothing") {
  const InVirtualTime time;
  const Store store = init_store("memory:");
  REQUIRE(Subscriptions(*store.connect()).add({.name = "search", .to = "handler:"}));
  std::vector<std::string> logged;
  HandlerRelay relay(store,
                     {.pattern = "MQ:*", .log = [&](LogLevel, std::string_view line) { logged.emplace_back(line); }});
  relay.on("*", [](const Event&) {});
  NewEvent foreign = new_event("foreign", {"ORDER", "1"}, "PAID", "{}");
  foreign.publish_channel = "HTTP";
  (void)store.connect()->append({&foreign, 1});
  append_paid(store, "first");
  CHECK(relay.drain().total.delivered == 1);
  CHECK(logged.empty());
  CHECK(store.connect()->daily_stats({}).empty());

  command_all_routes(store, DestinationCommand::Kind::pause);
  append_paid(store, "second");
  CHECK(relay.drain().total.delivered == 0);
  command_all_routes(store, DestinationCommand::Kind::resume);
  CHECK(relay.drain().total.delivered == 1);
}

TEST_CASE("delivery policy settings survive a round trip through a subscription, and can be cleared") {
  const std::array<std::string, 6> texts{"1s,5s", "100/s", "1s,5m", "10s", "cancel", "2h"};
  DeliveryPolicy policy;
  for (std::size_t at = 0; at < texts.size(); ++at) policy.set(DeliveryPolicy::kKeys[at], texts[at]);
  Subscription subscription;
  set_policy(subscription, policy);
  for (std::size_t at = 0; at < texts.size(); ++at) {
    CHECK(policy_of(subscription).get(DeliveryPolicy::kKeys[at]) == texts[at]);
    CHECK_THROWS_AS(policy.set(DeliveryPolicy::kKeys[at], "nonsense"), ConfigError);
    policy.set(DeliveryPolicy::kKeys[at], "");
  }
  CHECK(policy == DeliveryPolicy{});
}

}  // namespace waybill::test
