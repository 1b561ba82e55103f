#pragma once
// Destinations that less trusted people name: what they may be, and transports that keep to it
// (docs/subscriptions.md).

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/transports/builtin.hpp"

namespace waybill {

/// Where the operator lets confined transports go. Immutable, thread-safe.
class AllowedDestinations {
 public:
  /// Nothing is allowed.
  AllowedDestinations() = default;
  /// Each is `*` (public http and https), `SCHEME://HOST[:PORT][/PATH]` or a whole address such as `exec:PROGRAM`.
  /// Throws ConfigError for a senseless glob.
  explicit AllowedDestinations(std::vector<std::string> globs);

  /// As they were given.
  [[nodiscard]] const std::vector<std::string>& globs() const noexcept { return globs_; }
  [[nodiscard]] bool empty() const noexcept { return globs_.empty(); }

  /// Why the URL is not allowed, with the glob that would allow it; empty: it is. Its options are not looked at.
  [[nodiscard]] std::string refusal(const Url& url) const;
  /// The same for a connection to `address` (IPv4 or IPv6, in digits), to which the host of an http(s) URL has led.
  [[nodiscard]] std::string refusal(const Url& url, std::string_view address) const;

 private:
  std::vector<std::string> globs_;
  std::vector<Url> patterns_;  ///< port 0: any
};

/// All that can be told without connecting, reading a file or running anything: scheme, options, fields, template.
/// With `allowed` also whether it is allowed. Throws ConfigError that names the cause (and the glob that would allow
/// it).
void check_confined(const TransportRegistry& registry, std::string_view url, const AllowedDestinations* allowed);

/// Checks, then opens; the transport connects to nothing that `allowed` does not allow. A refused address makes its
/// events `unavailable`, so no attempt is spent. `allowed` need not outlive the transport.
[[nodiscard]] std::unique_ptr<ITransport> open_confined(const TransportRegistry& registry, std::string_view url,
                                                        const AllowedDestinations& allowed, OpenContext context);

}  // namespace waybill
