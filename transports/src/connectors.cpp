// Builds the Connectors through which a RelayService opens routes and subscriptions, and adds the URL options that a
// store's rules imply.
//
// Connectors is a struct of functions, which keeps the core library from depending on the transports. Rules are the
// settings that are kept in the store, and a preset is a named set of them.

#include "waybill/transports/connectors.hpp"

#include <algorithm>

#include "broker/durability.hpp"
#include "components.hpp"
#include "waybill/transports/exec.hpp"

namespace waybill {
namespace {

// Makes 4xx answers retryable unless the URL says otherwise, since a receiver that refuses today may be fixed tomorrow.
std::string with_4xx_retried(const std::string& text) {
  Url url = Url::parse(text);
  if (url.option("retry_on") != nullptr || url.option("reject_on") != nullptr) return text;
  url.query.emplace_back("retry_on", "4xx");
  return url.to_string();
}

std::string subscription_url(const Subscription& subscription) {
  return subscription.is_webhook() ? with_4xx_retried(subscription.to) : subscription.to;
}

// Lets the Kafka producer have several events of an aggregate in flight, unless the URL says otherwise. linger.ms makes
// record batches large. It adds no wait, because the producer flushes what it has handed over.
std::string with_kafka_pipelining(const std::string& text) {
  Url url = Url::parse(text);
  if (url.option("pipeline") == nullptr) url.query.emplace_back("pipeline", "yes");
  if (url.option("librdkafka") == nullptr && url.option("librdkafka_file") == nullptr)
    url.query.emplace_back("librdkafka", "linger.ms=100");
  return url.to_string();
}

std::string url_by_rules(const std::string& url, const StoreRules& rules) {
  const bool is_web = url.starts_with("http:") || url.starts_with("https:");
  if (is_web && rules.value("retry_on") == "4xx") return with_4xx_retried(url);
  // With any preset, Redis's replicas must confirm an event too. This depends on the preset and not on a rule of its
  // own, so that it also protects stores whose saved rules don't mention it.
  if (url.starts_with("redis") && !rules.value("preset").empty()) return brokers::with_redis_replicas_all(url);
  return url.starts_with("kafka:") && rules.value("pipeline") == "yes" ? with_kafka_pipelining(url) : url;
}

}  // namespace

Connectors builtin_connectors(const AllowedDestinations& allowed, std::shared_ptr<const HandlerMap> handlers) {
  TransportRegistry transports{"transport"};
  register_builtin_transports(transports, handlers);
  Connectors connectors = connectors_of(std::move(transports), allowed);
  connectors.event_types_of = [all = std::move(handlers)](const std::string& url) {
    return all && url.starts_with("handler:") ? all->event_types() : std::set<std::string>{};
  };
  return connectors;
}

Connectors connectors_of(TransportRegistry transports, [[maybe_unused]] const AllowedDestinations& allowed) {
  const auto shared = std::make_shared<const TransportRegistry>(std::move(transports));
  Connectors connectors;
  connectors.open_route = [shared](const std::string& url, const OpenContext& context) {
    return shared->open(url, context);
  };
  connectors.check_url = [shared](const std::string& url) {
    transports::refuse_pasted_address(url, *shared);
    shared->check(url);
  };
  connectors.check_address = [shared](const std::string& url, const Event& event) {
    shared->check_address(url, event);
  };
  connectors.timeout_of = timeout_of;
  connectors.url_by_rules = url_by_rules;
#ifdef WAYBILL_WITH_SUBSCRIPTIONS
  connectors.open_subscription = [shared, allowed](const Subscription& one, Timestamp now, const OpenContext& context) {
    return open_subscription(*shared, one, now, allowed, context);
  };
  connectors.expects_subscriptions = !allowed.empty();
#endif
  return connectors;
}

std::unique_ptr<ITransport> open_subscription(const TransportRegistry& transports, const Subscription& subscription,
                                              Timestamp now, const AllowedDestinations& allowed, OpenContext context) {
  context.sign_secrets = subscription.secrets(now);
  // Given the store, a ZeroMQ publisher would replay the events that routes have delivered, which are not this
  // subscription's. Other transports use the store only to read its origin.
  if (subscription.to.starts_with("zmq+")) context.open_store = nullptr;
  const std::string url = subscription_url(subscription);
  return subscription.configured ? transports.open(url, context)
                                 : open_confined(transports, url, allowed, std::move(context));
}

Duration timeout_of(std::string_view url) {
  const Duration given = given_timeout(url);
  return given == Duration{0} && url.starts_with("exec:") ? ExecOptions{}.time_limit : given;
}

Duration given_timeout(std::string_view url) {
  Duration longest{0};
  try {
    for (const auto& [option, value] : Url::parse(url).query)
      if (option == "timeout" || option == "connect_timeout")
        longest = std::max(longest, parse_duration(value).value_or(longest));
  } catch (const ConfigError&) {
    return longest;  // Whoever opens the destination says what is wrong with its URL.
  }
  return longest;
}

}  // namespace waybill
