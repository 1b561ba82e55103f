#include <nlohmann/json.hpp>

#include "core/internal/quoting.hpp"
#include "support/catch.hpp"
#include "support/property.hpp"
#include "support/temp_dir.hpp"
#include "transports/http_fixture.hpp"
#include "transports/played_window.hpp"
#include "waybill/transports/confined.hpp"
#ifdef WAYBILL_WITH_ZMQ
#include "transports/zmq_ack_bed.hpp"
#endif

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

std::string template_option(const std::string& text) {
  std::string option = "template=";
  percent_encode(text, PlainCharacters(""), option);
  return option;
}

std::string times(std::size_t count, const std::string& text) {
  std::string all;
  while (count-- > 0) all += text;
  return all;
}

/// A receiver that takes everything.
struct ShapeBed {
  HttpServer server{[](const HttpRequest&) { return http_reply(204); }};

  std::vector<Outcome> deliver(const std::string& options, const std::vector<Event>& events) {
    return open_http(server.url("/?" + options))->deliver(events, kBudget);
  }
  /// The body that arrives, or why none does.
  std::string body(const std::string& options, const std::string& payload) {
    const Outcome outcome = deliver(options, {sample_event("E1", "A", payload)}).front();
    if (outcome.kind == kDelivered) return server.requests().back().body;
    return (outcome.kind == Outcome::Kind::rejected ? "rejected: " : "failed: ") + outcome.reason;
  }
  std::string rendered(const std::string& text, const std::string& payload) {
    return body(template_option(text), payload);
  }
};

/// What the check of a stored destination says.
std::string shaping_fault(const std::string& options) {
  TransportRegistry transports{"transport"};
  register_builtin_transports(transports);
  try {
    check_confined(transports, "https://h.test/?" + options, nullptr);
    return {};
  } catch (const ConfigError& error) {
    return error.what();
  }
}

TEST_CASE("shaping: the fields option keeps only the listed JSON members, with their values unchanged") {
  ShapeBed bed;
  const std::string payload = R"( {"n": 1.10, "big":123456789012345678901234567890, "t":"\u00e9é\/", "card":"x",
    "b":{"c":1e400 ,"d":2}, "items":[{"sku":"a","cost":1}, 7, {"cost":2}], "q\"":null} )";
  CHECK(bed.body("fields=t,big,n", payload) == R"({"n":1.10,"big":123456789012345678901234567890,"t":"\u00e9é\/"})");
  CHECK(bed.body("fields=b.c,items.sku", payload) == R"({"b":{"c":1e400},"items":[{"sku":"a"},{}]})");
  CHECK(bed.body("fields=b.c,b", payload) == R"({"b":{"c":1e400 ,"d":2}})");
  CHECK(bed.body("fields=none,card.number,q\"", payload) == R"({"q\"":null})");
  CHECK(bed.body("fields=a", R"([{"a":1,"b":2},{"a":3}])") == R"([{"a":1},{"a":3}])");
  CHECK_THAT(bed.body("fields=a", "12"), Contains("rejected: fields"));
  CHECK_THAT(bed.body("fields=a", "{"), Contains("rejected") && Contains("JSON"));
  for (const char* list : {"", "a,", "a..b", ".a"})
    CHECK_THAT(shaping_fault(std::string{"fields="} + list), Contains("names no member"));
}

