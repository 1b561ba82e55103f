// `relay` over ZeroMQ and `subscribe`, as processes: killed, stopped, restarted.

#include <sys/stat.h>

#include <algorithm>
#include <csignal>
#include <map>
#include <set>

#include "cli/cli_fixture.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using Catch::Matchers::Contains;

std::vector<Json> numbered(int first, int last, const std::string& padding = {}) {
  std::vector<Json> events;
  for (int number = first; number <= last; ++number) {
    events.push_back(event_json("E" + std::to_string(number), std::to_string(number)));
    events.back()["event_payload"]["padding"] = padding;
    events.back()["max_retry_count"] = 1000;  // a busy machine is no reason to give up
  }
  return events;
}

/// A relay and its subscribers in the folder of a Cli.
class Site {
 public:
  Site() { cli.init(); }

  void start_relay(const std::string& options = {}) {
    relay = cli.start({"relay", "--to", url() + "?heartbeat=100ms" + options, "--lease", "1s"});
  }
  [[nodiscard]] std::string url() const { return "zmq+pub+ipc://" + path("pub"); }
  [[nodiscard]] std::string path(const std::string& name) const { return cli.path(name).string(); }

  /// Prints to the file `name`, which is cut.
  [[nodiscard]] std::unique_ptr<Process> subscribe(const std::string& name, std::vector<std::string> more) const {
    ProcessOptions options;
    options.program = WAYBILL_COMMAND;
    options.arguments = {"subscribe", url(), "--from", "start"};
    options.arguments.insert(options.arguments.end(), more.begin(), more.end());
    options.output = cli.path(name);
    options.errors = cli.path(name + ".err");
    return std::make_unique<Process>(options);
  }
  [[nodiscard]] std::vector<std::string> numbers(const std::string& name) const {
    const std::string text = read_file(cli.path(name));
    return column(parse_lines(text.substr(0, text.rfind('\n') + 1)), "id");
  }
  [[nodiscard]] bool has(const std::string& name, std::size_t count) const {
    return eventually([&] {
      const std::string text = read_file(cli.path(name));
      return static_cast<std::size_t>(std::count(text.begin(), text.end(), '\n')) >= count;
    });
  }
  [[nodiscard]] bool delivered(int count) const {
    return eventually([&] { return cli.stats().at("by_status").at("succeeded") == count; });
  }

  Cli cli;
  std::unique_ptr<Process> relay;
};

std::vector<std::string> names(int first, int last) {
  std::vector<std::string> list;
  for (int number = first; number <= last; ++number) list.push_back("E" + std::to_string(number));
  return list;
}

TEST_CASE("subscribe prints what stdout: would, and a state file makes a restart go on without a gap") {
  Site site;
  site.start_relay();
  site.cli.put(numbered(1, 100));
  REQUIRE(site.subscribe("one", {"--state", site.path("state"), "--count", "60"})->wait().exit_code == 0);
  CHECK(site.numbers("one") == names(1, 60));
  site.cli.put(numbered(101, 200));
  REQUIRE(site.subscribe("two", {"--state", site.path("state"), "--count", "140"})->wait().exit_code == 0);
  CHECK(site.numbers("two") == names(61, 200));
  CHECK_THAT(read_file(site.path("two.err")), Contains("received 140"));
  REQUIRE(site.delivered(200));
  const Json line = parse_lines(read_file(site.path("one"))).front();
  CHECK(line.at("data").at("no") == "E1");
  CHECK(line.at("subject") == "ORDER/1");
  REQUIRE(
      site.subscribe("three", {"--state", site.path("state"), "--rewind", "1h", "--count", "5"})->wait().exit_code ==
      0);
  CHECK(site.numbers("three") == names(1, 5));
}

TEST_CASE("a subscriber that is killed loses nothing that it had not printed") {
  Site site;
  site.start_relay();
  site.cli.put(numbered(1, 2000));
  auto reader = site.subscribe("one", {"--state", site.path("state")});
  REQUIRE(site.has("one", 300));
  reader->signal(SIGKILL);
  (void)reader->wait();
  auto before = site.numbers("one");
  site.cli.put(numbered(2001, 2001));  // The first subscriber may have finished all the others before the kill.
  reader = site.subscribe("two", {"--state", site.path("state")});
  REQUIRE(eventually([&] {
    const auto now = site.numbers("two");
    return !now.empty() && now.back() == "E2001";
  }));
  const auto after = site.numbers("two");
  // The last lines before the kill may come again; none is missing.
  const int again = std::stoi(after.front().substr(1));
  CHECK(again <= static_cast<int>(before.size()) + 1);
  CHECK(after == names(again, 2001));
}

