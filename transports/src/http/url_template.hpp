#pragma once
// The address of an event: a URL whose path and query may name the event's topic, type or routing key.

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/endpoint.hpp"
#include "waybill/event.hpp"
#include "waybill/url.hpp"

namespace waybill::transports {

/// Characters that are left as they are: the letters, digits and -._~ of RFC 3986, and others.
class PlainCharacters {
 public:
  constexpr explicit PlainCharacters(std::string_view others) {
    for (char c = 'a'; c <= 'z'; ++c) set(c);
    for (char c = 'A'; c <= 'Z'; ++c) set(c);
    for (char c = '0'; c <= '9'; ++c) set(c);
    for (const char c : std::string_view("-._~")) set(c);
    for (const char c : others) set(c);
  }
  [[nodiscard]] constexpr bool has(char c) const noexcept { return plain_[static_cast<unsigned char>(c)]; }

 private:
  constexpr void set(char c) { plain_[static_cast<unsigned char>(c)] = true; }
  std::array<bool, 256> plain_{};
};

/// Appends the text, with %XX for what is not plain.
void percent_encode(std::string_view text, const PlainCharacters& plain, std::string& out);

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
  struct Field;
  struct Part {
    std::string text;             ///< escaped
    const Field* field{nullptr};  ///< whose value stands behind the text; may be none
  };
  void add(std::string_view text, const PlainCharacters& plain);

  EndpointFields fields_;
  std::vector<Part> parts_;
  std::size_t path_parts_{0};  ///< of parts_; behind them comes the query
};

}  // namespace waybill::transports
