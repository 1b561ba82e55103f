#pragma once
// The address of an event: a URL whose path and query may name the event's topic, type or routing key.

#include <string>
#include <string_view>
#include <vector>

#include "core/internal/quoting.hpp"
#include "http/placeholders.hpp"
#include "waybill/endpoint.hpp"
#include "waybill/event.hpp"
#include "waybill/url.hpp"

namespace waybill::transports {

/// Immutable, thread-safe.
class UrlTemplate {
 public:
  /// %XX in path and query stays as it is. Throws ConfigError for a URL without a host to connect to, and for a name in
  /// braces that is none of the three.
  UrlTemplate(const Url& target, const std::string& query);

  /// Throws InvalidEvent when its values would lead to another path: an empty one, "." and "..".
  [[nodiscard]] std::string fill(const Event& event) const;
  /// True when every event has the same address.
  [[nodiscard]] bool is_fixed() const noexcept { return !fields_.any(); }
  /// Those that it names.
  [[nodiscard]] EndpointFields fields() const noexcept { return fields_; }

 private:
  struct Part {
    std::string text;                       ///< escaped
    const HttpPlaceholder* field{nullptr};  ///< whose value stands behind the text; may be none
  };
  void add(std::string_view text, const PlainCharacters& plain);

  EndpointFields fields_;
  std::vector<Part> parts_;
  std::size_t path_parts_{0};  ///< of parts_; behind them comes the query
};

}  // namespace waybill::transports
