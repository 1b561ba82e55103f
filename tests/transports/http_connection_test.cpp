// How long an HTTP connection is kept, and what counts of an answer or a request that is not whole.

#include <thread>

#include "support/catch.hpp"
#include "support/virtual_time.hpp"
#include "transports/http_fixture.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using Kind = Outcome::Kind;

TEST_CASE("http: after a failure, the next request may reach another backend") {
  const std::string mode = GENERATE("binary", "batch");
  const int status = GENERATE(301, 401, 404, 429, 500, 502);
  const std::string body = GENERATE("", "sick");
  INFO(mode << " " << status << " " << body);
  int backends = 0;
  HttpServer balancer([&](const HttpRequest&) {
    thread_local const int backend = ++backends;  // Each connection has a thread of its own.
    return backend == 1 ? http_reply(status, body) : http_reply(204);
  });
  const auto transport = open_http(balancer.url("/?mode=" + mode));
  CHECK(deliver_one(*transport).reason.ends_with(body));
  for (int time = 0; time < 3; ++time) CHECK(deliver_one(*transport).kind == Kind::delivered);
  CHECK(balancer.connections() == 2);
}

TEST_CASE("http: a status that deliver_on names keeps the connection, also behind an interim answer") {
  HttpServer server([](const HttpRequest&) { return HttpReply{"HTTP/1.1 103 Hints\r\n\r\n" + http_reply(409).bytes}; });
  const auto transport = open_http(server.url("/?deliver_on=409"));
  for (int time = 0; time < 3; ++time) CHECK(deliver_one(*transport).kind == Kind::delivered);
  CHECK(server.connections() == 1);
}

TEST_CASE("http: a busy connection is replaced after a minute") {
  HttpServer server([](const HttpRequest&) { return http_reply(204); });  // Its threads stay in real time.
  const VirtualTime time;
  const auto transport = open_http(server.url());
  for (const int connections : {1, 1, 1, 2, 2}) {
    CHECK(deliver_one(*transport).kind == Kind::delivered);
    CHECK(server.connections() == connections);
    std::this_thread::sleep_for(25s);
  }
}

}  // namespace
}  // namespace waybill::test
