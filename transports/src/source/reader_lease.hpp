#pragma once
// Straight through, only the log's reader may deliver: its successor reads the same events again, and goes on with
// newer ones. A relay that is frozen or cut off can't know that it has a successor, so its right to deliver runs out.

#include <atomic>
#include <utility>

#include "waybill/time.hpp"

namespace waybill::input {

/// It has no clock. is_valid() is thread-safe; the rest is for one thread.
class ReaderLease {
 public:
  static constexpr Duration kLength = std::chrono::seconds{3};
  static constexpr Duration kRenewEvery = std::chrono::milliseconds{900};

  /// Between these times, the server has said that this relay is the reader.
  void note_confirmed(Duration asked, Duration answered) noexcept {
    until_ = asked + kLength;
    if (std::exchange(has_predecessor_, false)) reads_from_ = answered + kLength;
  }
  void note_other_reader() noexcept {
    until_ = Duration::min();
    has_predecessor_ = true;
  }

  [[nodiscard]] bool is_valid(Duration now) const noexcept { return now < until_.load(); }
  [[nodiscard]] bool is_renewal_due(Duration now) const noexcept { return !is_valid(now + kLength - kRenewEvery); }
  /// Returns false while the lease of the previous reader may still be valid.
  [[nodiscard]] bool may_read(Duration now) const noexcept { return now >= reads_from_; }

 private:
  std::atomic<Duration> until_{Duration::min()};
  Duration reads_from_{Duration::min()};
  bool has_predecessor_{false};
};

}  // namespace waybill::input
