// The rule for a log's position, on a log in memory that fails now and then.

#include <atomic>
#include <mutex>
#include <numeric>
#include <random>
#include <set>
#include <thread>

#include "features/log/buffered_events.hpp"
#include "support/catch.hpp"
#include "support/forwarding_services.hpp"
#include "support/patience.hpp"
#include "support/seed.hpp"
#include "support/temp_dir.hpp"
#include "support/virtual_time.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/transports/connectors.hpp"
#include "waybill/transports/sources.hpp"
#include "waybill/verdict.hpp"

namespace waybill::test {
namespace {

/// A position is the number of rows before it. With milestones, the position of every batch is confirmed.
class ListLog final : public IChangeLog {
 public:
  std::vector<LogRow> rows;
  std::function<void(std::size_t)> on_confirm{[](std::size_t) {}};
  std::function<bool()> breaks{[] { return false; }};
  mutable std::atomic<std::size_t> confirmed{0};
  std::atomic<bool> has_rival{false};
  std::atomic<bool> is_down{false};
  bool has_milestones{true};

  void add(const std::string& aggregate, std::string headers = "{}") {
    const std::string number = std::to_string(rows.size());
    rows.push_back({{{"event_no", number},
                     {"aggregate_type", "ORDER"},
                     {"aggregate_id", aggregate},
                     {"event_type", "PAID"},
                     {"event_headers", std::move(headers)},
                     {"max_retry_count", "1000"}},
                    number,
                    number});
  }

  [[nodiscard]] const Settings& settings() const noexcept override { return settings_; }
  [[nodiscard]] std::unique_ptr<ILogReader> connect(PositionKeeper /*keeper*/) const override {
    require_access();
    return std::make_unique<Reader>(*this);
  }
  [[nodiscard]] std::vector<Finding> diagnose() const override { return {}; }
  [[nodiscard]] std::vector<std::string> remove() const override { return {}; }

 private:
  void require_access() const {
    if (has_rival) throw LogInUse("another relay follows this log", {.reader = "rival"});
    if (is_down) throw StorageError(ErrorCode::unavailable, "no connection");
  }

  class Reader final : public ILogReader {
   public:
    explicit Reader(const ListLog& log) : log_(log) {}
    void start(const std::string& position) override {
      at_ = position.empty() ? log_.confirmed.load() : std::stoul(position);
    }
    LogBatch read(Duration wait, std::size_t /*most_bytes*/) override {
      log_.require_access();
      if (log_.breaks()) throw StorageError(ErrorCode::unavailable, "the connection was lost");
      LogBatch batch{.is_milestone = log_.has_milestones};
      while (at_ < log_.rows.size() && batch.rows.size() < log_.settings_.in_flight)
        batch.rows.push_back(log_.rows[at_++]);
      if (batch.rows.empty()) std::this_thread::sleep_for(std::min<Duration>(wait, std::chrono::milliseconds{10}));
      batch.position = std::to_string(at_);
      batch.has_caught_up = at_ == log_.rows.size();
      return batch;
    }
    void renew() override { log_.require_access(); }
    void confirm(const std::string& position) override {
      log_.on_confirm(std::stoul(position));
      log_.confirmed = std::stoul(position);
    }

   private:
    const ListLog& log_;
    std::size_t at_{0};
  };

  Settings settings_{.name = "list:log", .shown = "list:", .in_flight = 7, .buffer = 30'000, .timeout = kForever};
};

RelayService log_relay(const std::shared_ptr<ListLog>& log, const Store& store, HandlerMap::Handler handler) {
  const auto handlers = std::make_shared<HandlerMap>();
  handlers->add("*", std::move(handler));
  ServiceOptions options{.stores = {{.store = store, .routes = {{.url = "handler:"}}, .sources = {log_source(log)}}}};
  options.retry = RetryPolicy::parse("1ms");
  return {options, builtin_connectors({}, handlers)};
}

NewEvent numbered_event(const std::string& number) {
  NewEvent event;
  event.event_no = event.aggregate_id = number;
  event.aggregate_type = event.event_type = "OWN";
  event.event_payload = "{}";
  return event;
}

/// A relay that goes straight through, and whose handler takes no event of the log at first.
class WithFullBuffer {
 protected:
  WithFullBuffer() {
    for (int count = 0; count < 60; ++count) log->add("1");
  }

  RelayService new_relay() {
    return log_relay(log, store, [this](const Event& event) {
      if (event.event_type == "OWN") return;
      if (!takes) throw TransportError("not now");
      const std::lock_guard lock(mutex);
      arrived.push_back(std::stoul(event.event_no));
    });
  }
  [[nodiscard]] std::size_t held() const { return store.connect()->query({}, {}).size(); }
  void expect_the_rest_from(std::size_t first) {
    REQUIRE(eventually([&] { return log->confirmed == log->rows.size(); }));
    std::vector<std::size_t> rest(log->rows.size() - first);
    std::iota(rest.begin(), rest.end(), first);
    const std::lock_guard lock(mutex);
    CHECK(arrived == rest);
  }

