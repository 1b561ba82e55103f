#pragma once
// IEventRepository on a SQLite file. Delivery is in sqlite_repository.cpp, questions in sqlite_queries.cpp, replay
// in sqlite_published.cpp, upkeep in sqlite_upkeep.cpp and sqlite_rollup.cpp, `doctor` in sqlite_diagnose.cpp, what a
// power cut has taken in sqlite_losses.cpp, how a write gets the lock and its room in sqlite_transact.cpp.

#include <functional>
#include <memory>
#include <string>

#include "common/clock_watch.hpp"
#include "sqlite/sqlite_adopted.hpp"
#include "sqlite/sqlite_buffer.hpp"
#include "sqlite/sqlite_claim.hpp"
#include "sqlite/sqlite_connection.hpp"
#include "sqlite/sqlite_mark.hpp"
#include "sqlite/sqlite_reserve.hpp"
#include "sqlite/sqlite_wakeup.hpp"
#include "sqlite/sqlite_writer.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/origin.hpp"

namespace waybill::sqlite {

/// Which run of the machine this is; empty when the kernel does not say.
[[nodiscard]] std::string kernel_boot_id();
/// The highest id an event has ever had, purged or not.
[[nodiscard]] std::int64_t last_event_id(Statements& statements);

/// Thread-compatible: one per thread; many may share a file, within and across processes.
class SqliteRepository final : public IEventRepository, public IOriginStore {
 public:
  explicit SqliteRepository(SqliteOptions options);

  std::vector<AppendResult> append(std::span<const NewEvent> events) override;
  ClaimResult claim(const ClaimRequest& request) override;
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override;
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override;
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override;
  std::vector<ExpiredLease> expired(std::size_t limit) override;
  Timestamp now() override { return options_.clock->now(); }
  bool wait_for_work(Duration timeout) override;
  void wake() noexcept override { wakeup_.wake(); }

  std::optional<Event> find(std::string_view event_no) override;
  std::vector<Event> query(const EventFilter& filter, const Page& page) override;
  Stats stats(const StatsRequest& request) override;
  std::vector<DailyCount> daily_stats(const DailyStatsRequest& request) override;
  Backlog backlog() override;
  std::vector<ChannelBacklog> backlog_by_channel() override;
  std::vector<Attempt> attempts(std::int64_t event_id) override;
  PublishedPage published(const PublishedRequest& request) override;
  std::vector<Finding> diagnose() override;
  std::size_t waits_ahead() override;
  std::optional<std::string> note(std::string_view name) override;
  void set_note(std::string_view name, std::string_view value) override;
  void add_note(std::string_view name, std::string_view value) override;
  std::vector<Event> find_all(std::span<const std::string> numbers) override;

  std::size_t requeue(const EventFilter& filter, std::size_t limit) override;
  std::size_t cancel(const EventFilter& filter, std::string_view reason, std::size_t limit) override;
  std::size_t archive(Timestamp before, std::size_t limit) override;
  std::size_t purge(Timestamp before, std::size_t limit) override;
  RollupResult rollup(std::size_t limit) override;

 private:
  /// What is tied to one open file; made anew after a failure that broke the handle.
  struct Session {
    explicit Session(const SqliteOptions& options);
    Connection connection;
    HighMark mark;
    Reserve reserve;
    std::optional<Adopted> adopted;  ///< when the store is somebody else's table
    ClaimScanner scanner;
    std::int64_t seen_version{-1};     ///< data_version at the last claim
    std::size_t claim_room{SIZE_MAX};  ///< events; on a full disk, a little more than fitted last time
    bool order_index{false};           ///< known to be there
    bool published_index{false};       ///< known to be there
  };

  void open();
  void create_tables();
  /// What is known to be lost, or may be, in words; empty: nothing.
  [[nodiscard]] std::string losses();
  /// Says so once, and keeps it for `doctor`.
  void report_losses();
  void remember_boot();
  [[nodiscard]] Finding loss_finding();
  [[nodiscard]] Statements& statements() { return session_->connection.statements(); }
  [[nodiscard]] std::optional<Adopted>& adopted() { return session_->adopted; }
  /// Statements for questions about such rows.
  [[nodiscard]] Statements& asking(backends::AdoptedTable::View view) {
    return adopted() ? adopted()->view(view) : statements();
  }
  /// Statements that look after finished events: archive, purge, daily counts; and counters.
  [[nodiscard]] Statements& upkeep() { return adopted() ? adopted()->upkeep() : statements(); }
  [[nodiscard]] bool has_archive() { return !adopted() || adopted()->table().has_archive(); }
  /// Runs `work`; a failure that leaves the handle in doubt makes the next call reopen the file.
  template <class Work>
  auto guarded(const char* doing, Work work) -> decltype(work());
  /// `work` within one write transaction, then a checkpoint when one is due. On a full disk it may be rolled back and
  /// run again.
  template <class Work>
  auto write(const char* doing, Work work, Purpose purpose = Purpose::change) -> decltype(work());
  void transact(Purpose purpose, const std::function<void()>& work);
  void transact_once(Purpose purpose, bool draw, const std::function<void()>& work);
  /// What is done when the disk has no room for a change of even one event.
  enum class LastResort { none, purge };
  /// Calls `step`, which writes at most so many events, with `most`, and with fewer while the disk has no room for
  /// them. Returns with how many it got through.
  std::size_t fitting(std::size_t most, LastResort last_resort, const std::function<void(std::size_t)>& step);
  /// `step` for all items, in as few parts as the disk has room for.
  template <class Item, class Step>
  std::vector<SettleStatus> all_fitting(std::span<const Item> items, Step step);
  /// False when there is no finished event to remove.
  bool purge_for_room();
  /// Gives some unused pages back to the disk; false when there are none.
  bool shrink();
  /// `work` within one read transaction: one snapshot.
  template <class Work>
  auto read(const char* doing, Work work) -> decltype(work());
  /// Adds what was being done, and marks the handle broken when the failure leaves it in doubt. Only within a handler.
  [[noreturn]] void rethrow_with(const char* doing, const StorageError& error);
  void require_in_place();

