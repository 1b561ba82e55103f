#pragma once
// The operations on a store that its author need not write. This header is internal.

#include <functional>
#include <map>
#include <memory>

#include "core/internal/write_once_table.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::detail {

/// Numbers of events, by their channel and topic.
using CountsByChannel = std::map<std::pair<std::string, std::optional<std::string>>, std::uint64_t>;

/// What IEventRepository::services() returns. It lives as long as that connection, and has its thread rule and errors.
///
/// The bodies of this class use only the functions that every store implements, mostly by paging through query(), or
/// they have nothing to do. The built-in stores override them with their own statements and indexes. A decorator hands
/// on the services of the store that it wraps, so these are found behind any number of decorators.
class StoreServices {
 public:
  explicit StoreServices(IEventRepository& repository) : repository_(repository) {}
  StoreServices(const StoreServices&) = delete;
  StoreServices& operator=(const StoreServices&) = delete;
  virtual ~StoreServices() = default;

  // These implement the members of IEventRepository that have the same names.

  virtual void scan(const EventFilter& filter, Page page, const SummaryVisitor& visit);
  // These four count scheduled events like any pending ones. IEventRepository sets them apart, by count_scheduled().
  [[nodiscard]] virtual Stats stats(const StatsRequest& request);
  [[nodiscard]] virtual Backlog backlog();
  [[nodiscard]] virtual std::vector<ChannelBacklog> backlog_by_channel();
  [[nodiscard]] virtual EventCounts count_all();
  /// Counts the selected events that are scheduled and not yet due, which are those that fail holds_aggregate().
  [[nodiscard]] virtual CountsByChannel count_scheduled(const StatsRequest& request);
  [[nodiscard]] virtual std::vector<Event> sample_backlog(std::size_t limit);
  /// By default it counts the events that are still there, so rollup() has nothing to keep.
  [[nodiscard]] virtual std::vector<DailyCount> daily_stats(const DailyStatsRequest& request);
  [[nodiscard]] virtual RollupResult rollup(std::size_t /*limit*/) { return {}; }
  [[nodiscard]] virtual std::vector<Attempt> attempts(std::int64_t /*event_id*/) { return {}; }
  [[nodiscard]] virtual std::vector<AttemptOfEvent> recent_attempts(std::size_t /*limit*/) { return {}; }
  [[nodiscard]] virtual std::vector<Finding> diagnose() { return {}; }
  /// Throws ConfigError if nothing may be delivered before the user has named the time zone of the table's times.
  virtual void require_time_zone() {}
  [[nodiscard]] virtual std::size_t waits_ahead() { return 0; }
  virtual void refresh_clock() {}
  virtual void set_note(std::string_view name, std::string_view value);
  [[nodiscard]] virtual std::size_t archive(Timestamp before, std::size_t limit);
  /// Implements purge() for `outer`, which may be a decorator, and whose remove() it calls.
  [[nodiscard]] virtual std::size_t purge_through(IEventRepository& outer, PurgeRequest request) {
    return outer.remove(request);
  }

  // Reading many events.

  using EventsVisitor = std::function<void(std::span<Event>)>;
  /// Returns the events with these numbers, in any order.
  [[nodiscard]] virtual std::vector<Event> find_all(std::span<const std::string> numbers);
  /// Passes to `visit` the events that match the filter's texts, times and retry count, in no order, also those that
  /// query() leaves out: the archive, and the rows of an existing table that have no id. Each has its delivery state
  /// and the texts of an EventSummary. An event that is archived meanwhile may come twice. The visitor must not use the
  /// store. With `and_deleted`, an SQL store also passes the rows that are marked as deleted.
  virtual void walk(const EventFilter& filter, const EventsVisitor& visit, bool and_deleted);
  /// Returns the earliest time at which an event of the archive was finished.
  [[nodiscard]] virtual std::optional<Timestamp> oldest_archived() { return std::nullopt; }
  /// Sets the figures of `stats` that need no count of rows: `purged` and those after it.
  virtual void read_counters(Stats& stats);

  // Maintenance.

