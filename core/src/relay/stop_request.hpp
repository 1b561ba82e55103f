#pragma once

#include <atomic>
#include <functional>
#include <utility>

#include "waybill/gate.hpp"

namespace waybill {

/// Says whether a relay has been asked to stop, or to hold its deliveries. Thread-safe.
struct StopRequest {
  std::atomic<bool> begins_nothing{false};  ///< No further delivery may begin.
  std::atomic<bool> interrupts{false};      ///< Deliveries under way should be aborted too.
  std::function<bool()> may_deliver;        ///< See RelayOptions. It is set before the first delivery.

  [[nodiscard]] bool is_held() const { return may_deliver && !may_deliver(); }
};

/// While an object of this class lives, is_delivery_paused() and is_delivery_interrupted() answer from it on the thread
/// that created it. A thread-local is used in place of an argument, because the answer has to reach transports that are
/// wrapped by other transports, including those that users have written.
class Delivering {
 public:
  Delivering(const StopRequest& request, const Gate& ended_by)
      : stop(request), gate(ended_by), outer_(std::exchange(current, this)) {}
  ~Delivering() { current = outer_; }
  Delivering(const Delivering&) = delete;
  Delivering& operator=(const Delivering&) = delete;

  static inline thread_local const Delivering* current = nullptr;
  const StopRequest& stop;
  const Gate& gate;  ///< While this gate is paused, no further event may begin.

 private:
  const Delivering* outer_;
};

}  // namespace waybill
