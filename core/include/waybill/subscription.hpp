#pragma once
// A subscription as a value: which events it wants, where they go, and how they are tried. See docs/subscriptions.md.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/outage.hpp"

namespace waybill {

/// `payload.customer.tier=gold`, `headers.tenant=eu-*`: a member and a glob. A string is matched by its characters, any
/// other value by its JSON text; of a list one element has to match.
struct MemberMatch {
  bool in_headers{false};
  std::vector<std::string> path{};
  std::string glob{};

  /// Throws ConfigError.
  [[nodiscard]] static MemberMatch parse(std::string_view text);
  [[nodiscard]] std::string to_string() const;
  [[nodiscard]] bool matches(const EventContent& event) const;
  bool operator==(const MemberMatch&) const = default;
};

/// Of each list of globs one has to match, unless it is empty; and all members.
struct Interest {
  std::vector<std::string> channels{};
  std::vector<std::string> topics{};  ///< an event without a topic has the topic ""
  std::vector<std::string> event_types{};
  std::vector<std::string> aggregate_types{};
  std::vector<MemberMatch> members{};

  /// By all but `members`.
  [[nodiscard]] bool wants_kind(const EventContent& event) const noexcept;
  [[nodiscard]] bool wants(const EventContent& event) const;
  bool operator==(const Interest&) const = default;
};
using SubscriptionFilter = Interest;  ///< This is the name to use in new code.

/// What is not given is the relay's own; for a webhook, retries go on for days.
struct Subscription {
  struct Pause {
    Timestamp since{};
    std::string by{};
    std::string reason{};
    bool operator==(const Pause&) const = default;
  };

  std::string name{};  ///< 1 to 64 letters, digits, `.`, `_` and `-`; the first is a letter or a digit
  Interest wants{};
  std::string to{};       ///< a transport's URL
  std::string retry{};    ///< as RetryPolicy::parse() takes it
  std::string breaker{};  ///< BreakerOptions::parse()
  std::string rate{};     ///< RateLimit::parse()
  std::optional<Duration> deadline{};
  std::optional<std::int32_t> attempts{};  ///< so many may fail; by default the event's max_retry_count
  std::optional<Ordering> order{};
  std::optional<DeadHead> dead_head{};
  bool cancel_dead{false};
  std::optional<Duration> max_age{};  ///< what has waited so long expires; not set: it waits for ever
  std::string secret{};               ///< signs webhooks
  std::string old_secret{};           ///< signs beside it, up to `old_secret_until`
  Timestamp old_secret_until{};
  /// It stands in the configuration of relays, and only they serve it: `to` is for people, and has no secrets.
  bool configured{false};
  std::optional<Pause> paused{};  ///< By an operator.
  /// A destination that has been down for so long is paused until it is back (outage.hpp). Not set: it never is.
  std::optional<Duration> pause_after{};

  [[nodiscard]] bool is_webhook() const noexcept;
  /// Those that sign at that time.
  [[nodiscard]] std::vector<std::string> secrets(Timestamp now) const;
  bool operator==(const Subscription&) const = default;
};

/// Throws ConfigError that names the field. Does not look into `to`.
void require_valid(const Subscription& subscription);

/// Where a new subscription begins.
struct SubscriptionStart {
  enum class From { now, oldest, time };
  From from{From::now};
  Timestamp time{};  ///< With From::time, it gets the existing events that were created then or later.
};

/// What became of one event for one subscription.
struct Delivery {
  enum class State {
    waiting,   ///< for its turn, or for `next_try`
    behind,    ///< an earlier event of its aggregate has to go first
    retrying,  ///< has failed; again at `next_try`
    dead,      ///< until it is retried or cancelled by hand, or expires
    delivered,
    cancelled,  ///< by hand, by `cancel_dead`, or with its event
    expired,    ///< by `max_age`
  };
  std::string subscription{};
  State state{State::waiting};
  std::int32_t attempts{0};  ///< that failed; known until it is finished
  std::optional<Timestamp> next_try{};
  std::optional<Timestamp> last_try{};
  std::string reason{};  ///< of the last failure, or why it was cancelled
  bool paused{false};    ///< its subscription is

  bool operator==(const Delivery&) const = default;
};
[[nodiscard]] std::string_view to_string(Delivery::State state) noexcept;

/// One attempt to deliver an event to a subscription, as its history keeps it.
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
  Timestamp time{};  ///< When its batch ended.
  Duration took{0};  ///< How long its batch took.
  Result result{Result::delivered};
  std::string answer{};  ///< The first 200 bytes of Outcome::reason, such as `HTTP 200: thanks`.

  /// The status with which `answer` begins, if it came over HTTP.
  [[nodiscard]] std::optional<int> http_status() const noexcept;
  bool operator==(const DeliveryAttempt&) const = default;
};
[[nodiscard]] std::string_view to_string(DeliveryAttempt::Result result) noexcept;

/// A subscription with its figures.
struct SubscriptionStats {
  Subscription subscription{};
  Timestamp created{};
  // Now:
  std::uint64_t waiting{0};  ///< Delivery::State::waiting and behind
  std::uint64_t retrying{0};
  std::uint64_t dead{0};
  std::optional<Timestamp> oldest{};  ///< since when the first of those that wait or are retried does
  // Since it was made:
  std::uint64_t delivered{0};
  std::uint64_t cancelled{0};
  std::uint64_t expired{0};
  std::uint64_t lost{0};  ///< their events were deleted first, or dropped by a full buffer
  // As the relay that served it last has left it:
  std::optional<Timestamp> last_delivery{};
  std::optional<Timestamp> down_since{};
  std::string last_error{};
  std::optional<Timestamp> last_error_time{};
  std::string served_by{};         ///< the relay that is delivering just now
  std::optional<Outage> outage{};  ///< Set while it is paused because of its `pause_after`.
};

}  // namespace waybill
