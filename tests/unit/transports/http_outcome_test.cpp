// What HTTP's answers, and the lack of them, make of events: servers that behave and misbehave as they are told.

#include <array>
#include <atomic>
#include <ctime>
#include <nlohmann/json.hpp>
#include <set>

#include "support/catch.hpp"
#include "support/property.hpp"
#include "transports/http_fixture.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using Catch::Matchers::Contains;
using Kind = Outcome::Kind;
using Json = nlohmann::json;

TEST_CASE("http: a batch that fails is split until exactly the bad events have failed") {
  check_property(
      "split",
      [] {
        const auto [status, kind] = *rc::gen::element(std::pair{422, Kind::rejected}, std::pair{500, Kind::retry});
        const auto count = *rc::gen::inRange<std::size_t>(1, 40);
        const auto bad = *rc::gen::container<std::set<std::size_t>>(rc::gen::inRange<std::size_t>(0, count));
        HttpServer server([&, status = status](const HttpRequest& request) {
          for (const Json& event : Json::parse(request.body))
            if (bad.count(std::stoul(event.at("id").get<std::string>().substr(1))) != 0)
              return http_reply(status, "bad");
          return http_reply(200);
        });
        const auto outcomes =
            open_http(server.url("/?mode=batch&batch_events=16&reject_on=422"))->deliver(sample_events(count), kBudget);
        for (std::size_t at = 0; at < count; ++at)
          RC_ASSERT(outcomes[at].kind == (bad.count(at) != 0 ? kind : Kind::delivered));
      },
      1, 30);
}

TEST_CASE("http: behind a bad event of a batch its aggregate waits, and is not sent again") {
  HttpServer server([](const HttpRequest& request) {
    return request.body.find("\"E1\"") == std::string::npos ? http_reply(200) : http_reply(400);
  });
  const std::vector<Event> events{sample_event("E0", "A"), sample_event("E1", "A"), sample_event("E2", "A"),
                                  sample_event("E3", "B")};
  const auto outcomes = open_http(server.url("/?mode=batch"))->deliver(events, kBudget);
  CHECK(kinds(outcomes) == std::vector{Kind::delivered, Kind::retry, Kind::not_attempted, Kind::delivered});
}

struct StatusCase {
  int status;
  Kind kind;
};

TEST_CASE("http: what a status says of an event that goes alone") {
  const std::vector<StatusCase> cases{
      {200, Kind::delivered},   {202, Kind::delivered},   {204, Kind::delivered},   {301, Kind::unavailable},
      {308, Kind::unavailable}, {400, Kind::retry},       {401, Kind::unavailable}, {403, Kind::unavailable},
      {404, Kind::retry},       {407, Kind::unavailable}, {408, Kind::retry},       {409, Kind::retry},
      {410, Kind::unavailable}, {413, Kind::retry},       {425, Kind::retry},       {429, Kind::unavailable},
      {500, Kind::retry},       {501, Kind::retry},       {502, Kind::unavailable}, {503, Kind::unavailable},
      {504, Kind::unavailable}, {505, Kind::retry},       {599, Kind::retry}};
  for (const auto& [status, kind] : cases) {
    INFO(status);
    const Outcome outcome = meet(http_reply(status, "why\tnot"));
    CHECK(outcome.kind == kind);
    CHECK_THAT(outcome.reason, Contains("HTTP " + std::to_string(status) + (status == 204 ? "" : ": why not")));
  }
  CHECK(meet(http_reply(200)).reason == "HTTP 200");
  CHECK(meet(http_reply(303, "ok", "Location: /done\r\n"), "deliver_on=303").reason == "HTTP 303: ok");
  CHECK(meet(http_reply(409), "deliver_on=409,412").kind == Kind::delivered);
  CHECK(meet(http_reply(403), "retry_on=403").kind == Kind::retry);
  CHECK(meet(http_reply(503), "reject_on=503").kind == Kind::rejected);
  CHECK(meet(http_reply(404), "wait_on=404").kind == Kind::unavailable);
}

TEST_CASE("http: only a final status from 200 to 299 delivers") {
  CHECK(meet(http_reply(299)).kind == Kind::delivered);
  CHECK(meet(http_reply(300)).kind != Kind::delivered);
  CHECK(meet(http_reply(600)).kind != Kind::delivered);
  for (const char* begun : {"HTTP/1.1 100 Continue\r\n\r\n", "HTTP/1.1 199 Soon\r\n\r\n", "OK\r\n"}) {
    INFO(begun);
    CHECK(meet({begun, HttpReply::Then::close}).kind != Kind::delivered);
  }
}

