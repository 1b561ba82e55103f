// A broker's connection, against a port of the test's own at which nobody answers.

#include <arpa/inet.h>
#include <unistd.h>

#include "../../../transports/src/brokers/curl_socket.hpp"
#include "support/catch.hpp"
#include "support/text.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/transports/survey.hpp"

namespace waybill::test::sockets {
namespace {

/// Use with TEST_CASE_METHOD. The port refuses connections, and after listen() takes them and reads nothing.
class DeafPort {
 public:
  DeafPort() {
    sockaddr_in bound{};
    bound.sin_family = AF_INET;
    bound.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof bound;
    REQUIRE(::bind(socket_, reinterpret_cast<sockaddr*>(&bound), size) == 0);
    REQUIRE(::getsockname(socket_, reinterpret_cast<sockaddr*>(&bound), &size) == 0);
    address = "127.0.0.1:" + std::to_string(ntohs(bound.sin_port));
  }
  ~DeafPort() { ::close(socket_); }
  DeafPort(const DeafPort&) = delete;
  DeafPort& operator=(const DeafPort&) = delete;

  void listen() const { REQUIRE(::listen(socket_, 8) == 0); }
  [[nodiscard]] static brokers::Settings settings_for(const std::string& hosts) {
    return settings_of(brokers::redis_broker(), brokers::Role::producer,
                       Url::parse("redis://" + hosts + "/orders?connect_timeout=1m"));
  }

  std::string address;

 private:
  int socket_{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
};

TEST_CASE_METHOD(DeafPort, "a broker that neither reads nor answers fills the buffer without causing a socket error") {
  listen();
  brokers::CurlSocket connection(settings_for(address), address);
  CHECK(connection.read().empty());
  bool is_full = false;
  for (int mebibytes = 0; mebibytes < 256 && !is_full; ++mebibytes) {
    connection.output().append(std::size_t{1} << 20U, 'x');
    is_full = (connection.write().events & POLLOUT) != 0;
  }
  CHECK(is_full);
}

TEST_CASE_METHOD(DeafPort, "an error of connecting names each host only if there are several") {
  const auto connect = [](const std::string& hosts) {
    return brokers::redis_broker().producer.connect(settings_for(hosts));
  };
  CHECK_THROWS_WITH(connect(address), Catch::Matchers::StartsWith("can't connect"));
  CHECK_THROWS_WITH(connect(address + ',' + address), Catch::Matchers::StartsWith(address + ": can't connect"));
}

TEST_CASE_METHOD(DeafPort, "the durability check reports a broker as not examined if password_command fails") {
  for (const std::string scheme : {"kafka", "nats", "redis"}) {
    if (brokers::find_broker(scheme) == nullptr) continue;
    const auto findings = durability_findings(scheme + "://relay@" + address + "/orders?password_command=false");
    REQUIRE(findings.size() == 1);
    CHECK(contains(findings[0].detail, "not examined: password_command"));
  }
}

}  // namespace
}  // namespace waybill::test::sockets
