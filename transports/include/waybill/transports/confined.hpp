#pragma once
// Allow-listed ("confined") destinations. Whoever may create a subscription chooses its URL, and could otherwise make
// the relay call internal hosts or run programs. These transports reach only what the relay's operator allows. See
// docs/concepts/subscriptions.md.

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/transports/builtin.hpp"

namespace waybill {

/// The allow list for destinations that less trusted people name. It is immutable and thread-safe.
class AllowedDestinations {
 public:
  /// Allows nothing.
  AllowedDestinations() = default;
  /// Each is `*` (public http and https), `SCHEME://HOST[:PORT][/PATH]` or a whole address such as `exec:PROGRAM`.
  /// Throws ConfigError for a senseless glob.
  explicit AllowedDestinations(std::vector<std::string> globs);

  /// Returns the globs as they were given.
  [[nodiscard]] const std::vector<std::string>& globs() const noexcept { return globs_; }
  [[nodiscard]] bool empty() const noexcept { return globs_.empty(); }

  /// Returns why the URL is not allowed and which glob would allow it, or "" when it is. Its options are ignored.
  [[nodiscard]] std::string refusal(const Url& url) const;
  /// Does the same for a connection to `address` (IPv4 or IPv6, in digits), to which the host of an http(s) URL has
  /// led.
  [[nodiscard]] std::string refusal(const Url& url, std::string_view address) const;

 private:
  std::vector<std::string> globs_;
  std::vector<Url> parsed_globs_;  ///< Port 0 stands for any port.
};

/// Checks the scheme, options, fields and template of a URL without connecting, reading a file or running anything.
/// Unless `allowed` is null, the URL must also be allowed. Throws ConfigError that names the cause.
void check_confined(const TransportRegistry& registry, std::string_view url, const AllowedDestinations* allowed);

/// Checks, then opens; the transport connects to nothing that `allowed` does not allow. A refused address makes its
/// events `unavailable`, so no attempt is spent. `allowed` need not outlive the transport.
[[nodiscard]] std::unique_ptr<ITransport> open_confined(const TransportRegistry& registry, std::string_view url,
                                                        const AllowedDestinations& allowed, OpenContext context);

}  // namespace waybill
