// HTTP's timeout measures silence. A product that limits the whole request fails each try of these tests, whereas a
// busy machine, which makes the link stand still, fails only some.

#include "support/catch.hpp"
#include "transports/http_fixture.hpp"
#include "transports/slow_link.hpp"

namespace waybill::test::slow_http {
namespace {

using namespace std::chrono_literals;

TEST_CASE("http: an upload that makes progress outlasts its timeout and its budget") {
  const std::string mode = GENERATE("binary", "batch");
  const HttpServer server([](const HttpRequest&) { return http_reply(204); });
  CHECK(eventually([&] {
    const SlowLink link(server.port());
    const auto transport = open_http("http://" + link.host() + "/?timeout=400ms&mode=" + mode);
    return transport->deliver(sample_events(1, payload_that_takes(1s)), 600ms).front().kind == kDelivered;
  }));
}

TEST_CASE("http: uploads that wait behind each other on a slow link all arrive") {
  const HttpServer server([](const HttpRequest&) { return http_reply(204); });
  CHECK(eventually([&] {
    const SlowLink link(server.port());
    const auto transport = open_http("http://" + link.host() + "/?timeout=400ms");
    return kinds(transport->deliver(sample_events(3, payload_that_takes(500ms)), 600ms)) == std::vector(3, kDelivered);
  }));
}

TEST_CASE("http: a batch that is refused after a long upload still has the time to be halved") {
  const HttpServer server([](const HttpRequest& request) {
    return http_reply(request.body.find(R"("E1")") == std::string::npos ? 204 : 400);
  });
  const std::vector events{sample_event("E0", "A"), sample_event("E1", "B", payload_that_takes(1s))};
  CHECK(eventually([&] {
    const SlowLink link(server.port());
    const auto transport = open_http("http://" + link.host() + "/?timeout=400ms&mode=batch");
    return kinds(transport->deliver(events, 900ms)) == std::vector{kDelivered, Outcome::Kind::retry};
  }));
}

TEST_CASE("http: uploads time out when their link dies") {
  const HttpServer server([](const HttpRequest&) { return http_reply(204); });
  SlowLink link(server.port());
  link.dies_after = SlowLink::kPace / 4;
  const auto transport = open_http("http://" + link.host() + "/?timeout=400ms");
  CHECK(kinds(transport->deliver(sample_events(2, payload_that_takes(1s)), kBudget)) ==
        std::vector(2, Outcome::Kind::unavailable));
}

TEST_CASE("http: an answer that keeps dripping wins no time") {
  const HttpReply endless{"HTTP/1.1 200 OK\r\nX-Long: " + std::string(50'000, 'x') + "\r\n\r\n", HttpReply::Then::keep,
                          /*drip=*/true};
  CHECK(meet(endless, "timeout=400ms").kind == Outcome::Kind::unavailable);
}

}  // namespace
}  // namespace waybill::test::slow_http
