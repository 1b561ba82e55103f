#pragma once
// A kit for an application's unit tests, with any test framework: the real relay on the in-memory store, with a manual
// clock and a destination that records. Nothing here starts a thread or sleeps. See docs/start/testing.md.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "waybill/backends/detail/test_time.hpp"
#include "waybill/backends/memory.hpp"
#include "waybill/backends/memory_inbox.hpp"
#include "waybill/backends/recording_destination.hpp"
#include "waybill/detail/stepped_service.hpp"
#include "waybill/manual_clock.hpp"
#include "waybill/new_event.hpp"
#include "waybill/relay_service.hpp"
#include "waybill/scheduled_change.hpp"
#include "waybill/store.hpp"

namespace waybill::testing {

/// A TestRelay's clock starts so far ahead that none of its times can be taken for one of the machine's clock.
inline constexpr Timestamp kRelayStartTime{Day{std::chrono::year{2150} / 1 / 1}};

/// The first five options are those of HandlerRelayOptions. They have the same defaults, and the store's rules override
/// them in the same way.
struct TestRelayOptions {
  std::string pattern{"*"};             ///< `[CHANNEL:]TOPIC-GLOB`; other events stay pending.
  std::optional<Ordering> ordering{};   ///< By default as the store's rule says, or else by aggregate.
  std::optional<DeadHead> dead_head{};  ///< By default as the store's rule says.
  RetryPolicy retry{};                  ///< Its jitter is left out, so that each delay is exact.
  std::size_t batch{100};
  /// What the clock shows at first. An event's times before the year 2100 count as the machine's, and are moved to this
  /// clock: "in 30 minutes" stays that. While this clock itself is before 2100, no time is moved.
  Timestamp start{kRelayStartTime};
  std::size_t max_attempts{100'000};  ///< One run that claims events more often than this throws EndlessRun.
  std::string preset{};               ///< The store gets this preset: `production` or `device`.
  RuleValues rules{};                 ///< It also gets these rules, such as `{{"max_events", "100"}}`.
};

/// A run went past TestRelayOptions::max_attempts, as when each delivery appends another event.
class EndlessRun : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

/// A store, a clock, a destination and the relay between them, which works only within run() and run_for().
/// Thread-confined. A destination's code may append events and move the clock, but not run the relay. The relay follows
/// the store's rules as a HandlerRelay does, with their retention.
class TestRelay {
 public:
  /// Throws ConfigError for a wrong option.
  explicit TestRelay(const TestRelayOptions& options = {}) : TestRelay(options, in_memory(options)) {}

  /// Give it to the code under test, in place of the one from open_store(). It may outlive the relay.
  [[nodiscard]] const Store& store() const { return backing_.store; }
  /// A connection to the store, for queries and for commands such as requeue().
  [[nodiscard]] IEventRepository& repository() {
    backing_.sync();
    return *repository_;
  }
  /// Moving the clock delivers nothing by itself.
  [[nodiscard]] ManualClock& clock() { return *clock_; }
  [[nodiscard]] RecordingDestination& destination() { return destination_; }

  /// Has the form of SqliteOutbox::append(). Throws InvalidEvent and EventConflict.
  AppendResult append(const NewEvent& event) { return detail::append_as_outbox(*repository_, event); }

  /// These two have the forms of SqliteOutbox's, and go by the test's clock.
  ChangeAnswer cancel(std::string_view event_no) { return change(event_no, std::nullopt); }
  ChangeAnswer reschedule(std::string_view event_no, Timestamp due) {
    detail::require_storable_due_time(due);
    return change(event_no, detail::ClockReadings{.test = clock_->now()}.test_time_of(due));
  }

  /// Delivers until nothing is due, while the clock stands. Returns how many events arrived. Throws EndlessRun.
  std::size_t run() { return run_for(Duration{0}); }
  /// As run(), while `time` passes: the clock jumps to each retry, delayed event and probe on the way. What is due at
  /// the very end is delivered too. Throws ConfigError for a negative time.
  std::size_t run_for(Duration time) {
    if (time < Duration{0}) throw ConfigError("run_for() can't go back in time; clock().set() can");
    const Timestamp end = clock_->now() + std::min(time, kLongestRun);
    for (std::size_t delivered = 0, attempts = 0;;) {
      if (before_step_) before_step_();
      backing_.prepare_step();
      const StepResult step = relay_.step();
      delivered += step.delivered;
      if (step.claimed > 0 || step.more) {
        attempts += std::max<std::size_t>(step.claimed, 1);
        if (attempts > max_attempts_) throw_too_many_attempts();
      } else if (clock_->now() < end) {
        clock_->set(step.next_due > clock_->now() ? std::min(*step.next_due, end) : end);
      } else {
        backing_.sync();
        return delivered;
      }
    }
  }

