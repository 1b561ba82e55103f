#pragma once
// `recover=quarantine`: starting again when the file is damaged.

#include <cstdint>
#include <functional>
#include <string>

#include "waybill/backends/sqlite.hpp"

namespace waybill::sqlite {

inline constexpr std::uintmax_t kLargestCheck = 512U << 20;  ///< a full check of a bigger file would take too long

struct Recovery {
  bool fresh{false};        ///< a fresh store was started
  std::string set_aside;    ///< the damaged file's new name; empty when there was nothing worth keeping
  std::int64_t last_id{0};  ///< of the events that the file had, as far as its mark knew
};

/// Why the whole file may be worth reading. Without a reason only its head and its list of tables are.
enum class Doubt {
  none,
  left_open,  ///< there is a WAL: a reason unless somebody still has the file open
  damage,
};

/// Looks at the file; when it is damaged, moves it (and its WAL) to `PATH.corrupt-N` and calls `start_fresh`. All under
/// one lock, so that of several processes one does it and the others find the fresh store. A file without any table,
/// and one that is missing because a power cut came after the move, are started afresh too. Throws StorageError when
/// the file can't be looked at or moved for another reason.
[[nodiscard]] Recovery recover_if_damaged(const SqliteOptions& options, Doubt doubt,
                                          const std::function<void()>& start_fresh);

}  // namespace waybill::sqlite
