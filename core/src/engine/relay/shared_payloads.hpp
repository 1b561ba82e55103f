#pragma once
// Keeps one copy of a large payload for all the windows that deliver it.

#include <map>
#include <memory>

#include "waybill/event.hpp"

namespace waybill {

/// Each subscription's claim has its own copy of an event, with the state of that delivery. With hundreds of slow
/// webhooks, those copies would take hundreds of times the payload. So a window keeps only the state, and gives its
/// sender an event that all windows share. Thread-confined, but any thread may hold what it has returned.
class SharedPayloads {
 public:
  /// Takes the payload out of the event, and returns an event that has it. That one has the same number of attempts,
  /// but otherwise the state of any delivery. Returns nullptr, and changes nothing, if the payload is small.
  [[nodiscard]] std::shared_ptr<const Event> share(Event& event) {
    constexpr std::size_t kSmallestShared = 8U << 10;
    if (event.event_payload.size() < kSmallestShared) return nullptr;
    if (events_.size() >= 2 * size_after_cleaning_) {
      std::erase_if(events_, [](const auto& one) { return one.second.expired(); });
      size_after_cleaning_ = events_.size() + 1;
    }
    std::weak_ptr<const Event>& known = events_[{event.id, event.retry_count}];
    std::shared_ptr<const Event> shared = known.lock();
    // The event may have been corrected since, or its id given to another.
    if (shared == nullptr || static_cast<const EventContent&>(*shared) != event ||
        shared->create_time != event.create_time)
      known = shared = std::make_shared<const Event>(event);
    std::string().swap(event.event_payload);
    return shared;
  }

 private:
  std::map<std::pair<std::int64_t, std::int32_t>, std::weak_ptr<const Event>> events_;  ///< By id and attempts.
  std::size_t size_after_cleaning_{1};
};

}  // namespace waybill
