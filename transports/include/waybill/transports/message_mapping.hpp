#pragma once
// Events from messages that other programs have written: the options accept, number, type, aggregate_type and
// aggregate_id of a source's URL. See docs/consuming.md.

#include <memory>
#include <string>
#include <string_view>

#include "waybill/event.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Immutable, thread-safe.
class MessageMapping {
 public:
  /// Throws ConfigError.
  MessageMapping(const Broker& broker, const Url& url);
  ~MessageMapping();
  MessageMapping(const MessageMapping&) = delete;
  MessageMapping& operator=(const MessageMapping&) = delete;

  /// Whether the URL asks for an event of each message, and not only of those that are events already.
  [[nodiscard]] bool takes_any() const noexcept;
  /// `spare_number` is the number where neither the URL nor the message's position gives one. Throws InvalidEvent when
  /// the message lacks what an option names. Limits are not checked.
  [[nodiscard]] NewEvent event_of(const Message& message, std::string_view spare_number) const;

 private:
  struct Rules;
  std::unique_ptr<const Rules> rules_;
};

/// Gives a CloudEvent that came from no Waybill the message's topic, routing key and, as its aggregate, the key, where
/// it has none of its own. True when that has changed it.
bool add_address(NewEvent& cloudevent, const Message& message);

/// A key, topic or header for a column of text: itself, or percent-encoded if it is no UTF-8 or holds a NUL.
[[nodiscard]] std::string as_text(std::string_view bytes);
/// The property or the header, as the binding has it; empty: the message has none.
[[nodiscard]] std::string_view content_type_of(const Binding& binding, const Message& message);

}  // namespace waybill::brokers
