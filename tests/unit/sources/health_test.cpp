// When a source counts as behind or as hanging.

#include <atomic>
#include <future>
#include <list>
#include <thread>

#include "sources/scripted_source.hpp"
#include "support/process.hpp"

namespace waybill::test {
namespace {

using HealthClock = std::chrono::steady_clock;

/// Says what a source that is behind gets next, and whether it has caught up by that.
struct LagCase {
  std::string name;
  int in_flight;
  std::vector<int> batches;
  bool catches_up;
  std::optional<std::uint64_t> lag{};
  bool is_awaited{false};  ///< The broker has the last batch only after a while.
  std::size_t padding{0};  ///< So many blanks follow the event of the last message.
  std::string trouble{};
};

std::vector<LagCase> lag_cases() {
  return {
      {"no more wait than the last batch had", 4, {4}, true, 4},
      {"more wait than the last batch had", 10, {1}, false, 2},
      {"nothing comes after a full batch", 4, {4, 0}, true},
      {"the last three batches are less than in_flight", 10, {9, 3, 3, 3}, true},
      {"the last three batches make in_flight", 10, {4, 3, 3}, false},
      {"it waited for batches that make in_flight", 10, {4, 3, 3}, false, {}, true},
      {"it waited for single messages", 1, {1, 1, 1}, true, {}, true},
      {"single messages were there at once", 1, {1, 1, 1}, false},
      {"a batch is full by its bytes", 10, {1}, false, {}, false, brokers::kMostReceived},
      {"a topic is in trouble", 10, {0}, false, {}, false, 0, "a topic is missing"},
  };
}

/// Plays one case. Its verdict compares times that were measured around the source's.
class LagTrial {
 public:
  explicit LagTrial(LagCase played)
      : case_(std::move(played)), source_("in_flight=" + std::to_string(case_.in_flight)) {
    source_.open();
    opened_ = HealthClock::now();
  }

  [[nodiscard]] bool is_behind() const { return source_.status().behind_for > Duration{0}; }

  void check() {
    INFO(case_.name);
    write_script();
    source_.run();
    if (case_.catches_up)
      CHECK(behind_for_ <= std::chrono::ceil<Duration>(after_look_ - last_batch_));
    else
      CHECK(behind_for_ >= before_look_ - opened_);
  }

 private:
  void write_script() {
    source_.broker.lag = case_.lag;
    source_.broker.trouble = "the earlier batches must not let the source catch up";
    for (std::size_t at = 0; at + 1 < case_.batches.size(); ++at) source_.then(event_messages(1, case_.batches[at]));
    Messages last = event_messages(1, case_.batches.back());
    if (!last.empty()) last.back().body.append(case_.padding, ' ');
    source_.then(std::move(last), [this] {
      if (case_.is_awaited) std::this_thread::sleep_for(std::chrono::milliseconds{10});
      source_.broker.trouble = case_.trouble;
      last_batch_ = HealthClock::now();
    });
    source_.then({}, [this] {
      before_look_ = HealthClock::now();
      behind_for_ = source_.status().behind_for;
      after_look_ = HealthClock::now();
    });
  }

  LagCase case_;
  ScriptedSource source_;
  Duration behind_for_{0};
  HealthClock::time_point opened_, last_batch_, before_look_, after_look_;
};

TEST_CASE("a source is reported as lagging until its batches or the broker's count show that it keeps up") {
  const VirtualTime time;
  std::list<LagTrial> trials;
  for (LagCase& one : lag_cases()) trials.emplace_back(std::move(one));
  REQUIRE(eventually([&] { return trials.back().is_behind(); }));
  for (LagTrial& trial : trials) trial.check();
}

TEST_CASE("a source's lag of under two seconds is not reported") {
  const VirtualTime time;
  ScriptedSource source;
  source.open();
  const SourceStatus status = source.status();
  CHECK(status.behind_for == Duration{0});
  CHECK(status.trouble == "it has not connected yet");
  std::this_thread::sleep_for(std::chrono::milliseconds{1990});
  CHECK(source.status().behind_for == Duration{0});
  std::this_thread::sleep_for(std::chrono::milliseconds{10});
  CHECK(source.status().behind_for >= std::chrono::seconds{2});
}

TEST_CASE("a hanging source reports what it waits for, and a stopped one reports neither a hang nor lag") {
  const VirtualTime time;
  const std::string impatient = "timeout=10ms&connect_timeout=10ms";
  ScriptedSource ended(impatient);
  ended.open();
  ended.stop();
  ended.run();
  ScriptedSource failed(impatient);
  failed.fail("note", ErrorCode::corrupt);
  CHECK(failed.run_to_error() == ErrorCode::corrupt);

  std::atomic<bool> released{false};
  const auto hang = [&] { released.wait(false); };
  ScriptedSource at_broker(impatient);
  at_broker.then({}, hang);
  ScriptedSource at_store(impatient);
  at_store.watch.before = [&](const std::string& method, std::span<const NewEvent>) {
    if (method == "append") hang();
  };
  ScriptedSource at_receiver(impatient);
  at_receiver.options.inbox = "billing";
  at_receiver.options.on_new = [&](std::span<const Event>) { hang(); };
  std::vector<std::future<void>> runs;
  for (ScriptedSource* source : {&at_broker, &at_store, &at_receiver}) {
    source->then(event_messages(1, 1));
    source->open();
  }
  for (ScriptedSource* source : {&at_broker, &at_store, &at_receiver})
    runs.push_back(std::async(std::launch::async, [source] { source->run(); }));
  const auto comes_to_wait_for = [](const ScriptedSource& source, const std::string& what) {
    return eventually([&] { return source.status().trouble.starts_with("it has waited for " + what + " for more"); });
  };
  CHECK(comes_to_wait_for(at_broker, "its broker"));
  CHECK(comes_to_wait_for(at_store, "its store"));
  CHECK(comes_to_wait_for(at_receiver, "the receiver of its events or its store"));
  released = true;
  released.notify_all();
  for (std::future<void>& run : runs) run.get();

  CHECK(ended.status().trouble == "it has not connected yet");
  CHECK(ended.status().behind_for == Duration{0});
  CHECK(failed.status().trouble == "note has failed");
}

}  // namespace
}  // namespace waybill::test
