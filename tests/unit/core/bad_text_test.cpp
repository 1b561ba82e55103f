// Texts that are almost right: times, settings, escapes and JSON with one piece missing or too many.

#include "support/catch.hpp"
#include "support/text.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/delivery_policy.hpp"
#include "waybill/error.hpp"
#include "waybill/json.hpp"
#include "waybill/limits.hpp"
#include "waybill/options.hpp"
#include "waybill/subscription.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("a time with any character missing, wrong or too many is refused") {
  const std::string time = "2026-11-30T17:38:00+01:00";
  REQUIRE(parse_time(time));
  for (std::size_t at = 0; at < time.size(); ++at) {
    CAPTURE(at);
    CHECK_FALSE(parse_time(std::string(time).erase(at, 1)));
    CHECK_FALSE(parse_time(std::string(time).replace(at, 1, ";")));  // A semicolon is near the digits in ASCII.
    CHECK_FALSE(parse_time(std::string_view(time).substr(0, at)));
  }
  CHECK_FALSE(parse_time(time.substr(4)));
  CHECK_FALSE(parse_time(time + "0"));
}

TEST_CASE("a truncated percent escape or UTF-8 character is refused without reading past the end") {
  CHECK_FALSE(percent_decode(std::string_view("%41").substr(0, 2)));
  CHECK_FALSE(percent_decode("%G1"));
  CHECK_FALSE(utf8_length(std::string_view("é").substr(0, 1)));
}

TEST_CASE("a JSON syntax error is reported with its byte offset") {
  for (const auto& [text, fault] : {std::pair{"{1}", "byte 2: a key in double quotes"},
                                    {"[1,]", "byte 4: a comma stands before the closing bracket"},
                                    {"-true", "byte 2: a digit is expected"},
                                    {"1.e5", "byte 3: a digit is expected"},
                                    {R"("\u12)", "byte 3: an escape that JSON does not have"}}) {
    CAPTURE(text);
    CHECK(contains(json_fault(text).value_or(""), fault));
  }
  CHECK_FALSE(json_fault("-1e999"));
}

TEST_CASE("invalid JSON compares unequal, yields no fields, and can't be split as an array") {
  for (const std::string& text : {std::string(R"({"a":1)"), std::string("1\0", 2), std::string("{\"a\":1\0}", 8),
                                  std::string("{1]"), std::string()}) {
    CAPTURE(text);
    CHECK_FALSE(is_valid_json(text));
    CHECK_FALSE(json_equal(text, "1"));
    CHECK_FALSE(json_equal("1", text));
    CHECK(json_fields(text, 10).empty());
    CHECK_THROWS_WITH(split_array(text, 10), "not a JSON array");
  }
}

TEST_CASE("a repeated event is a duplicate even if its JSON has a huge number or a lone surrogate") {
  EventContent first;
  first.event_payload = R"([1e999, "\ud83d"])";
  first.event_headers = "written by another program";
  EventContent again = first;
  again.event_payload = R"([1e999,"\uD83D"])";
  CHECK(content_difference(first, again).empty());
  first.event_headers = R"({"a":1)";
  again.event_headers = R"({"a":1})";
  CHECK(content_difference(first, again) == "event_headers");
}

TEST_CASE("a payload with a content type but no bytes is ordinary JSON") {
  CHECK_FALSE(binary_body(R"({"waybill:datacontenttype":"a/b","other":"QQ=="})"));
}

TEST_CASE("the error for an out-of-range option names only the bounds that the option has") {
  static constexpr std::array<OptionSpec, 2> kBounded{
      {{"least", OptionType::integer, "1", "", "1.."}, {"any", OptionType::integer, "1", ""}}};
  CHECK_THROWS_WITH((Options{Url::parse("test:?least=0"), kBounded}), Catch::EndsWith("a whole number from 1"));
  CHECK(Options{Url::parse("test:?any=-7"), kBounded}.integer("any") == -7);
}

TEST_CASE("no name is suggested for a text longer than any name") {
  const std::vector<std::string> names{std::string(64, 'a')};
  CHECK(nearest_name(std::string(65, 'a'), names).empty());
}

TEST_CASE("DeliveryPolicy::set() stores each valid setting, and keeps it when an invalid value is refused") {
  struct Setting {
    const char* key;
    const char* right;
    const char* wrong;
  };
  for (const Setting& one : {Setting{"retry", "1m,5m", "soon"},
                             {"rate", "5/s", "x/s"},
                             {"breaker", "1s,1m", "0s"},
                             {"on_dead", "cancel", "drop"},
                             {"deadline", "10s", "0s"},
                             {"pause_after", "12h", "36501d"}}) {
    CAPTURE(one.key);
    DeliveryPolicy policy;
    policy.set(one.key, one.right);
    CHECK_THROWS_AS(policy.set(one.key, one.wrong), ConfigError);
    CHECK(policy.get(one.key) == one.right);
  }
}

TEST_CASE("an attempt has an HTTP status only if its answer begins with HTTP") {
  CHECK(DeliveryAttempt{.answer = "HTTP 503: later"}.http_status() == 503);
  CHECK_FALSE(DeliveryAttempt{.answer = "exit 127"}.http_status());
}

TEST_CASE("a filter on a header does not match an event without headers") {
  EventContent event;
  event.event_headers = R"({"a":1})";
  const MemberMatch condition = MemberMatch::parse("headers.a=1");
  REQUIRE(condition.matches(event));
  event.event_headers.reset();
  CHECK_FALSE(condition.matches(event));
}

TEST_CASE("the state machine refuses Command::complete for an event that is not due yet") {
  DeliveryState delayed{.next_retry_time = Timestamp{2s},
                        .locked_by = {},
                        .lock_until = {},
                        .last_publish_time = {},
                        .published_time = {},
                        .fail_reason = {}};
  CHECK_FALSE(apply(delayed, CommandInput{Command::complete, Timestamp{1s}, {}, 0, {}, {}, {}}));
}

}  // namespace
}  // namespace waybill::test
