#pragma once
// Changes many events in a SQLite file, in transactions that are short and fit the disk. An operator's retry and cancel
// work this way, and so do archiving and purging.

#include <functional>
#include <vector>

#include "sqlite/sqlite_operations.hpp"

namespace waybill::sqlite {

/// One transaction changes at most this many events.
inline constexpr std::size_t kPartEvents = 1000;

struct Found {
  std::int64_t id;
  std::size_t bytes;
};
using Ids = std::vector<std::int64_t>;
/// A change of many events, which look_after() makes.
struct Chore {
  const char* doing;
  Purpose purpose;
  Store::LastResort last_resort;
  std::function<std::vector<Found>()> search;     ///< may read the whole table, so it runs without the lock
  std::function<std::size_t(const Ids&)> change;  ///< those that it is still meant for; called even for none
  backends::Priority priority{backends::Priority::foreground};
};

/// Maintenance does not sync, which would take longer than its work. What a power cut undoes, the next pass repeats.
[[nodiscard]] inline Sync sync_for(backends::Priority priority) {
  return priority == backends::Priority::background ? Sync::later : Sync::now;
}
/// Changes the events that were found, and returns how many.
std::size_t change_in_parts(Store& store, const Chore& chore, std::span<const Found> found);
/// Searches, and then calls change_in_parts().
std::size_t look_after(Store& store, const Chore& chore);
/// Adds the rows of a search for ids and sizes.
void add_resting(Statement& search, std::vector<Found>& found);

}  // namespace waybill::sqlite
