// waybill/admin.hpp as a program uses it. The tests of the command cover each search term.

#include "waybill/admin.hpp"

#include "support/catch.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/new_event.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/transports/connectors.hpp"

namespace waybill::test {

TEST_CASE("the C++ admin API groups failures, retries, cancels and pauses for routes and subscriptions") {
  const Store store = init_store("memory:");
  const auto connection = store.connect();
  IEventRepository& events = *connection;
  REQUIRE(Subscriptions{events}.add({.name = "billing", .to = "handler:"}));
  for (const char* number : {"E1", "E2"}) {
    const NewEvent event = new_event(number, {"ORDER", number}, "PAID", "{}");
    (void)events.append({&event, 1});
  }
  const auto handlers = std::make_shared<HandlerMap>();
  handlers->add("*", [](const Event& event) { throw RejectEvent("order " + event.event_no + " is unknown"); });
  ServiceOptions options;
  options.stores.push_back({.store = store, .routes = {{.url = "handler:"}}});
  RelayService relay(options, builtin_connectors(AllowedDestinations({"handler:"}), handlers));
  (void)relay.drain();

  const FailureGroups failures =
      group_failures(events, make_search(events, {{"created_from", "1h"}}), {.reason = true});
  REQUIRE(failures.groups.size() == 2);
  for (const FailureGroup& group : failures.groups) {
    CHECK_THAT(*group.reasons.some.begin(), Catch::Contains("order * is unknown"));
    const Search search = make_search(events, {{"group", group.id}});
    CHECK(search.subscription == group.subscription);
    CHECK(retry_events(events, {.search = search, .numbers = {"E1", "E3"}}).refused.size() == 1);
    CHECK(find_events(events, search).events.size() == 1);
    CHECK(cancel_events(events, {.search = search}).changed == 1);
  }
  CHECK(group_failures(events, {}, {}).groups.empty());
  CHECK_THROWS_AS(make_search(events, {{"topik", "a"}}), ConfigError);
  CHECK_THROWS_AS(make_search(events, {{"topic", ""}}), ConfigError);

  const CommandResult paused =
      apply_command(events, {.names = {"*", "billing"}, .new_routes = options.stores[0].routes});
  REQUIRE(paused.destinations.size() == 2);
  for (const CommandedDestination& one : paused.destinations) CHECK(one.paused);
  CHECK(apply_command(events, {.kind = DestinationCommand::Kind::resume, .all_routes = true}).left_out.size() == 1);
  CHECK(Subscriptions{events}.find("billing")->paused);
}

}  // namespace waybill::test
