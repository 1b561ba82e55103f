// [[route]] in the configuration file, and what `stats` tells of the routes.

#include <csignal>
#include <filesystem>

#include "cli/cli_fixture.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;
namespace fs = std::filesystem;

ProcessResult run_routes(const Cli& cli, const std::string& toml, std::vector<std::string> words) {
  write_file(cli.path("waybill.toml"), "store = \"sqlite:a.db\"\n" + toml);
  words.insert(words.end(), {"--config", "waybill.toml"});
  return cli.run(words);
}

Json on_topic(const std::string& event_no, const std::string& topic) {
  Json event = event_json(event_no, event_no);
  event["topic"] = topic;
  return event;
}

/// A program that is a destination once it is there.
void make_program(const fs::path& path, const std::string& text) {
  write_file(path, "#!/bin/sh\n" + text);
  fs::permissions(path, fs::perms::owner_all);
}

TEST_CASE("routes in the file say where and how, the first match wins, flags replace them") {
  const Cli cli;
  cli.init();
  cli.put({on_topic("E1", "lossy"), on_topic("E2", "order.paid"), on_topic("E3", "other")});
  const std::string toml = R"(
[[route]]
match = "lossy"
to = "exec:false?other=reject"
on_dead = "cancel"
[[route]]
match = "MQ:order.*"
to = "stdout:?format=payload"
retry = "exponential:1s,2,1h"
breaker = "1s,30s"
rate = "100/s"
deadline = "10s"
workers = 2
[relay]
drain = true
)";
  const ProcessResult relay = run_routes(cli, toml, {"relay"});
  INFO(relay.err);
  CHECK(relay.exit_code == 3);
  CHECK(parse_lines(relay.out) == std::vector<Json>{{{"no", "E2"}}});
  CHECK_THAT(relay.err, Contains("1 event unroutable"));
  const Json counts = cli.stats();
  CHECK(counts.at("by_status").at("cancelled") == 1);
  CHECK(counts.at("by_status").at("succeeded") == 1);
  CHECK(counts.at("by_status").at("pending") == 1);
  const ProcessResult flags = run_routes(cli, toml, {"relay", "--to", "stdout:?format=payload"});
  CHECK(parse_lines(flags.out) == std::vector<Json>{{{"no", "E3"}}});
}

TEST_CASE("a route in the file that is wrong is refused, with file, line and what to write") {
  const Cli cli;
  cli.init();
  const std::string good = "[[route]]\nto = \"stdout:\"\n";
  const std::vector<std::pair<std::string, std::vector<std::string>>> wrong{
      {"[[route]]\nmatch = \"a\"\n", {"waybill.toml:2", "to ="}},
      {good + "rate = \"fast\"\n", {"waybill.toml:4", "rate", "100/s"}},
      {good + "breaker = \"no\"\n", {"waybill.toml:4", "1s,30s"}},
      {good + "deadline = 10\n", {"waybill.toml:4", "deadline", "10s"}},
      {good + "workers = 0\n", {"waybill.toml:4", "1 to 256"}},
      {good + "on_dead = \"drop\"\n", {"waybill.toml:4", "keep", "cancel"}},
      {good + "retry = \"soon\"\n", {"waybill.toml:4", "retry"}},
      {good + "match = \":\"\n", {"waybill.toml:4", "match"}},
      {good + "mach = \"a\"\n", {"waybill.toml:4", "'mach'", "did you mean 'match'"}},
      {"[route]\nto = \"stdout:\"\n", {"waybill.toml:2", "[[route]]"}},
      {"to = \"stdout:\"\n" + good, {"waybill.toml:3", "given twice"}},
      {good + "[relay]\nto = \"stdout:\"\n", {"waybill.toml:2", "given twice"}},
  };
  for (const auto& [toml, named] : wrong) {
    const ProcessResult result = run_routes(cli, toml, {"relay", "--drain"});
    INFO(toml << result.err);
    CHECK(result.exit_code == 2);
    for (const std::string& name : named) CHECK_THAT(result.err, Contains(name));
  }
  const ProcessResult too_long = run_routes(cli, good + "deadline = \"1h\"\n", {"relay", "--drain"});
  CHECK(too_long.exit_code == 2);
  CHECK_THAT(too_long.err, Contains("lease"));
}

