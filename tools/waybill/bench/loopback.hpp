#pragma once
// Servers on the loopback address, and a fast HTTP client for measuring them.

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "process.hpp"

namespace waybill::bench {

/// A server in a child process that listens on a free loopback port. It is killed with this object.
class LoopbackServer {
 public:
  /// Calls `run` with the port in the child, and waits until the port accepts connections.
  LoopbackServer(const std::string& name, const std::function<void(const std::string& port)>& run);

  [[nodiscard]] std::uint16_t port() const { return port_; }
  [[nodiscard]] std::string url(const char* path) const { return "http://127.0.0.1:" + std::to_string(port_) + path; }

 private:
  std::uint16_t port_;
  ChildProcess child_;
};

/// A loopback port that refuses connections. It is bound, so no other program can take it.
class ClosedPort {
 public:
  ClosedPort();
  ~ClosedPort();
  ClosedPort(const ClosedPort&) = delete;
  ClosedPort& operator=(const ClosedPort&) = delete;

  [[nodiscard]] std::uint16_t port() const { return port_; }
  [[nodiscard]] std::string url(const char* path) const { return "http://127.0.0.1:" + std::to_string(port_) + path; }

 private:
  int socket_;
  std::uint16_t port_{0};
};

/// Sets TCP_NODELAY.
void set_tcp_nodelay(int socket);

/// Replaces this process with `waybill serve`.
void exec_serve(const std::string& program, const std::string& store, const std::string& port);

/// Sends these complete HTTP requests over `connections` keep-alive connections, one at a time on each. It runs on the
/// calling thread and does little work, as it shares the machine with the server. Throws unless an answer is 2xx.
void send_requests(std::uint16_t port, const std::vector<std::string>& requests, std::size_t connections);

}  // namespace waybill::bench