TEST_CASE("lines that are still in the pipe when its reader ends come again") {
  Site site;
  site.start_relay();
  site.cli.put(numbered(1, 20));
  REQUIRE(site.delivered(20));
  ProcessOptions options;
  options.program = "/bin/sh";
  options.arguments = {"-c", R"("$0" subscribe "$1" --state "$2" --from start | read -r line)", WAYBILL_COMMAND,
                       site.url(), site.path("state")};
  options.errors = site.cli.path("first.err");
  REQUIRE(Process(options).wait().exit_code == 0);
  REQUIRE(site.subscribe("two", {"--state", site.path("state"), "--count", "19"})->wait().exit_code == 0);
  CHECK(std::stoi(site.numbers("two").front().substr(1)) <= 2);
}

TEST_CASE("a relay that is killed and started again: every event once behind the subscriber's filter") {
  Site site;
  site.start_relay();
  const auto reader = site.subscribe("one", {});
  int put = 0;
  for (int round = 0; round < 5; ++round) {
    site.cli.put(numbered(put + 1, put + 400));
    put += 400;
    REQUIRE(site.has("one", static_cast<std::size_t>(put - 300)));
    site.relay->signal(SIGKILL);
    (void)site.relay->wait();
    site.start_relay();
  }
  REQUIRE(site.delivered(put));
  REQUIRE(site.has("one", static_cast<std::size_t>(put)));
  auto got = site.numbers("one");
  auto expected = names(1, put);
  std::sort(got.begin(), got.end());
  std::sort(expected.begin(), expected.end());
  CHECK(got == expected);
}

