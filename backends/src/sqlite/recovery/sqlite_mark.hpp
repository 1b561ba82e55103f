#pragma once
// Small sidecar files beside a SQLite store, for facts that must survive damage to the store itself.
//
// `PATH-mark` holds the high-water mark: the highest event id that the store has had, by which lost events are
// detected. `PATH-suspect` asks a relay to check the store for damage, and `PATH-damage` describes damage that could
// not be repaired.

#include <cstdint>
#include <string>

#include "common/file_descriptor.hpp"
#include "sqlite/sqlite_pace.hpp"

namespace waybill::sqlite {

/// Opens or creates a file beside the store for writing, and returns its descriptor or -1. Like SQLite's WAL, it gets
/// the store's permissions, so that whoever may write the store may write it too.
[[nodiscard]] int open_sidecar_file(const std::string& store_path, const char* suffix);

/// Returns the id in `PATH-mark`, even if an earlier store at that path has written it, or 0 if there is none.
[[nodiscard]] std::int64_t read_high_water_mark(const std::string& store_path);

/// An append within the application's transaction can't repair the file. It leaves the file `PATH-suspect`, for a
/// relay to check the store.
void report_suspected_damage(const std::string& store_path) noexcept;
[[nodiscard]] bool is_damage_suspected(const std::string& store_path);
void clear_suspected_damage(const std::string& store_path);

/// Returns the start of a small file, or nothing if it can't be read.
[[nodiscard]] std::string read_small_file(const std::string& path);
/// Replaces a file beside the store whole, or removes it for an empty text. If that fails, it stays as it was.
void replace_sidecar_file(const std::string& store_path, const std::string& suffix, const std::string& text);

/// The file `PATH-damage` describes damage that a salvage has had to leave, for `check` and `doctor`. It is not a note,
/// since a damaged file may take none.
[[nodiscard]] inline std::string known_damage(const std::string& store_path) {
  return read_small_file(store_path + "-damage");
}
inline void write_damage_report(const std::string& store_path, const std::string& words) {
  replace_sidecar_file(store_path, "-damage", words);
}

/// Keeps the highest event id that a store has had in `PATH-mark`. SQLite sees nothing wrong with a file that has
/// lost its WAL or its end, or was replaced by an older copy, but the mark then shows that events are missing.
///
/// The mark is written after the commit and never synced. So it costs a commit only a few microseconds, and may lag
/// behind the store. Thread-confined, though several processes may write the file.
class HighWaterMark {
 public:
  /// `store_creation_time` tells this store from an earlier one at the same path. Without `writes`, the file is only
  /// read.
  HighWaterMark(const std::string& store_path, std::int64_t store_creation_time, bool writes);

  /// Returns 0 if no id is known.
  [[nodiscard]] std::int64_t value() const noexcept { return highest_event_id_; }
  /// A failure to write the file is ignored. The mark then lags, and reveals fewer losses.
  void set(std::int64_t last_id) noexcept;
  void raise(std::int64_t last_id) noexcept {
    if (last_id > highest_event_id_) set(last_id);
  }

  /// After the mark, the file holds the write pacing that all processes share (sqlite_pace.hpp).
  [[nodiscard]] Pace pace() const noexcept;
  void set_pace(const Pace& pace) noexcept;

 private:
  backends::FileDescriptor file_;
  std::int64_t store_creation_time_;
  std::int64_t highest_event_id_{0};
};

}  // namespace waybill::sqlite
