#pragma once
// Ports of this machine, for servers that are measured.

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
  Child child_;
};
/// Sends these HTTP requests, whole texts, over so many connections that are kept, each with one at a time; all on the
/// calling thread and with as little work as can be, because who asks shares the machine with the server. Throws at an
/// answer that is not 2xx.
void send_requests(std::uint16_t port, const std::vector<std::string>& requests, std::size_t connections);

}  // namespace waybill::bench
