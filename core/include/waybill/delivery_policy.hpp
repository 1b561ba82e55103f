#pragma once
// How events are delivered to one destination, be it a route or a subscription. See docs/concepts/retries.md.

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "waybill/gate.hpp"
#include "waybill/retry_policy.hpp"

namespace waybill {

/// The settings that routes and subscriptions have in common. One that is empty or not set has its default.
struct DeliveryPolicy {
  /// The names of the settings in configuration files and in the HTTP API.
  static constexpr std::array<std::string_view, 7> kKeys{"retry",   "rate",        "breaker", "deadline",
                                                         "on_dead", "pause_after", "every"};

  std::string retry{};    ///< When a failed event is tried again, as in `1m,5m,2h`. By default as the relay says.
  std::string rate{};     ///< How fast the destination takes events, as in `100/s`. By default there is no limit.
  std::string breaker{};  ///< How long to wait between the probes of a destination that is down.
  std::optional<Duration> deadline{};  ///< The time for one batch. By default it is two thirds of the lease.
  bool cancel_dead{false};             ///< An event that has used up its attempts is cancelled instead of kept as dead.
  std::optional<Duration> pause_after{};  ///< A destination that is down for so long is paused. By default it never is.
  /// When all that is due has been sent, the destination rests for so long. By default each event goes at once.
  std::optional<Duration> every{};

  /// Changes the setting with one of kKeys; an empty text restores its default. Throws ConfigError for a wrong text.
  void set(std::string_view key, std::string_view text);
  /// Returns the setting as set() takes it.
  [[nodiscard]] std::string get(std::string_view key) const;

  /// Returns a new gate with this breaker, this rate and this rest. Throws ConfigError.
  [[nodiscard]] std::shared_ptr<Gate> make_gate() const;
  /// Throws ConfigError.
  [[nodiscard]] BreakerOptions breaker_options() const;
  /// Throws ConfigError.
  [[nodiscard]] RetryPolicy retry_or(const RetryPolicy& by_default) const;

  bool operator==(const DeliveryPolicy&) const = default;
};

/// Returns nullopt for an empty text. Throws ConfigError unless it is a duration above 0 and of 100 years at most.
[[nodiscard]] std::optional<Duration> parse_policy_duration(std::string_view text);
/// Throws ConfigError that names the first wrong setting. `max_age` is that of the route or subscription.
void require_valid(const DeliveryPolicy& policy, std::optional<Duration> max_age = {});

}  // namespace waybill
