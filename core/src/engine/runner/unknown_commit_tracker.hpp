#pragma once
// Keeps a drain from reporting success after the answer to a claim was lost.

#include <string>

#include "waybill/error.hpp"
#include "waybill/event_repository.hpp"

namespace waybill {

/// Remembers the last call of the store whose outcome one worker does not know. Thread-confined.
///
/// If the connection breaks during a claim's commit, the events may be leased although the relay never got them. No
/// later claim finds them until the lease expires, so the drain would seem to be complete.
class UnknownCommitTracker {
 public:
  void note(const StorageError& error) {
    if (error.code() == ErrorCode::outcome_unknown) last_unknown_outcome_error_ = error.what();
  }

  /// Returns why the drain has failed, or "" if no answer was lost or no event is in progress.
  [[nodiscard]] std::string drain_error(IEventRepository& store) const {
    try {
      if (last_unknown_outcome_error_.empty() || store.backlog().in_progress == 0) return {};
    } catch (const StorageError& error) {
      return error.what();
    }
    return "events are left in progress until their lease runs out: " + last_unknown_outcome_error_;
  }

 private:
  std::string last_unknown_outcome_error_;
};

}  // namespace waybill
