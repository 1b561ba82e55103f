#pragma once
// Builds a message's body from an event with a Mustache template, as the URL options `template` and `template_file`
// ask. Values are escaped to suit the body's content type. Kainjow's library does the parsing and rendering.

#include <memory>
#include <string>

#include "common/http_text.hpp"
#include "waybill/event.hpp"

namespace waybill::transports {

/// Thread-compatible.
class BodyTemplate {
 public:
  /// Throws ConfigError that begins with `option`, line and column.
  BodyTemplate(const std::string& option, const std::string& text, BodyType type);
  ~BodyTemplate();
  BodyTemplate(const BodyTemplate&) = delete;
  BodyTemplate& operator=(const BodyTemplate&) = delete;

  /// The event's payload must be JSON. So is the result: a body of another type comes as one JSON string.
  /// Throws InvalidEvent.
  [[nodiscard]] std::string render(const Event& event);

 private:
  struct Compiled;
  std::unique_ptr<Compiled> compiled_;
};

}  // namespace waybill::transports
