#include "sqlite/sqlite_wakeup.hpp"

#include <poll.h>
#include <sqlite3.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <ctime>

namespace waybill::sqlite {
namespace {

using std::chrono::steady_clock;

constexpr Duration kShortestNap{50};
constexpr Duration kLongestNap = std::chrono::milliseconds{20};
constexpr Duration kQuickCommit{100};
// As long as a sync may take on a slow card.
constexpr Duration kLongestSync = std::chrono::seconds{2};
constexpr Duration kLongestWait = std::chrono::hours{24 * 365};  // no overflow beyond
constexpr Duration kWithoutInotify = std::chrono::milliseconds{10};

/// False when nobody has the WAL's write lock, which is given up only after a commit has become visible. Asked through
/// SQLite: closing a descriptor of our own would drop all locks that the process has on the file.
bool may_be_committing(const Connection& connection) {
  sqlite3_file* file = connection.open_file(SQLITE_FCNTL_FILE_POINTER);
  if (file == nullptr || file->pMethods->iVersion < 2) return true;
  const auto shm_lock = file->pMethods->xShmLock;
  if (shm_lock(file, kWalWriteLock, 1, SQLITE_SHM_LOCK | SQLITE_SHM_SHARED) != SQLITE_OK) return true;
  shm_lock(file, kWalWriteLock, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED);
  return false;
}

}  // namespace

WakeUp::WakeUp() : event_(eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) {}

void WakeUp::wake() noexcept { (void)::eventfd_write(event_.get(), 1); }

bool WakeUp::take_wake() {
  eventfd_t count = 0;
  return ::eventfd_read(event_.get(), &count) == 0;
}

void WakeUp::follow(std::string wal_path) {
  wal_path_ = std::move(wal_path);
  if (watch_ >= 0) inotify_rm_watch(notify(), watch_);
  watch_ = -1;
}

void WakeUp::arm() {
  watch_ = inotify_add_watch(notify(), wal_path_.c_str(), IN_MODIFY | IN_DELETE_SELF | IN_MOVE_SELF);
}

bool WakeUp::drain() {
  if (!notify_) notify_.emplace(inotify_init1(IN_NONBLOCK | IN_CLOEXEC));
  if (!notify_->is_open()) return false;
  alignas(inotify_event) std::array<char, 4096> buffer{};
  bool any = false;
  bool replaced = watch_ < 0;
  for (ssize_t size = ::read(notify(), buffer.data(), buffer.size()); size > 0;
       size = ::read(notify(), buffer.data(), buffer.size())) {
    any = true;
    for (ssize_t at = 0; at < size;) {
      const auto* event = reinterpret_cast<const inotify_event*>(buffer.data() + at);
      if ((event->mask & (IN_IGNORED | IN_DELETE_SELF | IN_MOVE_SELF)) != 0) replaced = true;
      at += static_cast<ssize_t>(sizeof(inotify_event) + event->len);
    }
  }
  if (replaced) arm();
  return any || (replaced && watch_ >= 0);  // a commit may have been on its way already
}

void WakeUp::block(Deadline deadline, bool quiet) {
  const auto left = std::max(deadline - steady_clock::now(), steady_clock::duration{0});
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(left);
  const auto rest = std::chrono::duration_cast<std::chrono::nanoseconds>(left - seconds);
  const timespec wait{static_cast<std::time_t>(seconds.count()), static_cast<long>(rest.count())};
  std::array<pollfd, 2> fds{{{event_.get(), POLLIN, 0}, {notify(), POLLIN, 0}}};
  ::ppoll(fds.data(), quiet ? 2 : 1, &wait, nullptr);
}

bool WakeUp::wait_for_write(Duration rest, Duration timeout) {
  constexpr Duration kUnwatched = std::chrono::seconds{1};
  block(steady_clock::now() + rest, false);
  if (!drain()) {
    block(steady_clock::now() + (watch_ < 0 ? std::min(timeout, kUnwatched) : timeout), true);
    (void)drain();
  }
  return !take_wake();
}

bool WakeUp::wait(Connection& connection, std::int64_t seen, Duration timeout) {
  const auto deadline = steady_clock::now() + std::min(timeout, kLongestWait);
  constexpr Deadline kNoWrite = Deadline::min();
  Deadline written = kNoWrite;
  for (;;) {
    if (take_wake()) return true;
    if (drain()) written = steady_clock::now();
    if (connection.data_version() != seen) return true;
    const auto now = steady_clock::now();
    if (now >= deadline) return false;
    if (now < written + kLongestSync) {
      const auto nap = std::clamp(std::chrono::duration_cast<Duration>(now - written) / 16, kShortestNap, kLongestNap);
      block(std::min<Deadline>(deadline, now + nap), false);
      // Our own commits and others' rollbacks write too, and never change data_version.
      if (now > written + kQuickCommit && !may_be_committing(connection)) written = kNoWrite;
    } else if (watch_ < 0) {
      block(std::min<Deadline>(deadline, now + kWithoutInotify), false);
    } else {
      block(deadline, true);
    }
  }
}

}  // namespace waybill::sqlite
