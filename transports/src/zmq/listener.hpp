#pragma once
// What listens: sockets that are bound, who may connect, and what they share.

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "waybill/transports/zmq.hpp"
#include "zmq/doorkeeper.hpp"

namespace waybill::transports {

/// The ipc paths that are ours. ZeroMQ would take a path away from whoever has it, so a lock file beside it says who
/// does. Not thread-safe.
class PathLocks {
 public:
  PathLocks() = default;
  ~PathLocks();
  PathLocks(const PathLocks&) = delete;
  PathLocks& operator=(const PathLocks&) = delete;
  /// Throws ConfigError when somebody else has it.
  void take(const std::string& path);

 private:
  std::vector<int> files_;
};

/// What the sockets of one transport have in common; it outlives them. The order of its members matters: a path is
/// given up when the context has ended, and its sockets with it; and the doorkeeper is there before any socket is
/// bound, and longer, since whoever comes while there is none is let in.
struct Premises {
  /// `scheme` begins each line of the log. Throws ConfigError.
  Premises(const std::string& scheme, const ZmqListenOptions& options);

  CurveOptions curve;
  std::optional<unsigned> socket_mode;
  Refusals refusals;
  PathLocks locks;
  zmq::context_t context;
  std::optional<Doorkeeper> doorkeeper;  ///< with clients_file=: one thread polls and answers
};

/// A bound socket (an XPUB shows each newcomer, a ROUTER says what it can't send) and a watch over its connections.
/// Thread-confined, but for endpoint().
class Listener {
 public:
  /// Throws ConfigError, with what to do.
  Listener(Premises& premises, zmq::socket_type type, const std::string& endpoint, const SocketLimits& limits);
  [[nodiscard]] zmq::socket_t& socket() { return socket_; }
  [[nodiscard]] ConnectionWatch& connections() { return *connections_; }
  /// With the port it got.
  [[nodiscard]] const std::string& endpoint() const { return endpoint_; }

 private:
  zmq::socket_t socket_;
  std::optional<ConnectionWatch> connections_;
  std::string endpoint_;
};

/// Throws ConfigError for an endpoint that no Listener could have, even if it were free; else returns it, a host as a
/// number.
[[nodiscard]] std::string tried_endpoint(const std::string& endpoint, const ZmqListenOptions& options);

}  // namespace waybill::transports
