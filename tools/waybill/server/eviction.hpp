#pragma once
// Protects against slow clients (slowloris): decides which connection to close when all are taken and another client
// waits. A connection earns credit, a time in the future, for the bytes that it transfers, and the one whose credit
// ends first counts as the slowest. These are only the rules, without sockets, threads or a clock.

#include <chrono>
#include <cstddef>
#include <list>
#include <string>

namespace waybill::server {

using Moment = std::chrono::steady_clock::time_point;

/// What a connection waits for.
enum class Phase {
  head,      ///< The TLS handshake, or a request's line and headers.
  unwanted,  ///< The end of a body that is refused anyway.
  body,
  reader,   ///< The client, which has to read its response.
  idle,     ///< The next request.
  handler,  ///< The server itself.
  closing,
};

/// The state of one open connection.
struct Slot {
  /// `connected` is earlier than `now` by the time that it spent in the listener's queue.
  Slot(int descriptor, std::string client, Moment connected, Moment now);
  void enter(Phase next, Moment now);
  /// Credits the connection for so many transferred bytes of a body or a response.
  void advance(std::size_t bytes, Moment now);

  int socket;
  std::string address;
  Phase phase{Phase::head};
  Moment entered;       ///< The start of its phase.
  Moment grace_until;   ///< The connection is not evicted before this, by when a prompt client has left its phase.
  Moment credit_until;  ///< The credit starts at `entered` and moves on with each byte. The earliest is evicted first.
};

/// Picks the busiest phase, then the address with most connections in it, then its slowest connection. So a flood
/// displaces its own kind, even if all clients share one address. Returns nullptr if that connection is still in its
/// grace period, or if the slots are taken by requests that are being answered.
[[nodiscard]] Slot* next_to_evict(std::list<Slot>& slots, Moment now);

/// Once clients have queued for so long, responses close their connections, so that busy clients take turns.
inline constexpr std::chrono::milliseconds kLongQueue{400};

}  // namespace waybill::server
