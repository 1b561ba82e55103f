#pragma once
// Timeouts and eviction of a server's connections, by the rules of seats.hpp.

#include <atomic>
#include <condition_variable>
#include <list>
#include <mutex>
#include <optional>
#include <thread>

#include "server/http_server.hpp"
#include "server/seats.hpp"
#include "server/sparse_log.hpp"

namespace waybill::server {

/// Shuts down connections that are overdue or have to give way; whoever owns them sees that and closes them.
/// Thread-safe.
class Usher {
 public:
  /// The listening socket, options and log must outlive it.
  Usher(int listener, const HttpServerOptions& options, SparseLog& log);
  ~Usher();
  Usher(const Usher&) = delete;
  Usher& operator=(const Usher&) = delete;

  /// How many connections may be open: `max_connections`, or fewer under a low limit of open files.
  [[nodiscard]] unsigned capacity() const noexcept { return capacity_; }
  /// Whether clients have been waiting for kLongQueue.
  [[nodiscard]] bool has_long_queue() const noexcept { return has_long_queue_; }

  /// The seat is valid until leave(), which must come before the socket is closed.
  [[nodiscard]] Seat& admit(int socket);
  void leave(const Seat& seat);
  void enter(Seat& seat, Phase phase);
  void advance(Seat& seat, std::size_t bytes);

 private:
  void watch();
  void end_overdue(Moment now);
  void make_room(std::size_t waiting, Moment now);

  const int listener_;
  const HttpServerOptions& options_;
  SparseLog& log_;
  const unsigned capacity_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::list<Seat> seats_;
  std::optional<Moment> queue_since_;  ///< nobody in the listener's queue came earlier; nullopt: it is empty
  Moment last_answer_{};
  std::atomic<bool> has_long_queue_{false};
  bool ended_{false};
  std::thread thread_;
};

}  // namespace waybill::server
