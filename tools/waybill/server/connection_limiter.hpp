#pragma once
// Timeouts and eviction of a server's connections, by the rules of eviction.hpp.

#include <atomic>
#include <condition_variable>
#include <list>
#include <mutex>
#include <optional>
#include <thread>

#include "server/eviction.hpp"
#include "server/http_server.hpp"
#include "server/rate_limited_log.hpp"

namespace waybill::server {

/// Shuts down connections that are overdue or evicted. Their owner notices that and closes them. Thread-safe.
class ConnectionLimiter {
 public:
  /// The listening socket, options and log must outlive it.
  ConnectionLimiter(int listener, const HttpServerOptions& options, RateLimitedLog& log);
  ~ConnectionLimiter();
  ConnectionLimiter(const ConnectionLimiter&) = delete;
  ConnectionLimiter& operator=(const ConnectionLimiter&) = delete;

  /// Returns how many connections may be open: `max_connections`, or fewer under a low limit of open files.
  [[nodiscard]] unsigned capacity() const noexcept { return capacity_; }
  /// Returns whether clients have been queueing for longer than kLongAcceptQueueWait.
  [[nodiscard]] bool has_long_accept_queue() const noexcept { return has_long_accept_queue_; }

  /// The slot is valid until remove_connection(), which must be called before the socket is closed.
  [[nodiscard]] ConnectionSlot& admit(int socket);
  void remove_connection(const ConnectionSlot& slot);
  void enter_phase(ConnectionSlot& slot, ConnectionPhase phase);
  void credit_transferred_bytes(ConnectionSlot& slot, std::size_t bytes);

 private:
  void enforce_limits_loop();
  void close_overdue_connections(SteadyTime now);
  void evict_for_waiting_clients(std::size_t waiting, SteadyTime now);

  const int listening_socket_;
  const HttpServerOptions& options_;
  RateLimitedLog& log_;
  const unsigned capacity_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::list<ConnectionSlot> slots_;
  std::optional<SteadyTime> oldest_queued_at_;  ///< No queued client came earlier. It is empty without a queue.
  SteadyTime last_response_at_{};
  std::atomic<bool> has_long_accept_queue_{false};
  bool is_stopping_{false};
  std::thread thread_;
};

}  // namespace waybill::server
