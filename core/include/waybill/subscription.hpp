#pragma once
// A subscription says which events it wants, where they go and how they are retried. See
// docs/concepts/subscriptions.md.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/delivery_policy.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/outage.hpp"

namespace waybill {

/// Matches a JSON member against a glob, as in `payload.customer.tier=gold` or `headers.tenant=eu-*`. A string is
/// matched by its characters and any other value by its JSON text. In an array, one matching element is enough.
/// With `exact:` in front, as in `exact:headers.tenant=a*`, no character is a wildcard.
struct MemberMatch {
  bool in_headers{false};
  std::vector<std::string> path{};
  std::string glob{};
  bool is_exact{false};

  /// Parses the form above. Throws ConfigError for any other text.
  [[nodiscard]] static MemberMatch parse(std::string_view text);
  [[nodiscard]] std::string to_string() const;
  [[nodiscard]] bool matches(const EventContent& event) const;
  bool operator==(const MemberMatch&) const = default;
};

/// Selects events. One glob of each list that is not empty must match, and all `members`. By default all events match.
struct SubscriptionFilter {
  std::vector<std::string> channels{};
  std::vector<std::string> topics{};  ///< An event without a topic is matched as "".
  std::vector<std::string> event_types{};
  std::vector<std::string> aggregate_types{};
  std::vector<MemberMatch> members{};

  /// Works like wants() but ignores `members`, so it needs neither payload nor headers.
  [[nodiscard]] bool wants_kind(const EventContent& event) const noexcept;
  [[nodiscard]] bool wants(const EventContent& event) const;
  bool operator==(const SubscriptionFilter&) const = default;
};

/// Defines a subscription. Settings left unset are the relay's own, except that a webhook is retried for days.
struct Subscription {
  using Pause = PauseReason;

  std::string name{};  ///< A name has 1 to 64 letters, digits, `.`, `_` and `-`, and starts with a letter or a digit.
  SubscriptionFilter wants{};
  std::string to{};       ///< The destination is the URL of a transport.
  std::string retry{};    ///< RetryPolicy::parse() gives its syntax.
  std::string breaker{};  ///< BreakerOptions::parse() gives its syntax.
  std::string rate{};     ///< RateLimit::parse() gives its syntax.
  std::optional<Duration> deadline{};
  /// How many attempts may fail. The default is max_retry_count, or 12 for a webhook.
  std::optional<std::int32_t> attempts{};
  std::optional<Ordering> order{};
  std::optional<DeadHead> dead_head{};
  bool cancel_dead{false};
  std::optional<Duration> max_age{};  ///< A delivery expires after waiting so long. If unset, none does.
  std::string secret{};               ///< Webhooks are signed with it.
  std::string old_secret{};           ///< The old secret signs too, until `old_secret_until`.
  Timestamp old_secret_until{};
  /// If true, only relays that have it in their configuration serve it, and the stored `to` is without its secrets.
  bool configured{false};
  std::optional<Pause> paused{};  ///< The pause is set while an operator has paused the subscription.
  /// A destination that has been down for so long is paused until it is back (outage.hpp). If unset, it never is.
  std::optional<Duration> pause_after{};
  std::optional<Duration> every{};  ///< When all that is due has been sent, the subscription rests for so long.

