#pragma once
// The high-water mark: what a file can't know about itself.

#include <cstdint>
#include <string>

#include "common/file_descriptor.hpp"
#include "sqlite/sqlite_pace.hpp"

namespace waybill::sqlite {

/// Opens or makes a file beside the store, for writing; -1 when that fails. As SQLite does for its WAL: who may write
/// the store may write this.
[[nodiscard]] int open_beside(const std::string& store_path, const char* suffix);

/// What the mark beside a file says, of whichever store; 0: nothing.
[[nodiscard]] std::int64_t marked_id(const std::string& store_path);

/// An append within the application's transaction can't repair the file. It leaves the file `PATH-suspect`, for a
/// relay to check the store.
void report_suspected_damage(const std::string& store_path) noexcept;
[[nodiscard]] bool is_damage_suspected(const std::string& store_path);
void clear_suspected_damage(const std::string& store_path);

/// Returns the start of a small file, or nothing if it can't be read.
[[nodiscard]] std::string text_of_file(const std::string& path);
/// Replaces a file beside the store whole, or removes it for an empty text. If that fails, it stays as it was.
void replace_beside(const std::string& store_path, const std::string& suffix, const std::string& text);

/// The file `PATH-damage` describes damage that a salvage has had to leave, for `check` and `doctor`. It is not a note,
/// since a damaged file may take none.
[[nodiscard]] inline std::string known_damage(const std::string& store_path) {
  return text_of_file(store_path + "-damage");
}
inline void set_known_damage(const std::string& store_path, const std::string& words) {
  replace_beside(store_path, "-damage", words);
}

/// The highest event id a store has had, in `PATH-mark`. A file that lost its WAL or its end, or gave way to an older
/// copy, is sound for SQLite; the mark tells that events are missing. It is written after the commit and never synced,
/// so it costs a commit a few microseconds, and is behind the truth rather than ahead of it. Thread-confined; several
/// processes may write it.
class HighMark {
 public:
  /// `birth` tells the store from another one that was at this path before. Without `writes` the file is only read.
  HighMark(const std::string& store_path, std::int64_t birth, bool writes);

  /// 0: nothing is known.
  [[nodiscard]] std::int64_t value() const noexcept { return value_; }
  /// A mark that can't be written is no reason to fail: it then knows less.
  void set(std::int64_t last_id) noexcept;
  void raise(std::int64_t last_id) noexcept {
    if (last_id > value_) set(last_id);
  }

  /// Behind the mark the file has a place for the pace of all processes.
  [[nodiscard]] Pace pace() const noexcept;
  void set_pace(const Pace& pace) noexcept;

 private:
  backends::FileDescriptor file_;
  std::int64_t birth_;
  std::int64_t value_{0};
};

}  // namespace waybill::sqlite
