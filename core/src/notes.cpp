// Changes a metadata entry (a "note", one row of `waybill_note`) by compare-and-swap, so that concurrent processes lose
// none of each other's changes.

#include "waybill/detail/notes.hpp"

namespace waybill {

void edit_note(IEventQueries& store, std::string_view name, const std::function<void(std::string&)>& edit) {
  constexpr int kMostRounds = 200;  // Some writer succeeds in each round.
  for (int round = 0; round < kMostRounds; ++round) {
    const std::string before = store.note(name).value_or("");
    std::string after = before;
    edit(after);
    if (after == before || store.replace_note(name, before, after)) return;
  }
  throw StorageError(ErrorCode::busy, "others keep changing the note '" + std::string{name} + "'");
}

}  // namespace waybill
