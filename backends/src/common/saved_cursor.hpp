#pragma once
// Keeps the cursor of ordered claims in the store, so that a relay that starts need not walk what is blocked first.

#include <chrono>

#include "common/new_event_cursor.hpp"
#include "common/open_store.hpp"

namespace waybill::backends {

/// A note for each kind of claim. It is only a hint: whatever it says, a sweep finds what is in front of it.
class SavedCursor {
 public:
  /// `cursor` is called within the store's work.
  SavedCursor(OpenStore& store, std::function<NewEventCursor&()> cursor) : store_(store), cursor_(std::move(cursor)) {}

  void before_claim(const ClaimRequest& request);
  /// Outside of the claim's transaction, where relays would wait for each other over the note.
  void after_claim(const ClaimResult& result) noexcept;

 private:
  OpenStore& store_;
  std::function<NewEventCursor&()> cursor_;
  std::string terms_;  ///< of the last claim; empty: it was not ordered
  std::string note_;
  std::int64_t saved_{0};
  std::chrono::steady_clock::time_point saved_at_{};
};

}  // namespace waybill::backends
