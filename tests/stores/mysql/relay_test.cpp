// A whole relay, whose server makes trouble while it delivers: it goes on by itself, and nothing is delivered or
// settled twice.

#include <map>
#include <mutex>
#include <thread>

#include "mysql/mysql_fixture.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill::test {
namespace {

/// What a relay did, and what happens to it at its next delivery.
struct Story {
  std::mutex mutex;
  std::map<std::string, int> delivered;  ///< how often, by event number
  std::string log;
  std::function<void()> trouble;
};

class Destination final : public ITransport {
 public:
  explicit Destination(Story& story) : story_(story) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration) override {
    const std::lock_guard lock(story_.mutex);
    if (story_.trouble) std::exchange(story_.trouble, nullptr)();
    for (const Event& event : events) ++story_.delivered[event.event_no];
    return std::vector<Outcome>(events.size(), Outcome::delivered());
  }

 private:
  Story& story_;
};

class RelayInTrouble : protected OnPrivateServers {
 protected:
  RelayInTrouble()
      : user(user_with("SELECT, INSERT, UPDATE, DELETE")),
        administrator(options),
        runner([this] { return open_mysql(user); }, [this](std::size_t) { return routes(); }, running(), telemetry,
               [this](LogLevel, std::string_view line) {
                 const std::lock_guard lock(story.mutex);
                 story.log.append(line).append("\n");
               }),
        relay([this] { (void)runner.run(); }) {}
  ~RelayInTrouble() {
    runner.stop();
    relay.join();
  }

  /// `begin` happens while ten events are being delivered, and lasts until the relay has logged `told`.
  void survive(const std::string& name, std::function<void()> begin, const std::string& told,
               const std::function<void()>& end) {
    INFO(name);
    {
      const std::lock_guard lock(story.mutex);
      story.trouble = std::move(begin);
    }
    REQUIRE(open()->append(make_events(name, 10)).size() == 10);
    CHECK(eventually([&] {
      const std::lock_guard lock(story.mutex);
      return !story.trouble && story.log.find(told) != std::string::npos;
    }));
    end();
    events += 10;
    const std::string done =
        "SELECT COUNT(*) FROM biz_outbox_event WHERE publish_status = 2 AND version = 1 AND retry_count = 0";
    CHECK(eventually([&] { return administrator.value(done) == std::to_string(events); }));
    const std::lock_guard lock(story.mutex);
    CHECK(story.delivered.size() == events);
    for (const auto& [number, times] : story.delivered) CHECK(times == 1);
  }
  void kill_connections() {
    const auto is_of_relay = [&](const MysqlSession& one) { return one.user == user.user; };
    for (std::vector<std::string> ids; !(ids = administrator.other_sessions(is_of_relay)).empty();)
      (void)administrator.attempt("KILL " + ids.back());
  }

  const MysqlOptions user;
  PlainClient administrator;
  Story story;
  std::size_t events{0};

 private:
  std::vector<Route> routes() {
    std::vector<Route> all;
    all.push_back({RoutePattern{}, "destination", std::make_unique<Destination>(story)});
    return all;
  }
  static RunnerOptions running() {
    RunnerOptions options;
    options.relay.claim.owner = "relay";
    return options;
  }

  NoTelemetry telemetry;
  RelayRunner runner;
  std::thread relay;
};

TEST_CASE_METHOD(RelayInTrouble, "a relay goes on by itself when its server refused, cut or kept out its connections",
                 "[relays]") {
  std::unique_ptr<GlobalSetting> setting;
  survive(
      "read-only", [&] { setting = std::make_unique<GlobalSetting>(server, "read_only", "1"); }, "read-only",
      [&] { setting.reset(); });
  survive(
      "killed", [&] { kill_connections(); }, "", [] {});
  std::deque<PlainClient> others;
  const auto crowd = [&] {
    setting = std::make_unique<GlobalSetting>(server, "max_connections", "10");
    kill_connections();
    others = take_connections(user);
  };
  survive("crowded", crowd, "raise max_connections", [&] { others.clear(); });
  setting.reset();
}

}  // namespace
}  // namespace waybill::test