TEST_CASE("http: a redirect is not followed, and the reason says where it leads") {
  HttpServer elsewhere([](const HttpRequest&) { return http_reply(200); });
  const Outcome moved = meet(http_reply(307, {}, "Location: " + elsewhere.url() + "\r\n"));
  CHECK(moved.kind == Kind::unavailable);
  CHECK_THAT(moved.reason, Contains("307 to " + elsewhere.url("/***")));
  CHECK(elsewhere.requests().empty());
}

std::string retry_after(const std::string& value) { return "Retry-After: " + value + "\r\n"; }

std::string in_two_minutes(const char* format) {
  const std::time_t then = std::time(nullptr) + 120;
  std::array<char, 60> text{};
  std::strftime(text.data(), text.size(), format, std::gmtime(&then));
  return text.data();
}

TEST_CASE("http: Retry-After counts as seconds and as date, up to a limit") {
  CHECK(meet(http_reply(429, {}, retry_after("120"))).retry_after == Duration{120s});
  CHECK(meet(http_reply(500, {}, retry_after("120"))).retry_after == Duration{120s});
  CHECK(meet(http_reply(503, {}, retry_after("86400"))).retry_after == Duration{1h});
  CHECK(meet(http_reply(503, {}, retry_after("99999999999999999999"))).retry_after == Duration{1h});
  CHECK(meet(http_reply(503, {}, retry_after("86400")), "retry_after_max=1m").retry_after == Duration{1min});
  // The three forms of RFC 9110.
  for (const char* format : {"%a, %d %b %Y %H:%M:%S GMT", "%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"}) {
    INFO(format);
    const auto wish = meet(http_reply(503, {}, retry_after(in_two_minutes(format)))).retry_after;
    CHECK((wish > Duration{60s} && wish <= Duration{120s}));
  }
  CHECK(meet(http_reply(503, {}, retry_after("Fri, 31 Dec 1999 23:59:59 GMT"))).retry_after == Duration{0});
  CHECK(meet(http_reply(503, {}, retry_after("Fri, 31 Dec 2038 23:59:59 GMT"))).retry_after == Duration{1h});
  CHECK(meet(http_reply(503, {}, retry_after("Fri, 31 Dec 9999 23:59:59 GMT"))).retry_after == Duration{1h});
  for (const char* nonsense : {"soon", "-5", "1.5"})
    CHECK_FALSE(meet(http_reply(503, {}, retry_after(nonsense))).retry_after);
  CHECK_FALSE(meet(http_reply(503)).retry_after);
}

TEST_CASE("http: a Retry-After date is read against the answer's own Date") {
  for (const std::string day : {"Fri, 31 Dec 1999", "Thu, 31 Dec 2037"}) {
    const std::string headers = retry_after(day + " 12:00:20 GMT") + "Date: " + day + " 12:00:00 GMT\r\n";
    CHECK(meet(http_reply(503, {}, headers)).retry_after == Duration{20s});
  }
  const std::string undated = retry_after("Fri, 31 Dec 1999 12:00:20 GMT") + "Date: some day\r\n";
  CHECK(meet(http_reply(503, {}, undated)).retry_after == Duration{0});
}

TEST_CASE("http: one event's 410 is said of that event, also in a batch, and costs no attempt") {
  HttpServer server([](const HttpRequest& request) {
    return http_reply(request.body.find("\"E3\"") == std::string::npos ? 204 : 410);
  });
  for (const std::string mode : {"structured", "batch"}) {
    INFO(mode);
    const auto outcomes = open_http(server.url("/?mode=" + mode))->deliver(sample_events(8), kBudget);
    std::vector<Kind> expected(8, Kind::delivered);
    expected[3] = Kind::unavailable;
    CHECK(kinds(outcomes) == expected);
    CHECK((outcomes[3].in_doubt && outcomes[3].never_counts && !outcomes[3].overloaded && !outcomes[3].retry_after));
    CHECK(outcomes[3].reason == "HTTP 410");
  }
}

