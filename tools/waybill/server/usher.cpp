#include "server/usher.hpp"

#include <sys/socket.h>

#include <algorithm>

#include "server/sockets.hpp"

namespace waybill::server {
namespace {

constexpr std::chrono::milliseconds kLookWithRoom{500};
constexpr std::chrono::milliseconds kLookWhenFull{50};
constexpr std::chrono::milliseconds kLookWithQueue{5};
constexpr std::chrono::seconds kLongPause{5};
constexpr unsigned kFilesPerSeat = 3;  // its socket, a spool, and one left for stores and destinations

void show_out(Seat& seat) {
  seat.phase = Phase::closing;
  ::shutdown(seat.socket, SHUT_RDWR);
}

}  // namespace

Usher::Usher(int listener, const HttpServerOptions& options, SparseLog& log)
    : listener_(listener),
      options_(options),
      log_(log),
      capacity_(std::max(1U, secure_descriptors(kFilesPerSeat * options.max_connections) / kFilesPerSeat)),
      thread_([this] { watch(); }) {}

Usher::~Usher() {
  {
    const std::lock_guard lock{mutex_};
    ended_ = true;
  }
  changed_.notify_all();
  thread_.join();
}

Seat& Usher::admit(int socket) {
  const std::lock_guard lock{mutex_};
  const Moment now = Moment::clock::now();
  const Moment connected = queue_since_ ? now - time_in_queue(socket) : now;
  if (queue_since_) queue_since_ = connected;
  Seat& seat = seats_.emplace_back(socket, peer_of(socket), connected, now);
  if (seats_.size() >= capacity_) changed_.notify_all();
  return seat;
}

void Usher::leave(const Seat& seat) {
  const std::lock_guard lock{mutex_};
  seats_.remove_if([&](const Seat& one) { return &one == &seat; });
}

void Usher::enter(Seat& seat, Phase phase) {
  const std::lock_guard lock{mutex_};
  const Moment now = Moment::clock::now();
  if (phase == Phase::reader && seat.phase != Phase::closing) last_answer_ = now;
  seat.enter(phase, now);
}

void Usher::advance(Seat& seat, std::size_t bytes) {
  const std::lock_guard lock{mutex_};
  seat.advance(bytes, Moment::clock::now());
}

void Usher::watch() {
  std::unique_lock lock{mutex_};
  while (!ended_) {
    const Moment now = Moment::clock::now();
    const bool is_full = seats_.size() >= capacity_;
    const std::size_t waiting = is_full || queue_since_ ? queue_length(listener_) : 0;
    queue_since_ = waiting > 0 ? std::optional{queue_since_.value_or(now)} : std::nullopt;
    has_long_queue_ = now - queue_since_.value_or(now) > kLongQueue;
    end_overdue(now);
    make_room(waiting, now);
    changed_.wait_for(lock, waiting > 0 ? kLookWithQueue : is_full ? kLookWhenFull : kLookWithRoom);
  }
}

// However busily they send. Those that say or read nothing for `idle` are closed by the library.
void Usher::end_overdue(Moment now) {
  for (Seat& seat : seats_) {
    Duration limit = options_.idle + options_.longest;
    if (seat.phase == Phase::head) limit = std::min(limit, options_.head);
    if (seat.phase == Phase::idle) limit = options_.idle + options_.head;  // a request's line may be trickling in
    const bool sends = seat.phase != Phase::reader && seat.phase != Phase::handler && seat.phase != Phase::closing;
    if (sends && now - seat.entered > limit) show_out(seat);
  }
}

void Usher::make_room(std::size_t waiting, Moment now) {
  const auto stays = [](const Seat& seat) { return seat.phase != Phase::closing; };
  const auto staying = static_cast<std::size_t>(std::count_if(seats_.begin(), seats_.end(), stays));
  // A part at a time, so that the crowd that gives way is still told from the others.
  for (std::size_t wanted = staying + std::min<std::size_t>(waiting, 1 + capacity_ / 4); wanted > capacity_; --wanted) {
    Seat* seat = first_to_go(seats_, now);
    if (seat == nullptr) return;
    // While answers go out, they will free seats, and no client that only pauses has to lose a request for it.
    if (seat->phase == Phase::idle && now - last_answer_ < kLongQueue && now - seat->entered < kLongPause) return;
    if (seat->phase != Phase::reader && has_unread_bytes(seat->socket)) {
      seat->paid_until = std::max(seat->paid_until, now);  // it is the server that is behind
      continue;
    }
    show_out(*seat);
    log_.tell(LogLevel::warning, "HTTP: all " + std::to_string(capacity_) + " connections are taken; slow ones from " +
                                     seat->address + " are closed to make room");
  }
}

}  // namespace waybill::server