TEST_CASE("shaping: a template inserts a value as escaped text inside quotes, and as JSON outside quotes") {
  ShapeBed bed;
  const std::string payload = R"({"s":"a\"b\n<{{topic}}>","n":1.10,"o":{"k":["v"]},"f":false,"z":null})";
  CHECK(bed.rendered(R"(["{{payload.s}}","{{{payload.s}}}",{{payload.s}}])", payload) ==
        R"(["a\"b\n<{{topic}}>","a\"b\n<{{topic}}>","a\"b\n<{{topic}}>"])");
  CHECK(bed.rendered(R"({{#payload}}[{{n}},{{o}},{{f}},{{z}},{{none}}]{{/payload}})", payload) ==
        R"([1.10,{"k":["v"]},false,null,null])");
  CHECK(bed.rendered(R"({{#payload}}"\"{{n}} {{o}} {{f}} {{z}}{{none}}\\"{{/payload}})", payload) ==
        R"("\"1.10 {\"k\":[\"v\"]} false \\")");
  CHECK(bed.rendered(R"("{{event_no}} {{aggregate_id}} {{topic}} {{event_version}}{{routing_key}}{{headers.a}}")",
                     "1") == R"("E1 A order.paid 1")");
  CHECK(bed.rendered(R"({{! why }}{{=<% %>=}}{"a":{"b":"{{<%payload%>"}})", "1") == R"({"a":{"b":"{{1"}})");
  CHECK(bed.body("fields=n&" + template_option("{{payload}}"), payload) == R"({"n":1.10})");
  CHECK(bed.server.requests().back().headers["content-type"] == "application/json");
}

TEST_CASE("shaping: template sections loop, act as conditions and see the enclosing values") {
  ShapeBed bed;
  const std::string lists = R"([{{#payload.l}}["{{id}},]",{{#m}}"{{id}}{{.}}{{event_no}}",{{/m}}],{{/payload.l}}])";
  CHECK(bed.rendered(lists, R"({"l":[ {"id":"a","m":[1, 2]}, {"id":"b","m":[]}, {"id":"c","m":[3]} ]})") ==
        R"([["a,]","a1E1","a2E1"],["b,]"],["c,]","c3E1"]])");
  const std::string choice = "{{#payload.a}}1{{/payload.a}}{{^payload.a}}2{{/payload.a}}";
  for (const std::string value : {"true", "0", "\"x\"", "{}", "[null]"})
    CHECK(bed.rendered(choice, "{\"a\":" + value + "}") == "1");
  for (const std::string value : {"false", "null", "\"\"", "[ ]"})
    CHECK(bed.rendered(choice, "{\"a\":" + value + "}") == "2");
  CHECK(bed.rendered(choice, "{}") == "2");
}

TEST_CASE("shaping: no text changes the structure of a body") {
  ShapeBed bed;
  const auto transport =
      open_http(bed.server.url("/?" + template_option(R"({"in":"<{{payload}}>","out":[{{payload}},]})")));
  check_property("the receiver reads the text that was put in", [&] {
    const auto piece = rc::gen::element<std::string>("\"", "\\", "\n", "\1", ",", "]", "}", "{{topic}}", "é", " ", "u");
    std::string text;
    for (int count = *rc::gen::inRange(0, 12); count > 0; --count) text += *piece;
    const std::vector events{sample_event("E1", "A", nlohmann::json(text).dump())};
    RC_ASSERT(transport->deliver(events, kBudget).front().reason == "HTTP 204");
    const nlohmann::json wanted{{"in", "<" + text + ">"}, {"out", nlohmann::json::array({text})}};
    RC_ASSERT(bed.server.requests().back().body == wanted.dump());
  });
}

