#pragma once
// What a consumer of a broker needs of a store.

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "waybill/event.hpp"

namespace waybill {

/// SQL stores offer it beside IEventRepository, with the same rules.
class IConsumingStore {
 public:
  virtual ~IConsumingStore() = default;
  /// Appends events that are dead, each for its reason, before any relay can take them. A number that is there stays
  /// as it is.
  virtual void append_dead(std::span<const NewEvent> events, std::span<const std::string> reasons) = 0;
  /// Whether the inbox has this number for this consumer.
  [[nodiscard]] virtual bool is_consumed(std::string_view consumer, std::string_view event_no) = 0;
  /// Adds to the inbox, in one transaction.
  virtual void mark_consumed(std::string_view consumer, std::span<const std::string> numbers) = 0;
  /// About how many more events its bounds allow, if payload and headers have so many bytes. Never 0 while all its
  /// events are finished.
  [[nodiscard]] virtual std::size_t room(std::size_t /*payload_bytes*/) { return SIZE_MAX; }
};

}  // namespace waybill
