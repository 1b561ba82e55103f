#pragma once
// Turns the messages of other programs into events. The options `accept`, `number`, `type`, `aggregate_type` and
// `aggregate_id` of a source's URL say how. See docs/concepts/consuming.md.

#include <memory>
#include <string>
#include <string_view>

#include "waybill/event.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Makes events from the messages of one source. Immutable and thread-safe.
class MessageMapping {
 public:
  /// Throws ConfigError if an option is invalid or contradicts another.
  MessageMapping(const Broker& broker, const Url& url);
  ~MessageMapping();
  MessageMapping(const MessageMapping&) = delete;
  MessageMapping& operator=(const MessageMapping&) = delete;

  /// Returns whether the URL asks for an event from every message, and not only from those that are events already.
  [[nodiscard]] bool takes_any() const noexcept;
  /// Makes the event. It gets `spare_number` if neither the URL nor the message's position gives a number. Throws
  /// InvalidEvent if the message lacks a value that an option names. Limits are not checked.
  [[nodiscard]] NewEvent event_of(const Message& message, std::string_view spare_number) const;
  /// Does the same, but leaves such a value empty.
  [[nodiscard]] NewEvent partial_event_of(const Message& message, std::string_view spare_number) const;

 private:
  struct Rules;
  std::unique_ptr<const Rules> rules_;
};

/// Fills in the topic, routing key and aggregate id (from the key) that a CloudEvent lacks from its message, unless
/// Waybill sent it. Returns whether the event has changed.
bool add_address(NewEvent& cloudevent, const Message& message);

/// Returns a key, topic or header for a text column, percent-encoded if it is not UTF-8 or holds a NUL.
[[nodiscard]] std::string as_text(std::string_view bytes);
/// Returns the message's content type from its property or else the binding's header, or "" if it has none.
[[nodiscard]] std::string_view content_type_of(const Binding& binding, const Message& message);

}  // namespace waybill::brokers
