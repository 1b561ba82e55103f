#pragma once
// The events that one destination has been given and that are not recorded yet. docs/contributing/architecture.md has
// the rules.

#include <condition_variable>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <unordered_map>

#include "relay/pace.hpp"
#include "relay/throttle.hpp"
#include "relay/window_load.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/gate.hpp"
#include "waybill/sender.hpp"

namespace waybill {

/// Returns whether the event is dead after this outcome.
[[nodiscard]] inline bool is_fatal(const Event& event, const Outcome& outcome) {
  return outcome.kind == Outcome::Kind::rejected ||
         (outcome.kind == Outcome::Kind::retry && std::int64_t{event.retry_count} + 1 >= event.max_retry_count);
}

/// On what terms the events of one claim are in a window. Its times are those of the window's stopwatch.
struct ClaimTerms {
  Ordering ordering{Ordering::aggregate};
  DeadHead dead_head{DeadHead::block};
  Duration budget{0};                     ///< For each delivery.
  Duration begin_until{Duration::max()};  ///< Its events that still wait then are given back.
  std::shared_ptr<Gate::Pass> pass{};
  bool is_apart{false};  ///< Its events wait for none of other claims.
  bool is_probe{false};  ///< The destination was down at the claim.
  bool may_wait{false};  ///< The destination was failing at the claim; see RelayOptions::waits_while_failing.
  bool rejects_unreadable{false};
};

/// The events of one claim that have ended since the last look, in the claim's order.
struct EndedEvents {
  struct Times {
    Duration begun{0};
    Duration ended{0};
    bool has_begun{false};
    bool has_joined{false};  ///< It was one delivery with the event before it.
  };
  ClaimTerms terms{};
  std::vector<Event> events{};  ///< It is empty if they were only lent to the window.
  std::vector<Outcome> outcomes{};
  std::vector<Times> times{};
  std::vector<std::size_t> superseded{};  ///< The outcomes at these indexes must not be recorded.
};

/// Decides which events may begin, and collects their outcomes. Thread-safe: one thread adds events and takes outcomes,
/// while another delivers.
class Window final : public IWindow {
 public:
  /// The throttle may be nullptr, and must otherwise outlive it.
  Window(std::function<Duration()> stopwatch, Throttle* throttle)
      : stopwatch_(std::move(stopwatch)), throttle_(throttle) {}
  [[nodiscard]] Duration time() const { return stopwatch_(); }

  // For the side that uses the store.

  /// Returns true if nobody delivers, so that somebody must.
  [[nodiscard]] bool add(std::vector<Event> events, ClaimTerms terms);
  /// As add(), for events that outlive the window.
  void lend(std::span<const Event> events, ClaimTerms terms);
  void set_limits(const WindowLimits& limits);
  [[nodiscard]] WindowLoad load();
  /// Returns time_to_record(). From now on, only an earlier time is news.
  [[nodiscard]] std::optional<Duration> plan_record();
  [[nodiscard]] bool is_slower_than(Duration time);
  [[nodiscard]] bool is_delivering() const;
  /// Gives back the waiting events.
  void give_back();
  /// Gives back those that have waited too long. Returns true, once for each claim, if others of it are under way.
  [[nodiscard]] bool give_back_late();
  /// Returns when give_back_late() has something to do.
  [[nodiscard]] std::optional<Duration> next_late() const;
  /// Marks the outcomes of events whose tokens these new ones have too.
  void supersede(std::span<const Event> claimed);
  /// Shows each event that has not ended, with how long it has been under way.
  void for_each_open(const std::function<void(const Event&, Duration)>& visit) const;
  [[nodiscard]] std::vector<EndedEvents> take_ended();

  // For the side that delivers.

  BegunEvent* begin_next() override;
  BegunEvent* begin_follower(BegunEvent& last) override;
  void end(BegunEvent& delivery, Outcome outcome) override;
  void put_back(BegunEvent& delivery) override;
  /// Ends all that is under way, after a sender has lost it. Unless it is an outage, only the last to begin gets it.
  void end_all(const Outcome& outcome);
  void set_slots(std::size_t slots);

