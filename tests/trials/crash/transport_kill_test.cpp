// A relay killed in the middle of its deliveries, over every transport: all events arrive, in order per aggregate, and
// a kill repeats one batch at most. stdout: has kill_test.cpp.

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <functional>
#include <map>
#include <set>
#include <sstream>

#include "crash/site.hpp"
#include "support/catch.hpp"
#ifdef WAYBILL_WITH_HTTP
#include "transports/http_server.hpp"
#endif

namespace waybill::test {
namespace {

using EventNumbers = std::vector<std::string>;

constexpr std::size_t kOrders = 20;
constexpr std::size_t kPerClaim = 10;
constexpr std::size_t kKills = 3;
constexpr std::size_t kPut = 200;  ///< events before each kill: more than go while the test looks

/// Event numbers that came more than once are left out, but for the first time.
EventNumbers first_sights(const EventNumbers& seen) {
  std::set<std::string> known;
  EventNumbers first;
  std::copy_if(seen.begin(), seen.end(), std::back_inserter(first),
               [&](const std::string& number) { return known.insert(number).second; });
  return first;
}

void check_order(const EventNumbers& first) {
  std::map<std::size_t, std::size_t> last;
  for (const std::string& name : first) {
    const std::size_t number = std::stoul(name.substr(1));
    std::size_t& before = last[number % kOrders];
    CHECK(number > before);
    before = number;
  }
}

/// `relay` starts one of that name, `seen` says what has arrived.
void kill_in_the_middle(const Site& site, const std::function<ProcessOptions(const std::string&)>& relay,
                        const std::function<EventNumbers()>& seen, std::size_t put = kPut) {
  const std::size_t count = kKills * put + 1;
  const std::vector<nlohmann::json> events = input_events(count, kOrders);
  for (std::size_t at = 0; at < kKills * put; at += put) {
    const auto first = events.begin() + static_cast<std::ptrdiff_t>(at);
    site.run({"put"}, to_lines({first, first + static_cast<std::ptrdiff_t>(put)}));
    Process victim{relay("victim-" + std::to_string(at))};
    REQUIRE(eventually([&] { return first_sights(seen()).size() > at + kPerClaim; }));
    victim.signal(SIGKILL);
    (void)victim.wait();
  }
  // With nothing left to deliver, the last one would be told to stop before it listens for that.
  site.run({"put"}, to_lines({events.end() - 1, events.end()}));
  Process last{relay("last")};
  wait_for_books(site, "all delivered", [&](const Books& books) { return books.succeeded == count; });
  REQUIRE(eventually([&] { return first_sights(seen()).size() == count; }));
  last.signal(SIGTERM);
  CHECK(last.wait().exit_code == 0);
  const EventNumbers all = seen();
  CHECK(all.size() <= count + kKills * kPerClaim);
  check_order(first_sights(all));
}

std::function<ProcessOptions(const std::string&)> relay_to(const Site& site, const std::string& url) {
  return [&site, url](const std::string& name) {
    ProcessOptions options = site.verb({"relay", "--to", url, "--owner", name, "--batch", std::to_string(kPerClaim),
                                        "--lease", "1s", "--recovery", "200ms"});
    options.errors = site.errors_of(name);
    return options;
  };
}

EventNumbers lines_of(const std::filesystem::path& file) {
  std::istringstream text{read_file(file)};
  EventNumbers lines;
  for (std::string line; std::getline(text, line) && !text.eof();) lines.push_back(line);
  return lines;
}

TEST_CASE("a killed relay loses nothing over exec") {
  const Site site;
  write_file(site.file("take"), "echo $WAYBILL_EVENT_NO >> taken\n");
  write_file(site.file("taken"), "");
  kill_in_the_middle(site, relay_to(site, "exec:sh ./take"), [&] { return lines_of(site.file("taken")); });
}

TEST_CASE("a killed program loses nothing that its handlers get") {
  const Site site;
  const int fd = ::open(site.file("taken").c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  const auto program = [&](const std::string& name) {
    ProcessOptions options;
    options.program = WAYBILL_CRASH_HANDLERS;
    options.arguments = {"sqlite:" + site.database().string(), name};
    options.errors = site.errors_of(name);
    options.output_fd = fd;
    return options;
  };
  kill_in_the_middle(site, program, [&] { return lines_of(site.file("taken")); });
  ::close(fd);
}

#ifdef WAYBILL_WITH_HTTP
TEST_CASE("a killed relay loses nothing over HTTP") {
  const Site site;
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  kill_in_the_middle(site, relay_to(site, server.url()), [&] {
    EventNumbers numbers;
    for (const HttpRequest& request : server.requests()) numbers.push_back(request.headers.at("ce-id"));
    return numbers;
  });
}
#endif

#ifdef WAYBILL_WITH_ZMQ
/// One subscriber, there all the time, prints what it gets.
void kill_over_zmq(const std::string& scheme, const std::string& relay_options, const Words& subscriber_options,
                   std::size_t put) {
  const Site site;
  const std::string url = scheme + "+ipc://" + site.file("events").string();
  ProcessOptions options;
  options.program = WAYBILL_COMMAND;
  options.arguments = {"subscribe", url};
  options.arguments.insert(options.arguments.end(), subscriber_options.begin(), subscriber_options.end());
  options.output = site.file("taken");
  options.errors = site.file("subscriber.err");
  const Process subscriber{options};
  kill_in_the_middle(
      site, relay_to(site, url + relay_options),
      [&] {
        EventNumbers numbers;
        for (const std::string& line : lines_of(site.file("taken")))
          numbers.push_back(nlohmann::json::parse(line).at("id").get<std::string>());
        return numbers;
      },
      put);
}

TEST_CASE("a killed relay loses nothing over zmq+pub") {
  const TempDir folder{"waybill-replay"};
  kill_over_zmq("zmq+pub", "?replay=" + (folder.path() / "replay").string(), {"--from", "start"}, 5 * kPut);
}

TEST_CASE("a killed relay loses nothing over zmq+ack") {
  kill_over_zmq("zmq+ack", "?required=a&resend=200ms", {"--name", "a"}, kPut);
}
#endif

}  // namespace
}  // namespace waybill::test
