// A route's own headers, and what is left of a receiver's answer: all but what was sent to it.

#include <nlohmann/json.hpp>

#include "support/catch.hpp"
#include "support/generators.hpp"
#include "support/property.hpp"
#include "support/temp_dir.hpp"
#include "transports/http_fixture.hpp"
#include "waybill/limits.hpp"
#include "waybill/transports/http.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

/// Gives the answer that a test has set, and keeps the reason without its status.
struct AnswerBed {
  std::string reason(const std::string& body, const std::string& address = "/", const std::string& payload = "0") {
    {
      const std::lock_guard lock(mutex);
      reply = http_reply(422, body, type.empty() ? "" : "Content-Type: " + type + "\r\n");
    }
    const std::vector events{sample_event("E1", "A", payload)};
    const std::string url = "http://" + login + server.url(address).substr(7);
    return open_http(url)->deliver(events, kBudget).front().reason.erase(0, std::string_view{"HTTP 422: "}.size());
  }

  std::string type;
  std::string login;
  std::mutex mutex;
  HttpReply reply;
  HttpServer server{[this](const HttpRequest&) {
    const std::lock_guard lock(mutex);
    return reply;
  }};
};

std::string copies(std::size_t count, const std::string& text) {
  std::string all;
  while (count-- > 0) all += text;
  return all;
}

TEST_CASE("http: a response's body is in the fail reason only if it is plain UTF-8 and no HTML") {
  AnswerBed bed;
  const std::vector<std::array<std::string, 3>> cases{{"", "金额 Größe 😀", "金额 Größe 😀"},
                                                      {"text/plain; charset=ISO-8859-1", "Größe", "Größe"},
                                                      {"text/xml", "<error>17</error>", "<error>17</error>"},
                                                      {"text/plain; charset=GBK", "\xBD\xF0\xB6\xEE", ""},
                                                      {"text/plain; charset=ISO-2022-JP", "\x1B$B6b3[\x1B(B", ""},
                                                      {"text/html", "<p>closed</p>", ""},
                                                      {"Text/HTML ; charset=utf-8", "closed", ""}};
  for (const auto& [type, body, reason] : cases) {
    bed.type = type;
    CHECK(bed.reason(body) == reason);
  }
}

TEST_CASE("http: a secret that a response echoes in UTF-16 is not in the fail reason") {
  AnswerBed bed;
  std::string echo;
  for (const char c : std::string_view{"the s3cret is wrong"}) echo += {c, '\0'};
  for (const char* type : {"", "text/plain; charset=utf-16"}) {
    bed.type = type;
    for (const std::string& body : {echo, "\xFF\xFE" + echo, '\0' + echo.substr(0, echo.size() - 1)})
      CHECK(bed.reason(body, "/?bearer_token=s3cret").empty());
  }
}

TEST_CASE("http: an answer is cut between characters") {
  AnswerBed bed;
  CHECK(bed.reason("a" + copies(1000, "金")) == "a" + copies(199, "金"));
  CHECK(bed.reason("金额金额", "/?response_limit=8") == "金额");
}

