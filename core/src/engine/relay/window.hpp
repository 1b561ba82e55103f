#pragma once
// A window is the buffer between the store and the transport of one destination. It holds events from their claim until
// their outcomes are taken to be recorded, and hands them to the sender whenever that has a free "slot", which is room
// for one delivery in flight. docs/contributing/architecture.md lists its sizes and time limits.

#include <condition_variable>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <unordered_map>

#include "engine/flow/sender_load.hpp"
#include "engine/relay/delivery_time_average.hpp"
#include "engine/relay/shared_payloads.hpp"
#include "engine/relay/window_load.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/gate.hpp"
#include "waybill/sender.hpp"

namespace waybill {

/// Returns whether the event is dead after this outcome.
[[nodiscard]] inline bool makes_event_dead(const Event& event, const Outcome& outcome) {
  return outcome.kind == Outcome::Kind::rejected ||
         (outcome.kind == Outcome::Kind::retry && std::int64_t{event.retry_count} + 1 >= event.max_retry_count);
}

/// The part of one event in a claim that probes with followers; window.cpp explains that.
struct ProbeRole {
  bool may_be_passed{false};  ///< Its death would free its aggregate.
  unsigned scale{0};          ///< Unless it is 0, a failure of this event has its followers tried.
};

/// The settings that apply to all events of one claim. Times are those of the window's stopwatch.
struct ClaimSettings {
  Ordering ordering{Ordering::aggregate};
  DeadHead dead_head{DeadHead::block};
  Duration budget_per_delivery{0};           ///< The time limit of each delivery.
  Duration start_deadline{Duration::max()};  ///< Events that have not begun by then go back to the store.
  std::shared_ptr<Gate::Pass> pass{};        ///< The flow control's permit under which the events were claimed.
  bool ignores_other_claims{false};  ///< Its events do not wait for events of the same aggregate from other claims.
  ConditionAtClaim condition{};
  Timestamp flow_time_at_zero{};         ///< The gate's time at which the window's stopwatch showed 0.
  bool rejects_unreadable{false};        ///< An outcome with Outcome::is_unreadable makes its event dead at once.
  std::vector<ProbeRole> probe_roles{};  ///< There is one for each event, or none.
};

/// The events of one claim that have ended since the last Window::take_ended(), in the claim's order.
struct EndedEvents {
  struct Times {
    Duration started_at{0};
    Duration ended_at{0};
    bool has_begun{false};
    bool is_batched_with_previous{false};  ///< It was sent in one batch with the event before it.
  };
  ClaimSettings claim_settings{};
  std::vector<Event> events{};  ///< It is empty if they were only lent to the window.
  std::vector<Outcome> outcomes{};
  std::vector<Times> times{};
  std::vector<std::size_t> superseded_indexes{};  ///< The outcomes at these indexes must not be recorded.
};

/// Decides which claimed events may be sent, and collects their outcomes. Thread-safe: one thread adds events and takes
/// outcomes, while another delivers.
///
/// A store is efficient only with batches. But if the relay also delivered batch by batch, one slow request would leave
/// all other slots idle until it ended. The window separates the two: events come and go in batches, while the sender
/// takes the next event whenever it has a free slot.
///
/// It guarantees that:
///  - the events of an aggregate begin in their order, and one at a time, unless the sender keeps the order itself
///    (begin_follower(), begin_batch()) or ClaimSettings::ignores_other_claims is set. A "follower" is an event behind
///    another one of its aggregate;
///  - with Ordering::aggregate, the followers of an event that was not delivered go back to the store, unless that
///    event is dead and DeadHead::skip applies, or they are tried to find out whether it is bad (ProbeRole);
///  - each event is returned by take_ended() exactly once. To "give back" an event is to end it unsent, with the
///    outcome `not_attempted`.
class Window final : public IWindow {
 public:
  /// The route's gate and retry policy must outlive it. Without a gate, events begin whenever their order allows.
  explicit Window(std::function<Duration()> stopwatch, Gate* gate = nullptr, const RetryPolicy* retry = nullptr)
      : stopwatch_(std::move(stopwatch)), gate_(gate), sender_load_{retry} {}
  [[nodiscard]] Duration stopwatch_time() const { return stopwatch_(); }

  // For the side that uses the store.