  /// Counts, up to `most`, the events that archive() or purge() would take. It only reads, but throws as they do if the
  /// table can't be archived or purged.
  [[nodiscard]] virtual std::size_t count_due(Removal removal, Timestamp before, std::size_t most);
  /// Reads about `rows` rows in each place where the oldest events are, and counts those that archive() or purge()
  /// would take. Its cost does not grow with the store. A table that is missing or forbidden counts as 0.
  [[nodiscard]] virtual std::size_t sample_overdue(Removal removal, Timestamp before, std::size_t rows);
  /// Returns whether some events finished while the clock was wrong, and archive() or purge() has yet to give them a
  /// time from which their age counts.
  [[nodiscard]] virtual bool has_undated() { return false; }
  /// Makes this connection yield to other writers from now on: it keeps its transactions small and creates no index,
  /// and purge() leaves unused space to return_space(). In a large table, archive(), purge(), rollup() and count_due()
  /// of one event then keep notes of what they have read, and skip that later (docs/operating/retention.md).
  virtual void work_in_background() {}
  /// Purges those of a few hundred events from walk() that are finished, whatever their age, and forgets their
  /// attempts. Returns how many. `outer` is as for purge_through(), and `before` is later than any change.
  [[nodiscard]] virtual std::size_t erase(IEventRepository& outer, std::span<const Event> events, Timestamp before);
  /// Overwrites what deleted rows have left in the store's files. Returns false if some of that may remain.
  [[nodiscard]] virtual bool overwrite_deleted() { return false; }
  /// If much of the file is unused, returns up to `pages` pages to the file system. The result is their number.
  [[nodiscard]] virtual std::size_t return_space(std::size_t /*pages*/) { return 0; }
  /// Returns warnings and errors about changes or rows from other programs that keep events from being delivered
  /// properly. It only reads and is quick at any size. diagnose() includes these findings.
  [[nodiscard]] virtual std::vector<Finding> writer_findings() { return {}; }
  /// Looks after a file that other programs write too: checkpoints it, keeps it within its bound, and deals with
  /// damage that an append has met. What fails is logged.
  virtual void tend_file() {}
  /// Does that on a thread of its own whenever it is due, for as long as the result lives.
  [[nodiscard]] virtual std::shared_ptr<void> watch_file() { return nullptr; }

  // A store on a server. An idle relay calls doze() and has_news() in turn, in place of wait_for_work(), which asks a
  // server many times a second.

  [[nodiscard]] virtual bool is_on_server() const noexcept { return false; }
  /// Awaits a notification: blocks until the server announces a commit, wake() is called or `timeout` has passed. It
  /// does not query for work.
  virtual void doze(Duration /*timeout*/) {}
  /// Queries once, and returns whether there may be new work. Unlike wait_for_work(), it also reports what is usually
  /// left to the next claim, such as an expired lease, a new due time, or a due event that had to wait.
  [[nodiscard]] virtual bool has_news() { return true; }
  /// Has the server roll back a transaction in which this process is silent for a lease.
  virtual void limit_transactions(Duration /*lease*/) {}
  /// Closes this repository's connection and uses `other` from now on, which another repository of the same store has
  /// returned. With nullptr it keeps its own. Returns the one that it uses, or nullptr without a server.
  [[nodiscard]] virtual std::shared_ptr<void> share_connection(std::shared_ptr<void> /*other*/) { return nullptr; }

  // What a source needs of the store into which it consumes.

  /// Returns whether the store is known to survive a crash. Any other throws `invalid` in the next four functions.
  [[nodiscard]] virtual bool is_durable() const noexcept { return false; }
  /// Appends the events as dead, each with its reason, so no relay can claim them. An existing number is left
  /// unchanged.
  virtual void append_dead(std::span<const NewEvent> events, std::span<const std::string> reasons);
  /// Gives each dead event whose id an event has that event's content, and makes it pending, all in one transaction.
  /// The new events so have the turns of the dead ones. Their numbers must be free, and the table Waybill's own.
  virtual void replace_dead(std::span<const NewEvent> events);
  /// Returns whether the inbox records this event number for this consumer.
  [[nodiscard]] virtual bool is_consumed(std::string_view consumer, std::string_view event_no);
  /// Records the event numbers in the inbox, in one transaction.
  virtual void mark_consumed(std::string_view consumer, std::span<const std::string> numbers);
  /// Estimates how many more events with `payload_bytes` of payload and headers the store's limits allow. The result is
  /// never 0 while all stored events are finished.
  [[nodiscard]] virtual std::size_t room(std::size_t /*payload_bytes*/) { return SIZE_MAX; }

  // Delivery.

  /// For WriteOnce (write_once.hpp); it lives as long as the store. nullptr: the store's events must be claimed.
  [[nodiscard]] virtual IWriteOnceTable* write_once_table() { return nullptr; }
  /// Counts a claim of this connection, and returns the `turn` for claim_shares().
  [[nodiscard]] std::uint64_t next_claim_turn() noexcept { return claim_count_++; }
  /// Returns the time that a ClaimSelector gives its events as their position in a replay (published.hpp).
  [[nodiscard]] virtual Timestamp position_time(Timestamp now) { return now; }
  /// The front of the store, in which a ClaimSelector has found only events of other routes.
  struct ForeignBacklog {
    std::int64_t last_id{0};
    Timestamp read_at{};
    Duration rest{0};  ///< It is not read again for so long. It is 0 if no backlog is known.
    std::uint64_t full_scan{0};
  };
  /// Returns what the selectors of this connection know, by their routes.
  [[nodiscard]] std::map<std::string, ForeignBacklog>& foreign_backlogs() noexcept { return foreign_backlogs_; }

 protected:
  IEventRepository& repository_;

 private:
  std::uint64_t claim_count_{0};
  std::map<std::string, ForeignBacklog> foreign_backlogs_;
};

/// Returns the filter for the events that stats() counts.
[[nodiscard]] EventFilter filter_of(const StatsRequest& request);
/// Counts one more event. The events must come by rising id.
void add_to(Stats& stats, const Event& event);

}  // namespace waybill::detail
