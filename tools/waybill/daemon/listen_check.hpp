#pragma once
// `--check`: whether the verb could listen where it is told to, once the one that runs now has made way.

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/http_server.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::cli {

/// The places of one configuration. Thread-confined. Each must be free, or in use by a waybill that runs the same verb
/// (in a reload: by the one that asks), and none may come twice; else ConfigError is thrown. None is taken.
class ListenCheck {
 public:
  ListenCheck(std::string verb, LogSink log) : verb_(std::move(verb)), log_(std::move(log)) {}

  void address(const server::ListenAddress& address);
  /// `tcp://ADDRESS:PORT` or `ipc://PATH`.
  void zmq_endpoint(const std::string& endpoint);

 private:
  void socket_path(const std::string& path);

  std::string verb_;
  LogSink log_;
  std::vector<server::ListenAddress> addresses_;  ///< hosts as numbers
  std::set<std::string> paths_;
};

}  // namespace waybill::cli
