#include "waybill/transports/message_mapping.hpp"

#include "support/property.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"
#include "waybill/limits.hpp"

namespace waybill::test {
namespace {

using brokers::Message;

NewEvent mapped(const std::string& options, const Message& message) {
  static const brokers::Broker broker{.name = "Test", .scheme = "test", .binding = {"ce_", "content-type"}};
  return brokers::MessageMapping(broker, Url::parse("test://host/orders?" + options)).event_of(message, "spare");
}

std::string names_of(const NewEvent& event) {
  return event.event_no + " " + event.event_type + " " + event.aggregate_type + "/" + event.aggregate_id;
}

TEST_CASE("a message's offset, topic and key give its event's number, type and aggregate") {
  CHECK(names_of(mapped("accept=any", {.topic = "orders", .key = "7", .position = "0-5"})) ==
        "orders:0-5 orders orders/7");
  CHECK(names_of(mapped("accept=any", {.topic = "shop", .routing_key = "paid"})) == "spare paid shop/paid");
  CHECK(names_of(mapped("accept=any", {})) == "spare message message/message");
}

TEST_CASE("mapping placeholders take values from a message's headers, topic levels and JSON body") {
  const Message message{.topic = "plant/v1.2/pump7",
                        .headers = {{"X-Id", "old"}, {"x-id", "9"}},
                        .body = R"({"kind":"STOP","items":[{"n":1.50}],"none":null})"};
  CHECK(names_of(mapped("number=m-{header.X-ID}&type={body.none|body.kind}&aggregate_type={body.items.0.n}&"
                        "aggregate_id={topic.2}",
                        message)) == "m-9 STOP 1.50/pump7");
  for (const std::string missing : {"{key}", "{body.items}", "{body.items.1.n}", "{body.kind.x}", "a{topic.3}"})
    CHECK_THROWS_WITH(mapped("type=" + missing, message), "type=" + missing + ": the message has no such value");
}

TEST_CASE("a mapping that can't work is refused at the start") {
  for (const char* options : {"type={kind}", "type={body}", "type={key", "type=}", "type={}", "type={topic.x}",
                              "number=1", "accept=events&type=T"})
    CHECK_THROWS_AS(mapped(options, {}), ConfigError);
}

TEST_CASE("a body is JSON where it can be, and bytes otherwise") {
  const auto payload = [](const std::string& type, const std::string& body) {
    return mapped("accept=any", {.content_type = type, .body = body}).event_payload;
  };
  CHECK(payload("", " 21.50") == " 21.50");
  CHECK(payload("", "\xEF\xBB\xBF{}") == "{}");
  CHECK(payload("", "") == "null");
  CHECK(payload("", "open") == binary_payload("text/plain; charset=utf-8", "open"));
  CHECK(payload("", "\x01") == binary_payload("application/octet-stream", "\x01"));
  CHECK(payload("text/csv", "1") == binary_payload("text/csv", "1"));
  CHECK(payload("application/json", "{") == binary_payload("application/json", "{"));
}

TEST_CASE("parts of a message that do not fit the event's columns are kept in its headers") {
  const std::string key(70, 'k');
  const NewEvent event =
      mapped("accept=any", {.key = key, .headers = {{"a", "1"}, {"b", "\xFF"}, {"a", "2"}, {"Content-Type", "avro"}}});
  CHECK(event.event_headers == R"({"a":["1","2"],"b":"%FF","datacontenttype":"avro","partitionkey":")" + key + "\"}");
}

TEST_CASE("accept=minimal reads the event number and origin from the id header or the end of the topic") {
  const auto read = [](const Message& message) {
    const NewEvent event = mapped("accept=minimal", message);
    return names_of(event) + " from " + event.event_source + event.event_headers.value_or("");
  };
  CHECK(read({.topic = "a/b~c", .headers = {{"id", "T~1~site/7"}}}) == "T~1 a/b~c a/b~c/a/b~c from site/7");
  CHECK(read({.topic = "a/T1~site/7"}) == "T1 a a/a from site/7");
  CHECK(read({.topic = "a", .headers = {{"id", "T1~"}}}) == "T1 a a/a from test");
  CHECK(read({.topic = "a", .headers = {{"id", "T1~no origin"}}}) == "T1~no origin a a/a from test");
  CHECK_THROWS_WITH(read({.topic = "a/b"}), "number={header.id}: the message has no such value");
}

TEST_CASE("Debezium's records are read alike with each converter") {
  const std::vector<std::pair<std::string, std::string>> keys_and_values{
      {"17", R"({"a":1})"},
      {R"("17")", R"("{\"a\":1}")"},
      {R"({"schema":{"type":"string"},"payload":"17"})", R"({"schema":{"type":"string"},"payload":"{\"a\":1}"})"},
      {R"({"schema":{"type":"int64"},"payload":17})", R"({"schema":{"type":"struct"},"payload":{"a":1}})"}};
  for (const auto& [key, value] : keys_and_values) {
    Message record{.topic = "outbox.event.Order", .key = key, .headers = {{"id", "N1"}}, .body = value};
    CHECK(names_of(mapped("accept=debezium", record)) == "N1 Order Order/17");
    CHECK(mapped("accept=debezium", record).event_payload == R"({"a":1})");
    record.headers.emplace_back("eventType", R"("OrderPaid")");
    CHECK(mapped("accept=debezium", record).event_type == "OrderPaid");
  }
  CHECK_THROWS_WITH(mapped("accept=debezium", {}), "number={header.id}: the message has no such value");
}

TEST_CASE("any message gives an event that can be stored and sent, with its body") {
  check_property("round trip", [] {
    const auto bytes = [] { return *rc::gen::scale(2.0, rc::gen::container<std::string>(rc::gen::arbitrary<char>())); };
    const Message message{bytes(),       bytes(), bytes(), bytes(), "", bytes(), {{bytes(), bytes()}},
                          "x" + bytes(), bytes()};
    const NewEvent event = mapped("accept=any", message);
    RC_ASSERT(!find_violation(event, {}));
    Event stored;
    static_cast<EventContent&>(stored) = event;
    RC_ASSERT(body_of(parse_cloudevent(to_cloudevent(stored)).event_payload) == message.body);
  });
}

}  // namespace
}  // namespace waybill::test
