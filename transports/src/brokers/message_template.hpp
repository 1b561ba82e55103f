#pragma once
// The templates by which a source's URL says which part of a received message becomes which field of the event.

#include <string>
#include <string_view>
#include <vector>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Fills a text such as `order-{body.order.id}` or `{header.type|topic}` from a message. Immutable and thread-safe.
class MessageTemplate {
 public:
  /// Throws ConfigError, which names the option.
  MessageTemplate(std::string_view option, std::string_view text);

  /// Returns "" if the message has no value for a placeholder. `json` is its body as JSON.
  [[nodiscard]] std::string fill(const Message& message, std::string_view json) const;
  [[nodiscard]] const std::string& text() const noexcept { return text_; }

 private:
  struct TextAndPlaceholder {
    std::string text;
    /// A placeholder follows the text; its first name with a value counts.
    std::vector<std::string> placeholder_names;
  };
  std::string text_;
  std::vector<TextAndPlaceholder> parts_;
};

/// Compares without regard to the case of ASCII letters.
[[nodiscard]] bool same_header_name(std::string_view a, std::string_view b);

}  // namespace waybill::brokers
