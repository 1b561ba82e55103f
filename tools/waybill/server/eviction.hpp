#pragma once
// Protection against slow clients (slowloris): which connection is closed when all are taken and another client waits.
// Rules only: no sockets, threads or clock.

#include <chrono>
#include <cstddef>
#include <list>
#include <string>

namespace waybill::server {

using Moment = std::chrono::steady_clock::time_point;

/// What a connection waits for.
enum class Phase {
  head,      ///< the TLS handshake, a request's line and headers
  unwanted,  ///< the end of a body that is refused anyway
  body,
  reader,   ///< the client to take its answer
  idle,     ///< the next request
  handler,  ///< the server itself
  closing,
};

/// One connection.
struct Slot {
  /// `connected` is earlier than `now` by the time that it spent in the listener's queue.
  Slot(int descriptor, std::string client, Moment connected, Moment now);
  void enter(Phase next, Moment now);
  /// So many bytes of a body or an answer went through.
  void advance(std::size_t bytes, Moment now);

  int socket;
  std::string address;
  Phase phase{Phase::head};
  Moment entered;       ///< its phase
  Moment grace_until;   ///< a prompt client has left its phase by then
  Moment credit_until;  ///< `entered`, and later with each byte
};

/// The one that gives way: in the phase that holds most slots, of the address that has most of those, the one that is
/// furthest behind. So a crowd displaces its own kind, also where all clients have one address. nullptr: none now, as
/// that one is still spared or the slots are taken by requests that are being answered.
[[nodiscard]] Slot* next_to_evict(std::list<Slot>& slots, Moment now);

/// When clients have waited for a slot so long, answers end their connections: busy clients take turns.
inline constexpr std::chrono::milliseconds kLongQueue{400};

}  // namespace waybill::server
