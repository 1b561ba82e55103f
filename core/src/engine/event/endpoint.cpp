// Endpoints, and the quota that keeps one claim within the limits that flow control has set for them. An endpoint is
// one of a destination's addresses, as when its URL has a placeholder for the topic.
//
// A store calls EndpointQuota::allows() for each candidate event, and take() if it claims that event. allows()
// remembers which limits apply, and take() counts the event against them. A limit's address serves as the key of its
// count.

#include "waybill/endpoint.hpp"

#include <algorithm>

#include "base/utf8.hpp"

namespace waybill {
namespace {

std::string_view text_or_nothing(const std::optional<std::string>& text) {
  return text ? std::string_view{*text} : std::string_view{};
}

Endpoint endpoint_of(EndpointFields fields, std::string_view topic, std::string_view type, std::string_view key) {
  return {std::string{fields.topic ? topic : ""}, std::string{fields.event_type ? type : ""},
          std::string{fields.routing_key ? key : ""}};
}

}  // namespace

Endpoint Endpoint::of(EndpointFields fields, const EventContent& event) {
  return endpoint_of(fields, text_or_nothing(event.topic), event.event_type, text_or_nothing(event.routing_key));
}

std::string Endpoint::name(EndpointFields fields) const {
  std::string text;
  const auto add = [&](const char* field, const std::string& value) {
    text.append(text.empty() ? "" : " ").append(field).append(utf8::for_message(value));
  };
  if (fields.topic) add("topic=", topic);
  if (fields.event_type) add("event_type=", event_type);
  if (fields.routing_key) add("routing_key=", routing_key);
  return text;
}

EndpointQuota::EndpointQuota(const RouteFilter& routes) {
  if (std::any_of(routes.begin(), routes.end(), [](const RouteRule& rule) { return rule.endpoints || rule.retries; }))
    routes_ = &routes;
}

bool EndpointQuota::allows(std::string_view publish_channel, const std::optional<std::string>& topic,
                           std::string_view event_type, std::string_view routing_key) {
  last_allowed_limit_ = nullptr;
  last_allowed_retry_limits_ = {};
  if (routes_ == nullptr) return true;
  const std::size_t route = first_match(*routes_, publish_channel, topic);
  const RetryLimits* retries =
      is_claiming_retries_ && route < routes_->size() ? (*routes_)[route].retries.get() : nullptr;
  if (retries != nullptr &&
      !allows_retry(*retries, endpoint_of(retries->fields, text_or_nothing(topic), event_type, routing_key)))
    return false;
  const EndpointLimits* listed = route < routes_->size() ? (*routes_)[route].endpoints.get() : nullptr;
  if (listed == nullptr) return true;
  if (listed->takes_type && !listed->takes_type(event_type)) return false;
  const auto found = listed->most.find(endpoint_of(listed->fields, text_or_nothing(topic), event_type, routing_key));
  if (found == listed->most.end()) return true;
  const std::size_t& most = found->second;
  // A limit of 1 is a probe. The probes of all endpoints have a common limit too, to leave room for healthy endpoints.
  if ((most == 1 && probes_claimed_ >= listed->probes) || claimed_count_by_limit_[&most] >= most) return false;
  last_allowed_limit_ = &most;
  return true;
}

bool EndpointQuota::allows(const EventContent& event) {
  return allows(event.publish_channel, event.topic, event.event_type, text_or_nothing(event.routing_key));
}

bool EndpointQuota::allows_retry(const RetryLimits& limits, const Endpoint& endpoint) {
  const auto found = limits.most.find(endpoint);
  last_allowed_retry_limits_ = {&limits.all, found != limits.most.end() ? &found->second : nullptr};
  return std::all_of(
      last_allowed_retry_limits_.begin(), last_allowed_retry_limits_.end(),
      [this](const std::size_t* most) { return most == nullptr || claimed_count_by_limit_[most] < *most; });
}

std::size_t EndpointQuota::retries_left() {
  if (routes_ == nullptr) return SIZE_MAX;
  std::size_t left = 0;
  for (const RouteRule& rule : *routes_) {
    if (!rule.take) continue;
    if (!rule.retries || rule.retries->all == SIZE_MAX) return SIZE_MAX;
    left += rule.retries->all - claimed_count_by_limit_[&rule.retries->all];
  }
  return left;
}

void EndpointQuota::take() {
  for (const std::size_t* most : last_allowed_retry_limits_)
    if (most != nullptr) ++claimed_count_by_limit_[most];
  if (last_allowed_limit_ == nullptr) return;
  ++claimed_count_by_limit_[last_allowed_limit_];
  if (*last_allowed_limit_ == 1) ++probes_claimed_;
}

}  // namespace waybill
