// Enforces the HTTP server's timeouts and its limit on connections. When all slots are taken and a client waits, it
// closes the connection that eviction.hpp chooses.

#include "server/connection_limiter.hpp"

#include <sys/socket.h>

#include <algorithm>

#include "server/sockets.hpp"

namespace waybill::server {
namespace {

constexpr std::chrono::milliseconds kCheckIntervalWithRoom{500};
constexpr std::chrono::milliseconds kCheckIntervalWhenFull{50};
constexpr std::chrono::milliseconds kCheckIntervalWithQueue{5};
constexpr std::chrono::seconds kLongPause{5};
constexpr unsigned kFilesPerSlot = 3;  // A socket, a spool, and one for stores and destinations.

void shut_down(Slot& slot) {
  slot.phase = Phase::closing;
  ::shutdown(slot.socket, SHUT_RDWR);
}

}  // namespace

ConnectionLimiter::ConnectionLimiter(int listener, const HttpServerOptions& options, SparseLog& log)
    : listener_(listener),
      options_(options),
      log_(log),
      capacity_(std::max(1U, reserve_descriptors(kFilesPerSlot * options.max_connections) / kFilesPerSlot)),
      thread_([this] { watch(); }) {}

ConnectionLimiter::~ConnectionLimiter() {
  {
    const std::lock_guard lock{mutex_};
    ended_ = true;
  }
  changed_.notify_all();
  thread_.join();
}

Slot& ConnectionLimiter::admit(int socket) {
  const std::lock_guard lock{mutex_};
  const Moment now = Moment::clock::now();
  const Moment connected = queue_since_ ? now - time_in_queue(socket) : now;
  if (queue_since_) queue_since_ = connected;
  Slot& slot = slots_.emplace_back(socket, peer_of(socket), connected, now);
  if (slots_.size() >= capacity_) changed_.notify_all();
  return slot;
}

void ConnectionLimiter::leave(const Slot& slot) {
  const std::lock_guard lock{mutex_};
  slots_.remove_if([&](const Slot& one) { return &one == &slot; });
}

void ConnectionLimiter::enter(Slot& slot, Phase phase) {
  const std::lock_guard lock{mutex_};
  const Moment now = Moment::clock::now();
  if (phase == Phase::reader && slot.phase != Phase::closing) last_answer_at_ = now;
  slot.enter(phase, now);
}

void ConnectionLimiter::advance(Slot& slot, std::size_t bytes) {
  const std::lock_guard lock{mutex_};
  slot.advance(bytes, Moment::clock::now());
}

void ConnectionLimiter::watch() {
  std::unique_lock lock{mutex_};
  while (!ended_) {
    const Moment now = Moment::clock::now();
    const bool is_full = slots_.size() >= capacity_;
    const std::size_t waiting = is_full || queue_since_ ? queue_length(listener_) : 0;
    queue_since_ = waiting > 0 ? std::optional{queue_since_.value_or(now)} : std::nullopt;
    has_long_queue_ = now - queue_since_.value_or(now) > kLongQueue;
    close_overdue_connections(now);
    make_room(waiting, now);
    changed_.wait_for(lock, waiting > 0 ? kCheckIntervalWithQueue
                            : is_full   ? kCheckIntervalWhenFull
                                        : kCheckIntervalWithRoom);
  }
}

// These limits apply however busily a client sends. The library closes connections that are silent for `idle`.
void ConnectionLimiter::close_overdue_connections(Moment now) {
  for (Slot& slot : slots_) {
    Duration limit = options_.idle + options_.longest;
    if (slot.phase == Phase::head) limit = std::min(limit, options_.head);
    if (slot.phase == Phase::idle) limit = options_.idle + options_.head;  // A request line may be trickling in.
    const bool sends = slot.phase != Phase::reader && slot.phase != Phase::handler && slot.phase != Phase::closing;
    if (sends && now - slot.entered > limit) shut_down(slot);
  }
}

void ConnectionLimiter::make_room(std::size_t waiting, Moment now) {
  const auto stays = [](const Slot& slot) { return slot.phase != Phase::closing; };
  const auto staying = static_cast<std::size_t>(std::count_if(slots_.begin(), slots_.end(), stays));
  // Only a part is evicted at a time, so that the largest group still stands out from the others.
  for (std::size_t wanted = staying + std::min<std::size_t>(waiting, 1 + capacity_ / 4); wanted > capacity_; --wanted) {
    Slot* slot = next_to_evict(slots_, now);
    if (slot == nullptr) return;
    // While responses go out they will free slots, so a client that only pauses need not lose a request.
    if (slot->phase == Phase::idle && now - last_answer_at_ < kLongQueue && now - slot->entered < kLongPause) return;
    if (slot->phase != Phase::reader && has_unread_bytes(slot->socket)) {
      slot->credit_until = std::max(slot->credit_until, now);  // The server is behind, not the client.
      continue;
    }
    shut_down(*slot);
    log_.tell(LogLevel::warning, "HTTP: all " + std::to_string(capacity_) + " connections are taken; slow ones from " +
                                     slot->address + " are closed to make room");
  }
}

}  // namespace waybill::server
