#pragma once
// A destination can give a text as a template, such as `orders.{event_type}`: a broker's topic, key or id, the path and
// query of an HTTP address, or a header. NameTemplate parses such a text once, and fills it in from each event that is
// sent. All places have the same placeholders, and differ only in how they escape a value.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/store_origin.hpp"
#include "waybill/endpoint.hpp"
#include "waybill/event.hpp"

namespace waybill::transports {

/// A name in braces that stands for a value of an event. {origin} and {delivery} have neither kind of column.
struct Placeholder {
  std::string_view name;  ///< It includes the braces.
  std::string Event::*column{nullptr};
  std::optional<std::string> Event::*nullable_column{nullptr};
  /// It is set only for fields with few values, because the relay keeps a breaker for each endpoint.
  bool EndpointFields::*endpoint_field{nullptr};
};

/// Returns the placeholder with which the text begins, or nullptr.
[[nodiscard]] const Placeholder* placeholder_at(std::string_view text);
/// Returns the names of all placeholders, each behind a blank, for an error message.
[[nodiscard]] std::string placeholder_names();

/// Immutable and thread-safe.
class NameTemplate {
 public:
  /// Says what becomes of a brace that is no part of a placeholder.
  enum class OtherBraces { refused, text };
  /// Appends a value to `out`, escaped as its place needs it. May throw InvalidEvent.
  using AppendValue = void (*)(const Placeholder& placeholder, std::string_view value, std::string& out);

  /// Throws ConfigError for braces that are refused.
  explicit NameTemplate(std::string_view text, OtherBraces other_braces = OtherBraces::refused);

  /// Without `append`, values are inserted unchanged.
  [[nodiscard]] std::string fill(const Event& event, const StoreIdentity& store, AppendValue append = nullptr) const;
  /// Returns whether the template has this placeholder, which is given with its braces.
  [[nodiscard]] bool has_placeholder(std::string_view name) const;
  /// Returns true if it has no placeholder.
  [[nodiscard]] bool is_fixed() const noexcept { return parts_.empty(); }
  /// Returns `fields`, and with them those that the template names.
  [[nodiscard]] EndpointFields endpoint_fields(EndpointFields fields = {}) const;
  /// Returns true if events of one endpoint may get different texts.
  [[nodiscard]] bool varies_within_endpoint() const;

 private:
  struct TextAndPlaceholder {
    std::string text;
    const Placeholder* placeholder;  ///< It follows the text.
  };
  std::vector<TextAndPlaceholder> parts_;
  std::string trailing_text_;
};

}  // namespace waybill::transports
