// What HTTP sends, and how many at once.

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <ctime>
#include <nlohmann/json.hpp>

#include "support/catch.hpp"
#include "support/generators.hpp"
#include "support/property.hpp"
#include "support/temp_dir.hpp"
#include "transports/http_fixture.hpp"
#include "waybill/codec.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using Catch::Matchers::Contains;
using Kind = Outcome::Kind;
using Json = nlohmann::json;

std::string decoded(const std::string& text) {
  std::string plain;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const bool escape = text[at] == '%';
    plain += escape ? static_cast<char>(std::stoi(text.substr(at + 1, 2), nullptr, 16)) : text[at];
    if (escape) at += 2;
  }
  return plain;
}

const unsigned char* bytes_of(const std::string& text) { return reinterpret_cast<const unsigned char*>(text.data()); }

std::string base64(const std::string& bytes) {
  std::string text(bytes.size() * 2 + 8, '\0');
  text.resize(static_cast<std::size_t>(
      EVP_EncodeBlock(reinterpret_cast<unsigned char*>(text.data()), bytes_of(bytes), static_cast<int>(bytes.size()))));
  return text;
}

/// What is behind whsec_ in these tests.
constexpr std::string_view kSharedSecret{
    "\x31\xf2\x90\xf6\xbf\x06\x29\x8a\xab\x4f\x08\xd4\x3c\x3f\x08\x2c\xf6\x48\xa3\x62\xda\x2d\xa4\xb0", 24};

std::string hmac_of(const std::string& key, const std::string& content) {
  std::string digest(32, '\0');
  HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), bytes_of(content), content.size(),
       reinterpret_cast<unsigned char*>(digest.data()), nullptr);
  return digest;
}

/// ed25519 signatures are the same each time.
std::string ed25519_of(const std::string& seed, const std::string& content) {
  std::string signature(64, '\0');
  std::size_t length = signature.size();
  EVP_PKEY* key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, bytes_of(seed), seed.size());
  EVP_MD_CTX* context = EVP_MD_CTX_new();
  EVP_DigestSignInit(context, nullptr, nullptr, nullptr, key);
  EVP_DigestSign(context, reinterpret_cast<unsigned char*>(signature.data()), &length, bytes_of(content),
                 content.size());
  EVP_MD_CTX_free(context);
  EVP_PKEY_free(key);
  return signature;
}

TEST_CASE("http: binary mode has the attributes in headers and the payload as body") {
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  Event event = sample_event("E1", "Ä \"1\"", R"({"sum": 1.50})");
  event.event_headers = R"({"traceparent":"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"})";
  event.routing_key = "50%";
  CHECK(open_http(server.url())->deliver(std::vector{event}, kBudget).front().kind == Kind::delivered);
  const HttpRequest request = server.requests().at(0);
  CHECK(request.method == "POST");
  CHECK(request.target == "/hook");
  CHECK(request.body == R"({"sum": 1.50})");
  CHECK(request.headers.at("content-type") == "application/json");
  CHECK(request.headers.at("ce-specversion") == "1.0");
  CHECK(request.headers.at("ce-id") == "E1");
  CHECK(request.headers.at("ce-subject") == "ORDER/%C3%84%20%221%22");
  CHECK(request.headers.at("ce-routingkey") == "50%25");
  CHECK(request.headers.at("traceparent") == "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01");
  CHECK(request.headers.at("idempotency-key") == "E1");
  CHECK(request.headers.count("ce-datacontenttype") == 0);
  CHECK(request.headers.count("ce-data") == 0);
  CHECK(request.headers.count("expect") == 0);
}

