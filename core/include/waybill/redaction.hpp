#pragma once
// Redaction: which parts of a URL are secrets. Url::redacted() and redact_url() show `***` for each.
//
// They are the password, the values of secret-looking options, and user and password of a URL within the URL. For http
// and https also a user that stands for a token, parts of the path that look random (option hide_path: yes hides all of
// the path, no nothing), headers, and the value of every option that is not Waybill's own. Where a text may be a
// mistyped URL, all that may be its password is a secret.

#include <string>
#include <string_view>
#include <vector>

namespace waybill {

/// Views into `text`, which need not parse. They may overlap or be empty.
[[nodiscard]] std::vector<std::string_view> secrets_of_url(std::string_view text);

/// The text from its first `SCHEME://` on; empty when it has none.
[[nodiscard]] std::string_view from_first_url(std::string_view text);

/// A message with `***` for the secrets of each URL in it. Paths stay: an event's number may be a URL with a UUID.
[[nodiscard]] std::string without_secrets(std::string_view message);

}  // namespace waybill
