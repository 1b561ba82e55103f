// Who is at work on a store, and which relays conflict.

#include "core/internal/relay_list.hpp"

#include <fstream>

#include "relay_service/service_fixture.hpp"
#include "support/temp_dir.hpp"

namespace waybill::test {
namespace {

ListedRelay relay_with(const std::string& owner, const std::string& pattern, bool write_once) {
  return {.owner = owner, .routes = {{"", pattern, 1}}, .write_once = write_once};
}

}  // namespace

TEST_CASE("relays with overlapping routes are rivals unless their write-once settings are compatible") {
  struct Pair {
    const char* first;
    bool first_writes_once;
    const char* second;
    bool second_writes_once;
    bool are_rivals;
  };
  const Pair pairs[] = {
      {"order.*", false, "*.paid", false, false},
      {"order.*", true, "order.*", true, false},
      {"order.*", true, "invoice.*", false, false},
      {"MQ:*", true, "HTTP:*", false, false},
      {"", true, "*", false, false},
      {"*", true, "", false, false},
      {"order.*", false, "order.*", true, true},
      {"order.*", true, "*.paid", true, true},
  };
  for (const Pair& pair : pairs) {
    CAPTURE(pair.first, pair.second);
    const ListedRelay first = relay_with("a", pair.first, pair.first_writes_once);
    const ListedRelay second = relay_with("b", pair.second, pair.second_writes_once);
    CHECK(are_rivals(first, second) == pair.are_rivals);
    CHECK(conflict_between(first, second).empty());
  }
}

TEST_CASE("relays conflict if one event could go to different destinations") {
  using Routes = std::vector<std::pair<std::string, std::string>>;
  const auto relay = [](const char* owner, const Routes& routes) {
    ListedRelay one{.owner = owner};
    for (const auto& [pattern, url] : routes) one.routes.push_back({pattern + "=" + url, pattern, 1});
    return one;
  };
  const auto diverge = [&](const Routes& first, const Routes& second) {
    const std::string conflict = conflict_between(relay("a", first), relay("b", second));
    CHECK(conflict.empty() == conflict_between(relay("b", second), relay("a", first)).empty());
    CHECK(contains(cure_for_conflict(relay("a", first), relay("b", second)), "subscriptions") == !conflict.empty());
    if (conflict.empty()) return conflict;
    const std::size_t second_route = conflict.find("route ") + 6;
    return conflict.substr(conflict.rfind(' ') + 1) + " and " +
           conflict.substr(second_route, conflict.find(": ") - second_route);
  };
  CHECK(diverge({{"*", "billing"}}, {{"*", "mail"}}) == "*=billing and *=mail");
  CHECK(diverge({{"order.*", "billing"}}, {{"*.paid", "mail"}}) == "order.*=billing and *.paid=mail");
  CHECK(diverge({{"order.*", "billing"}, {"*", "mail"}}, {{"*", "mail"}}) == "order.*=billing and *=mail");
  CHECK(diverge({{"a*", "x"}, {"*b", "y"}}, {{"*b", "y"}, {"a*", "x"}}) == "a*=x and *b=y");
  CHECK(diverge({{"order.*", "billing"}}, {{"user.*", "mail"}}).empty());
  CHECK(diverge({{"order.*", "billing"}}, {{"*", "billing"}}).empty());
  CHECK(diverge({{"order.*", "billing"}}, {{"order.*", "billing"}, {"*", "mail"}}).empty());
  CHECK(diverge({{"a*", "x"}, {"*b", "y"}}, {{"a*", "x"}, {"*b", "y"}, {"*", "z"}}).empty());
}

TEST_CASE_METHOD(ServiceFixture, "services that take different event types may have different destinations") {
  options.stores.front().routes.front().event_types = {"PAID"};
  RelayService service(options, connectors);
  start_and_settle(service);
  const ListedRelay own = listed_relays(*plain).at(0);
  stop_and_wait(service);
  const auto conflicts_with = [&](std::set<std::string> types) {
    return !conflict_between(own,
                             {.owner = "b", .routes = {{"*=mail", "*", 1, std::move(types)}}, .partition_owner = "b"})
                .empty();
  };
  CHECK_FALSE(conflicts_with({"SIGNED_UP"}));
  CHECK(conflicts_with({"PAID", "SIGNED_UP"}));
  CHECK(conflicts_with({"*"}));
  CHECK(conflicts_with({}));
}

TEST_CASE_METHOD(WatchedStore, "the relay list counts each relay's leases, even if they span several query pages") {
  REQUIRE(plain->append(make_events("e", 502)).size() == 502);
  REQUIRE(plain->claim(claim_request(501, "a")).events.size() == 501);
  REQUIRE(plain->claim(claim_request(1, "b")).events.size() == 1);
  const RelayList list = read_relay_list(*store);
  CHECK(list.leases_of({.owner = "a"}) == 501);
  CHECK(list.leases_of({.owner = "b"}) == 1);
  CHECK(calls.count("query") == 2);
}

TEST_CASE_METHOD(WatchedStore,
                 "a relay on a SQLite file counts as gone when its file lock is free, and else as running") {
  const TempDir folder;
  plain->set_note("relays", R"([{"id":1,"owner":"a"}])");
  traits.file = folder.path() / "missing.db";
  CHECK(listed_relays(*store).at(0).running);
  traits.file = folder.path();
  CHECK_FALSE(listed_relays(*store).at(0).running);
}

TEST_CASE_METHOD(ServiceFixture, "a relay on a SQLite file does not run on a copy of it in the same directory") {
  const TempDir folder;
  for (const char* name : {"shop.db", "copy.db"}) std::ofstream(folder.path() / name).put('x');
  traits.file = folder.path() / "shop.db";
  RelayService service(options, connectors);
  service.open();
  const auto runs_on = [&](const char* name) {
    StoreTraits seen = traits;  // The relay's threads read the original.
    seen.file = folder.path() / name;
    ConnectionWithTraits viewer(watched.connect(), std::move(seen));
    return listed_relays(viewer).at(0).running;
  };
  CHECK(runs_on("shop.db"));
  CHECK_FALSE(runs_on("copy.db"));
}

TEST_CASE_METHOD(ServiceFixture, "a relay warns once of each running relay that it conflicts with") {
  const TempDir folder;
  traits.file = folder.path();  // A relay on a file reads the list again at its first look.
  options.ordering = Ordering::none;
  const std::string keeps_order = R"(,"order":"aggregate")";
  list_relay("lost", "*", keeps_order);
  clock->advance(50s);
  list_relay("harmless", "*");
  list_relay("ordered", "*", keeps_order);
  calls.once("write relays", [this] { clock->advance(20s); });  // The first is lost just after this one has joined.
  RelayService service(options, connectors);
  start_and_settle(service);
  stop_and_wait(service);
  CHECK(log.count("makes all relays keep the order") == 1);
  CHECK(log.count("only ordered has --order aggregate") == 1);
}

TEST_CASE_METHOD(ServiceFixture, "a relay whose route pattern is not valid UTF-8 reports no conflict with itself") {
  options.write_once = true;
  served().routes = {{RoutePattern::parse("*\xE9*"), "test:"}};
  RelayService service(options, connectors);
  service.open();
  CHECK(log.count("the relays ") == 0);
}

TEST_CASE_METHOD(ServiceFixture,
                 "a service is registered when it opens, and as write-once only if it has a write-once route") {
  bool writes_once = false;
  SECTION("by default") {}
  SECTION("with the option") { writes_once = options.write_once = true; }
  SECTION("with the option and no route") {
    options.write_once = true;
    served().routes.clear();
    served().sources = {idle_source()};
  }
  RelayService service(options, connectors);
  service.open();
  CHECK(listed_relays(*plain).at(0).write_once == writes_once);
}

}  // namespace waybill::test