  /// Adds the events of one claim. Returns true if no thread is delivering, in which case the caller must start one.
  /// With `payloads`, take_ended() returns large events without their payloads.
  [[nodiscard]] bool add(std::vector<Event> events, ClaimSettings terms, SharedPayloads* payloads = nullptr);
  /// As add(), for events that outlive the window.
  void add_borrowed(std::span<const Event> events, ClaimSettings terms);
  void set_limits(const WindowLimits& limits);
  [[nodiscard]] WindowLoad load();
  /// Returns when the outcomes must be recorded, and remembers that the caller knows. end_send_round() then asks for a
  /// step only if that time becomes earlier.
  [[nodiscard]] std::optional<Duration> announce_record_time();
  [[nodiscard]] bool is_slower_than(Duration time);
  [[nodiscard]] bool is_delivering() const;
  /// Gives back the waiting events.
  void give_back();
  /// Gives back the events that have waited past ClaimSettings::start_deadline, and their followers. Returns true,
  /// once for each claim, if other events of such a claim are still under way.
  [[nodiscard]] bool release_overdue_events();
  /// Returns when release_overdue_events() has something to do.
  [[nodiscard]] std::optional<Duration> next_overdue_release_time() const;
  /// Marks events in the window that have the same id and token as a newly claimed one, so that their outcomes are
  /// dropped. Relay::Impl::mark_superseded() says how that can happen.
  void mark_superseded(std::span<const Event> claimed);
  /// Calls `visit` for each event that has not ended, with the time for which it has been under way.
  void for_each_unfinished(const std::function<void(const Event&, Duration)>& visit) const;
  [[nodiscard]] std::vector<EndedEvents> take_ended();

  // For the side that delivers.

  BegunEvent* begin_next() override;
  BegunEvent* begin_follower(BegunEvent& last) override;
  void end(BegunEvent& delivery, Outcome outcome) override;
  void put_back(BegunEvent& delivery) override;
  /// Ends all deliveries under way, after the sender has thrown. An `unavailable` outcome applies to all of them. Any
  /// other applies only to the delivery that began last, and the rest count as not attempted.
  void end_all(const Outcome& outcome);
  /// Takes ISender::slots() and timeout().
  void set_sender(std::size_t slots, Duration timeout = {});

  struct SendRoundResult {
    bool has_events_left;   ///< Events are left, so the caller must run the sender again.
    bool must_wake_worker;  ///< Outcomes are due sooner than the worker knows, or all events have ended.
  };
  /// Call it after each ISender::advance().
  [[nodiscard]] SendRoundResult end_send_round();

  /// Returns how long the sender may block: `longest`, or less if the rate lets a waiting event begin sooner. If an
  /// event waits for the rate and nothing is under way, it returns 0 after sleeping here, until that time or the next
  /// add().
  [[nodiscard]] Duration await_paced_start(Duration longest);
  /// Returns the time until the rate lets a waiting event begin, or nullopt if no event waits for the rate. It never
  /// sleeps.
  [[nodiscard]] std::optional<Duration> time_to_paced_start();

  /// Begins the waiting events of the oldest claim as one batch, in their order and including followers.
  [[nodiscard]] std::vector<BegunEvent*> begin_batch();
  /// Ends a batch of begin_batch(). Events that were not attempted wait again, and the claim's next batch takes up
  /// to `next` of them. If `next` is 0, they go back to the store.
  void end_batch(std::span<BegunEvent* const> batch, std::vector<Outcome> outcomes, std::size_t next);

