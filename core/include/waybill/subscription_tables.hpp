#pragma once
// The port through which subscriptions are kept in a store: rows in, rows out. All rules are the core's
// (docs/architecture.md), so that every store behaves alike.

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill {

/// The note of a store that has subscriptions. It is ISubscriptionTables::head().
inline constexpr std::string_view kSubscriptionsNote = "subscriptions";

/// Whether the mark with these `takers` shows that this event was offered to the subscriptions. It does not when it is
/// the mark of an earlier event with the same id, or when the event was cancelled and has been restored since. Only the
/// first kMarkPrefixBytes of `takers` are read. `with_time` is ISubscriptionTables::has_fixed_create_time().
[[nodiscard]] bool is_offered(std::string_view takers, const Event& event, bool with_time);
inline constexpr std::size_t kMarkPrefixBytes = 9;

/// Thread rule and errors as of IEventRepository. Ids are in the order of the store's events.
class ISubscriptionTables {
 public:
  using Task = std::function<void()>;
  using Id = std::int64_t;
  using Ids = std::vector<Id>;
  using IdList = std::span<const Id>;

  struct Row {
    Id id{0};  ///< never used twice
    std::string name{};
    std::string definition{};
  };
  /// An event that was offered to the subscriptions. One without a mark may not be removed.
  struct Mark {
    Id event{0};
    std::string takers{};
  };
  /// A delivery that has left the queue without being finished.
  struct Held {
    static constexpr Timestamp kNever = Timestamp::max();
    Id event{0};
    Id aggregate{0};        ///< a hash
    Timestamp due{kNever};  ///< kNever: dead, or behind an earlier one of its aggregate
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
  /// A piece of a subscription's history of attempts.
  struct HistoryPage {
    Id number{0};  ///< From 0.
    std::string text{};
  };
  /// Of one subscription, what is queued and held.
  struct Counts {
    std::uint64_t waiting{0};
    std::uint64_t retrying{0};
    std::uint64_t dead{0};
    std::optional<Timestamp> oldest{};  ///< when the first was queued that is not dead
  };
  /// By event id.
  struct Walk {
    std::size_t limit{0};
    std::optional<Id> after{};
    bool backwards{false};
  };

  /// Where a search among the pending events goes on.
  struct PendingPlace {
    std::optional<Timestamp> due{};  ///< Events without a time come first, then the delayed ones by their time.
    std::optional<Id> after{};
  };

  /// The queue of this number belongs to no subscription. It lists events that have changed in a way that subscriptions
  /// must follow. A store adds an event in the transaction that cancels it, or that claims it before it was offered.
  static constexpr Id kChanged = 0;

  virtual ~ISubscriptionTables() = default;

  // Outside of a transaction:

  /// Unless they are there.
  virtual void create() = 0;
  /// Where events are rows of another program's table: takes note of new rows, which may have no id before that. Unless
  /// it `waits`, it leaves this to anybody who is at it. Returns whether there may be more.
  virtual bool discover(bool /*waits*/) { return false; }
  /// `task` may be run again. All other methods are called from within one.
  virtual void read(const Task& task) = 0;
  /// The same in a transaction, of which a store has one at a time. One that changes anything must set_head().
  virtual void write(const Task& task) = 0;
  /// Until somebody may have committed since the last call, IDeliveryStore::wake() is called, or `timeout` has passed.
  virtual void wait(Duration timeout) = 0;

  /// A number that changes when another connection commits; nullopt when the store can't tell.
  [[nodiscard]] virtual std::optional<std::int64_t> commits() { return std::nullopt; }

  /// Empty: there is no subscription, and maybe no table; nothing else may be called then but set_head().
  [[nodiscard]] virtual std::string head() = 0;
  virtual void set_head(const std::string& head) = 0;
  /// Within a transaction, the store's time; nullopt when it can't be asked there.
  [[nodiscard]] virtual std::optional<Timestamp> now() { return std::nullopt; }

  // Events:

  [[nodiscard]] virtual std::vector<Event> events(const EventFilter& filter, const Page& page) = 0;
  /// Also of those that are marked as deleted.
  [[nodiscard]] virtual Ids event_ids(const Walk& walk) = 0;
  /// Those of them from `first` to `last` that have no mark.
  [[nodiscard]] virtual Ids unmarked(Id first, Id last, std::size_t limit) = 0;

  // The defaults of these four suit a store whose ids rise in the order of the commits and are never used again.

  /// The order of ids in queues and marks.
  [[nodiscard]] virtual bool is_before(Id a, Id b) { return a < b; }
  /// Whether an event's `create_time` never changes, so that it helps to tell two events with one id apart.
  [[nodiscard]] virtual bool has_fixed_create_time() { return false; }
  /// Looks at about `limit` pending events from `place` on, and returns those that were not offered. `place` is empty
  /// at the start of a search, and is left empty at its end.
  [[nodiscard]] virtual Ids unoffered(std::optional<PendingPlace>& /*place*/, std::size_t /*limit*/) { return {}; }
  /// The pending events that were not offered and stand right in front of one of these in its aggregate; of more than
  /// `limit`, the first. It may return other events that were not offered, too. Called within write().
  [[nodiscard]] virtual Ids unoffered_before(std::span<const Event* const> /*events*/, std::size_t /*limit*/) {
    return {};
  }

  // Subscriptions:

  [[nodiscard]] virtual std::vector<Row> rows() = 0;
  /// With an empty state. Returns its id.
  virtual Id insert(const Row& row) = 0;
  virtual void define(Id subscription, const std::string& definition) = 0;
  [[nodiscard]] virtual std::optional<std::string> state(Id subscription) = 0;
  /// `catching_up`: past events are being queued for it, and none may be removed.
  virtual void set_state(Id subscription, const std::string& state, bool catching_up) = 0;
  virtual void erase(Id subscription) = 0;
  /// For each that has anything queued or due some time: when. Queued is Timestamp{}. One may come twice, and so may
  /// some that are of another table.
  [[nodiscard]] virtual std::vector<std::pair<Id, Timestamp>> next_times() = 0;
  [[nodiscard]] virtual Counts count(Id subscription) = 0;

  // Marks:

  [[nodiscard]] virtual std::vector<Mark> marks(IdList events) = 0;
  [[nodiscard]] virtual Ids marked(const Walk& walk) = 0;
  virtual void put_marks(std::span<const Mark> marks) = 0;
  virtual void erase_marks(IdList events) = 0;

  // A subscription's queue:

  [[nodiscard]] virtual std::vector<Queued> queued(Id subscription, const Walk& walk) = 0;
  [[nodiscard]] virtual Ids queued_among(Id subscription, IdList events) = 0;
  /// Since before then.
  [[nodiscard]] virtual Ids queued_before(Id subscription, Timestamp time, std::size_t limit) = 0;
  /// One that is queued already stays as it is. None of them is held.
  virtual void enqueue(Id subscription, IdList events, Timestamp now) = 0;
  virtual void dequeue(Id subscription, IdList events) = 0;

  // What is held of it:

  [[nodiscard]] virtual std::vector<Held> held(Id subscription, const Walk& walk) = 0;
  [[nodiscard]] virtual std::vector<Held> held_among(Id subscription, IdList events) = 0;
  [[nodiscard]] virtual std::vector<Held> held_before(Id subscription, Timestamp time, std::size_t limit) = 0;
  /// Those that have a time, by time and id.
  [[nodiscard]] virtual std::vector<Held> held_by_time(Id subscription, Timestamp until, std::size_t limit) = 0;
  /// The first of an aggregate.
  [[nodiscard]] virtual std::vector<Held> held_of(Id subscription, Id aggregate, DeadHead dead, std::size_t limit) = 0;
  /// Those of the aggregates that have any.
  [[nodiscard]] virtual Ids held_aggregates(Id subscription, IdList aggregates) = 0;
  virtual void put_held(Id subscription, std::span<const Held> rows) = 0;
  virtual void erase_held(Id subscription, IdList events) = 0;
  /// All that are behind another become due.
  virtual void free_held(Id subscription, Timestamp now) = 0;
  /// Deliveries whose wait began after `ahead` begin it again now. How many.
  virtual std::size_t restart_held(Id subscription, Timestamp ahead, Timestamp now) = 0;

  // Its history of attempts. The defaults suit a store that keeps none.

  /// Whether attempts are to be recorded now. Called within write().
  [[nodiscard]] virtual bool keeps_history() { return false; }
  /// Those of the pages that are there, in any order.
  [[nodiscard]] virtual std::vector<HistoryPage> history_pages(Id /*subscription*/, IdList /*numbers*/) { return {}; }
  /// A page replaces the one with its number.
  virtual void put_history_pages(Id /*subscription*/, std::span<const HistoryPage> /*pages*/) {}
  virtual void erase_history_pages(Id /*subscription*/, IdList /*numbers*/) {}
};

}  // namespace waybill
