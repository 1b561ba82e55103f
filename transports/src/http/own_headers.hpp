#pragma once
// The headers that a route or a subscription adds to each request. Their values are secrets: no message holds one.

#include <string>
#include <string_view>
#include <vector>

#include "http/placeholders.hpp"
#include "waybill/transports/http.hpp"

namespace waybill::transports {

/// Immutable, thread-safe.
class OwnHeaders {
 public:
  /// Of `headers` and `token`. Throws ConfigError for what is no header, and for Content-Length.
  explicit OwnHeaders(const HttpOptions& options);

  /// Appends each as "Name: value", with the event's values percent-encoded as in ce- headers.
  void fill(const Event& event, std::vector<std::string>& lines) const;
  /// In any letter case.
  [[nodiscard]] bool has(std::string_view name) const;
  /// True when every event has the same.
  [[nodiscard]] bool is_fixed() const noexcept { return is_fixed_; }
  [[nodiscard]] std::size_t size() const noexcept { return lines_.size(); }

 private:
  struct Part {
    std::string text;
    const HttpPlaceholder* field{nullptr};  ///< whose value stands behind the text; may be none
  };
  std::vector<std::vector<Part>> lines_;
  bool is_fixed_{true};
};

/// Whether it is an attribute that binary mode sends whatever room is left, and whatever the route's own headers are.
[[nodiscard]] bool is_fixed_attribute(std::string_view name);

/// "NAME is …" when the transport sets the header of this line itself, and why nobody else should; else empty.
[[nodiscard]] std::string conflict_of_header(std::string_view line);

/// Appends the lines of the URL option `header` to `options.headers`, once its token and target are set. Throws
/// ConfigError for a conflict, a name that is there already, an empty value and a mistyped placeholder.
void add_checked_headers(std::string_view lines, HttpOptions& options);

/// Throws ConfigError for a header that makes a server take a request for one to another place, or from another.
void require_confined_headers(const HttpOptions& options);

}  // namespace waybill::transports
