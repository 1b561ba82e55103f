#pragma once
// The port to a store. docs/reference/extending.md shows how to implement it.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/attempt.hpp"
#include "waybill/claim.hpp"
#include "waybill/daily_stats.hpp"
#include "waybill/error.hpp"
#include "waybill/event.hpp"
#include "waybill/event_filter.hpp"
#include "waybill/finding.hpp"
#include "waybill/glance.hpp"
#include "waybill/published.hpp"
#include "waybill/stats.hpp"
#include "waybill/store_traits.hpp"

namespace waybill {

enum class AppendStatus {
  inserted,
  duplicate,  ///< the number is there (or archived) with the same content: nothing to do
  conflict,   ///< the number is there with other content or another due time: nothing was changed
  cancelled,  ///< as `duplicate`, but the stored event was cancelled, and will not be delivered
};

struct AppendResult {
  AppendStatus status{AppendStatus::inserted};
  std::int64_t id{0};      ///< of the stored event
  std::string difference;  ///< conflict: the first column that differs
};

/// Says how IEventRepository::change() changes an event outside of a delivery.
struct EventChange {
  enum class Kind {
    requeue,       ///< A failed event becomes pending and due now, with all its attempts.
    cancel,        ///< A pending or failed event is cancelled.
    reschedule,    ///< As `requeue`, for any event that is not in progress, also a finished one.
    set_due_time,  ///< A pending event gets another due time.
    /// The core corrects an event's times after the clock was set. SQL stores do that in their own statements, and
    /// refuse this kind.
    correct_times,
  };

  Kind kind{Kind::requeue};
  std::string reason{};                   ///< For `cancel`.
  Timestamp due{};                        ///< For `set_due_time`.
  std::function<bool(Event&)> correct{};  ///< For `correct_times`. It returns whether it has changed the event.
};

/// Selects the events that IEventRepository::remove() deletes. They are always succeeded or cancelled.
struct PurgeRequest {
  Timestamp before{};    ///< Their last change was earlier than this.
  std::size_t limit{0};  ///< At most so many go, those with the lowest ids.
  /// Only these may go; the list ascends. purge() sets it for a store whose removals the core has to record.
  std::optional<std::vector<std::int64_t>> ids{};
};

enum class Removal { archive, purge };

class ISubscriptionTables;
class WriteOnce;
namespace detail {
class DefaultServices;
class StoreServices;
}  // namespace detail

/// One connection to a store. Thread-compatible: use one for each thread. Only wake() may be called from another.
///
/// A store implements the eleven pure virtual functions, and keeps only rows and transactions: store_logic.hpp decides
/// what each of them selects and changes. All connections to a store share its events and notes.
///
/// Any function may throw StorageError. After `busy` nothing was written and the call may be repeated. After
/// `outcome_unknown`, ask find() first. Any other failure leaves the store as it was before the call.
class IEventRepository {
 public:
  IEventRepository();
  IEventRepository(const IEventRepository&) = delete;
  IEventRepository& operator=(const IEventRepository&) = delete;
  virtual ~IEventRepository();

  // Every store implements these. Each call is one transaction.

  /// Stores the events in order, all or none, under rising ids. Throws InvalidEvent for one that breaks a limit, and
  /// `full` when the bounded buffer or the disk has no room. A conflict is a result here; the outboxes throw at it.
  [[nodiscard]] virtual std::vector<AppendResult> append(std::span<const NewEvent> events) = 0;
  [[nodiscard]] virtual std::optional<Event> find(std::string_view event_no) = 0;
  [[nodiscard]] virtual std::vector<Event> query(const EventFilter& filter, const Page& page) = 0;
  /// Takes due events for an owner, oldest first.
  [[nodiscard]] virtual ClaimResult claim(const ClaimRequest& request) = 0;
  /// Returns one status for each settlement, in order. A fenced one changes nothing and does not disturb the others.
  [[nodiscard]] virtual std::vector<SettleStatus> settle(std::span<const Settlement> settlements) = 0;
  /// Lets the leases end `lease` after now. A token that is fenced or locked is not extended.
  [[nodiscard]] virtual std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) = 0;
  /// Changes up to `limit` of the events that match and allow the change, the lowest ids first. Returns how many.
  [[nodiscard]] virtual std::size_t change(const EventFilter& filter, const EventChange& change, std::size_t limit) = 0;
  /// Deletes finished events, and returns how many. Call purge() instead, which keeps the counts and replays right.
  [[nodiscard]] virtual std::size_t remove(const PurgeRequest& request) = 0;
  /// Returns a note, which is a named text that is kept with the events, such as the store's rules.
  [[nodiscard]] virtual std::optional<std::string> note(std::string_view name) = 0;
  /// Sets a note if it still says `expected`, and returns whether it did. One that was never set says "".
  [[nodiscard]] virtual bool replace_note(std::string_view name, std::string_view expected, std::string_view value) = 0;
  /// The store's clock: leases and due times come from here and nowhere else.
  [[nodiscard]] virtual Timestamp now() = 0;

  // These work on any store as they are. A store overrides one to be faster, or to offer more.

