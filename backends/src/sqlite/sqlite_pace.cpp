// Makes Waybill pause after it has held SQLite's write lock for a while. SQLite has no queue for that lock, so other
// programs would otherwise hardly ever get it.
//
// A program that waits for the lock sleeps in SQLite's busy handler between its tries, so a pause must outlast one such
// sleep. All Waybill processes on a file share one Pace through the file `PATH-mark`, and so pause together.

#include "sqlite/sqlite_pace.hpp"

#include <fcntl.h>

#include <algorithm>
#include <filesystem>

namespace waybill::sqlite {
namespace {

using Millis = std::chrono::milliseconds;

constexpr int kPauseToWorkRatio = 2;  // Others need over a third of the time, as they sleep through a pause's start.
constexpr Millis kMaxLockTimeWithOtherWriter{25};  // The work between pauses while another program commits.
constexpr Millis kMaxLockTimeWithIdlePeer{100};    // The same if it only has the file open.
constexpr Millis kOtherWriterActiveTime{300};
constexpr Millis kProcessWakeUpMargin{10};  // The time that a sleeping process needs to wake on a busy machine.

/// Returns the longest sleep of sqliteDefaultBusyCallback after it has waited so long.
Pace::Time busy_handler_sleep_after(Pace::Time waited) {
  if (waited < Millis{128}) return Millis{25};
  return Millis{waited < Millis{228} ? 50 : 100};
}

}  // namespace

// Records that the lock was taken at `now`, and returns for how long the caller must release it again, or 0.
//
// `lock_time_without_pause_` is a debt: time with the lock adds to it, and time without the lock pays it off at half
// that rate. A stretch of work begins at `work_started_at_`, which lies in the future during a pause. `commits` is the
// file's count of commits. If Waybill's own commits don't account for it, another program is writing (`sharing`), and a
// small debt already causes a pause of about twice its length. Otherwise a pause comes only after a longer stretch, is
// as short as possible, and is skipped if no other program has the file open.
Pace::Time Pace::on_lock_taken(Time now, std::uint32_t commits, const std::function<bool()>& is_shared) {
  const Time free_from =
      lock_released_at_ >= lock_taken_at_ ? lock_released_at_ : now;  // The holder may not have reported yet, or died.
  lock_time_without_pause_ += free_from - lock_taken_at_ - (now - free_from) / kPauseToWorkRatio;
  if (has_uncounted_commits(commits))
    other_writer_active_until_ = std::max(now, work_started_at_) + kOtherWriterActiveTime;
  expected_commit_count_ = std::uint64_t{commits} + 1;
  lock_taken_at_ = now;
  if (now < work_started_at_ || lock_time_without_pause_ <= Time{0}) {
    lock_time_without_pause_ = Time{0};
    work_started_at_ = std::max(work_started_at_, now);
    return work_started_at_ - now;
  }
  const bool sharing = work_started_at_ < other_writer_active_until_;
  const bool due = sharing ? lock_time_without_pause_ >= kMaxLockTimeWithOtherWriter
                           : lock_time_without_pause_ >= kMaxLockTimeWithIdlePeer / 2 &&
                                 now - work_started_at_ >= kMaxLockTimeWithIdlePeer;
  if (!due) return Time{0};
  Time pause{0};
  if (sharing || is_shared())
    pause = std::clamp(sharing ? lock_time_without_pause_ * kPauseToWorkRatio : Time{0},
                       busy_handler_sleep_after(now - work_started_at_) + kProcessWakeUpMargin, kMaxPause);
  lock_time_without_pause_ = Time{0};
  work_started_at_ = now + pause;
  return pause;
}

void Pace::on_lock_released(Time now, std::uint64_t committed) {
  lock_released_at_ = now;
  expected_commit_count_ = expected_commit_count_ - 1 + committed;  // on_lock_taken() has counted one in advance.
}

bool Pace::may_pause_soon() const {
  return lock_time_without_pause_ >= kMaxLockTimeWithOtherWriter / 2 || work_started_at_ > lock_taken_at_;
}

// The file's counter has 32 bits and wraps around, so the difference is compared.
bool Pace::has_uncounted_commits(std::uint32_t commits) const {
  return lock_taken_at_ != Time{0} &&
         static_cast<std::int32_t>(commits - static_cast<std::uint32_t>(expected_commit_count_)) > 0;
}

// This value was read from the shared file. It replaces `own` if it is newer and all its times are plausible, which
// they need not be if the file is damaged or dates from before a reboot.
bool Pace::supersedes(const Pace& own, Time now) const {
  const auto within = [](Time time, Time latest) { return time >= Time{0} && time <= latest; };
  return lock_taken_at_ > own.lock_taken_at_ && within(lock_taken_at_, now) && within(lock_released_at_, now) &&
         within(lock_time_without_pause_, now) && within(work_started_at_, now + kMaxPause) &&
         within(other_writer_active_until_, now + kMaxPause + kOtherWriterActiveTime);
}

// Each connection in WAL mode holds a shared lock on the file. The test uses SQLite's own descriptor, because closing
// one of ours would drop all locks that this process has on the file.
bool is_open_elsewhere(const std::string& real_path, int own) {
  int open_here = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator entry("/proc/self/fd", error), end; entry != end; entry.increment(error)) {
    if (std::filesystem::read_symlink(*entry, error).native() != real_path) continue;
    struct flock lock {};
    lock.l_type = F_WRLCK;
    if (++open_here > own || ::fcntl(std::stoi(entry->path().filename()), F_GETLK, &lock) != 0 ||
        lock.l_type != F_UNLCK)
      return true;
  }
  return open_here == 0;
}

}  // namespace waybill::sqlite
