#pragma once
// Delivery over ZeroMQ: fan-out to whoever subscribes, and to named subscribers that acknowledge.

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/telemetry.hpp"
#include "waybill/transport.hpp"

namespace waybill {

/// Where a ZeroMQ transport listens, and to whom. Endpoints are ZeroMQ's: `tcp://HOST:PORT` (port 0: any),
/// `ipc://PATH`.
struct ZmqListenOptions {
  std::string endpoint;
  int high_water{10'000};      ///< messages waiting for one subscriber, from 1; what is more is lost to that one
  std::string curve_key_file;  ///< the secret key; empty: plain text, which over a network needs insecure
  std::string clients_file;    ///< public keys that may connect; empty: all that know the public key
  bool insecure{false};
  LogSink log;
  std::optional<unsigned> socket_mode{};  ///< The permissions of a socket that is a path; by default the umask decides.
};

struct ZmqPubOptions : ZmqListenOptions {
  std::string replay;                           ///< endpoint of the replay socket; empty: no replay
  Duration heartbeat{std::chrono::seconds{1}};  ///< from 10 ms
  RouteFilter routes;                           ///< which of the store's events go to this transport
  /// Another connection to the relay's store, for the replay's own thread.
  std::function<std::unique_ptr<IEventRepository>()> open_store;
  /// Of all that waits for subscribers. Beyond it they get a second to catch up, then those who lag are disconnected.
  /// 0: queue_budget() of core/internal/memory_budget.hpp.
  std::size_t high_water_bytes{0};
};

/// XPUB fan-out. Delivered means handed to ZeroMQ: with nobody there, or somebody slow, it is delivered all the same.
/// Who missed it has it replayed (subscriber.hpp). docs/reference/zeromq-protocol.md describes the messages.
///
/// Throws ConfigError when the endpoint can't be bound: one relay worker binds it.
[[nodiscard]] std::unique_ptr<ITransport> make_zmq_pub_transport(ZmqPubOptions options);

struct ZmqAckOptions : ZmqListenOptions {
  std::vector<std::string> required;         ///< names of those that must acknowledge each event
  std::size_t quorum{0};                     ///< or how many of any; one of the two must be given
  Duration resend{std::chrono::seconds{5}};  ///< what is not acknowledged is sent again
  std::size_t high_water_bytes{0};           ///< waiting for one subscriber, who gets more later; 0: queue_budget()
};

/// ROUTER to named subscribers. Delivered means acknowledged by all required ones, or by the quorum. A required one
/// that is not there makes the destination unavailable; one that is there and does not acknowledge costs an attempt.
[[nodiscard]] std::unique_ptr<ITransport> make_zmq_ack_transport(ZmqAckOptions options);

}  // namespace waybill
