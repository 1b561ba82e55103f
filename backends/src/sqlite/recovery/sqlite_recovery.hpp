#pragma once
// The option `recover`: going on when the file is damaged.

#include <cstdint>
#include <functional>
#include <string>

#include "waybill/backends/sqlite.hpp"

namespace waybill::sqlite {

struct Recovery {
  bool fresh{false};        ///< a fresh store was started
  std::string set_aside;    ///< the damaged file's new name; empty when there was nothing worth keeping
  std::int64_t last_id{0};  ///< of the events that the file had, as far as its mark knew
  std::string wal_loss;     ///< What damage to the WAL has cost, in words.
};

/// Why more of the file may be worth reading than its head and its list of tables.
enum class Doubt {
  none,
  left_open,  ///< there is a WAL: a reason to read Waybill's tables, unless somebody still has the file open
  damage,     ///< a reason to read all
};

/// Looks at the file. A damaged one is salvaged if the options say so. Otherwise it is moved (with its WAL) to
/// `PATH.corrupt-N` and `start_fresh` is called, as it is for a file without any table, and for one that is missing
/// because a power cut came after the move. All under one lock, so that of several processes one does it and the others
/// find a sound store. Damage that stays in the application's tables is recorded (known_damage()), and is no error.
/// Throws StorageError when the file can't be looked at or made usable.
[[nodiscard]] Recovery recover_if_damaged(const SqliteOptions& options, Doubt doubt,
                                          const std::function<void()>& start_fresh);

}  // namespace waybill::sqlite
