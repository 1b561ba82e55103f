#pragma once
// Noticing other connections' commits without asking all the time.

#include <optional>

#include "common/file_descriptor.hpp"
#include "sqlite/sqlite_connection.hpp"

namespace waybill::sqlite {

/// Watches the WAL with inotify and asks `PRAGMA data_version` whether a commit has become visible. The file changes
/// before the commit is visible (the sync comes between), so one look is not enough: after a write it looks again and
/// again, first every 50 us, then after each sixteenth of the time that has passed, for as long as somebody writes.
/// It watches from the first wait on: each watch makes every write to the file a little dearer, for whoever writes.
class WakeUp {
 public:
  WakeUp();

  /// True when data_version differs from `seen` or wake() was called; false after `timeout`.
  bool wait(Connection& connection, std::int64_t seen, Duration timeout);
  /// Returns when the WAL may have been written or `timeout` has passed, but after `rest` at the earliest. Returns
  /// false as soon as wake() was called.
  [[nodiscard]] bool wait_for_write(Duration rest, Duration timeout);
  /// Thread-safe.
  void wake() noexcept;
  /// The next wait watches this WAL, which may be another file under the same name.
  void follow(std::string wal_path);

 private:
  using Deadline = std::chrono::steady_clock::time_point;
  [[nodiscard]] bool take_wake();
  /// Reads what inotify has; true when there was something. Re-arms when the file was replaced.
  bool drain();
  void arm();
  [[nodiscard]] int notify() const { return notify_ ? notify_->get() : -1; }
  /// Until `deadline` or wake(), or, when `quiet`, until the WAL changes.
  void block(Deadline deadline, bool quiet);

  std::string wal_path_;
  std::optional<backends::FileDescriptor> notify_;  ///< Made at the first wait, since a user may have only 128.
  int watch_{-1};
  backends::FileDescriptor event_;
};

}  // namespace waybill::sqlite
