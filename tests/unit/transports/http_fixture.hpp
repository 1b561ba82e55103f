#pragma once
// What the tests of HTTP share: transports opened by URL, one event at a time, and what became of it.

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <memory>
#include <string>
#include <vector>

#include "support/process.hpp"
#include "transports/http_server.hpp"
#include "transports/sample_events.hpp"
#include "waybill/transports/builtin.hpp"

namespace waybill::test {

inline std::unique_ptr<ITransport> open_http(const std::string& url) {
  TransportRegistry transports{"transport"};
  register_builtin_transports(transports);
  return transports.open(url);
}

/// What one event meets at a destination.
inline Outcome deliver_one(ITransport& transport, const std::string& event_no = "E1") {
  return transport.deliver(std::vector{sample_event(event_no, "A")}, kBudget).front();
}

/// What one event meets at a server that always answers so.
inline Outcome meet(const HttpReply& reply, const std::string& options = {}) {
  HttpServer server([&](const HttpRequest&) { return reply; });
  return deliver_one(*open_http(server.url("/hook?" + options)));
}

/// A port of the loopback address that is taken and on which nobody listens.
class DeadAddress {
 public:
  DeadAddress() : socket_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in place{};
    place.sin_family = AF_INET;
    place.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof(place);
    auto* const name = reinterpret_cast<sockaddr*>(&place);
    if (::bind(socket_, name, size) != 0 || ::getsockname(socket_, name, &size) != 0)
      throw std::runtime_error("no port is free");
    port_ = ntohs(place.sin_port);
  }
  ~DeadAddress() { ::close(socket_); }
  DeadAddress(const DeadAddress&) = delete;
  DeadAddress& operator=(const DeadAddress&) = delete;

  [[nodiscard]] std::string url() const { return "http://127.0.0.1:" + std::to_string(port_) + "/"; }
  /// A test may listen on it after all.
  [[nodiscard]] int socket() const noexcept { return socket_; }

 private:
  int socket_;
  std::uint16_t port_{0};
};

}  // namespace waybill::test
