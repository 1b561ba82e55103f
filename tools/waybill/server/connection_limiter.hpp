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
#include "server/sparse_log.hpp"

namespace waybill::server {

/// Shuts down connections that are overdue or evicted. Their owner notices that and closes them. Thread-safe.
class ConnectionLimiter {
 public:
  /// The listening socket, options and log must outlive it.
  ConnectionLimiter(int listener, const HttpServerOptions& options, SparseLog& log);
  ~ConnectionLimiter();
  ConnectionLimiter(const ConnectionLimiter&) = delete;
  ConnectionLimiter& operator=(const ConnectionLimiter&) = delete;

  /// Returns how many connections may be open: `max_connections`, or fewer under a low limit of open files.
  [[nodiscard]] unsigned capacity() const noexcept { return capacity_; }
  /// Returns whether clients have been queueing for longer than kLongQueue.
  [[nodiscard]] bool has_long_queue() const noexcept { return has_long_queue_; }

  /// The slot is valid until leave(), which must be called before the socket is closed.
  [[nodiscard]] Slot& admit(int socket);
  void leave(const Slot& slot);
  void enter(Slot& slot, Phase phase);
  void advance(Slot& slot, std::size_t bytes);

 private:
  void watch();
  void close_overdue_connections(Moment now);
  void make_room(std::size_t waiting, Moment now);

  const int listener_;
  const HttpServerOptions& options_;
  SparseLog& log_;
  const unsigned capacity_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::list<Slot> slots_;
  std::optional<Moment> queue_since_;  ///< No queued client came earlier. It is empty without a queue.
  Moment last_answer_at_{};
  std::atomic<bool> has_long_queue_{false};
  bool ended_{false};
  std::thread thread_;
};

}  // namespace waybill::server