TEST_CASE("of four subscribers one is stopped: the others go on, memory stays bounded, and it catches up", "[slow]") {
  free_memory_at_once();
  Site site;
  site.start_relay("&hwm=1000");
  std::vector<std::unique_ptr<Process>> readers;
  for (const char* name : {"a", "b", "c", "d"}) readers.push_back(site.subscribe(name, {}));
  site.cli.put(numbered(1, 10));
  for (const char* name : {"a", "b", "c", "d"}) REQUIRE(site.has(name, 10));
  readers[3]->signal(SIGSTOP);
  const int last = 10'000;
  const long before = peak_memory(site.relay->pid());  // Most of it is libraries, which differ between machines.
  site.cli.put(numbered(11, last, std::string(8000, 'x')));
  REQUIRE(site.delivered(last));
  for (const char* name : {"a", "b", "c"}) {
    REQUIRE(site.has(name, last));
    CHECK(site.numbers(name) == names(1, last));
  }
  CHECK(peak_memory(site.relay->pid()) - before < 65'000 * kSanitizerMemory);  // 80 MB of payload were published
  CHECK(site.numbers("d").size() < last);
  readers[3]->signal(SIGCONT);
  REQUIRE(site.has("d", last));
  CHECK(site.numbers("d") == names(1, last));
}

TEST_CASE("a second relay on the endpoint says that one is enough") {
  Site site;
  site.start_relay();
  REQUIRE(eventually([&] { return read_file(site.path("err")).find("publishing on") != std::string::npos; }));
  const ProcessResult second = site.cli.on_store({"relay", "--to", site.url(), "--drain"});
  CHECK(second.exit_code == 2);
  CHECK_THAT(second.err, Contains("is bound already"));
}

/// A relay of zmq+ack that waits for `billing` and `audit`.
class AckSite : public Site {
 public:
  void start_relay(const std::string& lease) {
    relay = cli.start({"relay", "--to", ack_url() + "?required=billing,audit", "--lease", lease, "--batch", "50",
                       "--retry", "100ms"});
  }
  [[nodiscard]] std::string ack_url() const { return "zmq+ack+ipc://" + path("ack"); }
  /// Each time to another file, since a kill may leave half a line.
  [[nodiscard]] std::unique_ptr<Process> subscribe(const std::string& name) {
    const std::string file = name + std::to_string(files_[name].size());
    files_[name].push_back(file);
    ProcessOptions options;
    options.program = WAYBILL_COMMAND;
    options.arguments = {"subscribe", ack_url(), "--name", name};
    options.output = cli.path(file);
    options.errors = cli.path(file + ".err");
    return std::make_unique<Process>(options);
  }
  /// Both have printed them all; the last before a kill perhaps twice.
  void check_all(int last) const {
    const auto wanted = names(1, last);
    for (const auto& [name, files] : files_) {
      std::set<std::string> got;
      for (const std::string& file : files)
        for (const std::string& number : numbers(file)) got.insert(number);
      CHECK(got == std::set<std::string>(wanted.begin(), wanted.end()));
    }
  }
  [[nodiscard]] std::size_t attempts_that_failed() const {
    EventFilter failed;
    failed.min_retry_count = 1;
    return cli.open()->query(failed, {}).size();
  }

 private:
  std::map<std::string, std::vector<std::string>> files_;
};

TEST_CASE("zmq+ack: delivered when all that are required have printed it, whoever is killed") {
  AckSite site;
  site.start_relay("2s");
  auto billing = site.subscribe("billing");
  const auto audit = site.subscribe("audit");
  int put = 0;
  for (int round = 0; round < 3; ++round) {
    site.cli.put(numbered(put + 1, put + 300));
    put += 300;
    REQUIRE(site.has("audit0", static_cast<std::size_t>(put - 250)));
    site.relay->signal(SIGKILL);
    (void)site.relay->wait();
    site.start_relay("2s");
    REQUIRE(site.has("audit0", static_cast<std::size_t>(put - 150)));
    billing->signal(SIGKILL);
    (void)billing->wait();
    billing = site.subscribe("billing");
  }
  REQUIRE(site.delivered(put));
  site.check_all(put);
}

TEST_CASE("zmq+ack: a required subscriber that is stopped makes all wait, and no attempt is counted") {
  AckSite site;
  site.start_relay("12s");
  const auto billing = site.subscribe("billing");
  const auto audit = site.subscribe("audit");
  site.cli.put(numbered(1, 10));
  REQUIRE(site.delivered(10));
  audit->signal(SIGSTOP);
  site.cli.put(numbered(11, 200));
  REQUIRE(eventually([&] { return site.cli.ok({"stats"}).find("audit") != std::string::npos; }));
  CHECK(site.cli.stats().at("by_status").at("succeeded") == 10);
  audit->signal(SIGCONT);
  REQUIRE(site.delivered(200));
  site.check_all(200);
  CHECK(site.attempts_that_failed() == 0);
}

TEST_CASE("zmq+ack: what could not be written was not delivered") {
  Site site;
  const std::string url = "zmq+ack+ipc://" + site.path("ack");
  site.relay = site.cli.start({"relay", "--to", url + "?required=billing", "--lease", "2s"});
  site.cli.put(numbered(1, 50));
  ProcessOptions options;
  options.program = WAYBILL_COMMAND;
  options.arguments = {"subscribe", url, "--name", "billing"};
  options.output = "/dev/full";
  CHECK(Process(options).wait().exit_code == 1);
  CHECK(site.cli.stats().at("by_status").at("succeeded") == 0);
  options.output = site.cli.path("one");
  const Process reader(options);
  REQUIRE(site.delivered(50));
  REQUIRE(site.has("one", 50));
  CHECK(site.numbers("one") == names(1, 50));
}

TEST_CASE("100,000 events are replayed in order, each once, beside new ones", "[slow]") {
  Site site;
  constexpr int kOld = 100'000;
  site.start_relay();
  const auto store = site.cli.open();
  for (int first = 1; first <= kOld; first += 10'000) {
    std::vector<NewEvent> events;
    for (const std::string& number : names(first, first + 9999)) {
      events.emplace_back();
      events.back().event_no = events.back().aggregate_id = number;
      events.back().aggregate_type = "ORDER";
      events.back().event_type = "ORDER_PAID";
      events.back().event_payload = "{}";
    }
    (void)store->append(events);
  }
  REQUIRE(site.delivered(kOld));
  const auto reader = site.subscribe("one", {"--count", std::to_string(kOld + 500)});
  REQUIRE(site.has("one", 1));
  site.cli.put(numbered(kOld + 1, kOld + 500));
  REQUIRE(reader->wait().exit_code == 0);
  CHECK(site.numbers("one") == names(1, kOld + 500));
}

TEST_CASE("keygen makes keys that only their owner can read, and overwrites none") {
  const Cli cli;
  const ProcessResult made = cli.run({"keygen", "--out", "relay.key"});
  REQUIRE(made.exit_code == 0);
  const std::string file = read_file(cli.path("relay.key"));
  CHECK_THAT(file, Contains(made.out) && Contains("\nsecret "));
  CHECK_THAT(made.out, !Contains("secret"));
  struct stat status {};
  REQUIRE(::stat(cli.path("relay.key").c_str(), &status) == 0);
  CHECK((status.st_mode & 0777) == 0600);
  const ProcessResult again = cli.run({"keygen", "--out", "relay.key"});
  CHECK(again.exit_code == 1);
  CHECK(read_file(cli.path("relay.key")) == file);
  CHECK_THAT(cli.run({"keygen"}).out, Contains("public ") && Contains("secret "));
}

TEST_CASE("wrong use of subscribe is said before anything is connected") {
  const Cli cli;
  write_file(cli.path("bad"), "nonsense\n");
  const auto refused = [&](const std::vector<std::string>& words) {
    const ProcessResult result = cli.run(words);
    CHECK(result.exit_code == 2);
    return result.err;
  };
  CHECK_THAT(refused({"subscribe", "http://x"}), Contains("can't be subscribed to"));
  CHECK_THAT(refused({"subscribe", "zmq+pub://127.0.0.1"}), Contains("an address and a port"));
  CHECK_THAT(refused({"subscribe", "zmq+pub://192.0.2.1:5"}), Contains("insecure=yes"));
  CHECK_THAT(refused({"subscribe", "zmq+pub://127.0.0.1:5?hmw=3"}), Contains("hwm"));
  CHECK_THAT(refused({"subscribe", "zmq+pub://127.0.0.1:5", "--state", "bad"}), Contains("holds no position"));
  CHECK_THAT(refused({"subscribe", "zmq+ack://127.0.0.1:5"}), Contains("needs a name"));
}

}  // namespace
}  // namespace waybill::test