TEST_CASE("stats tells each route's backlog, and of a destination that is down since when and why") {
  const Cli cli;
  cli.init();
  cli.put({on_topic("E1", "a"), on_topic("E2", "a"), on_topic("E3", "b"), on_topic("E4", "c")});
  const std::vector<std::string> drain{"relay", "--drain", "--to", "a=exec:./later", "--to", "b=stdout:"};
  const ProcessResult down = cli.on_store(drain);
  CHECK(down.exit_code == 1);
  const Json routes = cli.stats().at("routes");
  REQUIRE(routes.size() == 2);
  CHECK(routes[0].at("route") == "a=exec:./later");
  CHECK(routes[0].at("backlog") == 2);
  CHECK(routes[0].at("destination") == "down");
  CHECK_THAT(routes[0].at("last_error").get<std::string>(), Contains("can't start"));
  CHECK(parse_time(routes[0].at("next_try").get<std::string>()) > parse_time(routes[0].at("since").get<std::string>()));
  CHECK(routes[1].at("backlog") == 0);
  CHECK(routes[1].at("destination") == "up");
  CHECK(routes[1].at("last_error").is_null());
  CHECK(cli.stats().at("unroutable") == 1);
  const std::string table = cli.ok({"stats"});
  CHECK_THAT(table, Contains("DESTINATION") && Contains("down since") && Contains("can't start"));

  make_program(cli.path("later"), "cat > /dev/null\n");
  CHECK(cli.on_store(drain).exit_code == 0);
  const Json after = cli.stats().at("routes");
  CHECK(after[0].at("backlog") == 0);
  CHECK(after[0].at("destination") == "up");
  CHECK(after[0].at("last_error") == routes[0].at("last_error"));  // of the run before: it can still be read
  CHECK(after[0].at("last_error_time") == routes[0].at("last_error_time"));
}

TEST_CASE("stats tells an event's own failure as its route's last error, and dead events are no backlog") {
  const Cli cli;
  cli.init();
  cli.put({on_topic("E1", "a"), on_topic("E2", "b")});
  CHECK(cli.on_store({"relay", "--drain", "--to", "a=exec:false?other=reject", "--to", "b=exec:false"}).exit_code == 3);
  const Json routes = cli.stats().at("routes");
  for (const Json& route : routes) {
    CHECK(route.at("destination") == "up");
    CHECK(route.at("last_error") == "false ended with status 1");
  }
  CHECK(routes[0].at("backlog") == 0);
  CHECK(routes[1].at("backlog") == 1);
  CHECK(cli.stats().at("backlog") == 1);
}

TEST_CASE("a URL without a pattern is the default, wherever it stands") {
  const Cli cli;
  cli.init();
  cli.put({on_topic("E1", "a"), on_topic("E2", "b")});
  const std::string toml = "[[route]]\nto = \"stdout:?format=payload\"\n[[route]]\nmatch = \"a\"\nto = \"exec:true\"\n";
  SECTION("as flags") {
    const auto relay = cli.on_store({"relay", "--drain", "--to", "stdout:?format=payload", "--to", "a=exec:true"});
    CHECK(parse_lines(relay.out) == std::vector<Json>{{{"no", "E2"}}});
  }
  SECTION("in the file") {
    CHECK(parse_lines(run_routes(cli, toml, {"relay", "--drain"}).out) == std::vector<Json>{{{"no", "E2"}}});
  }
  CHECK(cli.stats().at("by_status").at("succeeded") == 2);
}

