#pragma once
// Url::redacted() and redact_url() show `***` for each part of a URL that may be a secret. This header is internal, not
// meant for users.
//
// Secrets are the password, the values of options with secret-looking names, and the login of a URL within the URL. For
// http and https they also include a user that stands for a token, path segments that look random, headers, and the
// value of every option that is not Waybill's own. If a text may be a mistyped URL, everything that may be its password
// is a secret.
//
// Nobody can tell a short key from a word, so a web address's path and a template are hidden whole, whatever they hold.
// Only hide_path=no shows a path.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

/// Returns the secrets as views into `text`, which need not be a valid URL. They may overlap or be empty.
[[nodiscard]] std::vector<std::string_view> secrets_of_url(std::string_view text);
/// Returns those, the path of a web address and a template: all that redact_url() hides.
[[nodiscard]] std::vector<std::string_view> hidden_parts_of_url(std::string_view text);
/// Hides only the secrets, for those who may change the URL, and so have to recognise it.
[[nodiscard]] std::string url_for_managers(std::string_view text);

/// Returns what a route without a label is called in logs and metrics. Of a web address that is scheme, host and port.
[[nodiscard]] std::string name_of_url(std::string_view text);
/// Tells web addresses with the same name apart. It is kept in the store, and never shown. It is 0 without a path.
[[nodiscard]] std::uint16_t hash_of_path(std::string_view text);

/// Returns whether a setting or variable has the name of a secret, or a value that redact_url() would not show whole.
[[nodiscard]] bool may_hold_secret(std::string_view name, std::string_view value);

/// Returns the text from its first `SCHEME://` on, or an empty view if it has none.
[[nodiscard]] std::string_view from_first_url(std::string_view text);

/// Replaces the secrets of each URL in a message by `***`. Paths stay, as an event number may be a URL with a UUID.
[[nodiscard]] std::string without_secrets(std::string_view message);

}  // namespace waybill