 private:
  /// An event is `awaiting_predecessor` when it has an outcome but an earlier event of its aggregate has none yet. It
  /// is `ended` when take_ended() may return it, and `taken` afterwards.
  enum class State : std::uint8_t { waiting, under_way, awaiting_predecessor, ended, taken };
  struct Entry;
  struct Claim;
  /// A doubly linked list of one aggregate's events that have not ended, in their order.
  struct Aggregate {
    std::uint64_t hash{0};  ///< A collision is harmless: the two aggregates merely wait for each other.
    Entry* first{nullptr};
    Entry* last{nullptr};
    std::size_t in_flight_count{0};
  };
  struct Entry : BegunEvent {
    const Event* claimed{nullptr};  ///< The event with its own state. The sender may get another; see SharedPayloads.
    std::shared_ptr<const Event> shared{};
    Claim* claim{nullptr};
    Aggregate* aggregate{nullptr};
    Entry* previous_in_aggregate{nullptr};
    Entry* next_in_aggregate{nullptr};
    std::uint64_t sequence_number{0};
    State state{State::waiting};
    bool is_ready{false};           ///< It is in `ready_entries_`.
    bool is_behind_failure{false};  ///< An earlier event of its aggregate was not delivered.
    bool is_follower{false};        ///< It began while the one before it was under way, by begin_follower().
    bool is_superseded{false};      ///< See mark_superseded().
    ProbeRole probe{};
    std::optional<Duration> not_before{};  ///< See postpone_follower().
    DeliveryTicket ticket{};
    EndedEvents::Times times{};
    Outcome outcome{};
  };
  struct Claim {
    ClaimSettings settings;
    std::vector<Event> owned_events{};
    /// Set if any event carries texts in its headers that were too long for their columns. These copies have the whole
    /// texts and go to the sender, while take_ended() returns the originals.
    std::optional<std::vector<Event>> events_with_long_texts{};
    std::vector<Entry> entries{};
    std::vector<std::size_t> ended_indexes{};  ///< The indexes of the entries that wait for take_ended().
    std::size_t open_event_count{0};           ///< The number of its events that have not ended.
    std::size_t bytes{0};
    bool is_past_start_deadline{false};        ///< release_overdue_events() has found it past its `start_deadline`.
    std::size_t next_batch_limit{kUnlimited};  ///< See end_batch().
    /// When its first batch began. All its batches share one time budget.
    std::optional<Duration> first_batch_began_at{};
  };

  void insert(Claim& claim, std::span<const Event> events, std::span<std::shared_ptr<const Event>> shared = {});
  [[nodiscard]] std::size_t slots_in_use() const noexcept { return std::min(load_.under_way, limits_.slots); }
  [[nodiscard]] WindowLoad current_load();
  [[nodiscard]] Gate::Decision try_to_begin(Entry& entry, std::size_t together, Duration now);
  void begin(Entry& entry, Duration now);
  void leave_slot(Entry& entry, const Outcome& outcome, State state, Duration now);
  void finish(Entry& entry, Outcome outcome, Duration now);
  void return_to_waiting(Entry& entry, Duration now);
  void give_back(Entry& entry, Duration now);
  void give_back_late(Entry& entry, Duration now);
  void release_waiting_events(Claim& claim, Duration now);
  void hold_back_followers(const Entry& entry, Duration now);
  void advance_aggregate(Aggregate& aggregate, Duration now);
  // These four probe with followers.
  [[nodiscard]] static bool is_probed(const Aggregate& aggregate) noexcept;
  [[nodiscard]] static Duration start_deadline_of(const Entry& entry) noexcept;
  static void postpone_follower(Entry& follower, Duration now);
  [[nodiscard]] bool continue_probe(Aggregate& aggregate, Duration now);
  void remove(Entry& entry, Duration now);
  void set_ready(Entry& entry, bool is_ready);
  [[nodiscard]] EndedEvents take_ended_of_claim(Claim& claim);
  /// It walks all events, so it is called when a claim comes or outcomes go, and not for each event.
  void check_invariants() const;
  [[nodiscard]] static std::size_t check_and_count_entries(const Aggregate& aggregate);

  const std::function<Duration()> stopwatch_;
  Gate* const gate_;
  mutable std::mutex mutex_;
  SenderLoad sender_load_;
  Timestamp flow_time_at_zero_{};  ///< That of the latest claim.
  std::condition_variable events_added_;
  std::list<Claim> claims_;
  std::unordered_map<std::uint64_t, Aggregate> aggregates_;
  std::deque<Entry*> ready_entries_;  ///< The events that wait only for a slot or the gate, oldest first.
  std::uint64_t last_entry_number_{0};
  WindowLimits limits_;
  WindowLoad load_;
  DeliveryTimeAverage delivery_time_average_;
  bool is_delivering_{false};
  /// The time for recording outcomes that the thread which uses the store knows of; see announce_record_time().
  std::optional<Duration> announced_record_time_;
};

}  // namespace waybill
