#pragma once
// A URL can give a message's topic, key or id as a template, such as `orders.{event_type}`. NameTemplate parses such
// a text once, and fills it in from each event that is sent.

#include <string>
#include <string_view>
#include <vector>

#include "common/store_origin.hpp"
#include "waybill/event.hpp"

namespace waybill::brokers {

/// Values are inserted unchanged, since the broker decides what a name may hold. Immutable and thread-safe.
class NameTemplate {
 public:
  /// Throws ConfigError for braces around anything but a placeholder.
  explicit NameTemplate(std::string_view text);

  /// With `rejects_empty_values`, throws InvalidEvent when a value is empty.
  [[nodiscard]] std::string fill(const Event& event, const transports::StoreIdentity& store,
                                 bool rejects_empty_values = false) const;
  /// Returns whether the template has this placeholder, which is given with its braces.
  [[nodiscard]] bool has_placeholder(std::string_view placeholder) const;

 private:
  struct TextAndPlaceholder {
    std::string text;
    std::size_t placeholder_index;  ///< This placeholder follows the text.
  };
  std::vector<TextAndPlaceholder> parts_;
  std::string trailing_text_;
};

}  // namespace waybill::brokers
