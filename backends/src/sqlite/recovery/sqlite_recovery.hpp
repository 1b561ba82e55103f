#pragma once
// Implements the option `recover`, with which a store goes on when its file is damaged. A salvage rebuilds the file
// from what can be read. A quarantine moves the file away and starts a fresh store.

#include <cstdint>
#include <functional>
#include <string>

#include "waybill/backends/sqlite.hpp"

namespace waybill::sqlite {

/// What recover_if_damaged() has done.
struct Recovery {
  bool started_fresh_store{false};   ///< A fresh store was started.
  std::string damaged_file_path;     ///< The damaged file's new name, or empty if nothing was worth keeping.
  std::int64_t last_event_id{0};     ///< The highest event id of the old file, according to its high-water mark.
  std::string wal_loss_description;  ///< What damage to the WAL has cost, in words.
};

/// The reason, if any, to check more of the file than its header and its list of tables.
enum class DamageSuspicion {
  none,
  not_closed_cleanly,  ///< A WAL exists. Waybill's tables are checked, unless the file is still open elsewhere.
  damage,              ///< Damage was seen or reported. The whole file is checked.
};

/// Checks the file, and recovers if it is damaged.
///
/// A damaged file is salvaged if the options say so. Otherwise it is moved with its WAL to `PATH.corrupt-N`, and
/// `start_fresh` is called. That is also called for a file without any table, and for one that is missing because a
/// power cut came after the move. All this happens under one lock, so that one process recovers and the others find a
/// sound store. Damage that remains in the application's tables is recorded (known_damage()), and is not an error.
/// `is_first` says that the fresh store replaces none that had events.
/// Throws StorageError if the file can't be checked or made usable.
[[nodiscard]] Recovery recover_if_damaged(const SqliteOptions& options, DamageSuspicion suspicion,
                                          const std::function<void(bool is_first)>& start_fresh);

}  // namespace waybill::sqlite