TEST_CASE("http: payload values that a response echoes are masked in the fail reason, and other text is kept") {
  AnswerBed bed;
  const std::string payload =
      R"({"customer": "3fa85f64-5717-4562-b3fc", "shipping_address_line_2": "北京市朝阳区建国路",)"
      R"( "ann.lee@example.com": "Tom & Jerry's café/bar"})";
  const std::vector<std::pair<std::string, std::string>> cases{
      {R"({"error":"customer 3fa85f64-5717-4562-b3fc is blocked"})", R"({"error":"customer *** is blocked"})"},
      {"3FA85F64-5717-4562-B3FC is blocked", "*** is blocked"},
      {R"("shipping_address_line_2" is invalid)", R"("shipping_address_line_2" is invalid)"},
      {"ann.lee@example.com is unknown", "*** is unknown"},
      {"地址北京市朝阳区建国路无效", "地址***无效"},
      {R"(no \u5317\u4eac\u5e02\u671d\u9633\u533a!)", "no ***!"},
      {"no Tom &amp; Jerry&#39;s café/bar!", "no ***!"},
      {"no Tom+%26+Jerry%27s+caf%C3%A9%2Fbar!", "no ***!"},
      {"got " + nlohmann::json(payload).dump() + ": too late", R"(got "{\"***\"}": too late)"}};
  for (const auto& [answer, reason] : cases) CHECK(bed.reason(answer, "/", payload) == reason);
  const std::string large = '"' + copies(100, "0123456789") + '"';
  CHECK(bed.reason(large + " is too long", "/", large) == "\"***\" is too long");
}

TEST_CASE("http: tokens, cookies and passwords that a response echoes are masked, even where it is truncated") {
  const TempDir dir;
  write_file(dir.path() / "token", "s3cret");
  write_file(dir.path() / "headers", "Cookie: id=c00kie-1; lang=en");
  const std::string address =
      "/aB3xK9mQ2vL8nP4rT7wZ?query=code=q-u-e-r-y&header=X-Pin:4711&header_file=" + (dir.path() / "headers").string() +
      "&token_file=" + (dir.path() / "token").string();
  AnswerBed bed;
  for (const std::string secret : {"s3cret", "Bearer s3cret", "c00kie-1", "aB3xK9mQ2vL8nP4rT7wZ", "q-u-e-r-y", "4711"})
    CHECK(bed.reason("the " + secret + " is wrong", address) == "the *** is wrong");
  CHECK(bed.reason("Bearer needed for 147110", address) == "Bearer needed for 147110");
  CHECK(bed.reason("the aB3xK9mQ2vL8nP4rT7wZ", address + "&response_limit=12") == "the ***");
  CHECK(bed.reason(copies(195, ".") + "aB3xK9mQ2vL8nP4rT7wZ", address) == copies(195, ".") + "***");
  bed.login = "ann:sesame@";
  CHECK(bed.reason("Basic YW5uOnNlc2FtZQ== is ann:sesame") == "Basic *** is ann:***");
}

TEST_CASE("http: for any response around a secret, the fail reason omits it and has at most 200 characters") {
  AnswerBed bed;
  check_property(
      "masked",
      [&] {
        const std::string secret = *test::text_of("QZ", 6, 40);
        const std::string answer = *any_bytes() + " " + secret + *test::text_of("\\u%&#;25\xE9\x87 ", 0, 30);
        const std::string reason = bed.reason("a" + answer, "/?bearer_token=" + secret);
        RC_ASSERT(utf8_length(reason).value_or(201) <= 200U);
        RC_ASSERT(reason.find(secret.substr(0, 6)) == std::string::npos);
      },
      1, 50);
}

TEST_CASE("http: header placeholders are filled without header injection, and masked in the debug log") {
  HttpServer server([](const HttpRequest& request) {
    return http_reply(200, request.headers.at("x-request-id"),
                      "X-Request-Id: " + request.headers.at("x-request-id") + "\r\n");
  });
  HttpOptions options;
  options.target = Url::parse(server.url());
  options.headers = {"X-Request-Id: hush-{event_no}", R"(X-Arg: {"of":"{aggregate_type}/{aggregate_id}"} {other})",
                     "X-Key: {routing_key}", "User-Agent: shop"};
  std::string told;
  options.debug = [&](std::string_view line) { told += line; };
  const std::vector events{sample_event("E1", "ü\"\r\nInjected: 1")};
  CHECK(make_http_transport(options)->deliver(events, kBudget).front().reason == "HTTP 200: ***");
  const auto headers = server.requests().at(0).headers;
  CHECK(headers.at("x-request-id") == "hush-E1");
  CHECK(headers.at("x-arg") == R"({"of":"ORDER/%C3%BC%22%0D%0AInjected:%201"} {other})");
  CHECK(headers.at("user-agent") == "shop");
  CHECK(headers.count("injected") + headers.count("x-key") == 0);
  CHECK_THAT(told, Contains("X-Request-Id: ***") && !Contains("hush"));
}

TEST_CASE("http: a header that can't be sent is refused with the cause, and without its value") {
  const std::vector<std::pair<std::string, std::string>> cases{
      {"header=hush", "'Name: value'"},
      {"header=A:hush%0D%0AB:1", "control characters"},
      {"header=A:hush&header=a:hush", "a is given twice"},
      {"header=A:%20", "A has no value"},
      {"header=A:hush{topci}", "not one of {topic}"},
      {"header=A:hush{topic}&mode=batch", "mode=batch"},
      {"header=Host:hush", "Host is the URL's host"},
      {"header=content-length:hush", "set by the body"},
      {"header=Transfer_Encoding:hush", "set by the body"},
      {"header=Content-Type:hush", "content_type"},
      {"header=Ce-Id:hush", "an attribute of the event"},
      {"header=webhook-signature:hush", "signature"},
      {"header=Idempotency-Key:hush", "the event's number"},
      {"header=Authorization:hush&bearer_token=hush", "set by the bearer token"},
      {"bearer_token=Bearer%20hush", "the token alone"},
      {"bearer_token=hush%0AA:1", "what a header can't"}};
  for (const auto& [options, cause] : cases)
    CHECK_THROWS_WITH(open_http("http://127.0.0.1/?" + options), Contains(cause) && !Contains("hush"));
}

TEST_CASE("http: a header file may override the transport's own headers, with a warning") {
  const TempDir dir;
  write_file(dir.path() / "headers", "Host: shop.test\nIdempotency-Key: hush\nX-Type: {event_type}");
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  TransportRegistry transports{"transport"};
  register_builtin_transports(transports);
  std::string told;
  OpenContext context;
  context.log = [&](LogLevel, std::string_view line) { told += line; };
  (void)deliver_one(*transports.open(server.url("/?header_file=" + (dir.path() / "headers").string()), context));
  CHECK(server.requests().at(0).headers.at("host") == "shop.test");
  CHECK(server.requests().at(0).headers.at("x-type") == "ORDER_PAID");
  CHECK_THAT(told, Contains("Idempotency-Key is") && !Contains("Host") && !Contains("hush"));
}

TEST_CASE("http: a redacted URL hides only the values of query, header, bearer_token and template") {
  TransportRegistry transports{"transport"};
  register_builtin_transports(transports);
  for (const OptionSpec& spec : transports.entries().at("https").options) {
    const std::string url = "https://h/?" + std::string{spec.name} + "=";
    const bool is_secret =
        spec.name == "query" || spec.name == "header" || spec.name == "bearer_token" || spec.name == "template";
    CHECK(redact_url(url + "no") == url + (is_secret ? "***" : "no"));
  }
}

}  // namespace
}  // namespace waybill::test
