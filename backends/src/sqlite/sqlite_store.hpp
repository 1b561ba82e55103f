#pragma once
// An open SQLite file: how a write gets the lock without starving others, and room on a disk that is full.

#include "common/open_store.hpp"
#include "sqlite/sqlite_claim.hpp"
#include "sqlite/sqlite_connection.hpp"
#include "sqlite/sqlite_mark.hpp"
#include "sqlite/sqlite_reserve.hpp"
#include "sqlite/sqlite_thrift.hpp"
#include "sqlite/sqlite_wakeup.hpp"

namespace waybill::sqlite {

/// The one that the options name. Throws StorageError `schema` when waybill can't work on it.
[[nodiscard]] std::unique_ptr<backends::Table> open_table(Connection& connection, const SqliteOptions& options);

/// Many may share a file, within and across processes.
class Store final : public backends::OpenStore {
 public:
  using Options = SqliteOptions;

  /// What is tied to one open file; made anew after a failure that broke the handle.
  struct Session {
    explicit Session(const SqliteOptions& options);
    Connection connection;
    HighMark mark;
    Reserve reserve;
    std::unique_ptr<backends::Table> table;
    ClaimScanner scanner;
    std::int64_t seen_version{-1};     ///< data_version at the last claim
    int seen_changes{0};               ///< rows that this connection had changed by then
    std::size_t claim_room{SIZE_MAX};  ///< events; on a full disk, a little more than fitted last time
    bool order_index{false};           ///< known to be there
    bool published_index{false};       ///< known to be there
    bool changed{true};                ///< this instance changed something since its last claim
    bool cut_off{false};               ///< nobody had closed the file when it was opened
    Thrift thrift{};
  };

  explicit Store(SqliteOptions options);

  [[nodiscard]] const SqliteOptions& options() const noexcept { return options_; }
  [[nodiscard]] StoreTraits traits() const;
  [[nodiscard]] Session& session() { return *session_; }
  [[nodiscard]] Connection& connection() { return session_->connection; }
  [[nodiscard]] Reserve& reserve() { return session_->reserve; }
  /// Whether attempts are recorded now. On a disk that is nearly full, delivering needs the room.
  [[nodiscard]] bool keeps_attempts() { return options_.attempts != 0 && !reserve().is_scarce(); }
  [[nodiscard]] ClaimScanner& scanner() { return session_->scanner; }
  backends::Table& table() override { return *session_->table; }
  void start_over() override;
  [[nodiscard]] Timestamp now() const { return options_.clock->now(); }
  bool wait_for_work(Duration timeout);
  /// ISubscriptionTables::wait().
  void wait_for_commit(Duration timeout);
  [[nodiscard]] Timestamp now_in_transaction() { return now(); }
  /// ISubscriptionTables::commits().
  [[nodiscard]] std::optional<std::int64_t> commits() {
    return guarded("subscriptions", [&] { return connection().data_version(); });
  }
  void wake() noexcept { wakeup_.wake(); }

  /// write() that may leave more room on the disk, or less, than Purpose::change.
  template <class Work>
  auto write_for(Purpose purpose, const char* doing, Work work, Sync sync = Sync::now) {
    return guarded(doing, [&] { return result_of(work, [&](const Task& task) { transact(purpose, task, sync); }); });
  }
  /// Within guarded(): one write transaction, then a checkpoint when one is due.
  void transact(Purpose purpose, const Task& work, Sync sync = Sync::now);
  /// The last write did not fit, with the reserve and an empty WAL.
  [[nodiscard]] bool is_out_of_room() const noexcept { return out_of_room_; }
  /// What is done when the disk has no room for a change of even one event. False, or nullptr: nothing helps.
  using LastResort = bool (*)(Store&);
  /// Calls `step`, which writes at most so many events, with `most`, and with fewer while the disk has no room for
  /// them. Returns with how many it got through.
  std::size_t fitting(std::size_t most, LastResort last_resort, const std::function<void(std::size_t)>& step);

 private:
  void run_guarded(const char* doing, const Task& task) override;
  void run_read(const char* doing, const Task& task) override;
  void run_write(const char* doing, const Task& task) override { write_for(Purpose::change, doing, task); }
  /// Both: true when a fresh store took the place of a damaged one.
  bool open(bool damage_seen);
  bool open_once(bool damage_seen);
  [[nodiscard]] bool may_quarantine(const StorageError& error) const noexcept;
  void run_recovering(const Task& task);
  void require_in_place();
  void transact_once(Purpose purpose, bool draw, const Task& work);

  SqliteOptions options_;
  std::unique_ptr<Session> session_;
  WakeUp wakeup_;
  std::shared_ptr<WriterQueue> writers_;
  bool out_of_room_{false};
  bool broken_{false};    ///< the next work opens the file again
  int depth_{0};          ///< of guarded work within other work, under which the session must stay
  bool appended_{false};  ///< to the file that is open
};

void create_subscription_tables(Store& store);

}  // namespace waybill::sqlite