  const VirtualTime time;
  const std::shared_ptr<ListLog> log{std::make_shared<ListLog>()};
  const Store store{init_store("memory:")};
  std::atomic<bool> takes{false};
  std::mutex mutex;
  std::vector<std::size_t> arrived;
};

}  // namespace

TEST_CASE_METHOD(WithFullBuffer, "a log reader drops its buffer on a takeover, and resumes at the rival's position") {
  RelayService relay = new_relay();
  relay.start();
  REQUIRE(eventually([&] { return held() > 20; }));
  log->has_rival = true;
  REQUIRE(eventually([&] { return held() == 0; }));
  CHECK(log->confirmed == 0);
  log->confirmed = 10;
  takes = true;
  log->has_rival = false;
  expect_the_rest_from(10);
}

TEST_CASE_METHOD(WithFullBuffer,
                 "events left in memory by a reload are not sent again after another relay has delivered them") {
  {
    RelayService relay = new_relay();
    relay.start();
    REQUIRE(eventually([&] { return held() > 20; }));
  }
  log->confirmed = 10;
  takes = true;
  RelayService relay = new_relay();
  relay.start();
  expect_the_rest_from(10);
}

TEST_CASE_METHOD(WithFullBuffer, "an unreachable log holds back events read from it, but not directly appended ones") {
  RelayService relay = new_relay();
  relay.start();
  REQUIRE(eventually([&] { return held() > 20; }));
  log->is_down = true;
  std::this_thread::sleep_for(std::chrono::seconds{4});  // The reader's lease runs out.
  CHECK(held() > 20);
  takes = true;
  (void)store.connect()->append(std::array{numbered_event("own")});
  REQUIRE(eventually([&] { return store.connect()->backlog().depth() == 0; }));
  CHECK(log->confirmed == 0);
  log->is_down = false;
  expect_the_rest_from(0);
}

TEST_CASE("the log position is saved as soon as a backlog is delivered, so short-lived relays make progress") {
  const VirtualTime time;
  const auto log = std::make_shared<ListLog>();
  for (int count = 0; count < 60; ++count) log->add("1");
  log->has_milestones = false;
  const Store store = init_store("memory:");
  std::atomic<int> arrived{0};
  std::atomic<int> reads_before_save{0};
  log->breaks = [&] {
    if (arrived == 60 && log->confirmed != 60 && store.connect()->query({}, {}).empty()) ++reads_before_save;
    return false;
  };
  RelayService relay = log_relay(log, store, [&](const Event&) { ++arrived; });
  relay.start();
  REQUIRE(eventually([&] { return log->confirmed == 60; }));
  CHECK(reads_before_save <= 1);
}

TEST_CASE("a log source discards only its own buffered events, even if a subscription still needs them") {
  const std::unique_ptr<IEventRepository> store = init_store("memory:").connect();
  REQUIRE(Subscriptions(*store).add({.name = "one", .to = "stdout:"}));
  input::BufferedEvents buffered(*store, "log");
  const auto stored = store->append(std::array{numbered_event("a"), numbered_event("other"), numbered_event("b")});
  buffered.add(stored[0].id);
  buffered.add(stored[2].id);
  ClaimRequest request;
  request.owner = "route";
  request.limit = 1;
  const Event under_way = store->claim(request).events.at(0);
  CHECK_FALSE(buffered.discard_own_events());
  (void)store->settle(std::array{Settlement{token_of(under_way), Command::succeed, {}, {}, false}});
  CHECK(buffered.discard_own_events());
  CHECK(store->query({}, {}).size() == 1);
  CHECK(store->find("other").value_or(Event{}).id == stored[1].id);
}

TEST_CASE_METHOD(WithFullBuffer, "an unreadable log row stops blocking once another relay has read past it") {
  log->rows.front().fields.emplace_back(LogRow::kFlaw, "a column is missing");
  takes = true;
  RelayService relay = new_relay();
  relay.start();
  REQUIRE(eventually([&] { return held() > 20; }));
  log->has_rival = true;
  REQUIRE(eventually([&] { return held() == 0; }));
  log->confirmed = 1;
  log->has_rival = false;
  expect_the_rest_from(1);
}

TEST_CASE_METHOD(WithFullBuffer, "an unreadable log row shows as blocking its aggregate, and not as a wrong clock") {
  log->rows.resize(3);
  log->rows.front().fields.emplace_back(LogRow::kFlaw, "a column is missing");
  takes = true;
  RelayService relay = new_relay();
  relay.start();
  const auto summary = [&] { return judge_health(*store.connect(), {}).summary(); };
  REQUIRE(eventually([&] { return summary().find("2 events for *=handler: are blocked") != std::string::npos; }));
  CHECK(summary().find("future") == std::string::npos);
}

TEST_CASE("a waybill.unreadable event goes only to a subscription that names that type exactly") {
  NewEvent wrapper = numbered_event("unreadable");
  wrapper.event_type = "waybill.unreadable";
  CHECK_FALSE(SubscriptionFilter{}.wants(wrapper));
  CHECK_FALSE(SubscriptionFilter{.event_types = {"*"}}.wants(wrapper));
  CHECK(SubscriptionFilter{.event_types = {wrapper.event_type}}.wants(wrapper));
}

TEST_CASE("a log's position never passes an event that is neither delivered nor durably stored") {
  const std::uint64_t seed = test_seed();
  const VirtualTime time({.seed = seed});
  const bool is_durable = GENERATE(false, true);
  const TempDir folder{"waybill-log", quick_root()};
  const std::string url = is_durable ? "sqlite:" + (folder.path() / "events.db").string() : "memory:";
  std::mt19937_64 chance(seed);
  std::mutex mutex;  // The mutex guards `chance` and the three below.
  std::set<std::size_t> delivered;
  std::map<std::string, std::size_t> last;
  std::size_t faults = 0;
  const auto log = std::make_shared<ListLog>();
  for (int count = 0; count < 400; ++count) log->add(std::to_string(chance() % 9));
  log->breaks = [&, reads = 0]() mutable { return ++reads % 25 == 0; };

  for (std::size_t stop_at = 50; log->confirmed < log->rows.size(); stop_at += 50) {
    const Store store = init_store(url);  // In memory, the events of the run before are gone.
    log->on_confirm = [&](std::size_t position) {
      const std::size_t stored = is_durable ? store.connect()->query({}, {.limit = 1000, .after_id = {}}).size() : 0;
      const std::lock_guard lock(mutex);
      const auto before = static_cast<std::size_t>(std::distance(delivered.begin(), delivered.lower_bound(position)));
      faults += std::max(stored, before) < position ? 1U : 0U;
    };
    RelayService relay = log_relay(log, store, [&](const Event& event) {
      const std::lock_guard lock(mutex);
      if (chance() % 10 == 0) throw std::runtime_error("not now");
      const std::size_t number = std::stoul(event.event_no);
      if (delivered.insert(number).second) faults += std::exchange(last[event.aggregate_id], number) > number ? 1U : 0U;
    });
    relay.start();
    REQUIRE(eventually([&] {
      const std::lock_guard lock(mutex);
      return delivered.size() >= (is_durable ? log->rows.size() : std::min(stop_at, log->rows.size()));
    }));
  }
  CHECK(faults == 0);
  CHECK(delivered.size() == log->rows.size());
}

TEST_CASE("a drain delivers a log that is larger than its buffer, and leaves nothing in memory") {
  const VirtualTime time;
  const auto log = std::make_shared<ListLog>();
  for (int count = 0; count < 300; ++count) log->add("1");
  const Store store = init_store("memory:");
  std::size_t most_held = 0;
  const auto measure = [&](const Event&) {
    most_held = std::max(most_held, store.connect()->query({}, {.limit = 1000, .after_id = {}}).size());
  };
  CHECK(log_relay(log, store, measure).drain().summary.total.delivered == 300);
  CHECK(most_held < 40);
  CHECK(log->confirmed == 300);
  CHECK(store.connect()->query({}, {}).empty());
}

TEST_CASE("a durable store behind a decorator keeps its delivered events, even if it hides that it is durable") {
  const VirtualTime time;
  struct Silent final : ForwardingServices {
    using ForwardingServices::ForwardingServices;
    [[nodiscard]] bool is_durable() const noexcept override { return false; }
  };
  const bool is_silent = GENERATE(false, true);
  const TempDir folder{"waybill-log", quick_root()};
  const Store plain = init_store("sqlite:" + (folder.path() / "events.db").string());
  const Store decorated{[&]() -> std::unique_ptr<IEventRepository> {
    if (is_silent) return std::make_unique<Silent>(plain.connect());
    return std::make_unique<ForwardingRepository>(plain.connect());
  }};
  const auto log = std::make_shared<ListLog>();
  for (int count = 0; count < 60; ++count) log->add("1");
  CHECK(log_relay(log, decorated, [](const Event&) {}).drain().summary.total.delivered == 60);
  CHECK(log->confirmed == 60);
  CHECK(plain.connect()->query({}, {}).size() == 60);
}

TEST_CASE("a value that is too long for its column is delivered whole, and a header can't fake such a value") {
  const VirtualTime time;
  const auto log = std::make_shared<ListLog>();
  const std::string whole(200, 'k');
  const std::string posing = R"({"waybill:long:event_type":")" + whole + R"("})";
  log->add(whole, R"({"tenant":"eu"})");
  log->add("1", posing);
  std::vector<Event> events;
  (void)log_relay(log, init_store("memory:"), [&](const Event& event) { events.push_back(event); }).drain();
  REQUIRE(events.size() == 2);
  CHECK(events[0].aggregate_id == whole);
  CHECK(events[0].event_headers == R"({"tenant":"eu"})");
  CHECK(events[1].event_type == "PAID");
  CHECK(events[1].event_headers == posing);
}

}  // namespace waybill::test
