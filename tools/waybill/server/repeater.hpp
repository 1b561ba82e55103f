#pragma once
// What a running relay or server does on the side.

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

#include "waybill/time.hpp"

namespace waybill::server {

enum class Pace {
  steady,
  /// For calls that burden a store. After one that took long the pause is a hundred times as long; after one of less
  /// than a second, as any call may take on a busy machine, 10 seconds at most.
  sparing
};

/// Calls a function on a thread of its own, at once and after each pause, until destroyed. The function must not throw.
class Repeater {
 public:
  Repeater(Duration pause, std::function<void()> call, Pace pace = Pace::steady);
  ~Repeater();
  Repeater(const Repeater&) = delete;
  Repeater& operator=(const Repeater&) = delete;

 private:
  std::mutex mutex_;
  std::condition_variable ended_changed_;
  bool ended_{false};
  std::thread thread_;
};

}  // namespace waybill::server
