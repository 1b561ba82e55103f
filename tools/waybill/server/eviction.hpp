#pragma once
// Protects against slow clients (slowloris): decides which connection to close when all are taken and another client
// waits. A connection earns credit, a time in the future, for the bytes that it transfers, and the one whose credit
// ends first counts as the slowest. These are only the rules, without sockets, threads or a clock.

#include <chrono>
#include <cstddef>
#include <list>
#include <optional>
#include <string>

namespace waybill::server {

using SteadyTime = std::chrono::steady_clock::time_point;

/// What a connection waits for.
enum class ConnectionPhase {
  reading_headers,  ///< The TLS handshake, or a request's line and headers.
  discarding_body,  ///< The end of a body that is refused anyway.
  reading_body,
  sending_response,  ///< The client, which has to read its response.
  idle,              ///< The next request.
  awaiting_handler,  ///< The server itself.
  closing,
};

/// The state of one open connection.
struct ConnectionSlot {
  /// `connected` is earlier than `now` by the time that it spent in the listener's queue.
  ConnectionSlot(int descriptor, std::string client, SteadyTime connected, SteadyTime now);
  void enter_phase(ConnectionPhase next, SteadyTime now);
  /// Credits the connection for so many transferred bytes of a body or a response.
  void credit_transferred_bytes(std::size_t bytes, SteadyTime now);

  int socket;
  std::string peer_address;
  std::optional<bool> is_other_user{};  ///< See HttpRequest::is_from_other_user. The first request sets it.
  ConnectionPhase phase{ConnectionPhase::reading_headers};
  SteadyTime phase_started_at;  ///< The start of its phase.
  SteadyTime grace_until;  ///< The connection is not evicted before this, by when a prompt client has left its phase.
  SteadyTime progress_credit_until;  ///< The credit starts at `phase_started_at` and moves on with each byte. The
                                     ///< earliest is evicted first.
};

/// Picks the busiest phase, then the address with most connections in it, then its slowest connection. So a flood
/// displaces its own kind, even if all clients share one address. Returns nullptr if that connection is still in its
/// grace period, or if the slots are taken by requests that are being answered.
[[nodiscard]] ConnectionSlot* next_to_evict(std::list<ConnectionSlot>& slots, SteadyTime now);

/// Once clients have queued for so long, responses close their connections, so that busy clients take turns.
inline constexpr std::chrono::milliseconds kLongAcceptQueueWait{400};

}  // namespace waybill::server
