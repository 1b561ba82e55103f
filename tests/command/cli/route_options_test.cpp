// Each option of a [[route]] does what it says, to its own route only.

#include "cli/cli_fixture.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using Catch::Matchers::Contains;

class TwoRoutes {
 protected:
  TwoRoutes() { cli.init(); }

  /// Events of the topics `special`, whose route has the options, and `plain`.
  void put(int each) const {
    std::vector<Json> events;
    for (int number = 1; number <= each; ++number)
      for (const char* topic : {"special", "plain"}) {
        events.push_back(event_json(topic + std::to_string(number), topic + std::to_string(number)));
        events.back()["topic"] = topic;
      }
    cli.put(events);
  }
  /// Drains to `url`; returns the exit status.
  int drain(const std::string& url, const std::string& options, const std::string& relay = {}) const {
    const std::string to = "to = '" + url + "'\n";
    write_file(cli.path("waybill.toml"), "[relay]\n" + relay + "[[route]]\nmatch = 'special'\n" + to + options +
                                             "[[route]]\nmatch = 'plain'\n" + to);
    const ProcessResult result = cli.on_store({"relay", "--drain", "--config", "waybill.toml"});
    UNSCOPED_INFO(result.err);
    return result.exit_code;
  }
  [[nodiscard]] Json show(const std::string& event_no) const {
    return Json::parse(cli.ok({"show", event_no, "--json"}));
  }
  [[nodiscard]] Duration between(const Json& event, const char* from, const char* to) const {
    return *parse_time(event.at(to).get<std::string>()) - *parse_time(event.at(from).get<std::string>());
  }

  Cli cli;
};

TEST_CASE_METHOD(TwoRoutes, "rate: a route gets no more events a second, whatever its workers, the others do") {
  put(30);
  const Timestamp begun = SystemClock{}.now();
  REQUIRE(drain("stdout:", "rate = '20/s'\nworkers = 2\n") == 0);
  const auto claim_times = [&](const std::string& topic) {
    Timestamp first = Timestamp::max();
    Timestamp last = Timestamp::min();
    for (int number = 1; number <= 30; ++number) {
      const Timestamp time =
          *parse_time(show(topic + std::to_string(number)).at("last_publish_time").get<std::string>());
      first = std::min(first, time);
      last = std::max(last, time);
    }
    return std::make_pair(first, last);
  };
  const auto special = claim_times("special");
  const auto plain = claim_times("plain");
  // The rate counts from before the first claim, which gets its time only when it has the store's lock.
  CHECK(special.second - begun >= 500ms);  // twenty at once, the other ten at 20 a second
  CHECK(special.second - special.first > 0ms);
  CHECK(plain.second - plain.first == 0ms);  // one claim
}

TEST_CASE_METHOD(TwoRoutes, "retry: when a route's failed events are tried again") {
  put(1);
  REQUIRE(drain("exec:false", "retry = '3h;jitter=0'\n", "retry = '7m;jitter=0'\n") == 0);
  CHECK(between(show("special1"), "last_publish_time", "next_retry_time") >= 3h);
  CHECK(between(show("plain1"), "last_publish_time", "next_retry_time") < 3h);
  CHECK(between(show("plain1"), "last_publish_time", "next_retry_time") >= 7min);
}

TEST_CASE_METHOD(TwoRoutes, "deadline: how long a route's batch may take") {
  put(1);
  REQUIRE(drain("exec:sleep 1.5", "deadline = '500ms'\n") == 0);
  CHECK(show("special1").at("publish_status") == 3);
  CHECK_THAT(show("special1").at("fail_reason").get<std::string>(), Contains("took longer than"));
  CHECK(show("plain1").at("publish_status") == 2);
}

TEST_CASE_METHOD(TwoRoutes, "breaker: how long a route's destination is left alone") {
  put(1);
  REQUIRE(drain("exec:./missing", "breaker = '90s,5m'\n") == 1);
  const Json routes = cli.stats().at("routes");
  CHECK(between(routes[0], "since", "next_try") == 90s);
  CHECK(between(routes[1], "since", "next_try") == 1s);
}

TEST_CASE_METHOD(TwoRoutes, "workers: so many of a route's batches are under way at once") {
  put(2);
  // Ends well only beside another run for the same topic.
  write_file(cli.path("pair"), R"(
topic=${WAYBILL_EVENT_NO%?}
touch "run.$WAYBILL_EVENT_NO"
while true; do
  test -e "run.${topic}1" -a -e "run.${topic}2" && exit 0
  test $topic = plain && exit 1
  sleep 0.1
done)");
  REQUIRE(drain("exec:sh ./pair", "workers = 2\n", "batch = 1\n") == 0);
  CHECK(show("special1").at("publish_status") == 2);
  CHECK(show("special2").at("publish_status") == 2);
  CHECK(show("plain1").at("publish_status") == 3);
}

}  // namespace
}  // namespace waybill::test