  /// Returns the event as the store has it now. Throws std::out_of_range if there is none, also once it is dropped or
  /// purged.
  [[nodiscard]] Event event(std::string_view event_no) {
    if (std::optional<Event> found = repository().find(event_no)) return *found;
    throw std::out_of_range("the store has no event '" + std::string(event_no) + "'");
  }
  /// Returns the numbers of the events that were rejected or have used up their attempts, in the order of their ids.
  [[nodiscard]] Numbers dead() {
    EventFilter filter;
    filter.dead = true;
    Numbers numbers;
    for (Page page;;) {
      const std::vector<Event> events = repository().query(filter, page);
      if (events.empty()) return numbers;
      for (const Event& one : events) numbers.push_back(one.event_no);
      page.after_id = events.back().id;
    }
  }

 protected:
  /// The store that holds the events, and the hooks by which a subclass keeps it in step with a real database.
  struct Backing {
    std::shared_ptr<ManualClock> clock;
    Store store;
    /// Exchanges changes with the program's own database, unless a transaction is open there.
    std::function<void()> sync{[] {}};
    /// Calls sync if the relay's next step needs it. Throws StorageError while a transaction is open.
    std::function<void()> prepare_step{[] {}};
  };

  TestRelay(const TestRelayOptions& options, Backing backing)
      : max_attempts_(options.max_attempts),
        backing_(std::move(backing)),
        relay_(service_options_of(options, backing_.store), destination_) {}

  [[nodiscard]] static RuleValues rules_of(const TestRelayOptions& options) {
    RuleValues rules = options.rules;
    if (!options.preset.empty()) rules["preset"] = options.preset;
    return rules;
  }

  std::function<void()> before_step_;  ///< It may append events.

 private:
  /// Keeps Duration::max() from overflowing the clock.
  static constexpr Duration kLongestRun = std::chrono::years{1000};

  [[nodiscard]] static Backing in_memory(const TestRelayOptions& options) {
    const auto clock = std::make_shared<ManualClock>(options.start);
    const Store store([database = make_memory_database({.clock = clock})] {
      return std::make_unique<detail::TestTimeRepository>(make_memory_repository(database));
    });
    change_rules(*store.connect(), rules_of(options));
    return {clock, store};
  }

  [[nodiscard]] static ServiceOptions service_options_of(const TestRelayOptions& options, const Store& store) {
    const RouteOptions route{.pattern = RoutePattern::parse(options.pattern), .url = "handler:", .label = "test"};
    ServiceOptions service;
    service.stores.push_back({.store = store, .routes = {route}});
    service.owner = "test";
    service.batch = options.batch;
    service.ordering = options.ordering;
    service.dead_head = options.dead_head;
    service.retry = options.retry;
    return service;
  }

  ChangeAnswer change(std::string_view event_no, std::optional<Timestamp> due) {
    const std::optional<Event> event = repository().find(event_no);
    if (!event) return ChangeAnswer::unknown;
    const ChangeAnswer answer = detail::answer_to_change(*event, due, clock_->now());
    if (answer != ChangeAnswer::done) return answer;
    EventFilter filter;
    filter.event_no = event_no;
    (void)(due ? repository_->set_due_time(filter, *due, 1)
               : repository_->cancel(filter, detail::kCancelledByApplication, 1));
    return answer;
  }

  [[noreturn]] void throw_too_many_attempts() {
    relay_.finish();  // The test may go on, and must find the last outcomes in the store.
    backing_.sync();
    std::string message = "the run has not ended after " + std::to_string(max_attempts_) + " attempts (max_attempts)";
    if (const std::vector<Delivery>& all = destination().attempts(); !all.empty()) {
      const Delivery& last = all.back();
      message += "; the last was of '" + last.event.event_no + "' (" + last.event.event_type + ")";
      if (!last.outcome.reason.empty()) message += ": " + last.outcome.reason;
    }
    throw EndlessRun(message);
  }

  std::size_t max_attempts_;
  Backing backing_;
  std::shared_ptr<ManualClock> clock_{backing_.clock};
  std::unique_ptr<IEventRepository> repository_{backing_.store.connect()};
  RecordingDestination destination_{clock_};
  detail::SteppedService relay_;
};

}  // namespace waybill::testing
