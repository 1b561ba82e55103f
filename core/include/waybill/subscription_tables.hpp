#pragma once
// The interface that a store implements to keep subscriptions. It only reads and writes rows: all logic is in the core
// (docs/contributing/architecture.md), so that every store behaves alike.
//
// Each new event is "offered" to the subscriptions once, which means that it is checked against their filters. A
// fan-out record ("mark") stores which of them were given the event ("takers"). Each of those gets a row in its queue.
// A scheduled event is offered only when it is due.
// A delivery that fails or has to wait moves from the queue to the subscription's deferred ("held") deliveries.

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill {

/// A store that has subscriptions keeps ISubscriptionTables::head() in the note of this name.
inline constexpr std::string_view kSubscriptionsNote = "subscriptions";

/// Returns whether the mark with these `takers` shows that the event was offered to the subscriptions. It does not if
/// it belongs to an earlier event with the same id, or if the event was cancelled and has been restored since. Only the
/// first kMarkPrefixBytes of `takers` are read. `with_time` is ISubscriptionTables::has_fixed_create_time().
[[nodiscard]] bool is_offered(std::string_view takers, const Event& event, bool with_time);
inline constexpr std::size_t kMarkPrefixBytes = 9;

/// The thread rule and the errors are those of IEventRepository. Lists of ids are in the order of the store's events.
class ISubscriptionTables {
 public:
  using Task = std::function<void()>;
  using Id = std::int64_t;
  using Ids = std::vector<Id>;
  using IdList = std::span<const Id>;

  struct Row {
    Id id{0};  ///< An id is never used twice.
    std::string name{};
    std::string definition{};
  };
  /// The fan-out record of an event, whose `takers` encodes its recipients. An event without one must not be removed.
  struct Mark {
    Id event{0};
    std::string takers{};
  };
  /// A deferred delivery: one that has left the queue unfinished, because it failed or has to wait.
  struct Held {
    static constexpr Timestamp kNever = Timestamp::max();
    Id event{0};
    /// A hash of the aggregate's type and id. It is inverted, and so negative, while a scheduled event has
    /// not taken its place in the aggregate's order.
    Id aggregate{0};
    Timestamp due{kNever};  ///< The time is kNever if the delivery is dead or behind an earlier one of its aggregate.
    bool dead{false};
    std::int32_t attempts{0};
    std::string reason{};
    Timestamp queued{};
    Timestamp changed{};
  };
  struct Queued {
    Id event{0};
    Timestamp since{};
  };
  /// Holds a piece of a subscription's history of attempts.
  struct HistoryPage {
    Id number{0};  ///< Pages are numbered from 0.
    std::string text{};
  };
  /// Counts the queued and held deliveries of one subscription.
  struct Counts {
    std::uint64_t waiting{0};
    std::uint64_t retrying{0};
    std::uint64_t dead{0};
    std::optional<Timestamp> oldest{};  ///< The oldest delivery that is not dead was queued then.
  };
  /// Asks for up to `limit` rows in the order of their event ids, starting after the id `after`.
  struct Walk {
    std::size_t limit{0};
    std::optional<Id> after{};
    bool backwards{false};
  };

  /// Pairs the id of a subscription with a value of its own.
  template <class Value>
  using BySubscription = std::vector<std::pair<Id, Value>>;
  /// The head of a subscription's queue and its next due time, which a claim must know before it can choose deliveries.
  struct Front {
    std::vector<Queued> queued{};  ///< These are the first rows of its queue.
    /// The first held delivery is due then, which may be Held::kNever. It is empty if none is held.
    std::optional<Timestamp> first_due{};
  };

  /// Says where a search among the pending events continues.
  struct PendingPlace {
    std::optional<Timestamp> due{};  ///< Events without a time come first, then the delayed ones by their time.
    std::optional<Id> after{};
    bool operator==(const PendingPlace&) const = default;
  };
  /// A pending event that has a due time.
  struct Timed {
    Id event{0};
    Timestamp due{};
    bool is_offered{false};
    bool is_scheduled{false};  ///< Its due time is more than kShortestSchedule after its creation.
  };

  /// The queue of this number belongs to no subscription. It lists events that have changed in a way that subscriptions
  /// must follow. A store adds an event in the transaction that cancels it, or that claims it before it was offered.
  /// Queued::since is the due time if a scheduled event was claimed, and otherwise Timestamp{}.
  static constexpr Id kChanged = 0;

  virtual ~ISubscriptionTables() = default;

  // Call create(), discover(), read(), write(), wait() and commits() outside a transaction.

  /// Creates the tables unless they exist.
  virtual void create() = 0;
  /// Gives ids to new rows, where events are rows of another program's table. Unless `waits` is set, it leaves this to
  /// anybody who is already doing it. Returns whether there may be more. By default it does nothing.
  virtual bool discover(bool /*waits*/) { return false; }
  /// Runs `task`, perhaps more than once. The methods from head() on are called from within such a task.
  virtual void read(const Task& task) = 0;
  /// Runs it in a write transaction, of which a store has one at a time. A task that writes must call set_head().
  virtual void write(const Task& task) = 0;
  /// Blocks until somebody may have committed since the last call, IEventRepository::wake() is called, or `timeout`
  /// ends.
  virtual void wait(Duration timeout) = 0;

  /// Returns a number that changes when another connection commits, or nullopt if the store can't tell.
  [[nodiscard]] virtual std::optional<std::int64_t> commits() { return std::nullopt; }

  /// Returns the subscriptions' header record, or "" if there is no subscription. The tables may then be missing, and
  /// only set_head() may be called.
  [[nodiscard]] virtual std::string head() = 0;
  virtual void set_head(const std::string& head) = 0;
  /// Returns the store's time, or nullopt if it can't be read within a transaction.
  [[nodiscard]] virtual std::optional<Timestamp> now() { return std::nullopt; }

  // Events:

  [[nodiscard]] virtual std::vector<Event> events(const EventFilter& filter, const Page& page) = 0;
  /// Returns the ids of events, including those that are marked as deleted.
  [[nodiscard]] virtual Ids event_ids(const Walk& walk) = 0;
  /// Works like event_ids(), but returns only the ids from `first` to `last` that have no mark. It may leave out events
  /// that are scheduled for later.
  [[nodiscard]] virtual Ids unmarked(Id first, Id last, std::size_t limit) = 0;
  /// Returns the first pending events with a due time after `place`, by that time and then by id. A place without
  /// `after` lies behind all events of its time. The default reads all pending events.
  [[nodiscard]] virtual std::vector<Timed> timed_after(const PendingPlace& place, std::size_t limit);

  /// Locks the events until the transaction ends, and returns those that somebody else has locked, without waiting. It
  /// is called within write(). The default suits a store that has one writer at a time.
  [[nodiscard]] virtual Ids try_lock_events(IdList /*events*/) { return {}; }

  // The defaults of the next four methods suit a store whose ids rise in the order of commits and are never reused.

  /// The order of ids in queues and marks.
  [[nodiscard]] virtual bool is_before(Id a, Id b) { return a < b; }
  /// Returns whether `create_time` never changes, so that it helps to tell two events with one id apart.
  [[nodiscard]] virtual bool has_fixed_create_time() { return false; }
  /// Looks at about `limit` pending events from `place` on, and returns those that were not offered. `place` is empty
  /// at the start of a search, and is left empty at its end. Events that are scheduled for later need not be searched.
  [[nodiscard]] virtual Ids unoffered(std::optional<PendingPlace>& /*place*/, std::size_t /*limit*/) { return {}; }
  /// Returns the pending events that were not offered and directly precede one of these in its aggregate, at most the
  /// first `limit`. It may return other events that were not offered, too. It is called within write().
  [[nodiscard]] virtual Ids unoffered_before(std::span<const Event* const> /*events*/, std::size_t /*limit*/) {
    return {};
  }

  // Subscriptions:

  [[nodiscard]] virtual std::vector<Row> rows() = 0;
  /// Adds a subscription with an empty state, and returns its id.
  virtual Id insert(const Row& row) = 0;
  virtual void define(Id subscription, const std::string& definition) = 0;
  [[nodiscard]] virtual std::optional<std::string> state(Id subscription) = 0;
  /// Saves the state. While `catching_up` is set, past events are being queued for it, and none may be removed.
  virtual void set_state(Id subscription, const std::string& state, bool catching_up) = 0;
  virtual void erase(Id subscription) = 0;
  /// Returns when each subscription next has work; Timestamp{} means that something is queued. An id may come twice,
  /// and the ids of another table's subscriptions may be included.
  [[nodiscard]] virtual std::vector<std::pair<Id, Timestamp>> next_times() = 0;
  [[nodiscard]] virtual Counts count(Id subscription) = 0;

  // Fan-out records (marks):

  [[nodiscard]] virtual std::vector<Mark> marks(IdList events) = 0;
  [[nodiscard]] virtual Ids marked(const Walk& walk) = 0;
  virtual void put_marks(std::span<const Mark> marks) = 0;
  virtual void erase_marks(IdList events) = 0;

  // A subscription's queue:

  [[nodiscard]] virtual std::vector<Queued> queued(Id subscription, const Walk& walk) = 0;
  [[nodiscard]] virtual Ids queued_among(Id subscription, IdList events) = 0;
  /// Returns the events that were queued before `time`.
  [[nodiscard]] virtual Ids queued_before(Id subscription, Timestamp time, std::size_t limit) = 0;
  /// Queues the events, none of which is held. One that is queued already stays as it is.
  virtual void enqueue(Id subscription, IdList events, Timestamp now) = 0;
  virtual void dequeue(Id subscription, IdList events) = 0;

  // A subscription's deferred (held) deliveries:

  [[nodiscard]] virtual std::vector<Held> held(Id subscription, const Walk& walk) = 0;
  [[nodiscard]] virtual std::vector<Held> held_among(Id subscription, IdList events) = 0;
  [[nodiscard]] virtual std::vector<Held> held_before(Id subscription, Timestamp time, std::size_t limit) = 0;
  /// Returns the deliveries that are due by `until`, ordered by due time and id. Those due at kNever are left out.
  [[nodiscard]] virtual std::vector<Held> held_by_time(Id subscription, Timestamp until, std::size_t limit) = 0;
  /// Returns the first deliveries of an aggregate. With DeadHead::skip, dead ones are left out.
  [[nodiscard]] virtual std::vector<Held> held_of(Id subscription, Id aggregate, DeadHead dead, std::size_t limit) = 0;
  /// Returns those of the aggregates that have a held delivery.
  [[nodiscard]] virtual Ids held_aggregates(Id subscription, IdList aggregates) = 0;
  virtual void put_held(Id subscription, std::span<const Held> rows) = 0;
  virtual void erase_held(Id subscription, IdList events) = 0;
  /// Makes every delivery that is behind another due at `now`, and those that wait for their event's time in an
  /// aggregate. The next claims put each where it belongs.
  virtual void free_held(Id subscription, Timestamp now) = 0;
  /// Finds the deliveries whose wait began after `ahead`, which happens when the clock is set back, and lets those
  /// waits begin again at `now`. Returns how many there were.
  virtual std::size_t restart_held(Id subscription, Timestamp ahead, Timestamp now) = 0;

  // These keep a subscription's history of attempts. The defaults suit a store that keeps none.

  /// Returns whether attempts are to be recorded now. It is called within write().
  [[nodiscard]] virtual bool keeps_history() { return false; }
  /// Returns those of the pages that exist, in any order.
  [[nodiscard]] virtual std::vector<HistoryPage> history_pages(Id /*subscription*/, IdList /*numbers*/) { return {}; }
  /// A page replaces the one with its number.
  virtual void put_history_pages(Id /*subscription*/, std::span<const HistoryPage> /*pages*/) {}
  virtual void erase_history_pages(Id /*subscription*/, IdList /*numbers*/) {}

  // The rest serves many subscriptions with one call. The defaults call the methods above for each subscription, so a
  // store need override them only if each call costs it a round trip.

  /// Returns the states of those subscriptions that exist, in any order.
  [[nodiscard]] virtual BySubscription<std::string> states(IdList subscriptions);
  /// Saves the states of subscriptions that are not catching up.
  virtual void set_states(const BySubscription<std::string>& states);
  /// Returns one front for each subscription, in the same order, with at most so many queued deliveries.
  [[nodiscard]] virtual std::vector<Front> fronts(const BySubscription<std::size_t>& limits);
  virtual void enqueue_all(const BySubscription<Queued>& deliveries);
  /// The values are the ids of events.
  virtual void dequeue_all(const BySubscription<Id>& deliveries);
  // In the results of the next three, a subscription without deliveries may be left out, and those of another table may
  // be included.
  [[nodiscard]] virtual BySubscription<Counts> counts();
  /// Counts those of Counts::waiting that are scheduled for after `now`. Such a delivery is queued as of its event's
  /// due time, and if it is held, it is due at that very time. An id may come twice, and the numbers then add up.
  [[nodiscard]] virtual BySubscription<std::uint64_t> count_scheduled(Timestamp now);
  /// Returns for each subscription a time before which none of its deliveries was queued, not even a dead one. An id
  /// may come twice, and the earlier time then counts. The default knows nothing, and says Timestamp::min().
  [[nodiscard]] virtual BySubscription<Timestamp> oldest_times();
  /// Returns the pages of these subscriptions whose numbers are from `first` to `last`, in any order.
  [[nodiscard]] virtual BySubscription<HistoryPage> history_pages_between(IdList subscriptions, Id first, Id last);
};

}  // namespace waybill
