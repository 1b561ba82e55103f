#pragma once
// Checks for `--check` that the verb could listen at its addresses, once the instance that runs now has ended.

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/http_server.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::cli {

/// Checks the addresses of one configuration without taking them. Each must come once, and be free or in use by a
/// waybill that runs the same verb (in a reload, by the one that asks); else ConfigError is thrown. Thread-confined.
class ListenCheck {
 public:
  ListenCheck(std::string verb, LogSink log) : verb_(std::move(verb)), log_(std::move(log)) {}

  void check_address(const server::ListenAddress& address);
  /// Takes `tcp://ADDRESS:PORT` or `ipc://PATH`.
  void check_zmq_endpoint(const std::string& endpoint);

 private:
  void check_socket_path(const std::string& path);

  std::string verb_;
  LogSink log_;
  std::vector<server::ListenAddress> addresses_;  ///< Their hosts are numeric.
  std::set<std::string> lock_file_paths_;
};

}  // namespace waybill::cli
