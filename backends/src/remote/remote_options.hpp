#pragma once
// The URL options that all stores on a server have.

#include "common/shared_options.hpp"
#include "waybill/detail/password_file.hpp"

namespace waybill::remote {

inline constexpr OptionSpec kConvertOption{"convert", OptionType::boolean, "false",
                                           "init: if you created the table biz_outbox_event yourself, alter it to "
                                           "match waybill's definition; writers wait while the table is copied"};
inline constexpr OptionSpec kAttemptsOption{"attempts", OptionType::integer, "10000",
                                            "how many failed delivery attempts, of all events together, the store "
                                            "keeps in the history that `waybill show` prints; 0: none",
                                            "0..1000000"};

/// Returns the password in the URL or in its `password_file`. Throws ConfigError.
[[nodiscard]] inline std::optional<std::string> password_in(const Url& url, const Options& given) {
  if (!given.given("password_file")) return url.password;
  if (url.password) throw ConfigError("'" + url.redacted() + "': a password and a password_file; leave one out");
  return detail::read_password_file(given.text("password_file"));
}

}  // namespace waybill::remote
