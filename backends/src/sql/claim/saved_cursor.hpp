#pragma once
// Saves the cursor of ordered claims, so that a restarted relay need not scan past all blocked events again.

#include <chrono>

#include "sql/claim/new_event_cursor.hpp"
#include "sql/open_store.hpp"

namespace waybill::backends {

/// Keeps the cursor in a note, one for each combination of routes and `dead-head` rule. The note is only a
/// hint: the cursor's sweep over earlier ids (see NewEventCursor) still finds the events before it.
class SavedCursor {
 public:
  /// `cursor` is only called within OpenStore::guarded().
  SavedCursor(OpenStore& store, std::function<NewEventCursor&()> cursor) : store_(store), cursor_(std::move(cursor)) {}

  /// Restores the saved cursor if this claim differs in kind from the previous one.
  void before_claim(const ClaimRequest& request);
  /// Saves the cursor if it has moved. Call it outside the claim's transaction, where relays would otherwise wait for
  /// each other's lock on the entry.
  void after_claim(const ClaimResult& result) noexcept;

 private:
  OpenStore& store_;
  std::function<NewEventCursor&()> cursor_;
  std::string claim_kind_;  ///< Describes the last claim, or is empty if that was not ordered.
  std::string entry_name_;
  std::int64_t saved_cursor_id_{0};
  std::chrono::steady_clock::time_point saved_at_{};
};

}  // namespace waybill::backends
