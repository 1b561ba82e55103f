// CloudEvents with unusual attributes, and events whose headers or remarks only look like attributes.

#include "support/catch.hpp"
#include "support/text.hpp"
#include "waybill/codec.hpp"
#include "waybill/error.hpp"

namespace waybill::test {
namespace {

NewEvent parsed_with(const std::string& members) {
  return parse_cloudevent(R"({"specversion":"1.0","id":"1","source":"shop","type":"paid",)" + members + "}");
}

/// Its aggregate's type is its source, as that of a received event without a subject is.
Event event_of_shop() {
  Event event;
  event.id = 26;
  event.event_no = event.aggregate_id = "1";
  event.event_source = event.aggregate_type = "shop";
  event.event_type = "paid";
  event.event_payload = "{}";
  return event;
}

TEST_CASE("CloudEvent attributes that map to an event's columns are not also stored as headers") {
  for (const char* members :
       {R"("waybillorigin":"north")", R"("waybillid":"7")", R"("aggregatetype":"ORDER","aggregateid":"7")"}) {
    CAPTURE(members);
    CHECK(parsed_with(R"("subject":"ORDER/7",)" + std::string(members)).event_headers == std::nullopt);
  }
  CHECK(parsed_with(R"("aggregatetype":"ORDER","aggregateid":"7")").event_headers == std::nullopt);
}

TEST_CASE("an attribute without a name, and more attributes than any event holds, are refused") {
  CHECK_THROWS_AS(parsed_with(R"("":1)"), InvalidEvent);
  std::string members = R"("a":1)";
  for (int number = 0; number < 20'000; ++number) members += ",\"a" + std::to_string(number) + "\":1";
  CHECK_THROWS_WITH(parsed_with(members), Catch::Contains("more than 20000 attributes"));
}

TEST_CASE("a header is sent as a CloudEvent attribute only if its value is valid for that attribute") {
  struct Header {
    const char* json;
    const char* attribute;
    bool is_sent;
  };
  for (const Header& one : {Header{R"({"urgent":true})", R"("urgent":true)", true},
                            {R"({"waybill:subject":5})", R"("subject":"shop/1")", true},
                            {R"({"waybill:subject":"\ud83d"})", R"("subject":"shop/1")", true},
                            {R"({"waybill:aggregateid":"2"})", R"("aggregateid":"1")", true},
                            {R"({"waybill:eventversion":"2"})", R"("eventversion":1)", true},
                            {R"({"waybill:topic":"other"})", R"("topic":)", false},
                            {R"({"eventsource":"shop"})", R"("eventsource":)", false},
                            {R"({"traceparent":5})", R"("traceparent":)", false},
                            {R"({"tracestate":5})", R"("tracestate":)", false}}) {
    CAPTURE(one.json);
    Event event = event_of_shop();
    event.event_headers = one.json;
    CHECK(contains(to_cloudevent(event), one.attribute) == one.is_sent);
  }
}

TEST_CASE("a remark with invalid UTF-8 is ignored when an event is sent as a CloudEvent") {
  Event event = event_of_shop();
  event.remark = "waybill:origin=north id=\xFF";
  CHECK_FALSE(contains(to_cloudevent(event), "north"));
}

TEST_CASE("trace_id becomes a traceparent header only if it is a valid traceparent or trace id") {
  const std::string trace(32, 'a');
  const std::string parent = "00-" + trace + "-000000000000001a-01";
  for (const auto& [id, expected] : {std::pair{parent, parent}, {trace, parent}, {"request-7", ""}}) {
    Event event = event_of_shop();
    event.trace_id = id;
    CHECK(traceparent_of(event) == expected);
  }
}

}  // namespace
}  // namespace waybill::test
