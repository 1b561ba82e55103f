#pragma once
// The custom headers that a route or a subscription adds to each HTTP request with the URL option `header`. They may
// have placeholders such as {topic}. Their values may be secrets, so no error message may quote one.

#include <string>
#include <string_view>
#include <vector>

#include "common/name_template.hpp"
#include "waybill/transports/http.hpp"

namespace waybill::transports {

class OwnHeaders {
 public:
  /// Takes `headers` and `token`. Throws ConfigError for a line that is not a header, and for Content-Length.
  explicit OwnHeaders(const HttpOptions& options);

  /// Appends each as "Name: value", with the event's values percent-encoded as in ce- headers.
  void fill(const Event& event, const StoreIdentity& store, std::vector<std::string>& lines) const;
  /// The name is compared without regard to case.
  [[nodiscard]] bool has(std::string_view name) const;
  /// Returns true if the headers have no placeholders, and so are the same for every event.
  [[nodiscard]] bool is_fixed() const;
  [[nodiscard]] std::size_t size() const noexcept { return lines_.size() + (authorization_.empty() ? 0 : 1); }

 private:
  struct Line {
    std::string lowercase_name;
    NameTemplate text;  ///< "Name: value"
  };
  std::vector<Line> lines_;
  std::string authorization_;  ///< The token's line, or empty. It is no template, because a token may hold braces.
};

/// Returns whether binary mode sends this attribute however little room is left, and whatever the route's headers are.
[[nodiscard]] bool is_fixed_attribute(std::string_view name);

/// If the transport sets this line's header itself, returns "NAME is …" with the reason, and otherwise "".
[[nodiscard]] std::string conflict_of_header(std::string_view line);

/// Appends the lines of the URL option `header` to `options.headers`, once its token and target are set. Throws
/// ConfigError for a conflict, a name that is there already, an empty value and a mistyped placeholder.
void add_checked_headers(std::string_view lines, HttpOptions& options);

/// Throws ConfigError for a header that can make a server see another target, method or sender than the real one.
void require_confined_headers(const HttpOptions& options);

}  // namespace waybill::transports