  /// As append(), but a buffer that would drop undelivered events to make room throws `full` too.
  [[nodiscard]] virtual std::vector<AppendResult> append_if_room(std::span<const NewEvent> events);
  /// Settles, then claims. A store that can do both in one transaction saves a sync.
  [[nodiscard]] virtual ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request);
  /// Returns the events in progress whose lease has run out, longest first. Settle them with Command::expire.
  /// Leaves out those whose rows are locked, or were a moment ago: their holders could not renew them.
  /// Also starts again, from now, leases and retry times that began in the future (wait.hpp).
  [[nodiscard]] virtual std::vector<ExpiredLease> expired(std::size_t limit);
  /// Blocks until there may be new work, wake() is called or `timeout` has passed. True says "look", and false promises
  /// nothing. A commit of anybody since the last claim counts as new work. By default it says "look" after 100 ms.
  virtual bool wait_for_work(Duration timeout);
  /// Ends a running or the next wait_for_work() at once. Thread-safe. Override both or neither.
  virtual void wake() noexcept;
  /// Returns a page of what was delivered, in the order of publication. The first call on SQLite makes the index that
  /// it needs. Throws `invalid` on an existing table. By default it reads all delivered events for each page.
  [[nodiscard]] virtual PublishedPage published(const PublishedRequest& request);
  /// The traits never change, and asking for them does not reach the database.
  [[nodiscard]] virtual StoreTraits store_traits() const { return {}; }
  /// For Subscriptions (subscriptions.hpp); it lives as long as the store. nullptr: the store can keep none.
  [[nodiscard]] virtual ISubscriptionTables* subscription_tables() { return nullptr; }

  // Only Waybill's own classes override these three.

  /// Claims the rows of events that were handed out without a claim (write_once.hpp) and are taking long.
  virtual void claim_slow_events() {}
  /// The WriteOnce that has wrapped this connection, if one has. It lives as long as the connection.
  [[nodiscard]] virtual const WriteOnce* write_once() const { return nullptr; }
  /// The internal operations for which the built-in stores have statements of their own.
  [[nodiscard]] virtual detail::StoreServices& services();

  // An operator's commands. Each changes up to `limit` events and returns how many, so repeat it until it returns 0.

  [[nodiscard]] std::size_t requeue(const EventFilter& filter, std::size_t limit);
  [[nodiscard]] std::size_t cancel(const EventFilter& filter, std::string_view reason, std::size_t limit);
  /// Applies EventChange::Kind::reschedule. An existing table throws `invalid` if the filter allows finished events.
  [[nodiscard]] std::size_t make_due(const EventFilter& filter, std::size_t limit);
  [[nodiscard]] std::size_t set_due_time(const EventFilter& filter, Timestamp due, std::size_t limit);
  /// Moves succeeded and cancelled events last changed before `before` to the archive. Throws `invalid` without one.
  [[nodiscard]] std::size_t archive(Timestamp before, std::size_t limit);
  /// Removes succeeded and cancelled events last changed before `before` for good, archived or not. Never any other.
  /// The last batch also forgets what attempts() knew of deliveries that failed before then.
  [[nodiscard]] std::size_t purge(Timestamp before, std::size_t limit);
  /// Brings the daily counts up to date, at most `limit` days of them, the earliest first: see daily_stats.hpp.
  [[nodiscard]] RollupResult rollup(std::size_t limit);
  void set_note(std::string_view name, std::string_view value);

  // Questions. None of them writes.

  /// Shows the events of query() to `visit`, in the same order, in memory that does not grow with the page's limit.
  void scan(const EventFilter& filter, Page page, const SummaryVisitor& visit);
  [[nodiscard]] Stats stats(const StatsRequest& request);
  [[nodiscard]] Backlog backlog();
  [[nodiscard]] std::vector<ChannelBacklog> backlog_by_channel();
  /// Counts all that the three functions above count. The SQL stores read each row once for it.
  [[nodiscard]] EventCounts count_all();
  /// What rollup() has kept, by day, type and status; counts above 0 only. As old as the last rollup.
  [[nodiscard]] std::vector<DailyCount> daily_stats(const DailyStatsRequest& request);
  /// Returns the front of the backlog without payloads, in the order of the ids: of new, scheduled, failed and claimed
  /// events up to `limit` each, those first that are due first.
  [[nodiscard]] std::vector<Event> sample_backlog(std::size_t limit);
  /// What became of an event's deliveries, the first one first. A built-in store keeps the newest attempts of all its
  /// events, as many as its URL says: those of an old event may be gone.
  [[nodiscard]] std::vector<Attempt> attempts(std::int64_t event_id);
  /// Returns the newest of those attempts, whatever their event, the newest first.
  [[nodiscard]] std::vector<AttemptOfEvent> recent_attempts(std::size_t limit);
  [[nodiscard]] std::vector<Finding> diagnose();
  /// How many events were leased or told to wait at a time that is yet to come; of very many, not all.
  [[nodiscard]] std::size_t waits_ahead();
  /// A store on a server reckons now() from a reading of the last second. This takes a new one.
  void refresh_clock();

 private:
  std::unique_ptr<detail::DefaultServices> defaults_;
};

}  // namespace waybill
