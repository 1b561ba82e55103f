// Parses, prints and validates a DeliveryPolicy: the settings for retries, rate limit, circuit breaker and the like
// that routes and subscriptions have in common.

#include "waybill/delivery_policy.hpp"

#include <tuple>

#include "base/ascii.hpp"
#include "base/utf8.hpp"

namespace waybill {
namespace {

/// Sums of such a duration and a point in time can't overflow.
constexpr Duration kMaxPolicyDuration = std::chrono::days{36500};

template <class Setting>
std::string validated_setting_text(std::string_view text) {
  if (!text.empty()) (void)Setting::parse(text);
  return std::string{text};
}

bool parse_on_dead_is_cancel(std::string_view text) {
  const std::string word = in_lower_case(text);
  if (!word.empty() && word != "keep" && word != "cancel")
    throw ConfigError("must be keep or cancel, not '" + std::string{text} + "'");
  return word == "cancel";
}

template <class Policy>
auto* duration_named(Policy& policy, std::string_view key) {
  return key == "deadline"      ? &policy.deadline
         : key == "pause_after" ? &policy.pause_after
         : key == "every"       ? &policy.every
                                : nullptr;
}

}  // namespace

BreakerOptions BreakerOptions::parse(std::string_view text) {
  const std::size_t comma = text.find(',');
  const Duration first = parse_duration(text.substr(0, comma)).value_or(Duration{0});
  const Duration longest =
      comma == std::string_view::npos ? first : parse_duration(text.substr(comma + 1)).value_or(Duration{0});
  if (first <= Duration{0} || longest < first)
    throw ConfigError("'" + utf8::for_message(text) +
                      "' is no pause of a breaker; write the first and the longest one, such as 1s,30s");
  return {first, longest};
}

std::optional<Duration> parse_policy_duration(std::string_view text) {
  const std::optional<Duration> duration = parse_duration(text);
  if (!text.empty() && (!duration || *duration <= Duration{0} || *duration > kMaxPolicyDuration))
    throw ConfigError("'" + std::string{text} + "' is not a duration above 0, such as 10s, 12h or 30d");
  return duration;
}

void DeliveryPolicy::set(std::string_view key, std::string_view text) {
  if (key == "retry")
    retry = validated_setting_text<RetryPolicy>(text);
  else if (key == "rate")
    rate = validated_setting_text<RateLimit>(text);
  else if (key == "breaker")
    breaker = validated_setting_text<BreakerOptions>(text);
  else if (key == "on_dead")
    cancel_dead = parse_on_dead_is_cancel(text);
  else if (auto* const duration = duration_named(*this, key))
    *duration = parse_policy_duration(text);
  else
    throw ConfigError("a delivery policy has no setting '" + std::string{key} + "'");
}

std::string DeliveryPolicy::get(std::string_view key) const {
  if (key == "retry") return retry;
  if (key == "rate") return rate;
  if (key == "breaker") return breaker;
  if (key == "on_dead") return cancel_dead ? "cancel" : "keep";
  const std::optional<Duration>* const duration = duration_named(*this, key);
  return duration != nullptr && *duration ? format_duration(**duration) : "";
}

std::shared_ptr<Gate> DeliveryPolicy::make_gate() const {
  auto gate = std::make_shared<Gate>(breaker_options(), rate.empty() ? RateLimit{} : RateLimit::parse(rate));
  gate->set_rest_length(every.value_or(Duration{0}));
  return gate;
}

BreakerOptions DeliveryPolicy::breaker_options() const {
  return breaker.empty() ? BreakerOptions{} : BreakerOptions::parse(breaker);
}

RetryPolicy DeliveryPolicy::retry_or(const RetryPolicy& by_default) const {
  return retry.empty() ? by_default : RetryPolicy::parse(retry);
}

void require_valid(const DeliveryPolicy& policy, std::optional<Duration> max_age) {
  DeliveryPolicy copy;
  for (const std::string_view key : DeliveryPolicy::kKeys) {
    try {
      copy.set(key, policy.get(key));
    } catch (const ConfigError& error) {
      throw ConfigError(std::string{key} + ": " + error.what());
    }
  }
  if (max_age && *max_age <= Duration{0}) throw ConfigError("max_age: must be longer than 0");
  if (max_age && max_age <= policy.every)
    throw ConfigError("max_age: must be longer than `every`, or events would expire while they wait for their round");
}

}  // namespace waybill
