#pragma once
// The port to a store. Three small interfaces (delivery, questions, upkeep) and their sum, IEventRepository.
//
// Thread rule of all: thread-compatible, one instance per thread; only wake() may be called from another one.
// Errors of all: StorageError. After `busy` nothing was written and the call may be repeated; after `outcome_unknown`
// ask find() first. Any other failure leaves the store as it was before the call.

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/attempt.hpp"
#include "waybill/daily_stats.hpp"
#include "waybill/error.hpp"
#include "waybill/event.hpp"
#include "waybill/event_filter.hpp"
#include "waybill/finding.hpp"
#include "waybill/glance.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill/partitions.hpp"
#include "waybill/published.hpp"
#include "waybill/routing.hpp"
#include "waybill/stats.hpp"
#include "waybill/store_traits.hpp"

namespace waybill {

enum class AppendStatus {
  inserted,
  duplicate,  ///< the number is there (or archived) with the same content: nothing to do
  conflict,   ///< the number is there with other content: nothing was changed
};

struct AppendResult {
  AppendStatus status{AppendStatus::inserted};
  std::int64_t id{0};      ///< of the stored event
  std::string difference;  ///< conflict: the first column that differs
};

enum class Ordering {
  none,
  aggregate,  ///< an event waits for every earlier unsettled event of its aggregate that is not in the same claim
};

/// What a dead event at the head of its aggregate does to those behind it.
enum class DeadHead { block, skip };

struct ClaimRestriction;

struct ClaimRequest {
  std::string owner;       ///< 1..128 characters; names the claimer in `locked_by`
  std::size_t limit{100};  ///< at most so many events; from 1
  Duration lease{std::chrono::seconds{30}};
  Ordering ordering{Ordering::none};
  DeadHead dead_head{DeadHead::block};
  RouteFilter routes;  ///< empty: every event
  unsigned retry_percent{
      25};  ///< share of the claim kept for due retries, and the same again for due scheduled events; lent when unused
  std::size_t max_bytes{0};  ///< of its events, as ClaimBudget (byte_budget.hpp) counts; 0: no bound
  bool probe{false};  ///< one event for a destination that is down: a store may write it down only when it gets through
  Partitions partitions{};  ///< only events of these; a store that does not heed it loses speed, nothing else
  /// A number other than in the claim before asks for a full scan: the store puts nothing off (see
  /// ClaimResult::rescan_in), and says `more` until it has seen every event.
  std::uint64_t full_scan{0};
  /// The restriction is set only for a store that has a write_once_table(), and must outlive the call.
  const ClaimRestriction* restriction{nullptr};
};

/// How many places of a claim are kept for due retries and for due scheduled events. A claim looks at retries up to
/// their share, scheduled ones up to theirs, new ones for all the rest, and lends what is left to retries, then to
/// scheduled. Claims of fewer than 3 take turns instead: `turn` counts the claims of one repository instance.
struct ClaimShares {
  std::size_t retries{0};
  std::size_t scheduled{0};
};
[[nodiscard]] ClaimShares claim_shares(std::size_t limit, unsigned retry_percent, std::uint64_t turn) noexcept;

struct ClaimResult {
  std::vector<Event> events;          ///< in id order, each in progress and held by the owner
  bool more{false};                   ///< the store stopped looking before it had seen all: claim again at once
  std::optional<Timestamp> next_due;  ///< of the earliest event not due yet; only when fewer than `limit` were taken
  /// Unfit rows of an adopted table that this claim made dead: only id, number, type, channel, topic and reason.
  std::vector<Event> dead{};
  bool at_rest{false};  ///< no event is leased or waits for a time, and wait_for_work() will tell of any change
  /// The store has put off a costly scan that may find events: claim again after so long, even if nothing else happens.
  std::optional<Duration> rescan_in{};
  bool limited{false};  ///< There may be work that must wait for `rescan_in`, so a drain is not over.
};

/// The outcome of a claimed event.
struct Settlement {
  Token token;
  Command command{Command::succeed};         ///< succeed, fail, reject, release or expire
  std::optional<Timestamp> next_retry_time;  ///< fail, expire: when again; release: due at (nullopt: at once)
  std::string reason;                        ///< fail, reject, expire
  bool cancel_if_dead{false};                ///< an event that this settlement makes dead is cancelled in the same step
  // For the history of attempts only:
  std::string route{};  ///< fail, reject: where the event was to go
  Duration took{0};     ///< and how long its batch took
  /// If another transaction has locked the event's row, answer SettleStatus::locked instead of waiting for it.
  bool skip_locked{false};
  /// With `fail`, for a store with StoreTraits::holds_retries. A charge that leaves no attempt has no next time.
  std::optional<AttemptCharge> charge{};
};

enum class SettleStatus {
  applied,
  fenced,  ///< the token is no longer valid: nothing was changed
  /// Another transaction has locked the row: nothing was changed, so try again later. Only stores with row locks say
  /// so, and only of extend() and of a settlement with `skip_locked`.
  locked,
};

struct ExchangeResult {
  std::vector<SettleStatus> settled;
  ClaimResult claimed;
};

/// An event in progress whose lease has run out.
struct ExpiredLease {
  Token token;
  std::string event_type;
  std::int32_t retry_count{0};
  std::int32_t max_retry_count{0};
  std::string publish_channel;
  std::optional<std::string> topic{};
};

/// What the relay needs.
class IDeliveryStore {
 public:
  virtual ~IDeliveryStore() = default;

