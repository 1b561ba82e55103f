// Sends a made-up event to a subscription's destination, for `waybill subscriptions test` and the HTTP API.

#include "features/subscriptions/sample.hpp"

#include <algorithm>
#include <mutex>
#include <nlohmann/json.hpp>

#include "core/internal/redaction.hpp"
#include "waybill/transports/connectors.hpp"
#include "waybill/transports/subscription_manager.hpp"

namespace waybill::cli {
namespace {

constexpr Duration kDefaultTestTimeout = std::chrono::seconds{15};
constexpr Duration kMaxTestTimeout = std::chrono::seconds{30};

/// Returns a text that the first glob matches.
std::string text_matching_first_glob(const std::vector<std::string>& globs, const char* otherwise) {
  if (globs.empty()) return otherwise;
  std::string text;
  for (const char c : globs.front()) text += c == '*' ? "test" : std::string(1, c == '?' ? 'x' : c);
  return text;
}

/// Makes an event with a topic and a channel that the subscription wants, since they may be part of its address. The
/// type is never a real one, so that no receiver takes the sample for a real order.
Event make_test_event(const Subscription& subscription, const std::string& payload, Timestamp now) {
  if (!nlohmann::json::accept(payload)) throw ConfigError("payload: is no JSON");
  Event event;
  event.event_no = "TEST-" + std::to_string(now.time_since_epoch().count());
  event.aggregate_type = "TEST";
  event.aggregate_id = event.event_no;
  event.event_type = "WAYBILL_TEST";
  event.publish_channel = text_matching_first_glob(subscription.wants.channels, "MQ");
  event.topic = text_matching_first_glob(subscription.wants.topics, "test");
  event.routing_key = "test";
  event.event_payload = payload;
  event.create_time = event.update_time = now;
  return event;
}

const char* test_outcome_name(Outcome::Kind kind) {
  switch (kind) {
    case Outcome::Kind::delivered:
      return "delivered";
    case Outcome::Kind::retry:
      return "failed";
    case Outcome::Kind::rejected:
      return "rejected";
    case Outcome::Kind::unavailable:
    case Outcome::Kind::not_attempted:
      break;
  }
  return "unavailable";
}

}  // namespace

TestDeliveryResult send_test_event(const Subscription& subscription, const std::string& payload,
                                   const TransportRegistry& transports, const AllowedDestinations& allowed) {
  require_not_from_config_file(subscription);
  const Timestamp now = SystemClock{}.now();
  const Event event = make_test_event(subscription, payload, now);
  TestDeliveryResult result{event.event_no};
  std::mutex transcript_mutex;
  OpenContext context;
  context.debug = [&](std::string_view line) {
    const std::lock_guard lock(transcript_mutex);
    result.http_transcript.emplace_back(line);
  };
  const Duration budget = std::min(subscription.deadline.value_or(kDefaultTestTimeout), kMaxTestTimeout);
  const auto begun = std::chrono::steady_clock::now();
  try {
    result.outcome =
        open_subscription(transports, subscription, now, allowed, context)->deliver({&event, 1}, budget).at(0);
  } catch (const TransportError& error) {
    result.outcome = Outcome::unavailable(without_secrets(error.what()));
  }
  result.elapsed = std::chrono::ceil<std::chrono::milliseconds>(std::chrono::steady_clock::now() - begun);
  return result;
}

std::string test_delivery_summary(const TestDeliveryResult& result) {
  const std::string verdict = test_outcome_name(result.outcome.kind) + (" after " + format_duration(result.elapsed));
  switch (result.outcome.kind) {
    case Outcome::Kind::delivered:
      return verdict;
    case Outcome::Kind::retry:
      return verdict + ", a relay would try again: " + result.outcome.reason;
    case Outcome::Kind::rejected:
      return verdict + ", the delivery would be dead: " + result.outcome.reason;
    case Outcome::Kind::unavailable:
    case Outcome::Kind::not_attempted:
      break;
  }
  return verdict + ", events would wait: " + result.outcome.reason;
}

nlohmann::ordered_json test_delivery_json(const TestDeliveryResult& result) {
  return {{"event_no", result.event_no},
          {"outcome", test_outcome_name(result.outcome.kind)},
          {"reason", result.outcome.kind == Outcome::Kind::delivered ? "" : result.outcome.reason},
          {"took_ms", std::chrono::duration_cast<std::chrono::milliseconds>(result.elapsed).count()},
          {"exchange", result.http_transcript}};
}

}  // namespace waybill::cli
