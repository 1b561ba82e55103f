#pragma once
// The extra store operations that a source needs when it consumes from a message broker. This header is internal to
// Waybill and not meant for users.

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "waybill/event.hpp"

namespace waybill {

/// A broker's consumer needs these operations. SQL stores offer them, with IEventRepository's thread rule and errors.
class IConsumingStore {
 public:
  virtual ~IConsumingStore() = default;
  /// Appends the events as dead, each with its reason, so no relay can claim them. An existing number is left
  /// unchanged.
  virtual void append_dead(std::span<const NewEvent> events, std::span<const std::string> reasons) = 0;
  /// Returns whether the inbox records this event number for this consumer.
  [[nodiscard]] virtual bool is_consumed(std::string_view consumer, std::string_view event_no) = 0;
  /// Records the event numbers in the inbox, in one transaction.
  virtual void mark_consumed(std::string_view consumer, std::span<const std::string> numbers) = 0;
  /// Estimates how many more events with `payload_bytes` of payload and headers the store's limits allow. The result is
  /// never 0 while all stored events are finished. By default there is no limit.
  [[nodiscard]] virtual std::size_t room(std::size_t /*payload_bytes*/) { return SIZE_MAX; }
};

}  // namespace waybill