  struct Turn {
    bool goes_on;   ///< Otherwise nobody delivers from now on.
    bool has_news;  ///< The outcomes are due sooner than was last said.
  };
  [[nodiscard]] Turn end_turn();

  /// Returns the time until an event may begin that a rate has made wait, or `longest` if that is shorter. If nothing
  /// is under way, it sleeps for that time or until events are added, and returns 0.
  [[nodiscard]] Duration await_opening(Duration longest);
  /// Returns that time too, for a caller that does the waiting itself, or nullopt if no event waits for a rate.
  [[nodiscard]] std::optional<Duration> time_to_opening();

  /// Begins the waiting events of the oldest claim in their order, followers too.
  [[nodiscard]] std::vector<BegunEvent*> begin_together();
  /// Those that were not attempted wait again. The claim's next turn takes up to `next` of them; with 0 they go back.
  void end_together(std::span<BegunEvent* const> batch, std::vector<Outcome> outcomes, std::size_t next);

 private:
  /// An event is `finished` while its outcome waits for those before it in its aggregate.
  enum class State : std::uint8_t { waiting, under_way, finished, ended, taken };
  struct Entry;
  struct Claim;
  struct Aggregate {
    std::uint64_t hash{0};  ///< Two aggregates with the same one only wait for each other.
    Entry* first{nullptr};
    Entry* last{nullptr};
    std::size_t under_way{0};
  };
  struct Entry : BegunEvent {
    Claim* claim{nullptr};
    Aggregate* aggregate{nullptr};
    Entry* before{nullptr};
    Entry* behind{nullptr};
    std::uint64_t number{0};
    State state{State::waiting};
    bool is_ready{false};
    bool is_behind_failure{false};
    bool is_follower{false};  ///< It began while the one before it was under way, by begin_follower().
    bool is_superseded{false};
    Throttle::Ticket ticket{};
    EndedEvents::Times times{};
    Outcome outcome{};
  };
  struct Claim {
    ClaimTerms terms;
    std::vector<Event> stored{};
    std::optional<std::vector<Event>> with_long_texts{};
    std::vector<Entry> entries{};
    std::vector<std::size_t> ended{};
    std::size_t open{0};
    std::size_t bytes{0};
    bool is_late{false};
    std::size_t next_turn{kUnlimited};     ///< See end_together().
    std::optional<Duration> first_turn{};  ///< The turns of begin_together() share one budget from then.
  };

  void insert(Claim& claim, std::span<const Event> events);
  [[nodiscard]] std::size_t slots_in_use() const noexcept { return std::min(load_.under_way, limits_.slots); }
  [[nodiscard]] WindowLoad current_load();
  [[nodiscard]] Throttle::Answer try_to_begin(Entry& entry, std::size_t together, Duration now);
  void begin(Entry& entry, Duration now);
  void leave_slot(Entry& entry, const Outcome& outcome, State state, Duration now);
  void finish(Entry& entry, Outcome outcome, Duration now);
  void wait_again(Entry& entry, Duration now);
  void give_back(Entry& entry, Duration now);
  void give_back_waiting(Claim& claim, Duration now);
  void hold_back_followers(const Entry& entry, Duration now);
  void move_on(Aggregate& aggregate, Duration now);
  void remove(Entry& entry, Duration now);
  void set_ready(Entry& entry, bool is_ready);
  [[nodiscard]] EndedEvents take_ended_of(Claim& claim);
  /// It walks all events, so it is called when a claim comes or outcomes go, and not for each event.
  void check_invariants() const;
  [[nodiscard]] static std::size_t count_and_check(const Aggregate& aggregate);

  const std::function<Duration()> stopwatch_;
  Throttle* const throttle_;
  mutable std::mutex mutex_;
  std::condition_variable added_;
  std::list<Claim> claims_;
  std::unordered_map<std::uint64_t, Aggregate> aggregates_;
  std::deque<Entry*> ready_;  ///< In the order of their numbers.
  std::uint64_t numbers_{0};
  WindowLimits limits_;
  WindowLoad load_;
  Pace pace_;
  bool is_delivering_{false};
  std::optional<Duration> told_;  ///< The other side knows that the outcomes are due then.
};

}  // namespace waybill
