#pragma once
// Keeps one slow topic from filling the slots that it shares with others.

#include <algorithm>
#include <map>
#include <memory>

#include "relay/window.hpp"

namespace waybill {

/// Remembers the endpoints of a window whose deliveries have lately been slow, and limits claims for them.
/// Thread-compatible.
class SlowEndpoints {
 public:
  void note(EndpointFields fields, const Event& event, Duration took, Duration now) {
    if (took >= kSlow && fields.any()) slow_[Endpoint::of(fields, event)].until = now + kRemembered;
  }

  /// Returns the gate's limits, with each slow endpoint limited to what it lacks of its `share` of the window.
  [[nodiscard]] std::shared_ptr<const EndpointLimits> narrow(std::shared_ptr<const EndpointLimits> of_gate,
                                                             EndpointFields fields, const Window& window,
                                                             std::size_t share) {
    if (!fields.any() || (of_gate && of_gate->fields != fields)) return of_gate;
    const Duration now = window.time();
    window.for_each_open([&](const Event& event, Duration age) { note(fields, event, age, now); });
    recoveries_ += std::erase_if(slow_, [&](const auto& one) { return one.second.until < now; });
    if (slow_.empty()) return of_gate;
    std::map<Endpoint, std::size_t> held;
    window.for_each_open([&](const Event& event, Duration) { ++held[Endpoint::of(fields, event)]; });
    EndpointLimits limits = of_gate ? *of_gate : EndpointLimits{fields, {}};
    for (auto& [endpoint, one] : slow_) {
      const std::size_t room = share - std::min(share, held[endpoint]);
      if (std::exchange(one.is_full, room == 0) && room != 0) ++recoveries_;
      std::size_t& most = limits.most.try_emplace(endpoint, room).first->second;
      most = std::min(most, room);
    }
    limits.recoveries += recoveries_;
    return std::make_shared<const EndpointLimits>(std::move(limits));
  }

 private:
  static constexpr Duration kSlow = std::chrono::seconds{1};
  static constexpr Duration kRemembered = std::chrono::seconds{30};
  struct Slow {
    Duration until{0};
    bool is_full{false};
  };

  std::map<Endpoint, Slow> slow_;
  std::uint64_t recoveries_{0};
};

}  // namespace waybill