TEST_CASE("http: a destination that is gone, or down behind its gateway, costs no attempt") {
  const int status = GENERATE(410, 502);
  HttpServer server([&](const HttpRequest&) { return http_reply(status); });
  for (const std::string mode : {"binary", "batch"}) {
    INFO(mode);
    const auto before = server.requests().size();
    const auto outcomes = open_http(server.url("/?concurrency=2&mode=" + mode))->deliver(sample_events(500), kBudget);
    for (const Outcome& outcome : outcomes)
      CHECK((outcome.kind == Kind::unavailable || outcome.kind == Kind::not_attempted));
    // A 502 may be the fault of its event alone, so the next one is tried.
    if (status == 410 || mode == "batch") CHECK(server.requests().size() - before < 20);
  }
}

TEST_CASE("http: an event that a firewall or gateway refuses fails alone, and its neighbours go") {
  for (const std::string mode : {"binary", "structured", "batch"})
    for (const int status : {403, 502, 503, 504}) {
      INFO(mode << " " << status);
      HttpServer server([&](const HttpRequest& request) {
        const bool bad = request.body.find("DROP TABLE") != std::string::npos;
        return bad ? http_reply(status) : http_reply(204);
      });
      std::vector<Event> events = sample_events(20);
      events[3].event_payload = R"({"text":"DROP TABLE"})";
      std::vector<Kind> expected(20, Kind::delivered);
      expected[3] = mode == "batch" ? Kind::retry : Kind::unavailable;  // The relay judges that one.
      CHECK(kinds(open_http(server.url("/?concurrency=1&mode=" + mode))->deliver(events, kBudget)) == expected);
    }
}

TEST_CASE("http: a receiver that limits its rate costs no attempt, also between events that it takes") {
  int taken = 0;
  HttpServer server(
      [&](const HttpRequest&) { return ++taken > 5 ? http_reply(429, {}, retry_after("3")) : http_reply(204); });
  const auto outcomes = open_http(server.url("/?concurrency=1"))->deliver(sample_events(20), kBudget);
  CHECK(outcomes[4].kind == Kind::delivered);
  CHECK(outcomes[5].kind == Kind::unavailable);
  CHECK(outcomes[5].retry_after == Duration{3s});
  CHECK(outcomes[6].kind == Kind::not_attempted);
  CHECK(taken == 6);
}

TEST_CASE("http: a receiver that says when to come back costs no attempt, and may mean one event or an overload") {
  HttpServer server([](const HttpRequest& request) {
    return request.body.find("E3") == std::string::npos ? http_reply(204) : http_reply(503, {}, retry_after("1"));
  });
  const auto transport = open_http(server.url("/?mode=structured"));
  const std::vector<Event> events = sample_events(5);
  const auto outcomes = transport->deliver(events, kBudget);
  CHECK(kinds(outcomes) ==
        std::vector{Kind::delivered, Kind::delivered, Kind::delivered, Kind::unavailable, Kind::delivered});
  CHECK(outcomes[3].retry_after == Duration{1s});
  CHECK((outcomes[3].in_doubt && outcomes[3].never_counts && outcomes[3].overloaded));
  CHECK(meet(http_reply(429)).overloaded);
  CHECK_FALSE(meet(http_reply(401)).overloaded);
}

TEST_CASE("http: what an address of its own answers is said of it alone, and costs no attempt") {
  for (const int status : {301, 401, 403, 410, 429, 502, 503}) {
    INFO(status);
    HttpServer server([&](const HttpRequest& request) {
      return request.target == "/gone" ? http_reply(status, {}, retry_after("5")) : http_reply(204);
    });
    std::vector<Event> events = sample_events(3);
    events[1].topic = "gone";
    const auto outcomes = open_http(server.url("/{topic}?concurrency=1"))->deliver(events, kBudget);
    CHECK(kinds(outcomes) == std::vector{Kind::delivered, Kind::unavailable, Kind::delivered});
    CHECK(outcomes[1].endpoint == EndpointFields{.topic = true});
    CHECK(outcomes[1].maybe_all == (status == 502));
  }
  const DeadAddress dead;
  CHECK_FALSE(deliver_one(*open_http(dead.url() + "{topic}")).endpoint.any());
  CHECK_FALSE(meet(http_reply(407), "query=t={topic}").endpoint.any());
  CHECK(meet(http_reply(429), "query=t={event_type}{routing_key}").endpoint == EndpointFields{false, true, true});
  CHECK(meet(http_reply(429), "query=t={topic}{aggregate_id}").endpoint == EndpointFields{true, false, false});
}

