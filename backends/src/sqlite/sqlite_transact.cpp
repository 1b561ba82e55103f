// How a write gets the lock without starving others, and room on a disk that is full.

#include <algorithm>
#include <thread>
#include <utility>

#include "sqlite/sqlite_repository.hpp"

namespace waybill::sqlite {
namespace {

Pace::Time pace_now() {
  return std::chrono::duration_cast<Pace::Time>(std::chrono::steady_clock::now().time_since_epoch());
}

/// Books the time for which it lives as time with the write lock. Made once the lock is held.
class PacedHold {
 public:
  PacedHold(WriterQueue& writers, Connection& connection, HighMark& mark)
      : writers_(writers), connection_(connection), mark_(mark), own_commits_(connection.own_commits()) {
    const std::uint32_t commits = connection.commits();
    if (writers.pace.has_missed(commits)) writers.shares_pace = true;
    const Pace theirs = writers.shares_pace ? mark.pace() : Pace{};
    const Pace::Time now = pace_now();
    if (theirs.supersedes(writers.pace, now)) writers.pace = theirs;
    rest_ = writers.pace.take(now, commits, [&] {
      return writers.shares_pace = is_open_elsewhere(connection.real_path(), writers.descriptors());
    });
    if (writers.shares_pace) mark.set_pace(writers.pace);
  }
  ~PacedHold() {
    const Pace theirs = writers_.shares_pace ? mark_.pace() : Pace{};
    const Pace::Time now = pace_now();
    writers_.pace.release(now, connection_.own_commits() - own_commits_);
    // Behind a commit the next one may have the lock already.
    if (writers_.shares_pace && !theirs.supersedes(writers_.pace, now)) mark_.set_pace(writers_.pace);
  }
  PacedHold(const PacedHold&) = delete;
  PacedHold& operator=(const PacedHold&) = delete;

  /// For how long the lock is to be left to others first.
  [[nodiscard]] Duration rest() const noexcept { return rest_; }

 private:
  WriterQueue& writers_;
  Connection& connection_;
  HighMark& mark_;
  std::uint64_t own_commits_;
  Duration rest_{0};
};

}  // namespace

void SqliteRepository::transact_once(Purpose purpose, bool draw, const std::function<void()>& work) {
  Duration patience = options_.busy_timeout / 4;  // other threads wait for this turn, with the same timeout
  for (Duration rest{0};; patience -= rest) {
    std::this_thread::sleep_for(rest);
    WriteTransaction transaction(statements());
    const PacedHold hold(*writers_, session_->connection, session_->mark);
    rest = std::min(hold.rest(), patience);
    if (rest > Duration{0}) continue;
    try {
      session_->reserve.begin(draw);
      work();
      const std::int64_t last_id = last_event_id(statements());
      session_->reserve.admit(purpose);
      transaction.commit();
      session_->mark.raise(last_id);
    } catch (...) {
      if (adopted()) adopted()->rolled_back();
      session_->reserve.give_up();
      throw;
    }
    session_->connection.checkpoint_if_due();
    session_->reserve.tend();
    return;
  }
}

void SqliteRepository::transact(Purpose purpose, const std::function<void()>& work) {
  out_of_room_ = false;
  require_in_place();
  const WriterQueue::Turn turn(*writers_, options_.busy_timeout);
  for (const bool draw : {false, true}) {
    try {
      return transact_once(purpose, draw, work);
    } catch (const BufferFull&) {
      throw;
    } catch (const StorageError& error) {
      if (error.code() != ErrorCode::full || !session_->reserve.is_low()) throw;
      session_->scanner.start_over();  // its cursors have passed events that are not claimed after all
      const bool emptied = session_->reserve.empty_wal();
      // While a reader pins the WAL, new events would use up the reserve.
      if (!draw && (emptied || purpose != Purpose::append)) continue;
      out_of_room_ = emptied;
      throw;
    }
  }
}

std::size_t SqliteRepository::fitting(std::size_t most, LastResort last_resort,
                                      const std::function<void(std::size_t)>& step) {
  for (;;) {
    try {
      step(most);
      return most;
    } catch (const StorageError& error) {
      if (error.code() != ErrorCode::full || !std::exchange(out_of_room_, false)) throw;
      if (most > 1)
        most = (most + 3) / 4;
      else if (last_resort == LastResort::none || !purge_for_room())
        throw;
    }
  }
}

}  // namespace waybill::sqlite