  ClaimResult claim_within(const ClaimRequest& request);
  /// How settlements are written: successes of one version in one statement, which cannot say which of them were
  /// fenced, or each in its own.
  enum class Rows { together, one_by_one };
  /// `work` with successes together; when some of them turn out to be fenced, the transaction is rolled back and `work`
  /// is done again row by row.
  template <class Work>
  auto settling(Work work) -> decltype(work(Rows::together));
  std::vector<SettleStatus> settle_within(std::span<const Settlement> settlements, Rows rows);
  void succeed_together(std::span<const Settlement> settlements, Timestamp now);
  SettleStatus settle_one(const Settlement& settlement, Timestamp now);
  class Waits;
  std::vector<ExpiredLease> run_out(std::size_t limit);
  void prepare_claim(const ClaimRequest& request);
  [[nodiscard]] bool has_wal_room(std::uint64_t incoming);
  void make_wal_room(std::uint64_t incoming, int& restarts_left);
  Appended append_within_bounds(std::span<const NewEvent> events);
  void report_dropped(std::uint64_t dropped);
  std::vector<Event> query_within(const EventFilter& filter, const Page& page);
  [[nodiscard]] std::optional<Timestamp> create_time_of(std::optional<std::int64_t> id);
  std::size_t each_matching(const EventFilter& filter, Command command, std::string_view reason, std::size_t limit);
  void remember(const Settlement& settlement, Timestamp now);
  [[nodiscard]] std::string_view table_name() const {
    return options_.table ? std::string_view{options_.table->table} : std::string_view{};
  }
  /// Each adopted table has notes of its own.
  [[nodiscard]] std::string note_name(std::string_view name) const {
    return std::string(name) + (options_.table ? " of " + options_.table->table : "");
  }
  struct Found {
    std::int64_t id;
    std::size_t bytes;
  };
  using Ids = std::vector<std::int64_t>;
  struct Chore {
    const char* doing;
    Purpose purpose;
    LastResort last_resort;
    std::function<std::vector<Found>()> search;     ///< may read the whole table, so it runs without the lock
    std::function<std::size_t(const Ids&)> change;  ///< those that it is still meant for; called even for none
  };
  /// Searches, then changes in transactions that are short and fit the disk. Returns how many events were changed.
  std::size_t look_after(const Chore& chore);
  std::size_t in_parts(const Chore& chore, std::span<const Found> found);
  /// Adds to `found` until it has `limit`.
  void add_resting(std::string_view text, Timestamp before, std::size_t limit, std::vector<Found>& found);
  std::size_t purge_own(Timestamp before, std::size_t limit);
  [[nodiscard]] bool still_matches(const EventFilter& filter, std::int64_t id);
  void return_space(bool is_last, Timestamp before);
  void set_twins_aside(ClaimResult& claimed);
  [[nodiscard]] std::string reason_to_keep(std::string_view reason, std::string_view owner = {}) const;

  SqliteOptions options_;
  Bounds bounds_;
  bool cut_off_{false};  ///< nobody had closed the file when it was opened last
  std::unique_ptr<Session> session_;
  WakeUp wakeup_;
  backends::ClockWatch clock_watch_{options_.clock.get(), options_.log};
  std::shared_ptr<WriterQueue> writers_;
  bool out_of_room_{false};  ///< the last write did not fit, with the reserve and an empty WAL
  bool broken_{false};
  bool changed_{true};  ///< this instance changed something since its last claim
};

template <class Work>
auto SqliteRepository::guarded(const char* doing, Work work) -> decltype(work()) {
  try {
    if (broken_) open();
    return work();
  } catch (const StorageError& error) {
    rethrow_with(doing, error);
  }
}

template <class Work>
auto SqliteRepository::write(const char* doing, Work work, Purpose purpose) -> decltype(work()) {
  decltype(work()) result{};
  guarded(doing, [&] { transact(purpose, [&] { result = work(); }); });
  return result;
}

template <class Work>
auto SqliteRepository::read(const char* doing, Work work) -> decltype(work()) {
  return guarded(doing, [&] {
    require_in_place();
    const ReadTransaction transaction(statements());
    return work();
  });
}

}  // namespace waybill::sqlite
