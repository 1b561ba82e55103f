#pragma once
// Reads the events out of a broker's message.

#include <string>
#include <string_view>
#include <vector>

#include "waybill/detail/checked_event.hpp"
#include "waybill/limits.hpp"
#include "waybill/transports/message_mapping.hpp"

namespace waybill::input {

/// The part of an event that tells how it travelled, and so may differ when it comes again.
enum class Travel {
  none,
  address,  ///< brokers::add_address() has changed the event.
  headers,  ///< The event is made of a plain message, whose headers may name its sender's run or try.
};

struct MessageEvent {
  waybill::detail::CheckedEvent event;
  Travel travel{Travel::none};
};

struct MessageContent {
  std::vector<MessageEvent> events{};  ///< All of them are within the limits.
  std::string refusal{};  ///< The refusal says why the first part that gives no event is refused, or is empty.
};

/// Reads messages as a source's URL says. It is immutable and thread-safe.
class MessageReader {
 public:
  /// Throws ConfigError.
  MessageReader(const brokers::Broker& broker, const Url& url) : binding_(broker.binding), mapping_(broker, url) {}

  /// A CloudEvent stays what it is. Any other message becomes one event if the URL asks for that, and is otherwise read
  /// as EventReader does. MessageMapping::event_of() explains `spare_number`.
  [[nodiscard]] MessageContent read(const brokers::Message& message, std::string_view spare_number,
                                    const Limits& limits) const;
  [[nodiscard]] bool takes_any() const noexcept { return mapping_.takes_any(); }

 private:
  [[nodiscard]] MessageContent read_events(const brokers::Message& message, const Limits& limits) const;

  brokers::Binding binding_;
  brokers::MessageMapping mapping_;
};

}  // namespace waybill::input