TEST_CASE("http: a 429 costs no attempt, however often an event meets it alone") {
  HttpServer server([](const HttpRequest&) { return http_reply(429); });
  const auto transport = open_http(server.url("/{topic}"));
  for (int time = 0; time < 10; ++time) CHECK(deliver_one(*transport).kind == Kind::unavailable);
}

TEST_CASE("http: a class of statuses yields to a single one, and leaves out those that say nothing of the event") {
  for (const int status : {400, 403, 404, 413, 499})
    CHECK(meet(http_reply(status), "retry_on=4xx").kind == Kind::retry);
  for (const int status : {401, 407, 410, 429})
    CHECK(meet(http_reply(status), "reject_on=4xx").kind == Kind::unavailable);
  CHECK(meet(http_reply(413, {}, retry_after("7"))).retry_after == Duration{7s});
  CHECK(meet(http_reply(422), "retry_on=4xx&reject_on=422").kind == Kind::rejected);
  CHECK(meet(http_reply(404), "deliver_on=4xx&wait_on=404").kind == Kind::unavailable);
  CHECK(meet(http_reply(410), "reject_on=4xx,410").kind == Kind::rejected);
  CHECK(meet(http_reply(500), "wait_on=4xx,5XX").kind == Kind::unavailable);
  for (const std::string word : {"1xx", "6xx", "xx", "40x", "44xx"})
    CHECK_THROWS_AS(meet(http_reply(204), "retry_on=" + word), ConfigError);
}

TEST_CASE("http: reject_on changes only the statuses that it names, and wins a tie with retry_on") {
  CHECK(meet(http_reply(422), "reject_on=422").kind == Kind::rejected);
  for (const int status : {400, 404, 500}) CHECK(meet(http_reply(status), "reject_on=422").kind == Kind::retry);
  for (const int status : {403, 429}) CHECK(meet(http_reply(status), "reject_on=422").kind == Kind::unavailable);
  CHECK(meet(http_reply(404), "reject_on=4xx").kind == Kind::rejected);
  CHECK(meet(http_reply(404), "reject_on=4xx&retry_on=404").kind == Kind::retry);
  for (const char* tie : {"retry_on=404&reject_on=404", "retry_on=4xx&reject_on=4xx"})
    CHECK(meet(http_reply(404), tie).kind == Kind::rejected);
}

TEST_CASE("http: no event fails at a receiver that closes each connection after one answer") {
  HttpServer server([](const HttpRequest&) {
    thread_local int on_this_connection = 0;
    return ++on_this_connection == 1 ? http_reply(204) : HttpReply{"", HttpReply::Then::close};
  });
  for (const std::string options : {"concurrency=1", "concurrency=16", "mode=batch&batch_events=1"}) {
    INFO(options);
    const auto transport = open_http(server.url("/?" + options));
    CHECK(kinds(transport->deliver(sample_events(50), kBudget)) == std::vector(50, Kind::delivered));
    CHECK(deliver_one(*transport).kind == Kind::delivered);  // it may meet all kept connections in turn
  }
}

TEST_CASE("http: a host that can't be found, reached or trusted is unavailable, and told apart") {
  const DeadAddress dead;
  const Outcome refused = deliver_one(*open_http(dead.url()));
  CHECK(refused.kind == Kind::unavailable);
  CHECK_THAT(refused.reason, Contains("refused"));
  // A label of 64 letters fits into no DNS question, so no name server is asked.
  const Outcome unknown = deliver_one(*open_http("http://" + std::string(64, 'x') + ".invalid/"));
  CHECK(unknown.kind == Kind::unavailable);
  CHECK_THAT(unknown.reason, Contains("DNS"));
  HttpServer plain([](const HttpRequest&) { return http_reply(204); });
  const Outcome untrusted =
      deliver_one(*open_http("https://127.0.0.1:" + std::to_string(plain.port()) + "/?timeout=2s"));
  CHECK(untrusted.kind == Kind::unavailable);
  CHECK_THAT(untrusted.reason, Contains("TLS"));
  HttpServer proxy([](const HttpRequest&) { return http_reply(407); });
  const Outcome shut_out = deliver_one(*open_http("https://shop.invalid/?proxy=" + proxy.url("")));
  CHECK(shut_out.kind == Kind::unavailable);
  CHECK_THAT(shut_out.reason, Contains("the proxy refuses: HTTP 407"));
  CHECK(proxy.requests().at(0).method == "CONNECT");
}

