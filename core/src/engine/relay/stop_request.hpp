#pragma once
// Carries a request to stop or hold deliveries from a relay to the transports that it is running.

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "waybill/gate.hpp"

namespace waybill {

/// Says whether a relay has been asked to stop, or to hold its deliveries. Thread-safe.
struct StopRequest {
  std::atomic<bool> forbids_new_deliveries{false};  ///< No further delivery may begin.
  std::atomic<bool> aborts_deliveries{false};       ///< Deliveries under way should be aborted too.
  std::function<bool()> may_deliver;                ///< See RelayOptions. It is set before the first delivery.

  [[nodiscard]] bool is_delivery_suspended() const { return may_deliver && !may_deliver(); }
};

/// While an object of this class lives, is_delivery_paused() and is_delivery_interrupted() answer from it on the thread
/// that created it. A thread-local is used in place of an argument, because the answer has to reach transports that are
/// wrapped by other transports, including those that users have written.
class DeliveryScope {
 public:
  DeliveryScope(const StopRequest& request, const Gate& ended_by, const std::shared_ptr<std::atomic<bool>>& progress)
      : stop(request), gate(ended_by), has_progress(progress), outer_(std::exchange(current, this)) {}
  ~DeliveryScope() { current = outer_; }
  DeliveryScope(const DeliveryScope&) = delete;
  DeliveryScope& operator=(const DeliveryScope&) = delete;

  static inline thread_local const DeliveryScope* current = nullptr;
  const StopRequest& stop;
  const Gate& gate;  ///< While this gate is paused, no further event may begin.
  /// A SilenceTimer sets it. That may be on another thread or after the scope, so it keeps a share.
  const std::shared_ptr<std::atomic<bool>>& has_progress;

 private:
  const DeliveryScope* outer_;
};

/// Returns how long ago any SilenceTimer of the process has last seen progress.
[[nodiscard]] Duration since_last_progress();

}  // namespace waybill