TEST_CASE("a route that would never get an event is refused, and so are more workers than there may be") {
  const Cli cli;
  cli.init();
  const std::vector<std::vector<std::string>> idle{{"stdout:", "exec:true"},
                                                   {"order.*=stdout:", "order.paid=exec:true"},
                                                   {"MQ:a=stdout:", "MQ:a=exec:true"},
                                                   {"MQ:*=stdout:", "MQ:a=exec:true"}};
  for (const auto& routes : idle) {
    const ProcessResult relay = cli.on_store({"relay", "--drain", "--to", routes[0], "--to", routes[1]});
    INFO(routes[1] << relay.err);
    CHECK(relay.exit_code == 2);
    CHECK_THAT(relay.err, Contains("never get an event") && Contains("exec:true"));
  }
  std::vector<std::string> many{"relay", "--drain"};
  for (int route = 0; route < 257; ++route) many.insert(many.end(), {"--to", "t" + std::to_string(route) + "=stdout:"});
  const ProcessResult relay = cli.on_store(many);
  CHECK(relay.exit_code == 2);
  CHECK_THAT(relay.err, Contains("257") && Contains("256 at most"));
}

TEST_CASE("10,000 topics find their routes, also beside a destination that is down") {
  const Cli cli;
  cli.init();
  std::vector<Json> events;
  for (int topic = 0; topic < 10'000; ++topic) {
    const std::string name = "t" + std::to_string(topic);
    events.push_back(on_topic(name, name));
  }
  cli.put(events);
  // Those that end in 7 first, so those that begin with t1 and do not, so all the others.
  const auto drain = [&](const std::string& sevens) {
    return cli.on_store({"relay", "--drain", "--to", "t*7=" + sevens, "--to", "t1*=stdout:?format=event", "--to",
                         "stdout:?format=payload"});
  };
  const ProcessResult down = drain("exec:./later");
  CHECK(down.exit_code == 1);
  std::size_t ones = 0;
  std::size_t others = 0;
  for (const Json& line : parse_lines(down.out)) {
    const std::string topic = line.contains("topic") ? line.at("topic") : line.at("no");
    const bool one = topic.rfind("t1", 0) == 0;
    if (one != line.contains("topic") || topic.back() == '7') FAIL_CHECK(topic << " went to the wrong route");
    ++(one ? ones : others);
  }
  CHECK(ones == 1000);  // of 1,111 with t1
  CHECK(others == 8000);
  const Json stats = cli.stats();
  CHECK(stats.at("unroutable") == 0);
  CHECK(column(stats.at("routes"), "backlog") == std::vector<std::string>{"1000", "0", "0"});
  const ProcessResult up = drain("stdout:?format=payload");
  CHECK(up.exit_code == 0);
  CHECK(parse_lines(up.out).size() == 1000);
  CHECK(cli.stats().at("by_status").at("succeeded") == 10'000);
}

TEST_CASE("a drain follows an aggregate from route to route") {
  const Cli cli;
  cli.init();
  std::vector<Json> events;
  for (int number = 1; number <= 20; ++number) {
    events.push_back(on_topic("E" + std::to_string(number), number % 2 == 0 ? "even" : "odd"));
    events.back()["aggregate_id"] = "1";
  }
  cli.put(events);
  const ProcessResult relay =
      cli.on_store({"relay", "--drain", "--to", "even=stdout:?format=event", "--to", "odd=stdout:?format=event"});
  CHECK(relay.exit_code == 0);
  const std::vector<std::string> delivered = column(parse_lines(relay.out), "event_no");
  REQUIRE(delivered.size() == 20);
  for (int number = 1; number <= 20; ++number)
    CHECK(delivered[static_cast<std::size_t>(number) - 1] == "E" + std::to_string(number));
}

TEST_CASE("a running relay notes that a destination went away, and that it is back") {
  const Cli cli;
  cli.init();
  const auto relay = cli.start({"relay", "--to", "exec:./later"});
  cli.put({on_topic("E1", "a")});
  const auto destination_is = [&](const char* state) {
    return eventually([&] {
      const Json routes = cli.stats().at("routes");
      return routes.size() == 1 && routes[0].at("destination") == state;
    });
  };
  CHECK(destination_is("down"));
  make_program(cli.path("later"), "cat > /dev/null\n");
  CHECK(destination_is("up"));
  CHECK(eventually([&] { return cli.stats().at("by_status").at("succeeded") == 1; }));
  relay->signal(SIGTERM);
  CHECK(relay->wait().exit_code == 0);
}

}  // namespace
}  // namespace waybill::test
