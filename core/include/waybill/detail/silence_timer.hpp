#pragma once
// A timeout measures silence, not size. The kernel takes most of a message at once, so a write says nothing about the
// link. What does is the kernel's count of the bytes that the other side has taken.

#include <atomic>
#include <cstdint>
#include <limits>
#include <memory>

#include "waybill/time.hpp"

namespace waybill::detail {

/// How far the bytes have come that were written to a socket or pipe, or to several of them.
struct SendQueue {
  std::uint64_t taken{0};    ///< by the other side, since it was opened
  std::uint64_t waiting{0};  ///< written, and not yet taken
  /// For so long TCP may need to get a lost packet across. Where a round trip takes seconds, that exceeds a timeout.
  Duration recovery_time{0};

  /// Counts a TCP socket in. One that the kernel says nothing about never shows progress.
  SendQueue& add(int socket) noexcept;
};

/// A time limit that begins anew whenever the other side takes bytes that had to wait. Nothing that the other side
/// sends counts, so an endless answer is cut off. Thread-compatible. Times are those of steady_time().
///
/// It looks at the queue eight times in each `limit`, so a quick delivery costs no system call. A timer that is made
/// during a delivery also tells the relay of the progress, which then does not report that delivery as hanging.
class SilenceTimer {
 public:
  /// Without `taken`, the first look only finds out where the count stands.
  explicit SilenceTimer(Duration limit = {}, std::uint64_t taken = std::numeric_limits<std::uint64_t>::max());

  [[nodiscard]] Duration next_look_at() const noexcept { return next_look_at_; }
  [[nodiscard]] bool is_look_due() const { return steady_time() >= next_look_at_; }
  /// Returns whether there was progress since the last look.
  bool look(SendQueue queue);
  /// Call it when `other` has seen progress, since on a slow link our bytes may be waiting behind its bytes. Only a
  /// transfer counts that began before our own time was up, or a series of them would keep a dead one alive.
  void wait_behind(const SilenceTimer& other) noexcept;

  [[nodiscard]] Duration limit() const noexcept { return limit_; }
  [[nodiscard]] Duration deadline() const noexcept { return restarted_at_ + limit_ + last_queue_.recovery_time; }
  /// Returns by how much progress has put the deadline off.
  [[nodiscard]] Duration extension() const noexcept { return restarted_at_ - begun_at_; }

 private:
  Duration limit_;
  SendQueue last_queue_;
  Duration begun_at_{steady_time()};
  Duration own_progress_at_{begun_at_};
  Duration restarted_at_{begun_at_};
  Duration next_look_at_;
  std::shared_ptr<std::atomic<bool>> relay_sees_progress_;
};

}  // namespace waybill::detail
