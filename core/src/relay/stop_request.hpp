#pragma once

#include <atomic>
#include <functional>
#include <utility>

#include "waybill/gate.hpp"

namespace waybill {

/// Whether a relay was asked to stop. Thread-safe.
struct StopRequest {
  std::atomic<bool> begins_nothing{false};
  std::atomic<bool> interrupts{false};
  std::function<bool()> may_deliver;  ///< See RelayOptions. It is set before the first delivery.

  [[nodiscard]] bool is_held() const { return may_deliver && !may_deliver(); }
};

/// What is_delivery_paused() and is_delivery_interrupted() tell on this thread, while it lives. That is no argument of
/// the transport's methods, because it has to reach through transports that wrap others, those of users too.
class Delivering {
 public:
  Delivering(const StopRequest& request, const Gate& ended_by)
      : stop(request), gate(ended_by), outer_(std::exchange(current, this)) {}
  ~Delivering() { current = outer_; }
  Delivering(const Delivering&) = delete;
  Delivering& operator=(const Delivering&) = delete;

  static inline thread_local const Delivering* current = nullptr;
  const StopRequest& stop;
  const Gate& gate;  ///< Its pause lets no further event begin.

 private:
  const Delivering* outer_;
};

}  // namespace waybill