  /// All in one transaction, in order; the ids rise in the order given. Checks limits.hpp first (InvalidEvent).
  /// Throws `full` when the bounded buffer or the disk has no room: nothing was inserted.
  [[nodiscard]] virtual std::vector<AppendResult> append(std::span<const NewEvent> events) = 0;
  /// As append(), but a buffer that would drop undelivered events to make room throws `full` too.
  [[nodiscard]] virtual std::vector<AppendResult> append_if_room(std::span<const NewEvent> events);
  /// Takes due events for an owner, oldest first, in one short write transaction.
  [[nodiscard]] virtual ClaimResult claim(const ClaimRequest& request) = 0;
  /// One status per settlement, in order. A fenced one changes nothing and does not disturb the others.
  [[nodiscard]] virtual std::vector<SettleStatus> settle(std::span<const Settlement> settlements) = 0;
  /// Settles, then claims; stores that can do both in one write transaction (one fsync) override it.
  [[nodiscard]] virtual ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request);
  /// Heartbeat: the leases end `lease` after now. A token that is fenced or locked is not extended.
  [[nodiscard]] virtual std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) = 0;
  /// Events in progress whose lease has run out, longest first. Settle them with Command::expire.
  /// Leaves out those whose rows are locked, or were a moment ago: their holders could not renew them.
  /// Also starts again, from now, leases and retry times that began in the future (wait.hpp).
  [[nodiscard]] virtual std::vector<ExpiredLease> expired(std::size_t limit) = 0;
  /// Writes some of the outcomes that settle() has put off (write_once.hpp). Returns false when it had none to write.
  virtual bool write_deferred() { return false; }

  /// The store's clock: leases and due times come from here and nowhere else.
  [[nodiscard]] virtual Timestamp now() = 0;
  /// A store on a server reckons now() from a reading of the last second. This takes a new one.
  virtual void refresh_clock() {}
  /// Blocks until there may be new work, wake() is called or `timeout` has passed. A hint: true says "look", false
  /// promises nothing. A commit of anybody since the last claim counts as new work.
  virtual bool wait_for_work(Duration timeout) = 0;
  /// Ends a running or the next wait_for_work at once. Thread-safe.
  virtual void wake() noexcept = 0;
};