TEST_CASE("shaping: the content type chooses the escaping") {
  ShapeBed bed;
  const auto [type, body] = GENERATE(table<std::string, std::string>({
      {"application/x-www-form-urlencoded", "\"a=%3Cb%3E%26%22%C3%A9%0A"},
      {"text/xml;charset=utf-8", "\"a=&lt;b&gt;&amp;&quot;é\n"},
      {"text/plain", "\"a=<b>&\"é\n"},
  }));
  const std::string options = template_option("\"a={{payload}}") + "&content_type=" + type;
  CHECK(bed.body(options, R"("<b>&\"\u00e9\n")") == body);
  CHECK(bed.server.requests().back().headers["content-type"] == type);
  CHECK_THAT(shaping_fault(options + "&mode=batch"), Contains("mode=binary"));
  CHECK_THAT(shaping_fault(options + ";%0D%0AHost:%20b"), Contains("content_type: write"));
  CHECK_THAT(shaping_fault("content_type=text/csv"), Contains("content_type: write"));
}

TEST_CASE("shaping: XML stays well-formed, and a parser reads from it what XML can hold of a value") {
  ShapeBed bed;
  const auto body = [&](const std::string& text) {
    return bed.body(template_option(text) + "&content_type=application/xml", R"("\u0000\u000b\uffff--\t\r\n")");
  };
  const std::string lost = "\uFFFD\uFFFD\uFFFD";
  CHECK(body("<a>{{payload}}</a>") == "<a>" + lost + "--\t&#13;\n</a>");
  CHECK(body("<a b='{{payload}}'/>") == "<a b='" + lost + "--&#9;&#13;&#10;'/>");
  CHECK(body("<a><![CDATA[<{{payload}}]]></a>") == "<a><![CDATA[<" + lost + "--\t\r\n]]></a>");
  CHECK(body("<a><!-- {{payload}} --></a>") == "<a><!-- " + lost + "&#45;&#45;\t\r\n --></a>");
}

TEST_CASE("shaping: an invalid template is refused with its line and column") {
  const auto [text, fault] = GENERATE(table<std::string, std::string>({
      {"", "line 1, column 1: it is empty"},
      {"{\n \"é\": \"{{topic\"}", "line 2, column 8: Unclosed tag"},
      {"[\n\n{{#payload}}1]", "line 3, column 1: Unclosed section"},
      {"1{{/payload}}", "line 1, column 2: Unopened section"},
      {"1 {{>other}}", "line 1, column 3: a template can't include"},
      {"[{{event_typ}}]", "line 1, column 2: an event has no 'event_typ'; did you mean event_type?"},
      {"[{{cents}}]", "did you mean payload.cents?"},
      {"[{{locked_by}}]", "an event has no"},
      {"[{{.}}]", "an event has no"},
      {"[{{payload..a}}]", "is not a name"},
      {"\"\\{{topic}}\"", "line 1, column 3: a tag within a backslash escape"},
      {"\"\\u00{{topic}}\"", "line 1, column 6: a tag within a backslash escape"},
      {"[{{#topic}}\"{{/topic}}\"]", "line 1, column 2: the quotes"},
      {"{\"a\": {{topic}}\n \"b\": 1}", "line 2, column 2: not valid JSON"},
      {"[{{^topic}}oh{{/topic}}]", "line 1, column 12: not valid JSON"},
      {"1\1", "line 1, column 2: a control character"},
      {times(17, "{{#topic}}") + "1" + times(17, "{{/topic}}"), "line 1, column 161: more than 16 sections"},
  }));
  CHECK_THAT(shaping_fault(template_option(text)), Contains("template: ") && Contains(fault));
}

TEST_CASE("shaping: any text either parses as a template or gives an error with a line number") {
  check_property("nothing else is thrown", [] {
    const auto piece = rc::gen::element<std::string>("{{", "}}", "{", "}", "#", "/", "^", "=", " ", "\n", "\"", "\\",
                                                     "topic", "{{#topic}}", "{{/topic}}", "{{=", "=}}", " at ", "é");
    std::string text;
    for (int count = *rc::gen::inRange(0, 14); count > 0; --count) text += *piece;
    const std::string fault = shaping_fault(template_option(text));
    RC_ASSERT(fault.empty() || fault.starts_with("template: line "));
  });
}

TEST_CASE("shaping: the work and the output of a template are bounded") {
  ShapeBed bed;
  const std::string nested = "1" + times(8, "{{#payload}}") + times(8, "{{/payload}}");
  CHECK(bed.rendered(nested, "[1,1]") == "1");
  CHECK_THAT(bed.rendered(nested, "[" + times(99, "1,") + "1]"), Contains("rejected: template") && Contains("work"));
  const std::string large = '"' + std::string(1'000'000, 'x') + '"';
  CHECK(bed.rendered('"' + times(4, "{{payload}}") + '"', large).size() == 4'000'002);
  CHECK_THAT(bed.rendered('"' + times(5, "{{payload}}") + '"', large), Contains("rejected") && Contains("4 MiB"));
}

TEST_CASE("shaping: a batch that renders too large leaves its last events for the next batch") {
  ShapeBed bed;
  const auto outcomes = bed.deliver(template_option('"' + times(40, "{{payload}}") + '"'),
                                    sample_events(7, '"' + std::string(100'000, 'x') + '"'));
  CHECK(outcomes.front().kind == kDelivered);
  CHECK(outcomes.back().kind == kNotAttempted);
}

TEST_CASE("shaping: an event that can't be rendered holds back its own aggregate only") {
  HttpServer server([](const HttpRequest& request) { return http_reply(request.body == "500" ? 500 : 204); });
  const std::string bad = R"(["sesame",2])";
  const std::vector events{sample_event("E1", "A", "[1]"),   sample_event("E2", "A", bad),
                           sample_event("E3", "A", "[3]"),   sample_event("E4", "B", "[4]"),
                           sample_event("E5", "C", "[500]"), sample_event("E6", "C", bad)};
  const auto outcomes =
      open_http(server.url("/?" + template_option("{{#payload}}{{.}}{{/payload}}")))->deliver(events, kBudget);
  CHECK(kinds(outcomes) == std::vector{kDelivered, Outcome::Kind::rejected, kNotAttempted, kDelivered,
                                       Outcome::Kind::retry, kNotAttempted});
  CHECK_THAT(outcomes[1].reason, Contains("template") && Contains("not valid JSON") && !Contains("sesame"));
  CHECK(server.requests().size() == 3);
}

TEST_CASE("shaping: no further event is started while the rendered bodies in flight are too large") {
  ShapeBed bed;
  bed.server.hold(true);
  PlayedWindow window;
  for (Event& event : sample_events(7, '"' + std::string(100'000, 'x') + '"')) window.add(std::move(event));
  const auto transport = open_http(bed.server.url("/?" + template_option('"' + times(40, "{{payload}}") + '"')));
  REQUIRE(transport->window_sender() != nullptr);
  transport->window_sender()->advance(window, Duration{0});
  CHECK(window.under_way() <= 5);
  bed.server.hold(false);
  REQUIRE(window.run_until_ended(*transport, "E6"));
  CHECK(window.ended.at("E6").kind == kDelivered);
  CHECK(bed.server.requests().front().body.size() > 4'000'000);
}

#ifdef WAYBILL_WITH_ZMQ
TEST_CASE("shaping: an event that can't be rendered is rejected only after its aggregate's earlier events") {
  const TempDir dir;
  const std::string url = "zmq+ack+ipc://" + (dir.path() / "ack").string();
  const auto transport = open_http(url + "?required=a&" + template_option("{{#payload}}{{.}}{{/payload}}"));
  Member member(url, "a");
  REQUIRE(eventually(
      [&] { return transport->deliver(std::vector{sample_event("E0", "A", "[0]")}, kBudget)[0].kind == kDelivered; }));
  PlayedWindow window;
  window.add(sample_event("E1", "A", "[1]"));
  window.add(sample_event("E2", "A", R"(["sesame",2])"));
  REQUIRE(window.run_until_ended(*transport, "E1"));
  CHECK(window.ended.size() == 1);
  REQUIRE(window.run_until_ended(*transport, "E2"));
  CHECK(window.ended.at("E2").kind == Outcome::Kind::rejected);
}
#endif

TEST_CASE("shaping: fields and templates also apply to the structured and batch modes and to exec:") {
  ShapeBed bed;
  const std::string payload = R"({"a":1,"b":2})";
  CHECK_THAT(bed.body("mode=structured&fields=a", payload), Contains(R"("data":{"a":1})"));
  CHECK_THAT(bed.body("mode=batch&fields=a", payload), Contains(R"("data":{"a":1})"));
  const TempDir dir;
  const std::string file = (dir.path() / "template").string();
  const std::string out = (dir.path() / "out").string();
  write_file(file, "[\n{{#payload}}\n{{b}}\n{{/payload}}\n]\n");
  const auto program = open_http("exec:tee " + out + "?format=payload&template_file=" + file);
  CHECK(program->deliver(std::vector{sample_event("E1", "A", payload)}, kBudget).front().kind == kDelivered);
  CHECK(read_file(out) == "[ 2 ]\n");
  CHECK_THROWS_WITH(open_http("stdout:?template=1&template_file=" + file), Contains("leave one out"));
  CHECK_THROWS_WITH(open_http("stdout:?feilds=a"), Contains("did you mean 'fields'"));
  write_file(file, times(20'000, "1"));
  CHECK_THROWS_WITH(open_http("stdout:?template_file=" + file), Contains(file) && Contains("16 KiB"));
#ifdef WAYBILL_WITH_ZMQ
  CHECK_THROWS_WITH(open_http("zmq+pub+ipc://" + out + "1?fields=a"), Contains("as they are stored"));
#endif
}

}  // namespace
}  // namespace waybill::test
