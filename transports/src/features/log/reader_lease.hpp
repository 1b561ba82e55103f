#pragma once
// The lease that makes one relay the only reader of a database's log.
//
// With a store in memory, only the log's current reader may deliver. Its successor reads the same events again and
// continues with newer ones, so a late delivery by the former reader would break their order. A relay that is frozen or
// cut off can't learn that it has a successor, so its right to deliver expires unless the server keeps confirming it.

#include <atomic>
#include <utility>

#include "waybill/time.hpp"

namespace waybill::input {

/// That right to deliver. The caller passes in all times. is_valid() is thread-safe; the rest is for one thread.
class ReaderLease {
 public:
  static constexpr Duration kLeaseDuration = std::chrono::seconds{3};
  static constexpr Duration kLeaseRenewalInterval = std::chrono::milliseconds{900};

  /// Notes that the server has confirmed this relay as the reader, at some time between `asked` and `answered`. The
  /// lease counts from the earlier time, and the wait for a predecessor's lease from the later one.
  void note_confirmed(Duration asked, Duration answered) noexcept {
    expires_at_ = asked + kLeaseDuration;
    if (std::exchange(has_predecessor_, false)) earliest_read_time_ = answered + kLeaseDuration;
  }
  void note_other_reader() noexcept {
    expires_at_ = Duration::min();
    has_predecessor_ = true;
  }

  [[nodiscard]] bool is_valid(Duration now) const noexcept { return now < expires_at_.load(); }
  [[nodiscard]] bool is_renewal_due(Duration now) const noexcept {
    return !is_valid(now + kLeaseDuration - kLeaseRenewalInterval);
  }
  /// Returns false while the lease of the previous reader may still be valid.
  [[nodiscard]] bool may_read(Duration now) const noexcept { return now >= earliest_read_time_; }

 private:
  std::atomic<Duration> expires_at_{Duration::min()};
  Duration earliest_read_time_{Duration::min()};
  bool has_predecessor_{false};
};

}  // namespace waybill::input
