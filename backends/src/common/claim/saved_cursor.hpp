#pragma once
// Saves the cursor of ordered claims, so that a restarted relay need not scan past all blocked events again.

#include <chrono>

#include "common/claim/new_event_cursor.hpp"
#include "common/open_store.hpp"

namespace waybill::backends {

/// Keeps one note for each kind of claim. The note is only a hint: a sweep still finds the events before it.
class SavedCursor {
 public:
  /// `cursor` is only called within OpenStore::guarded().
  SavedCursor(OpenStore& store, std::function<NewEventCursor&()> cursor) : store_(store), cursor_(std::move(cursor)) {}

  void before_claim(const ClaimRequest& request);
  /// Call it outside the claim's transaction, where relays would wait for each other's lock on the note.
  void after_claim(const ClaimResult& result) noexcept;

 private:
  OpenStore& store_;
  std::function<NewEventCursor&()> cursor_;
  std::string terms_;  ///< Describes the last claim, or is empty if that was not ordered.
  std::string note_;
  std::int64_t saved_{0};
  std::chrono::steady_clock::time_point saved_at_{};
};

}  // namespace waybill::backends
