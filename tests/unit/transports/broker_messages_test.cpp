// What a broker's URL may say, and which message an event becomes. Nothing here connects.

#include <array>
#include <fstream>

#include "support/store_calls.hpp"
#include "support/temp_dir.hpp"
#include "support/text.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/transports/message_mapping.hpp"
#include "waybill/transports/survey.hpp"

namespace waybill::test::messages {
namespace {

using brokers::Message;
using brokers::Role;
using Pair = std::pair<std::string, std::string>;

constexpr std::array<OptionSpec, 3> kAddressOptions{{{"key", OptionType::text, "{aggregate_id}", ""},
                                                     {"exchange", OptionType::text, "{topic}", ""},
                                                     {"routing_key", OptionType::text, "{routing_key}", ""}}};

std::unique_ptr<brokers::IConsumer> no_consumer(const brokers::Settings& /*settings*/) { return nullptr; }

constexpr brokers::Broker kWithTopics{.name = "Topics",
                                      .scheme = "topics",
                                      .port = 1,
                                      .tls_scheme = "topicss",
                                      .tls_port = 2,
                                      .binding = {"ce_", "ce_contenttype"},
                                      .key_option = "key",
                                      .producer = {"HOST/TOPIC", kAddressOptions},
                                      .consumer = {"HOST/TOPIC", {}, no_consumer}};
constexpr brokers::Broker kWithExchanges{.name = "Exchanges",
                                         .scheme = "exchanges",
                                         .port = 1,
                                         .topic_option = "exchange",
                                         .routing_key_option = "routing_key",
                                         .producer = {"HOST", kAddressOptions}};

Event paid() {
  Event event;
  static_cast<EventContent&>(event) = make_event("E1", "7");
  return event;
}

Message message_of(const Event& event, const std::string& rest) {
  return brokers::messages_of(kWithTopics, Url::parse("topics://broker.invalid/" + rest), {&event, 1}).at(0);
}

Numbers header_names(const Message& message) {
  Numbers names;
  for (const auto& header : message.headers) names.push_back(header.first);
  return names;
}

std::string refusal_of(const std::string& url, Role role = Role::producer) try {
  (void)brokers::settings_of(url.starts_with("topics") ? kWithTopics : kWithExchanges, role, Url::parse(url));
  return "accepted";
} catch (const ConfigError& error) {
  return error.what();
}

NewEvent read_as(const std::string& options, const Message& message) {
  return brokers::MessageMapping(kWithTopics, Url::parse("topics://host/orders?" + options)).event_of(message, "spare");
}

TEST_CASE("a broker's URL that can't work is refused with the reason") {
  const TempDir folder{"waybill-broker", quick_root()};
  const std::string pem = (folder.path() / "pem").string();
  const std::string text = (folder.path() / "text").string();
  std::ofstream(pem) << "-----BEGIN CERTIFICATE-----\n";
  std::ofstream(text) << "some words\n";
  for (const auto& [url, reason] : std::vector<Pair>{
           {"topics:///orders", "names no host"},
           {"topics://*:1/orders", "names no host"},
           {"topics://host:0/orders", "names no host"},
           {"topics://host", "names no topic"},
           {"topicss://host/orders?tls=no", "tls=no contradicts the scheme"},
           {"topicss://host/orders?ca_file=" + text, "is not a PEM file"},
           {"topicss://host/orders?client_cert_file=" + pem, "need each other"},
           {"topics://host/orders?ca_file=" + pem, "need TLS"},
           {"topicss://host/orders?ca_file=" + pem, "accepted"},
       }) {
    CAPTURE(url, refusal_of(url));
    CHECK(contains(refusal_of(url), reason));
  }
  CHECK(contains(refusal_of("topics://host/{topic}", Role::consumer), "names no topic but a placeholder"));
  CHECK(contains(refusal_of("exchanges://host", Role::consumer), "is only a destination"));
  CHECK_THROWS_WITH(message_of(paid(), "{tenant}"), Catch::Matchers::StartsWith("'{tenant}' in the address"));
}

TEST_CASE("each host of a broker has its own port, or else the scheme's") {
  const auto hosts_of = [](const char* url) {
    std::string text;
    for (const auto& host : brokers::settings_of(kWithTopics, Role::producer, Url::parse(url)).hosts)
      text += host.text() + ' ';
    return text;
  };
  CHECK(hosts_of("topics://a:7/orders") == "a:7 ");
  CHECK(hosts_of("topicss://a/orders") == "a:2 ");
  CHECK(hosts_of("kafka://a:7,b/orders") == "a:7 b:1 ");
}

TEST_CASE("calling options_of() repeatedly does not duplicate a broker's options") {
  const std::size_t count = brokers::options_of(kWithTopics, Role::producer).size();
  CHECK(brokers::options_of(kWithTopics, Role::producer).size() == count);
}

TEST_CASE("each built-in broker is found by its URL schemes, and stdout: is not treated as a broker") {
  for (const brokers::Broker* broker : brokers::builtin_brokers()) {
    CHECK(&brokers::broker_of(Url::parse(std::string{broker->scheme} + "://broker.invalid/a")) == broker);
    CHECK(brokers::find_broker(broker->tls_scheme) == (broker->tls_scheme.empty() ? nullptr : broker));
  }
  CHECK_THROWS_AS(brokers::broker_of(Url::parse("stdout:")), ConfigError);
  CHECK(durability_findings("stdout:").empty());
}

TEST_CASE("an event without a usable topic or routing key for the broker's URL is refused") {
  Event event = paid();
  event.topic = std::string("a\0b", 3);
  CHECK_THROWS_AS(message_of(event, "{topic}"), InvalidEvent);
  event.topic.reset();
  CHECK_THROWS_AS(message_of(event, "shop.{topic}"), InvalidEvent);
  TransportRegistry schemes{"transport"};
  brokers::register_broker(schemes, kWithExchanges);
  CHECK_THROWS_AS(schemes.check_address("exchanges://broker.invalid", event), InvalidEvent);
  event.routing_key = "paid";
  CHECK_NOTHROW(schemes.check_address("exchanges://broker.invalid", event));
}

TEST_CASE("the modes structured, minimal, debezium and debezium-json each produce their message format") {
  const Event event = paid();
  const Message structured = message_of(event, "orders?mode=structured");
  CHECK(contains(structured.body, R"("specversion":"1.0")"));
  CHECK(header_names(structured) == Numbers{"ce_contenttype"});
  for (const auto& [mode, form] : std::vector<Pair>{{"minimal", R"(E1~ 7 {"amount":199})"},
                                                    {"debezium", R"(E1 7 {"amount":199})"},
                                                    {"debezium-json", R"(E1 "7" "{\"amount\":199}")"}}) {
    const Message message = message_of(event, "orders?mode=" + mode);
    REQUIRE(header_names(message) == Numbers{"id"});
    CHECK(message.headers[0].second + ' ' + message.key + ' ' + message.body == form);
  }
}

TEST_CASE("in Debezium mode, a plain text payload is sent without quotes, and any other payload unchanged") {
  const auto body_for = [](const std::string& payload) {
    Event event = paid();
    event.event_payload = payload;
    return message_of(event, "orders?mode=debezium").body;
  };
  CHECK(body_for(R"("plain text")") == "plain text");
  for (const char* payload : {R"("17")", R"( "text")", R"("text" )", R"("one" "two")"})
    CHECK(body_for(payload) == payload);
}

TEST_CASE("in Debezium JSON mode, a key is sent as a number only if its column and its value are numeric") {
  Event event = paid();
  event.event_headers = R"({"waybill:keytype":"number"})";
  CHECK(message_of(event, "orders?mode=debezium-json").key == "7");
  event.aggregate_id = "7a";
  CHECK(message_of(event, "orders?mode=debezium-json").key == R"("7a")");
}

TEST_CASE("in Debezium mode, a header that can't be sent under its own name travels in waybillheaders") {
  const std::string left_out =
      GENERATE(as<std::string>{}, '"' + std::string(129, 'n') + R"(":1)", R"("two words":1)", R"("CC":"other")",
               R"("CE_contenttype":"a/b")", R"("id":"other")", R"("lines":"a\nb")", R"("waybillheaders":"mine")");
  Event event = paid();
  event.event_headers = R"({"tenant":"eu",)" + left_out + '}';
  CHECK(message_of(event, "orders?mode=debezium").headers ==
        std::vector<Pair>{{"id", "E1"}, {"tenant", "eu"}, {"waybillheaders", *event.event_headers}});
}

TEST_CASE("in Debezium mode, waybillheaders is added beyond 64 headers, but not for a null or Waybill's own remark") {
  const std::size_t count = GENERATE(62U, 63U);
  Event event = paid();
  event.event_headers = R"({"nothing":null,"waybill:keytype":"number")";
  for (std::size_t at = 0; at < count; ++at) *event.event_headers += ",\"h" + std::to_string(at) + "\":1";
  *event.event_headers += '}';
  CHECK(header_names(message_of(event, "orders?mode=debezium")).back() == (count == 62 ? "h61" : "waybillheaders"));
}

TEST_CASE("an extension whose name collides with the binding's content type is restored by the receiver") {
  Event event = paid();
  event.event_headers = R"({"contenttype":"mine"})";
  CHECK(brokers::binary_event(kWithTopics.binding, message_of(event, "orders")).value().event_headers ==
        event.event_headers);
}

TEST_CASE("a message is read as a binary-mode CloudEvent only if it has the headers and is not structured") {
  Message message = message_of(paid(), "orders");
  CHECK(content_difference(paid(), brokers::binary_event(kWithTopics.binding, message).value()).empty());
  message.content_type = "application/cloudevents+json";
  CHECK_FALSE(brokers::binary_event(kWithTopics.binding, message));
  CHECK_FALSE(brokers::binary_event(kWithTopics.binding, {.body = "{}"}));
}

TEST_CASE("with accept=debezium, a key or id that is not valid JSON is taken literally") {
  const NewEvent event = read_as("accept=debezium", {.key = R"("7)", .headers = {{"id", " N1 "}}, .body = "{}"});
  CHECK(event.aggregate_id == R"("7)");
  CHECK(event.event_no == " N1 ");
}

TEST_CASE("with accept=minimal, an id header is split at the tilde only if it has a number and an origin") {
  for (const char* id : {"T1", "~site"}) CHECK(read_as("accept=minimal", {.headers = {{"id", id}}}).event_no == id);
}

TEST_CASE("a message without a topic or routing key gives an event without them") {
  const NewEvent event = read_as("accept=any", {});
  CHECK_FALSE(event.topic);
  CHECK_FALSE(event.routing_key);
}

TEST_CASE("an event that Waybill sent without a topic does not get the broker's topic when consumed") {
  NewEvent event = make_event("E1");
  event.topic.reset();
  event.remark = "received";
  CHECK_FALSE(brokers::add_address(event, {.topic = "orders"}));
  CHECK_FALSE(event.topic);
}

TEST_CASE("a message mapping option with unbalanced braces is refused with that reason") {
  for (const std::string text : {"}key}", "{key{", "{key}{kind"})
    CHECK_THROWS_WITH(read_as("type=" + text, {}), Catch::Matchers::StartsWith("type: its braces are not in pairs"));
}

}  // namespace
}  // namespace waybill::test::messages
