#pragma once
// Who comes in: answers ZAP requests from the whitelist, and watches a socket's connections.

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "zmq/curve.hpp"
#include "zmq/refusals.hpp"

namespace waybill::transports {

/// The ZAP handler of one context (https://rfc.zeromq.org/spec/27): only keys of the whitelist come in. The file is
/// read again for each newcomer, so that a key can be added or taken away while the relay runs. Thread-confined.
/// Whoever comes before it is there, or after it has gone, is let in: so it must be made before the sockets that it
/// guards are bound, and outlive them.
class Doorkeeper {
 public:
  Doorkeeper(zmq::context_t& context, std::string clients_file, Refusals& refusals);
  [[nodiscard]] zmq::socket_t& socket() { return socket_; }
  /// Answers what is there.
  void answer();

 private:
  [[nodiscard]] bool knows(const zmq::message_t& key) const;

  std::string clients_file_;
  Refusals& refusals_;
  zmq::socket_t socket_;
};

/// Tells of a socket's connections. Thread-confined. Must be read: ZeroMQ waits when 2000 messages are not.
class ConnectionWatch {
 public:
  ConnectionWatch(zmq::context_t& context, zmq::socket_t& watched, Refusals& refusals);
  ~ConnectionWatch();
  ConnectionWatch(const ConnectionWatch&) = delete;
  ConnectionWatch& operator=(const ConnectionWatch&) = delete;
  [[nodiscard]] zmq::socket_t& socket() { return socket_; }
  /// Counts who was refused; `ended` gets the descriptor that each connection had.
  void look(const std::function<void(int)>& ended);
  /// The descriptors of the connections, as of the last look.
  [[nodiscard]] const std::set<int>& open() const { return open_; }

 private:
  zmq::socket_t& watched_;
  Refusals& refusals_;
  zmq::socket_t socket_;
  std::set<int> open_;
};

}  // namespace waybill::transports
