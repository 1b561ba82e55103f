#pragma once
// What listens: sockets that are bound, who may connect, and what they share.

#include <functional>
#include <list>
#include <optional>
#include <string>
#include <vector>

#include "waybill/transports/zmq.hpp"
#include "zmq/doorkeeper.hpp"
#include "zmq/gate.hpp"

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
/// given up, and a gate closed, when the context has ended, and its sockets with it; and the doorkeeper is there before
/// any socket is bound, and longer, since whoever comes while there is none is let in.
struct Premises {
  /// `scheme` begins each line of the log. Throws ConfigError.
  Premises(const std::string& scheme, const ZmqListenOptions& options);

  CurveOptions curve;
  std::optional<unsigned> socket_mode;
  Refusals refusals;
  PathLocks locks;
  std::list<Gate> gates;
  zmq::context_t context;
  std::optional<Doorkeeper> doorkeeper;  ///< with clients_file=: one thread polls and answers
};

/// A bound socket (an XPUB shows each newcomer, a ROUTER says what it can't send) and a watch over its connections.
/// Thread-confined, but for endpoint().
class Listener {
 public:
  /// `most_waiting_bytes` is as for Entrance. Throws ConfigError, with what to do.
  Listener(Premises& premises, zmq::socket_type type, const std::string& endpoint, const SocketLimits& limits,
           std::size_t most_waiting_bytes);
  [[nodiscard]] zmq::socket_t& socket() { return socket_; }
  /// Use this in place of the free function.
  [[nodiscard]] bool receive(Frames& frames);
  /// Adds what its thread must wait for beside the socket, and then answer with connections() and receive().
  void add_items(std::vector<zmq::pollitem_t>& items);
  [[nodiscard]] ConnectionWatch& connections() { return *connections_; }
  [[nodiscard]] detail::SendQueue send_queue() { return gate_ != nullptr ? gate_->send_queue() : detail::SendQueue{}; }
  /// With the port it got.
  [[nodiscard]] const std::string& endpoint() const { return endpoint_; }

 private:
  zmq::socket_t socket_;
  std::optional<ConnectionWatch> connections_;
  Gate* gate_{nullptr};  ///< An endpoint within the process has none.
  std::string endpoint_;
};

/// Throws ConfigError for an endpoint that no Listener could have, even if it were free; else returns it, a host as a
/// number.
[[nodiscard]] std::string tried_endpoint(const std::string& endpoint, const ZmqListenOptions& options);

}  // namespace waybill::transports
