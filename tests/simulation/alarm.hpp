#pragma once
// A thread's sleep in virtual time, which others may shorten.

#include <optional>

#include "simulation/timeline.hpp"

namespace waybill::simulation {

/// Runs an action once, at the earliest of the times asked for. It must outlive the timeline's run.
class Alarm {
 public:
  Alarm(Timeline& timeline, std::function<void()> action) : timeline_(timeline), action_(std::move(action)) {}

  void ring_within(Duration delay) {
    const Timestamp at = timeline_.now() + delay;
    if (next_ && *next_ <= at) return;
    next_ = at;
    timeline_.after(delay, [this, at] {
      if (next_ != at) return;
      next_.reset();
      action_();
    });
  }

 private:
  Timeline& timeline_;
  std::function<void()> action_;
  std::optional<Timestamp> next_;
};

}  // namespace waybill::simulation
