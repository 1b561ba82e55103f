#pragma once
// A text with placeholders for parts of a received message, such as `order-{body.order.id}` or `{header.type|topic}`.

#include <string>
#include <string_view>
#include <vector>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Immutable, thread-safe.
class MessageTemplate {
 public:
  /// Throws ConfigError, which names the option.
  MessageTemplate(std::string_view option, std::string_view text);

  /// Empty when the message has no value for a placeholder. `json`: its body as JSON.
  [[nodiscard]] std::string fill(const Message& message, std::string_view json) const;
  [[nodiscard]] const std::string& text() const noexcept { return text_; }

 private:
  struct Part {
    std::string text;
    std::vector<std::string> names;  ///< of the placeholder behind the text: the first one that has a value counts
  };
  std::string text_;
  std::vector<Part> parts_;
};

/// Of ASCII letters, the case does not matter.
[[nodiscard]] bool same_header_name(std::string_view a, std::string_view b);

}  // namespace waybill::brokers
