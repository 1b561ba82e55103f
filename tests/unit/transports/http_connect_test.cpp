// Whether a request that ran out of time has reached its receiver. libcurl's timers for that differ between versions.

#include "support/catch.hpp"
#include "transports/http_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE("http: a timeout while connecting is reported differently from a timeout of the answer") {
  const int listening = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in place{};
  place.sin_family = AF_INET;
  place.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof(place);
  auto* const name = reinterpret_cast<sockaddr*>(&place);
  REQUIRE(::bind(listening, name, size) == 0);
  REQUIRE(::getsockname(listening, name, &size) == 0);
  REQUIRE(::listen(listening, 0) == 0);
  const auto transport = open_http("http://127.0.0.1:" + std::to_string(ntohs(place.sin_port)) + "/?timeout=500ms");
  // Nobody accepts. The first connection fills the queue, and the kernel then ignores callers.
  CHECK_THAT(deliver_one(*transport).reason, Catch::Matchers::Contains("no whole answer"));
  CHECK_THAT(deliver_one(*transport).reason, Catch::Matchers::Contains("no connection in time"));
  ::close(listening);
}

}  // namespace
}  // namespace waybill::test