TEST_CASE("http: binary mode sends all of an event's headers, or else the event is dead") {
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  std::vector<Event> events = sample_events(3);
  events[0].event_headers = R"({"claims":")" + std::string(9'000, 'q') + R"("})";
  events[1].event_headers = R"({"claims":")" + std::string(40'000, 'q') + R"("})";
  events[2].event_headers = "{";
  const std::vector<Outcome> outcomes = open_http(server.url())->deliver(events, kBudget);
  CHECK(kinds(outcomes) == std::vector{Kind::delivered, Kind::rejected, Kind::rejected});
  CHECK_THAT(outcomes[1].reason, Contains("mode=structured"));
  CHECK_THAT(outcomes[2].reason, Contains("event_headers"));
  REQUIRE(server.requests().size() == 1);
  CHECK(server.requests()[0].headers.at("ce-claims").size() == 9'000);
}

TEST_CASE("http: structured mode is one CloudEvent, batch mode an array of them") {
  HttpServer server([](const HttpRequest&) { return http_reply(200); });
  const std::vector<Event> events = sample_events(5);
  CHECK(kinds(open_http(server.url("/?mode=structured"))->deliver(std::span(events).first(1), kBudget)) ==
        std::vector{Kind::delivered});
  CHECK(kinds(open_http(server.url("/?mode=batch&batch_events=3"))->deliver(events, kBudget)) ==
        std::vector<Kind>(5, Kind::delivered));
  const auto requests = server.requests();
  REQUIRE(requests.size() == 3);
  CHECK_THAT(requests[0].headers.at("content-type"), Contains("application/cloudevents+json"));
  CHECK(Json::parse(requests[0].body).at("id") == "E0");
  CHECK_THAT(requests[1].headers.at("content-type"), Contains("application/cloudevents-batch+json"));
  CHECK(Json::parse(requests[1].body).size() == 3);
  CHECK(Json::parse(requests[2].body).at(1).at("id") == "E4");
}

TEST_CASE("http: the trace goes on, from the event's headers or its trace id, in each mode with one event") {
  const std::string trace = "0af7651916cd43dd8448eb211c80319c";
  const std::string parent = "00-" + trace + "-b7ad6b7169203331-01";
  const std::string state = R"(rojo=00f0, congo="50%")";
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  for (const std::string mode : {"binary", "structured"}) {
    INFO(mode);
    const auto headers_of = [&](std::optional<std::string> trace_id, std::optional<std::string> headers) {
      Event event = sample_event("E1", "A");
      event.id = 0xabc;
      event.trace_id = std::move(trace_id);
      event.event_headers = std::move(headers);
      (void)open_http(server.url("/?mode=" + mode))->deliver(std::vector{event}, kBudget);
      return server.requests().back().headers;
    };
    auto headers = headers_of("other", Json{{"traceparent", parent}, {"tracestate", state}}.dump());
    CHECK(headers["traceparent"] == parent);
    CHECK(headers["tracestate"] == state);
    CHECK(headers_of(parent, {})["traceparent"] == parent);
    CHECK(headers_of(trace, {})["traceparent"] == "00-" + trace + "-0000000000000abc-01");
    CHECK(headers_of("job-17", {}).count("traceparent") == 0);
  }
}

TEST_CASE("http: no field of an event can add a header or a request") {
  const TempDir dir;
  write_file(dir.path() / "secret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  const std::string attack = "x\r\nInjected: yes\r\n\r\nPOST /other HTTP/1.1\r\nInjected: yes\r\n\r\n";
  Event event = sample_event(attack, attack);
  event.aggregate_type = event.event_type = event.event_source = attack;
  event.topic = event.routing_key = event.trace_id = attack;
  event.event_headers = Json{{"traceparent", attack}, {"tracestate", attack}, {attack, attack}}.dump();
  for (const std::string mode : {"binary", "structured", "batch"}) {
    const std::string address = mode == "batch" ? "/" : "/{topic}/{event_type}";
    const std::string options = "&sign_secret_file=" + (dir.path() / "secret").string();
    CHECK(
        open_http(server.url(address + "?mode=" + mode + options))->deliver(std::vector{event}, kBudget).front().kind ==
        Kind::delivered);
  }
  const auto requests = server.requests();
  CHECK(requests.size() == 3);
  for (const HttpRequest& request : requests) CHECK(request.headers.count("injected") == 0);
}

TEST_CASE("http: a batch is bounded by bytes, but has one event at least") {
  HttpServer server([](const HttpRequest&) { return http_reply(200); });
  const std::vector<Event> events = sample_events(4, "\"" + std::string(3000, 'x') + "\"");
  const auto sizes_at = [&](std::size_t limit) {
    const std::size_t before = server.requests().size();
    (void)open_http(server.url("/?mode=batch&batch_bytes=" + std::to_string(limit)))->deliver(events, kBudget);
    const auto requests = server.requests();
    std::vector<std::size_t> sizes;
    for (std::size_t at = before; at < requests.size(); ++at) sizes.push_back(Json::parse(requests[at].body).size());
    return sizes;
  };
  CHECK(sizes_at(1) == std::vector<std::size_t>{1, 1, 1, 1});
  CHECK(sizes_at(8000) == std::vector<std::size_t>{2, 2});
  const std::size_t whole = 4 * to_cloudevent(events[0]).size() + 5;
  CHECK(sizes_at(whole) == std::vector<std::size_t>{4});
  CHECK(sizes_at(whole - 1) == std::vector<std::size_t>{3, 1});
}

TEST_CASE("http: up to `concurrency` requests are in flight, never two of one aggregate, and connections are kept") {
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  const auto numbers = [&] {
    std::vector<std::string> list;
    for (const HttpRequest& request : server.requests()) list.push_back(request.headers.at("ce-id"));
    return list;
  };
  const auto transport = open_http(server.url("/?concurrency=4"));
  std::vector<Event> events;
  for (const char* number : {"H1", "H2", "H3", "H4"}) events.push_back(sample_event(number, "hot"));
  for (const Event& event : sample_events(12)) events.push_back(event);
  server.hold(true);
  std::vector<Outcome> outcomes;
  std::thread delivering([&] { outcomes = transport->deliver(events, kBudget); });
  CHECK(eventually([&] { return numbers().size() == 4; }));
  std::vector<std::string> first = numbers();
  std::sort(first.begin(), first.end());
  CHECK(first == std::vector<std::string>{"E0", "E1", "E2", "H1"});
  server.hold(false);
  delivering.join();
  CHECK(kinds(outcomes) == std::vector<Kind>(16, Kind::delivered));
  std::vector<std::string> hot = numbers();
  hot.erase(std::remove_if(hot.begin(), hot.end(), [](const std::string& number) { return number.front() != 'H'; }),
            hot.end());
  CHECK(hot == std::vector<std::string>{"H1", "H2", "H3", "H4"});
  for (int round = 0; round < 5; ++round) (void)transport->deliver(events, kBudget);
  CHECK(server.most_at_once() == 4);
  CHECK(server.connections() == 4);
}

TEST_CASE("http: topic, type and routing key are filled in, escaped, in path and query only") {
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  Event event = sample_event("E1", "A");
  event.topic = "a/b ?&=ü";
  (void)open_http(server.url("/in/{topic}/{event_type}?query=t={topic}%26x={routing_key}"))
      ->deliver(std::vector{event}, kBudget);
  CHECK(server.requests().at(0).target == "/in/a%2Fb%20%3F%26%3D%C3%BC/ORDER_PAID?t=a%2Fb%20%3F%26%3D%C3%BC&x=");
  CHECK_THROWS_WITH(open_http("http://{topic}.example/"), Contains("host"));
  CHECK_THROWS_WITH(open_http(server.url("/{tenant}")), Contains("{tenant}") && Contains("{routing_key}"));
  CHECK_THROWS_WITH(open_http(server.url("/{topic")), Contains("'{topic'"));
  CHECK_THROWS_WITH(open_http(server.url("/{topic}?mode=batch")), Contains("batch"));
}

TEST_CASE("an address, a header and a broker's name have the same placeholders, and each its own escapes") {
  struct Row {
    std::string name, in_address, in_header, at_broker;
  };
  const Row row = GENERATE(values<Row>({
      {"{topic}", "t%2F%20%C3%BC", "t/%20%C3%BC", "t/ ü"},
      {"{routing_key}", "%7Btopic%7D", "{topic}", "{topic}"},
      {"{event_type}", "ORDER_PAID", "ORDER_PAID", "ORDER_PAID"},
      {"{aggregate_type}", "ORDER", "ORDER", "ORDER"},
      {"{aggregate_id}", "7%3F%25", "7?%25", "7?%"},
      {"{event_no}", "E1", "E1", "E1"},
      {"{origin}", "shop", "shop", ""},  // messages_of() knows no store.
      {"{delivery}", "42", "42", "42"},
  }));
  CAPTURE(row.name);
  Event event = sample_event("E1", "7?%");
  event.id = 42;
  event.topic = "t/ ü";
  event.routing_key = "{topic}";
  event.published_time.reset();

  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  HttpOptions options;
  options.target = Url::parse(server.url("/in/" + row.name));
  options.query = "v=" + row.name;
  options.headers = {"X-Value: {" + row.name + "}"};
  options.token = "a" + row.name;
  options.origin = [] { return "shop"; };
  REQUIRE(make_http_transport(options)->deliver(std::vector{event}, kBudget).front().kind == Kind::delivered);
  const HttpRequest request = server.requests().at(0);
  CHECK(request.target == "/in/" + row.in_address + "?v=" + row.in_address);
  CHECK(request.headers.at("x-value") == "{" + row.in_header + "}");
  CHECK(request.headers.at("authorization") == "Bearer a" + row.name);
  CHECK_THROWS_WITH(open_http(server.url("/" + row.name + "?mode=batch")), Contains("batch"));
  CHECK_NOTHROW(open_http(server.url("/?header=X-Value:" + row.name)));

  static constexpr brokers::Broker kBroker{
      .name = "Topics", .scheme = "topics", .port = 1, .producer = {"HOST/TOPIC", {}}};
  const Url url = Url::parse("topics://broker.invalid/to." + row.name);
  if (row.at_broker.empty())
    CHECK_THROWS_WITH(brokers::messages_of(kBroker, url, {&event, 1}), Contains(row.name + ", which is empty"));
  else
    CHECK(brokers::messages_of(kBroker, url, {&event, 1}).at(0).topic == "to." + row.at_broker);
}

TEST_CASE("http: {delivery} does not rest on the row's id in a store that is refilled at each start") {
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  HttpOptions options;
  options.target = Url::parse(server.url("/{delivery}"));
  options.is_store_ephemeral = [] { return true; };
  Event event = sample_event("E1", "A");
  for (event.id = 1; event.id <= 2; ++event.id)
    (void)make_http_transport(options)->deliver(std::vector{event}, kBudget);
  CHECK(server.requests().at(0).target == server.requests().at(1).target);
}

TEST_CASE("http: a value that would lead to another path is refused") {
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  const auto meets = [&](const std::string& path, std::optional<std::string> key) {
    Event event = sample_event("E1", "A");
    event.routing_key = std::move(key);
    return open_http(server.url(path))->deliver(std::vector{event}, kBudget).front();
  };
  for (const char* key : {"", ".", ".."}) CHECK(meets("/in/{routing_key}/end", key).kind == Kind::rejected);
  CHECK(meets("/in/.{routing_key}", ".").kind == Kind::rejected);
  CHECK(meets("/in/%2E{routing_key}", ".").kind == Kind::rejected);
  CHECK_THAT(meets("/in/{routing_key}", {}).reason, Contains("routing_key"));
  CHECK(server.requests().empty());
  CHECK(meets("/in/v{routing_key}", ".").kind == Kind::delivered);
  CHECK(meets("/in?query=key={routing_key}", "..").kind == Kind::delivered);
}

TEST_CASE("http: escapes that the receiver's address has itself reach it as they are") {
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  const auto sent = [&](const std::string& address) {
    (void)deliver_one(*open_http(server.url(address)));
    return server.requests().back().target;
  };
  for (const std::string path : {"/a%2Fb", "/a%2fb/100%25", "/%3A%40%2B%3B%3D%26%2C%3F%23%20", "/%41%7e", "/%7Bid%7D",
                                 "/%7Bevent_no%7D", "/%D6%D0%FF", "/a//b/./%2E%2E/:@+;=&,"})
    CHECK(sent(path + "?timeout=9s") == path);
  CHECK(sent("/a%2Fb/{event_type}/%7bevent_type%7D/ü") == "/a%2Fb/ORDER_PAID/ORDER_PAID/%C3%BC");
  CHECK(sent("/a%25252Fb") == "/a%252Fb");
  CHECK(sent("/a%252Fb/100%25?query=sig=x%252By%25253D%26to=ü") == "/a%2Fb/100%25?sig=x%2By%253D&to=%C3%BC");
}

TEST_CASE("http: whatever the topic, its part of the address and its header are plain and undone by decoding") {
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  const auto transport = open_http(server.url("/in/{topic}/end"));
  check_property("escapes", [&] {
    Event event = sample_event("E1", "A");
    event.topic =
        *rc::gen::suchThat(any_text(1, 40), [](const std::string& text) { return text != "." && text != ".."; });
    RC_ASSERT(transport->deliver(std::vector{event}, kBudget).front().kind == Kind::delivered);
    const HttpRequest request = server.requests().back();
    const std::string part = request.target.substr(4, request.target.size() - 8);
    RC_ASSERT(part.find_first_of("/?#& ") == std::string::npos);
    RC_ASSERT(decoded(part) == *event.topic);
    const std::string& header = request.headers.at("ce-topic");
    RC_ASSERT(std::all_of(header.begin(), header.end(), [](char c) { return c > ' ' && c <= '~' && c != '"'; }));
    RC_ASSERT(decoded(header) == *event.topic);
  });
}

TEST_CASE("http: Standard Webhooks signatures cover id, time and body, by HMAC and by ed25519, for each secret") {
  const TempDir dir;
  const std::string file = (dir.path() / "secrets").string();
  write_file(file, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n# the next\nwhsk_" + base64(std::string(32, '\7')) + "\n");
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  CHECK(deliver_one(*open_http(server.url("/?sign_secret_file=" + file))).kind == Kind::delivered);
  const HttpRequest request = server.requests().at(0);
  CHECK(request.headers.at("webhook-id") == "E1");
  const std::string& time = request.headers.at("webhook-timestamp");
  CHECK(std::abs(std::stoll(time) - std::time(nullptr)) < 60);
  (void)deliver_one(*open_http(server.url("/?sign_secret_file=" + file)), "order.1");
  CHECK(server.requests().at(1).headers.at("webhook-id") == "order%2E1");
  const std::string content = "E1." + time + "." + request.body;
  const std::string& signature = request.headers.at("webhook-signature");
  const std::size_t blank = signature.find(' ');
  CHECK(signature.substr(0, blank) == "v1," + base64(hmac_of(std::string(kSharedSecret), content)));
  REQUIRE(signature.substr(blank + 1, 4) == "v1a,");
  CHECK(signature.substr(blank + 5) == base64(ed25519_of(std::string(32, '\7'), content)));
}

TEST_CASE("http: a batch keeps its webhook-id when it is sent again, and another batch has another") {
  const TempDir dir;
  write_file(dir.path() / "secret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  const auto transport = open_http(server.url("/?mode=batch&sign_secret_file=" + (dir.path() / "secret").string()));
  std::vector<Event> events = sample_events(2);
  (void)transport->deliver(events, kBudget);
  (void)transport->deliver(events, kBudget);
  events[1].event_no = "E5";
  (void)transport->deliver(events, kBudget);
  std::vector<std::string> ids;
  for (const HttpRequest& request : server.requests()) ids.push_back(request.headers.at("webhook-id"));
  CHECK(ids.at(0) == ids.at(1));
  CHECK(ids.at(0) != ids.at(2));
}

TEST_CASE("http: a signing secret that is none is refused, and not repeated") {
  const TempDir dir;
  const std::string file = (dir.path() / "secrets").string();
  for (const std::string secret : {"MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "whsec_AAAA", "whsec_not base64 at all!!!",
                                   "whsk_AAAA", "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}) {
    INFO(secret);
    write_file(file, secret);
    CHECK_THROWS_WITH(open_http("http://h/?sign_secret_file=" + file),
                      Contains("signing secret 1") && !Contains(secret.substr(6)));
  }
}

TEST_CASE("http: further headers and the token come from files, and stay out of every message") {
  const TempDir dir;
  write_file(dir.path() / "headers", "# comment\nX-Tenant: seven\n\nX-Trace: on \n");
  write_file(dir.path() / "token", "s3cret\n");
  HttpServer server([](const HttpRequest&) { return http_reply(401); });
  const std::string files =
      "/?header_file=" + (dir.path() / "headers").string() + "&token_file=" + (dir.path() / "token").string();
  const Outcome outcome = deliver_one(*open_http(server.url(files)));
  CHECK(outcome.reason.find("s3cret") == std::string::npos);
  const HttpRequest request = server.requests().at(0);
  CHECK(request.headers.at("x-tenant") == "seven");
  CHECK(request.headers.at("x-trace") == "on");
  CHECK(request.headers.at("authorization") == "Bearer s3cret");
  write_file(dir.path() / "headers", "no header\n");
  CHECK_THROWS_WITH(open_http(server.url(files)), Contains("Name: value"));
  write_file(dir.path() / "headers", "\n");
  CHECK_THROWS_WITH(open_http(server.url(files)), Contains("is empty"));
  CHECK_THROWS_WITH(open_http(server.url("/?token_file=/nowhere/t")), Contains("can't read '/nowhere/t'"));
}

TEST_CASE("http: a secret that is replaced in its file is used from the next batch on, a broken file is not") {
  const TempDir dir;
  const auto token = dir.path() / "token";
  write_file(token, "old");
  HttpServer server([](const HttpRequest& request) {
    return http_reply(request.headers.at("authorization") == "Bearer fresh" ? 204 : 401);
  });
  const auto transport = open_http(server.url("/?token_file=" + token.string()));
  CHECK(deliver_one(*transport).kind == Kind::unavailable);
  write_file(token, "fresh");
  CHECK(deliver_one(*transport).kind == Kind::delivered);
  write_file(token, "\n");
  CHECK(deliver_one(*transport).kind == Kind::delivered);
  std::filesystem::remove(token);
  CHECK(deliver_one(*transport).kind == Kind::delivered);
}

TEST_CASE("http: user and password of the URL are sent, and shown nowhere") {
  HttpServer server([](const HttpRequest&) { return http_reply(500, "no"); });
  const Outcome outcome = deliver_one(*open_http("http://me:s3cret@127.0.0.1:" + std::to_string(server.port()) + "/"));
  CHECK(server.requests().at(0).headers.at("authorization") == "Basic bWU6czNjcmV0");
  CHECK(outcome.reason.find("s3cret") == std::string::npos);
}

TEST_CASE("http: IPv6, another method, and a proxy") {
  HttpServer six([](const HttpRequest&) { return http_reply(204); }, true);
  CHECK(deliver_one(*open_http(six.url("/?method=PUT"))).kind == Kind::delivered);
  CHECK(six.requests().at(0).method == "PUT");
  HttpServer proxy([](const HttpRequest&) { return http_reply(204); });
  CHECK(deliver_one(*open_http("http://shop.invalid/hook?proxy=" + proxy.url(""))).kind == Kind::delivered);
  CHECK(proxy.requests().at(0).target == "http://shop.invalid/hook");
  const DeadAddress dead;
  CHECK(deliver_one(*open_http("http://shop.invalid/hook?proxy=" + dead.url())).kind == Kind::unavailable);
}

TEST_CASE("http: a wrong URL is told with what to write instead") {
  for (const char* url : {"http:", "http://*/", "http://h:0/"})
    CHECK_THROWS_WITH(open_http(url), Contains("http://HOST/PATH"));
  CHECK_THROWS_WITH(open_http("http://h/?mode=xml"), Contains("structured"));
  CHECK_THROWS_WITH(open_http("http://h/?mdoe=batch"), Contains("did you mean 'mode'"));
  CHECK_THROWS_WITH(open_http("http://h/?deliver_on=4O9"), Contains("409,412"));
  CHECK_THROWS_WITH(open_http("https://h/?ca_file=/nowhere.pem"), Contains("ca_file") && Contains("/nowhere.pem"));
  CHECK_THROWS_AS(open_http("http://h/?concurrency=0"), ConfigError);
}

}  // namespace
}  // namespace waybill::test
