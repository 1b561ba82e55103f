#pragma once
// A topic or a key with placeholders for fields of the event.

#include <string>
#include <string_view>
#include <vector>

#include "waybill/event.hpp"

namespace waybill::brokers {

/// Immutable, thread-safe. Values are put in as they are: what a name may hold is its broker's matter.
class NameTemplate {
 public:
  /// Throws ConfigError for braces around anything but a placeholder.
  explicit NameTemplate(std::string_view text);

  /// With `whole`, throws InvalidEvent when a value is empty.
  [[nodiscard]] std::string fill(const Event& event, std::string_view origin, bool whole = false) const;
  /// With its braces.
  [[nodiscard]] bool names(std::string_view placeholder) const;

 private:
  struct Part {
    std::string text;
    std::size_t placeholder;  ///< behind the text
  };
  std::vector<Part> parts_;
  std::string tail_;
};

}  // namespace waybill::brokers
