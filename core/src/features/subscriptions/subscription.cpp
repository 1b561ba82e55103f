// Validates a subscription's definition, and matches events against its filter.

#include "waybill/subscription.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <tuple>

#include "base/ascii.hpp"
#include "base/secret.hpp"
#include "base/utf8.hpp"
#include "core/internal/text.hpp"
#include "core/internal/unreadable_type.hpp"
#include "filter_index.hpp"
#include "waybill/delivery_policy.hpp"
#include "waybill/limits.hpp"

namespace waybill {
namespace {

constexpr std::size_t kLongestSubscriptionName = 64;
constexpr std::size_t kMaxFilterConditions = 1000;
constexpr std::size_t kMaxFilterConditionBytes = 1000;
constexpr std::size_t kMaxDestinationUrlBytes = 64U << 10;

bool matches_globs_or_unfiltered(const std::vector<std::string>& globs, std::string_view text) noexcept {
  return globs.empty() ||
         std::any_of(globs.begin(), globs.end(), [&](const std::string& glob) { return glob_match(glob, text); });
}

void require_field(bool condition, std::string_view field, const std::string& what) {
  if (!condition) throw ConfigError(std::string(field) + ": " + what);
}

void require_text(std::string_view field, std::string_view text, std::size_t longest) {
  require_field(text.size() <= longest, field, "longer than " + std::to_string(longest) + " bytes");
  require_field(utf8_length(text).has_value(), field, "not UTF-8");
}

/// A relay that does not know this prefix pauses the subscription. It would take `==` for a value that begins with `=`.
constexpr std::string_view kExactPrefix = "exact:";

/// DeliveryPolicy and Subscription have these members under the same names.
template <class Owner>
auto policy_members(Owner& owner) {
  return std::tie(owner.retry, owner.rate, owner.breaker, owner.deadline, owner.cancel_dead, owner.pause_after,
                  owner.every);
}

}  // namespace

MemberMatch MemberMatch::parse(std::string_view text) {
  const std::size_t equals = text.find('=');
  const bool is_exact = text.starts_with(kExactPrefix);
  const std::vector<std::string_view> path =
      detail::split_at('.', text.substr(0, equals).substr(is_exact ? kExactPrefix.size() : 0));
  const std::string_view root = path.front();
  MemberMatch match{root == "headers", {path.begin() + 1, path.end()}};
  if (equals == std::string_view::npos || (root != "payload" && root != "headers") || match.path.empty() ||
      std::find(match.path.begin(), match.path.end(), "") != match.path.end())
    throw ConfigError("'" + utf8::for_message(text) +
                      "' is not a condition; write it like payload.customer.tier=gold or headers.tenant=eu-*");
  match.glob = text.substr(equals + 1);
  match.is_exact = is_exact;
  return match;
}

std::string MemberMatch::to_string() const {
  std::string text = std::string{is_exact ? kExactPrefix : ""} + (in_headers ? "headers" : "payload");
  for (const std::string& key : path) text.append(".").append(key);
  return text + "=" + glob;
}

bool MemberMatch::matches(const EventContent& event) const { return subscribed::EventJsonFields(event).meets(*this); }

bool SubscriptionFilter::wants_kind(const EventContent& event) const noexcept {
  if (event.event_type == kUnreadableType && std::count(event_types.begin(), event_types.end(), kUnreadableType) == 0)
    return false;
  return matches_globs_or_unfiltered(topics, event.topic ? std::string_view{*event.topic} : std::string_view{}) &&
         matches_globs_or_unfiltered(event_types, event.event_type) &&
         matches_globs_or_unfiltered(channels, event.publish_channel) &&
         matches_globs_or_unfiltered(aggregate_types, event.aggregate_type);
}

bool SubscriptionFilter::wants(const EventContent& event) const {
  return wants_kind(event) && subscribed::EventJsonFields(event).meets_all(members);
}

bool Subscription::is_webhook() const noexcept {
  return is_web_scheme(in_lower_case(std::string_view(to).substr(0, to.find(':'))));
}

std::vector<std::string> Subscription::secrets(Timestamp now) const {
  std::vector<std::string> signing;
  if (!secret.empty()) signing.push_back(secret);
  if (!old_secret.empty() && now < old_secret_until) signing.push_back(old_secret);
  return signing;
}

void require_valid(const Subscription& subscription) {
  const std::string& name = subscription.name;
  require_field(!name.empty() && name.size() <= kLongestSubscriptionName &&
                    std::all_of(name.begin(), name.end(), is_name_character) && name.find_first_of("._-") != 0,
                "name",
                "'" + utf8::for_message(name) +
                    "' is not 1 to 64 letters, digits, '.', '_' and '-' that start with a letter or digit");
  require_field(!subscription.to.empty(), "to", "a destination is needed; give its URL");
  require_text("to", subscription.to, kMaxDestinationUrlBytes);
  const SubscriptionFilter& wants = subscription.wants;
  std::vector<std::string> members;
  members.reserve(wants.members.size());
  for (const MemberMatch& member : wants.members) members.push_back(member.to_string());
  using Globs = std::pair<const char*, const std::vector<std::string>*>;
  for (const auto& [field, globs] : std::array<Globs, 5>{{{"channel", &wants.channels},
                                                          {"topic", &wants.topics},
                                                          {"type", &wants.event_types},
                                                          {"aggregate_type", &wants.aggregate_types},
                                                          {"where", &members}}}) {
    require_field(globs->size() <= kMaxFilterConditions, field, "more than " + std::to_string(kMaxFilterConditions));
    for (const std::string& glob : *globs) require_text(field, glob, kMaxFilterConditionBytes);
  }
  try {
    for (const std::string& member : members) (void)MemberMatch::parse(member);
  } catch (const ConfigError& error) {
    throw ConfigError(std::string("where: ") + error.what());
  }
  require_valid(policy_of(subscription), subscription.max_age);
  require_field(subscription.attempts.value_or(1) > 0, "attempts", "must be at least 1");
}

std::string_view to_string(Delivery::State state) noexcept {
  constexpr std::array<std::string_view, 7> kNames{"waiting",   "behind",    "retrying", "dead",
                                                   "delivered", "cancelled", "expired"};
  return kNames[static_cast<std::size_t>(state)];
}

DeliveryPolicy policy_of(const Subscription& subscription) {
  DeliveryPolicy policy;
  policy_members(policy) = policy_members(subscription);
  return policy;
}

void set_policy(Subscription& subscription, const DeliveryPolicy& policy) {
  policy_members(subscription) = policy_members(policy);
}

std::optional<int> DeliveryAttempt::http_status() const noexcept {
  constexpr std::string_view kStart = "HTTP ";
  if (!answer.starts_with(kStart)) return std::nullopt;
  int status = 0;
  const char* const digits = answer.data() + kStart.size();
  const char* const end = std::from_chars(digits, answer.data() + answer.size(), status).ptr;
  return end - digits == 3 && status >= 100 ? std::optional(status) : std::nullopt;
}

std::string_view to_string(DeliveryAttempt::Result result) noexcept {
  constexpr std::array<std::string_view, 5> kNames{"delivered", "failed", "rejected", "unavailable", "lease_expired"};
  return kNames[static_cast<std::size_t>(result)];
}

}  // namespace waybill