TEST_CASE("http: silence of a destination that answers nobody is an outage") {
  const std::vector<std::pair<HttpReply, const char*>> cases{
      {{"", HttpReply::Then::hang}, "no whole answer within 1s"},
      {{"", HttpReply::Then::close}, "reset"},
      {{"", HttpReply::Then::reset}, "reset"},
      {{"HTTP/1.1 200 OK\r\nContent-Le", HttpReply::Then::hang}, "no whole answer"},
      {{"what?\r\n\r\n", HttpReply::Then::close}, "no HTTP"},
      {{"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n", HttpReply::Then::hang}, "no whole answer"}};
  for (const auto& [reply, reason] : cases) {
    INFO(reply.bytes);
    const bool is_silence = std::string_view{reason}.starts_with("no whole answer");
    const Outcome outcome = meet(reply, is_silence ? "timeout=1s" : "timeout=1h");
    CHECK(outcome.kind == Kind::unavailable);
    CHECK_THAT(outcome.reason, Contains(reason));
  }
}

TEST_CASE("http: silence on one event of a destination that answers others leaves that event in doubt") {
  HttpServer server([](const HttpRequest& request) {
    return request.headers.at("ce-id") == "E1" ? HttpReply{"", HttpReply::Then::hang} : http_reply(204);
  });
  const std::string timeout = std::to_string(brief_patience().count()) + "s";
  const auto outcomes = open_http(server.url("/?timeout=" + timeout))->deliver(sample_events(3), kBudget);
  CHECK(kinds(outcomes) == std::vector{Kind::delivered, Kind::unavailable, Kind::delivered});
  CHECK(outcomes[1].in_doubt);
}

TEST_CASE("http: an event whose connection breaks when it is alone is left to the relay's judgement") {
  HttpServer server([&](const HttpRequest&) { return HttpReply{"", HttpReply::Then::close}; });
  const auto transport = open_http(server.url());
  for (int time = 0; time < 10; ++time) {
    const Outcome outcome = deliver_one(*transport);
    CHECK((outcome.kind == Kind::unavailable && outcome.in_doubt));
  }
}

TEST_CASE("http: an answer's body is read up to a limit, and its head is in the reason") {
  const std::string huge(2'000'000, 'x');
  CHECK(meet(http_reply(200, huge)).kind == Kind::delivered);
  const std::string endless = "HTTP/1.1 200 OK\r\nContent-Length: 1000000000000\r\n\r\n";
  CHECK(meet({endless + std::string(70'000, 'x'), HttpReply::Then::hang}).kind == Kind::delivered);
  const Outcome failed = meet(http_reply(500, huge));
  CHECK(failed.kind == Kind::retry);
  CHECK(failed.reason.size() < 220);
  CHECK(meet(http_reply(500, "x\ay\n")).reason == "HTTP 500: x?y");
  CHECK(meet(http_reply(500, "x\x1b[31m\xff\n")).reason == "HTTP 500");
  CHECK(meet(http_reply(200, "body"), "response_limit=0").kind == Kind::delivered);
}

TEST_CASE("http: what can't be started within the batch's time is not attempted") {
  HttpServer server([](const HttpRequest&) { return HttpReply{"", HttpReply::Then::hang}; });
  const auto transport = open_http(server.url("/?concurrency=1&timeout=400ms"));
  const auto outcomes = transport->deliver(sample_events(10), 1s);
  const auto was_tried = [](const Outcome& one) { return one.kind != Kind::not_attempted; };
  CHECK(std::count_if(outcomes.begin(), outcomes.end(), was_tried) <= 2);  // A third time-out would end too late.
  CHECK(outcomes.front().kind == Kind::unavailable);
  CHECK(outcomes.back().kind == Kind::not_attempted);
}

TEST_CASE("http: a budget shorter than a second still delivers") {
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  const auto transport = open_http(server.url());
  CHECK(eventually([&] { return transport->deliver(sample_events(1), 300ms).front().kind == Kind::delivered; }));
}

}  // namespace
}  // namespace waybill::test