/// What a person asks. None of these writes, but those that set notes (and published(), an index).
class IEventQueries {
 public:
  virtual ~IEventQueries() = default;
  [[nodiscard]] virtual std::optional<Event> find(std::string_view event_no) = 0;
  [[nodiscard]] virtual std::vector<Event> query(const EventFilter& filter, const Page& page) = 0;
  /// Shows the events of query() to `visit`, in the same order, in memory that does not grow with the page's limit.
  virtual void scan(const EventFilter& filter, Page page, const SummaryVisitor& visit);
  [[nodiscard]] virtual Stats stats(const StatsRequest& request) = 0;
  /// What rollup() has kept, by day, type and status; counts above 0 only. As old as the last rollup.
  [[nodiscard]] virtual std::vector<DailyCount> daily_stats(const DailyStatsRequest& request) = 0;
  [[nodiscard]] virtual Backlog backlog() = 0;
  [[nodiscard]] virtual std::vector<ChannelBacklog> backlog_by_channel() = 0;
  /// Counts all that the three methods above count. The SQL stores read each row once for it.
  [[nodiscard]] virtual EventCounts count_all();
  /// Returns the front of the backlog without payloads, in the order of the ids: of new, scheduled, failed and claimed
  /// events up to `limit` each, those first that are due first. The cost does not grow with the backlog. By default
  /// the events are the first `limit` of the whole backlog.
  [[nodiscard]] virtual std::vector<Event> sample_backlog(std::size_t limit);
  /// What became of an event's deliveries, the first one first. A store keeps the newest attempts of all its events, as
  /// many as its URL says: those of an old event may be gone.
  [[nodiscard]] virtual std::vector<Attempt> attempts(std::int64_t event_id) = 0;
  /// Returns the newest of those attempts, whatever their event, the newest first. By default there are none.
  [[nodiscard]] virtual std::vector<AttemptOfEvent> recent_attempts(std::size_t /*limit*/) { return {}; }
  /// A page of what was delivered, in the order of publication. The first call on a store that may be written makes the
  /// index it needs (SQLite). Throws `invalid` on an adopted table.
  [[nodiscard]] virtual PublishedPage published(const PublishedRequest& request) = 0;
  [[nodiscard]] virtual std::vector<Finding> diagnose() = 0;
  /// How many events were leased or told to wait at a time that is yet to come; of very many, not all.
  [[nodiscard]] virtual std::size_t waits_ahead() { return 0; }
  /// Small facts kept with the store (the relay's routes, say). nullopt when never set.
  [[nodiscard]] virtual std::optional<std::string> note(std::string_view name) = 0;
  virtual void set_note(std::string_view name, std::string_view value) = 0;
  /// Sets a note if it still says `expected`; one that was never set says "". Atomic in the built-in stores.
  [[nodiscard]] virtual bool replace_note(std::string_view name, std::string_view expected, std::string_view value);
  /// The traits never change, and asking for them does not reach the database.
  [[nodiscard]] virtual StoreTraits store_traits() const { return {}; }
};

class IConsumingStore;
class IStoreCare;
class ISubscriptionTables;
class IWriteOnceTable;
class WriteOnce;

/// What an operator does. Every call is one bounded transaction; repeat until it returns 0 (rollup: while there is
/// more).
class IEventUpkeep {
 public:
  virtual ~IEventUpkeep() = default;
  /// Failed events that match: back to pending, budget afresh, due now. Returns how many, at most `limit`.
  [[nodiscard]] virtual std::size_t requeue(const EventFilter& filter, std::size_t limit) = 0;
  /// Pending and failed events that match: cancelled.
  [[nodiscard]] virtual std::size_t cancel(const EventFilter& filter, std::string_view reason, std::size_t limit) = 0;
  /// Applies reschedule() of lifecycle.hpp to matching events, and returns how many, at most `limit`. Throws `invalid`
  /// by default, and on an existing table for a filter that allows finished events.
  [[nodiscard]] virtual std::size_t make_due(const EventFilter& filter, std::size_t limit);
  /// Gives matching pending events another due time. Returns how many, at most `limit`. Throws `invalid` by default.
  [[nodiscard]] virtual std::size_t set_due_time(const EventFilter& filter, Timestamp due, std::size_t limit);
  /// Moves succeeded and cancelled events last changed before `before` to the archive table.
  [[nodiscard]] virtual std::size_t archive(Timestamp before, std::size_t limit) = 0;
  /// Removes succeeded and cancelled events last changed before `before` for good, archived or not. Never any other.
  /// The last batch also forgets what attempts() knew of deliveries that failed before then.
  [[nodiscard]] virtual std::size_t purge(Timestamp before, std::size_t limit) = 0;
  /// Brings the daily counts up to date, at most `limit` days of them, the earliest first: see daily_stats.hpp.
  [[nodiscard]] virtual RollupResult rollup(std::size_t limit) = 0;
  /// See store_care.hpp; it lives as long as the store. nullptr: the store has none.
  [[nodiscard]] virtual IStoreCare* care() { return nullptr; }
  /// For sources (consuming_store.hpp); it lives as long as the store. nullptr: the store is not known to last.
  [[nodiscard]] virtual IConsumingStore* consuming();
  /// For Subscriptions (subscriptions.hpp); it lives as long as the store. nullptr: the store can keep none.
  [[nodiscard]] virtual ISubscriptionTables* subscription_tables() { return nullptr; }
  /// For WriteOnce (write_once.hpp); it lives as long as the store. nullptr: the store's events must be claimed.
  [[nodiscard]] virtual IWriteOnceTable* write_once_table() { return nullptr; }
  /// The WriteOnce that has wrapped this connection, if one has. It lives as long as the connection.
  [[nodiscard]] virtual const WriteOnce* write_once() const { return nullptr; }
};

class IEventRepository : public IDeliveryStore, public IEventQueries, public IEventUpkeep {};

}  // namespace waybill