  [[nodiscard]] bool is_webhook() const noexcept;
  /// Returns the secrets that sign at the time `now`, the current one first.
  [[nodiscard]] std::vector<std::string> secrets(Timestamp now) const;
  bool operator==(const Subscription&) const = default;
};

/// Throws a ConfigError that names the field if a setting is invalid. It does not parse the URL in `to`.
void require_valid(const Subscription& subscription);

[[nodiscard]] DeliveryPolicy policy_of(const Subscription& subscription);
void set_policy(Subscription& subscription, const DeliveryPolicy& policy);

/// Says which existing events a new subscription gets. By default it gets only those that would otherwise reach nobody:
/// they still wait when a service with the route `subscriptions:` starts, and no other subscription has taken them.
struct SubscriptionStart {
  enum class From { now, oldest, time };
  From from{From::now};
  Timestamp time{};  ///< With From::time, it gets the existing events that were created then or later.
};

/// Describes what became of one event for one subscription.
struct Delivery {
  enum class State {
    waiting,   ///< The delivery waits for its turn, or for `next_try`.
    behind,    ///< An earlier event of its aggregate has to go first.
    retrying,  ///< The delivery has failed, and is tried again at `next_try`.
    dead,      ///< The delivery stays so until it is retried or cancelled by hand, or expires.
    delivered,
    cancelled,  ///< The delivery was cancelled by hand, by `cancel_dead`, or together with its event.
    expired,    ///< The delivery waited longer than `max_age`.
  };
  std::string subscription{};
  State state{State::waiting};
  std::int32_t attempts{0};  ///< The number of failed attempts is known only until the delivery is finished.
  std::optional<Timestamp> next_try{};
  std::optional<Timestamp> last_try{};
  std::string reason{};                ///< The reason says why the last attempt failed, or why it was cancelled.
  bool paused{false};                  ///< An operator has paused its subscription.
  std::int32_t attempts_of_policy{0};  ///< For a delivery that has failed: RetryPolicy::attempts() of its relay.

  bool operator==(const Delivery&) const = default;
};
[[nodiscard]] std::string_view to_string(Delivery::State state) noexcept;

/// Describes one attempt to deliver an event to a subscription, as the history keeps it.
struct DeliveryAttempt {
  /// The numbers are stored, so they must never change.
  enum class Result : std::uint8_t {
    delivered = 0,
    failed = 1,
    rejected = 2,
    unavailable = 3,    ///< The destination was down, which spends none of the delivery's attempts.
    lease_expired = 4,  ///< Its relay died or stood still, so nobody knows whether the event arrived.
  };
  std::string subscription{};
  Timestamp time{};  ///< Its batch ended at this time.
  Duration took{0};  ///< Its whole batch took so long.
  Result result{Result::delivered};
  std::string answer{};  ///< The answer holds the first 200 bytes of Outcome::reason, such as `HTTP 200: thanks`.

  /// Returns the HTTP status with which `answer` begins, or nullopt if it begins with none.
  [[nodiscard]] std::optional<int> http_status() const noexcept;
  bool operator==(const DeliveryAttempt&) const = default;
};
[[nodiscard]] std::string_view to_string(DeliveryAttempt::Result result) noexcept;

/// Holds a subscription together with its statistics.
struct SubscriptionStats {
  Subscription subscription{};
  Timestamp created{};
  // These describe the present backlog.
  std::uint64_t waiting{0};  ///< The number counts the states `waiting` and `behind`, without `scheduled`.
  std::uint64_t retrying{0};
  std::uint64_t dead{0};
  std::optional<Timestamp> oldest{};  ///< The oldest delivery that waits or is retried was queued then.
  std::uint64_t scheduled{0};         ///< These wait for their events' due times, and are no part of the backlog.
  // These are totals since the subscription was created.
  std::uint64_t delivered{0};
  std::uint64_t cancelled{0};
  std::uint64_t expired{0};
  std::uint64_t lost{0};  ///< The events of these deliveries were deleted first, or dropped by a full buffer.
  // These were recorded by the relay that served it last.
  std::optional<Timestamp> last_delivery{};
  std::optional<Timestamp> down_since{};
  std::string last_error{};
  std::optional<Timestamp> last_error_time{};
  std::string served_by{};         ///< The name of the relay that is delivering now, if any.
  std::optional<Outage> outage{};  ///< The outage is set while `pause_after` keeps the subscription paused.
  // These are as in DestinationState.
  std::optional<Timestamp> failing_since{};
  std::optional<unsigned> success_percent{};
  std::string failing_endpoint{};
  std::size_t endpoints_paused{0};
  std::vector<PausedEndpoint> endpoints{};  ///< Only the one that has been paused longest is listed.
  std::vector<EndpointLimit> limits{};      ///< Only the first is listed.
  /// Deliveries have waited for a minute in which none has arrived: they keep failing, or nobody tries them.
  bool is_stalled{false};
};

}  // namespace waybill
