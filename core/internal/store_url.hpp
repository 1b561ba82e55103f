#pragma once
// The URL of a built-in store. This header is internal to Waybill and not meant for users.

#include <string>
#include <string_view>

#include "waybill/url.hpp"

namespace waybill::detail {

/// Turns SQLite's `file:` URI, as Go and Prisma have it, into a `sqlite:` URL. Any other text stays as it is.
/// Url::parse() can't do that, because a program may have registered a scheme `file`. Throws ConfigError.
[[nodiscard]] inline std::string as_store_url(std::string_view text) {
  // JDBC takes the same URIs, so its rules serve.
  return text.starts_with("file:") ? Url::parse("jdbc:sqlite:" + std::string{text}).to_string() : std::string{text};
}

}  // namespace waybill::detail
