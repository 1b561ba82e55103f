// A program's own Relay or RelayRunner follows the store's rules and its operators, as a service does.

#include "engine/runner_fixture.hpp"
#include "waybill/admin.hpp"
#include "waybill/rules.hpp"

namespace waybill::test {

TEST_CASE_METHOD(Engine, "a Relay takes its batch and its retry policy from the store's rules") {
  options.has_rules_applied = false;
  options.claim.limit = ClaimRequest{}.limit;
  (void)change_rules(*store, {{"batch", "2"}, {"retry", "7h"}});
  append({"a", "b", "c"});
  destination->answer = [](std::span<const Event> events) {
    return answer_each(
        events, [](const Event& event) { return event.event_no == "b" ? Outcome::retry("no") : Outcome::delivered(); });
  };
  std::vector<Route> routes;
  routes.push_back({{}, "all", make_transport(destination)});
  Relay relay = make_relay(std::move(routes));
  (void)relay.step();
  (void)relay.finish();
  CHECK(destination->seen == std::vector<std::string>{"a", "b"});
  CHECK(get("b").next_retry_time >= clock->now() + 7h);
}

TEST_CASE_METHOD(Running, "a RelayRunner delivers nothing while an operator has paused its route") {
  const auto store = make_memory_repository(database);
  const auto command = [&](DestinationCommand::Kind kind) {
    (void)apply_command(*store, {.kind = kind, .all_routes = true, .new_routes = {{.url = "sink:"}}});
  };
  RelayRunner runner = make_runner();
  std::thread running([&] { (void)runner.run(); });
  append(1);
  CHECK(eventually([&] { return sink.size() == 1; }));

  command(DestinationCommand::Kind::pause);
  append(1);
  let_pass();
  CHECK(sink.size() == 1);
  command(DestinationCommand::Kind::resume);
  CHECK(eventually([&] { return sink.size() == 2; }));
  runner.stop();
  running.join();
}

}  // namespace waybill::test
