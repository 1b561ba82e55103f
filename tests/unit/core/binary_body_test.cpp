#include "waybill/binary_body.hpp"

#include "support/property.hpp"
#include "waybill/codec.hpp"
#include "waybill/limits.hpp"
#include "waybill/new_event.hpp"

namespace waybill::test {
namespace {

Event stored_with(const std::string& payload) {
  Event event;
  static_cast<EventContent&>(event) = new_event("E1", {"SENSOR", "7"}, "MEASURED", payload);
  return event;
}

std::string payload_of_cloudevent(const std::string& members) {
  return parse_cloudevent(R"({"specversion":"1.0","id":"1","source":"s","type":"t",)" + members + "}").event_payload;
}

TEST_CASE("base64 has the values of RFC 4648") {
  const std::vector<std::pair<std::string, std::string>> known{
      {"", ""}, {"f", "Zg=="}, {"fo", "Zm8="}, {"foo", "Zm9v"}, {"foobar", "Zm9vYmFy"}, {"\xFB\xFF", "+/8="}};
  for (const auto& [bytes, text] : known) {
    CHECK(base64_encode(bytes) == text);
    CHECK(base64_decode(text) == bytes);
  }
  CHECK(base64_decode("Zm9v\r\nYg") == "foob");
  for (const char* wrong : {"Z", "Zm=v", "Zm9 v", "-_8="}) CHECK_FALSE(base64_decode(wrong));
}

TEST_CASE("any bytes go through both modes of CloudEvents unchanged") {
  check_property("round trip", [] {
    const BinaryBody body{*rc::gen::element<std::string>("application/x-protobuf", "text/plain; charset=\"gbk\""),
                          *rc::gen::container<std::string>(rc::gen::arbitrary<char>())};
    const Event event = stored_with(binary_payload(body.content_type, body.bytes));
    RC_ASSERT(binary_body(event.event_payload) == body);
    for (const NewEvent& received :
         {parse_cloudevent(to_cloudevent(event)), parse_cloudevent(cloudevent_attributes(event), body.bytes)}) {
      RC_ASSERT(!find_violation(received, {}));
      RC_ASSERT(content_difference(received, event).empty());
    }
  });
}

TEST_CASE("a binary payload is decoded despite MySQL's reordered keys, blanks and line breaks in base64") {
  CHECK(binary_body(R"( { "data_base64": "Zm9v\nYg==", "waybill:datacontenttype": "text\/plain" } )") ==
        BinaryBody{"text/plain", "foob"});
}

TEST_CASE("a payload is binary only if it has exactly the members data_base64 and waybill:datacontenttype") {
  for (const char* payload : {R"({"data_base64":"Zg=="})", R"({"data_base64":"Zg==","datacontenttype":"a/b"})",
                              R"({"waybill:datacontenttype":"a/b","data_base64":"Zg==","n":1})", "{", ""}) {
    CHECK_FALSE(binary_body(payload));
    CHECK(body_of(payload) == payload);
  }
}

TEST_CASE("a malformed binary payload fails both validation and conversion to a CloudEvent") {
  for (const std::string members :
       {R"("a/b","data_base64":"*")", R"("a/b","data_base64":1)", R"("a/b\r\nX: y","data_base64":"")",
        R"(null,"data_base64":"")", R"("application/cloudevents+json","data_base64":"")"}) {
    const std::string payload = R"({"waybill:datacontenttype":)" + members + "}";
    CAPTURE(payload);
    CHECK(find_violation(new_event("E1", {"A", "1"}, "T", payload), {}).value_or(FieldError{}).field ==
          "event_payload");
    CHECK_THROWS_AS(to_cloudevent(stored_with(payload)), InvalidEvent);
  }
}

TEST_CASE("the data of a CloudEvent is JSON or bytes, as its content type says") {
  CHECK(payload_of_cloudevent(R"("datacontenttype":"application/json","data_base64":"e30=")") == "{}");
  CHECK(payload_of_cloudevent(R"("data_base64":"e30=")") == binary_payload("application/octet-stream", "{}"));
  CHECK(payload_of_cloudevent(R"("data_base64":"/w==")") == binary_payload("application/octet-stream", "\xFF"));
  CHECK(payload_of_cloudevent(R"("datacontenttype":"a/b","data_base64":"e30=")") == binary_payload("a/b", "{}"));
  CHECK(payload_of_cloudevent(R"("datacontenttype":"text/xml","data":"<a/>")") == binary_payload("text/xml", "<a/>"));
  CHECK(payload_of_cloudevent(R"("datacontenttype":"a/b")") == binary_payload("a/b", ""));
  CHECK_THROWS_AS(payload_of_cloudevent(R"("datacontenttype":"text/xml","data":{})"), InvalidEvent);
}

TEST_CASE("a body without a content type is JSON if it parses, and else bytes") {
  const std::vector<Attribute> untyped{{"specversion", "1.0"}, {"id", "1"}, {"source", "s"}, {"type", "t"}};
  CHECK(parse_cloudevent(untyped, "[1]").event_payload == "[1]");
  for (const char* bytes : {"hello", "\x08\x96\x01", ""})
    CHECK(parse_cloudevent(untyped, bytes).event_payload == binary_payload("application/octet-stream", bytes));
}

TEST_CASE("a CloudEvent without data is sent on without data, and null stays null") {
  for (const char* members : {R"("n":1)", R"("datacontenttype":"application/json")", R"("data_base64":"")"}) {
    const std::string payload = payload_of_cloudevent(members);
    CHECK(body_of(payload).empty());
    const std::string line = to_cloudevent(stored_with(payload));
    CHECK(line.find(R"("data")") == std::string::npos);
    CHECK(line.find("data_base64") == std::string::npos);
    CHECK(parse_cloudevent(line).event_payload == payload);
  }
  CHECK(payload_of_cloudevent(R"("data":null)") == "null");
}

TEST_CASE("JSON from outside that looks like a binary payload is delivered as that JSON") {
  const std::string json = binary_payload("text/html", "<script>");
  for (const std::string& payload : {payload_of("", json), payload_of_cloudevent(R"("data":)" + json)})
    CHECK(binary_body(payload) == BinaryBody{"application/json", json});
}

}  // namespace
}  // namespace waybill::test
