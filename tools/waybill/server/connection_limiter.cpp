// Enforces the HTTP server's timeouts and its limit on connections. Each open connection has a slot, in which the
// server notes its phase (reading headers, reading a body, idle, and so on) and its progress.
//
// A thread of the limiter checks the slots periodically. It ends connections that have been in one phase for too long.
// When all slots are taken and clients wait in the kernel's accept queue, it also evicts the slow connections that
// next_to_evict() chooses. It only calls shutdown() on a socket; libmicrohttpd notices that and closes the connection.

#include "server/connection_limiter.hpp"

#include <sys/socket.h>

#include <algorithm>

#include "server/sockets.hpp"

namespace waybill::server {
namespace {

constexpr std::chrono::milliseconds kCheckIntervalWhenNotFull{500};
constexpr std::chrono::milliseconds kCheckIntervalWhenFull{50};
constexpr std::chrono::milliseconds kCheckIntervalWithQueue{5};
constexpr std::chrono::seconds kIdleTimeBeforeEviction{5};
constexpr unsigned kDescriptorsPerConnection = 3;  // A socket, a spool, and one for stores and destinations.

void shut_down(ConnectionSlot& slot) {
  slot.phase = ConnectionPhase::closing;
  ::shutdown(slot.socket, SHUT_RDWR);
}

}  // namespace

ConnectionLimiter::ConnectionLimiter(int listener, const HttpServerOptions& options, RateLimitedLog& log)
    : listening_socket_(listener),
      options_(options),
      log_(log),
      capacity_(std::max(
          1U, reserve_descriptors(kDescriptorsPerConnection * options.max_connections) / kDescriptorsPerConnection)),
      thread_([this] { enforce_limits_loop(); }) {}

ConnectionLimiter::~ConnectionLimiter() {
  {
    const std::lock_guard lock{mutex_};
    is_stopping_ = true;
  }
  changed_.notify_all();
  thread_.join();
}

ConnectionSlot& ConnectionLimiter::admit(int socket) {
  const std::lock_guard lock{mutex_};
  const SteadyTime now = SteadyTime::clock::now();
  // While there is a queue, the time that a client has spent in it counts towards its grace period. The queue is first
  // in, first out, so none of those still waiting has connected before this one.
  const SteadyTime connected = oldest_queued_at_ ? now - time_in_accept_queue(socket) : now;
  if (oldest_queued_at_) oldest_queued_at_ = connected;
  ConnectionSlot& slot = slots_.emplace_back(socket, peer_address_of(socket), connected, now);
  if (slots_.size() >= capacity_) changed_.notify_all();
  return slot;
}

void ConnectionLimiter::remove_connection(const ConnectionSlot& slot) {
  const std::lock_guard lock{mutex_};
  slots_.remove_if([&](const ConnectionSlot& one) { return &one == &slot; });
}

void ConnectionLimiter::enter_phase(ConnectionSlot& slot, ConnectionPhase phase) {
  const std::lock_guard lock{mutex_};
  const SteadyTime now = SteadyTime::clock::now();
  if (phase == ConnectionPhase::sending_response && slot.phase != ConnectionPhase::closing) last_response_at_ = now;
  slot.enter_phase(phase, now);
}

void ConnectionLimiter::credit_transferred_bytes(ConnectionSlot& slot, std::size_t bytes) {
  const std::lock_guard lock{mutex_};
  slot.credit_transferred_bytes(bytes, SteadyTime::clock::now());
}

void ConnectionLimiter::enforce_limits_loop() {
  std::unique_lock lock{mutex_};
  while (!is_stopping_) {
    const SteadyTime now = SteadyTime::clock::now();
    const bool is_full = slots_.size() >= capacity_;
    const std::size_t waiting = is_full || oldest_queued_at_ ? accept_queue_length(listening_socket_) : 0;
    oldest_queued_at_ = waiting > 0 ? std::optional{oldest_queued_at_.value_or(now)} : std::nullopt;
    has_long_accept_queue_ = now - oldest_queued_at_.value_or(now) > kLongAcceptQueueWait;
    close_overdue_connections(now);
    evict_for_waiting_clients(waiting, now);
    changed_.wait_for(lock, waiting > 0 ? kCheckIntervalWithQueue
                            : is_full   ? kCheckIntervalWhenFull
                                        : kCheckIntervalWhenNotFull);
  }
}

// Limits how long a connection may stay in a phase in which the client is to send, however busily it trickles bytes.
// Connections that are silent for `options_.idle` are closed by libmicrohttpd itself.
void ConnectionLimiter::close_overdue_connections(SteadyTime now) {
  for (ConnectionSlot& slot : slots_) {
    Duration limit = options_.idle + options_.longest;
    if (slot.phase == ConnectionPhase::reading_headers) limit = std::min(limit, options_.head);
    if (slot.phase == ConnectionPhase::idle)
      limit = options_.idle + options_.head;  // A request line may be trickling in.
    const bool sends = slot.phase != ConnectionPhase::sending_response &&
                       slot.phase != ConnectionPhase::awaiting_handler && slot.phase != ConnectionPhase::closing;
    if (sends && now - slot.phase_started_at > limit) shut_down(slot);
  }
}

void ConnectionLimiter::evict_for_waiting_clients(std::size_t waiting, SteadyTime now) {
  const auto stays = [](const ConnectionSlot& slot) { return slot.phase != ConnectionPhase::closing; };
  const auto staying = static_cast<std::size_t>(std::count_if(slots_.begin(), slots_.end(), stays));
  // `wanted` is the number of slots needed, and each round tries to free one. Only about a quarter of the slots are
  // freed at a time, so that the largest group of connections, from which the victims are chosen, still stands out.
  for (std::size_t wanted = staying + std::min<std::size_t>(waiting, 1 + capacity_ / 4); wanted > capacity_; --wanted) {
    ConnectionSlot* slot = next_to_evict(slots_, now);
    if (slot == nullptr) return;
    // Closing an idle connection can lose a request that is on its way. While responses go out, that is not needed yet:
    // once the queue is long they carry `Connection: close`, and so free their slots.
    if (slot->phase == ConnectionPhase::idle && now - last_response_at_ < kLongAcceptQueueWait &&
        now - slot->phase_started_at < kIdleTimeBeforeEviction)
      return;
    if (slot->phase != ConnectionPhase::sending_response && has_unread_bytes(slot->socket)) {
      // The client has sent bytes that the server has not read yet, so it is not the one that is slow.
      slot->progress_credit_until = std::max(slot->progress_credit_until, now);
      continue;
    }
    shut_down(*slot);
    log_.tell(LogLevel::warning, "HTTP: all " + std::to_string(capacity_) + " connections are taken; slow ones from " +
                                     slot->peer_address + " are closed to make room");
  }
}

}  // namespace waybill::server
