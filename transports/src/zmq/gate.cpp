// A proxy between a ZeroMQ socket and its peers that applies backpressure. gate.hpp explains why it is needed.

#include "zmq/gate.hpp"

#include <poll.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <span>
#include <system_error>
#include <utility>

#include "waybill/detail/threads.hpp"

namespace waybill::transports {
namespace {

// A load is an estimate of the memory that libzmq needs for something, in bytes.
constexpr std::int64_t kFrameLoad = 128;
constexpr std::int64_t kConnectionLoad = 4096;
constexpr std::int64_t kMostUnfinished = std::int64_t{8} << 20U;

constexpr std::size_t kLargePiece = 65'536;
/// The most bytes that are read from an untrusted peer at a time. They may be half as many frames, and may overshoot
/// the limit.
constexpr int kSmallPiece = 4096;
/// Connections that libzmq has yet to accept. It aborts if it then finds no free descriptor, so some are kept spare.
constexpr int kMostUngreeted = 8;
constexpr std::chrono::milliseconds kAcceptRest{100};
constexpr std::chrono::seconds kLastFlush{1};

bool may_pass_later() { return errno == EAGAIN || errno == EINTR; }

}  // namespace

Gate::Gate(zmq::socket_t& socket, Entrance entrance)
    : entrance_(std::move(entrance)),
      onward_(private_endpoint()),
      dials_(false),
      most_waiting_(static_cast<std::int64_t>(entrance_.most_waiting_bytes)) {
  const pid_t self = ::getpid();
  if (zmq_setsockopt(socket.handle(), ZMQ_IPC_FILTER_PID, &self, sizeof self) != 0) throw zmq::error_t();
  socket.bind(onward_);
  start();
}

Gate::Gate(zmq::socket_t& socket, std::string endpoint, std::size_t most_waiting_frames)
    : onward_(std::move(endpoint)),
      dials_(true),
      most_waiting_(static_cast<std::int64_t>(most_waiting_frames) * kFrameLoad) {
  const std::string own = private_endpoint();
  entrance_.listening = listen_at(own);
  socket.connect(own);
  start();
}

void Gate::start() {
  epoll_ = OwnedDescriptor{::epoll_create1(EPOLL_CLOEXEC)};
  if (!epoll_) throw std::system_error(errno, std::generic_category(), "epoll");
  std::uint32_t none = 0;
  watch(bell_.item().fd, &bell_, none, EPOLLIN);
  buffer_.resize(kLargePiece);
  thread_ = detail::start_thread([this] { run(); });
}

Gate::~Gate() {
  stop_ = true;
  bell_.ring();
  thread_.join();
}

bool Gate::receive(zmq::socket_t& socket, Frames& frames) {
  const bool has_message = transports::receive(socket, frames);
  // An empty socket also settles what is never received: handshakes, heartbeats and encryption.
  const std::int64_t left = has_message ? (waiting_ -= settle(frames)) : (waiting_ = 0);
  if (shut_ && left <= most_waiting_ / 2) {
    const std::lock_guard lock(mutex_);
    owner_bell_.hush();
    shut_ = false;
    bell_.ring();
  }
  return has_message;
}

/// Returns a lower bound of the memory that was counted for this message, and restarts its sender's count of
/// unreceived bytes. Only the last frame is sure to have come from the peer: a ROUTER adds a frame, and an XPUB makes
/// up whole messages.
std::int64_t Gate::settle(const Frames& frames) {
  if (dials_) return static_cast<std::int64_t>(frames.size()) * kFrameLoad;
  const int connection = zmq_msg_get(frames.back().handle(), ZMQ_SRCFD);
  if (connection < 0) return 0;
  const std::string name = peer_name(connection);
  const std::lock_guard lock(mutex_);
  if (const auto link = links_.find(name); link != links_.end()) link->second->unfinished = 0;
  return load_of(frames.back().size());
}

void Gate::add_load(std::int64_t load) {
  if ((waiting_ += load) < most_waiting_) return;
  const std::lock_guard lock(mutex_);
  shut_ = true;
  owner_bell_.ring();
}

std::int64_t Gate::load_of(std::uint64_t frame_size) const {
  return kFrameLoad + (dials_ ? 0 : static_cast<std::int64_t>(frame_size));
}

void Gate::run() {
  std::array<epoll_event, 64> events{};
  auto last_moment = SteadyClock::time_point::max();
  for (;;) {
    const auto now = SteadyClock::now();
    if (stop_) last_moment = std::min(last_moment, now + kLastFlush);
    if (stop_ && (links_.empty() || now >= last_moment)) return;
    const bool rests = stop_ || now < rest_until_;
    const bool admits = !rests && !shut_ && ungreeted_ < kMostUngreeted;
    watch(entrance_.listening.get(), &entrance_, awaited_connections_, admits ? std::uint32_t{EPOLLIN} : 0);
    const int longest = rests ? static_cast<int>(kAcceptRest.count()) : -1;
    const int ready = ::epoll_wait(epoll_.get(), events.data(), static_cast<int>(events.size()), longest);
    for (const epoll_event& event : std::span{events}.first(static_cast<std::size_t>(std::max(ready, 0)))) {
      void* const tag = event.data.ptr;
      if (tag == &bell_)
        bell_.hush();
      else if (tag == &entrance_)
        admit();
      else
        on_event(*static_cast<End*>(tag), event.events);
    }
    tidy();
  }
}

void Gate::admit() {
  const bool may_open = dials_ || has_spare_descriptors();
  if (!may_open) entrance_.refused("a client has to wait: the relay is near its limit on open files");
  OwnedDescriptor caller{may_open ? ::accept4(entrance_.listening.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC)
                                  : -1};
  if (!caller) rest_until_ = SteadyClock::now() + kAcceptRest;
  if (!caller || (dials_ && !is_own_process(caller.get()))) return;
  OwnedDescriptor called = dials_ ? dial() : connect_to(onward_);
  if (!called || (!dials_ && !is_own_process(called.get()))) return;

  auto made = std::make_unique<Link>();
  Link& link = *made;
  link.peer = {&link, std::move(caller)};
  link.socket = {&link, std::move(called)};
  if (dials_) std::swap(link.peer, link.socket);
  const int inner = link.socket.connection.get();
  // What this buffer holds is not yet in the socket, so it may be taken for settled.
  if (!dials_) ::setsockopt(inner, SOL_SOCKET, SO_SNDBUF, &kSmallPiece, sizeof kSmallPiece);
  link.name = dials_ ? std::to_string(inner) : own_name(inner);
  ++ungreeted_;
  watch(link);
  if (!dials_) add_load(kConnectionLoad);
  const std::lock_guard lock(mutex_);
  links_[link.name] = std::move(made);
}

/// Connects to the remote peer after libzmq has connected to the gate. It may block, since libzmq has no other
/// connection meanwhile. But libzmq's handshake timeout is running already. So after a slow connect, libzmq's pending
/// connections are closed, and the connection to the peer is kept for libzmq's next try.
OwnedDescriptor Gate::dial() {
  constexpr std::chrono::milliseconds kShortestPause{50};
  constexpr std::chrono::milliseconds kLongestPause{1000};
  constexpr std::chrono::milliseconds kSlowDial{250};
  const auto called_at = SteadyClock::now();
  std::array<pollfd, 1> interruption{{{bell_.item().fd, POLLIN, 0}}};
  for (std::chrono::milliseconds pause{0}; !dialled_; pause = std::clamp(2 * pause, kShortestPause, kLongestPause)) {
    bell_.hush();
    if (!stop_) ::poll(interruption.data(), interruption.size(), static_cast<int>(pause.count()));
    if (stop_) return OwnedDescriptor{};
    dialled_ = connect_to(onward_, interruption);
  }
  if (SteadyClock::now() - called_at < kSlowDial) return std::move(dialled_);
  while (OwnedDescriptor{::accept4(entrance_.listening.get(), nullptr, nullptr, SOCK_CLOEXEC)}) continue;
  return OwnedDescriptor{};
}

void Gate::on_event(End& end, std::uint32_t events) {
  Link& link = *end.link;
  if (link.ended) return;
  const bool is_peer = &end == &link.peer;
  if (!end.unsent.empty()) send_to(end, std::exchange(end.unsent, {}));
  if ((end.awaited & EPOLLIN) != 0 && events != EPOLLOUT) {
    if (is_peer && shut_) {
      link.held = true;
      held_.push_back(&link);
    } else {
      pass_on(end, is_peer ? link.socket : link.peer);
    }
  }
  if (link.peer.broken && link.socket.broken) finish(link);
  watch(link);
}

void Gate::pass_on(End& from, End& to) {
  Link& link = *from.link;
  const bool is_peer = &from == &link.peer;
  const std::size_t most = is_peer && !dials_ ? std::size_t{kSmallPiece} : buffer_.size();
  const ssize_t got = ::recv(from.connection.get(), buffer_.data(), most, 0);
  if (got < 0 && may_pass_later()) return;
  if (got <= 0) return finish(link);
  const std::string_view bytes{buffer_.data(), static_cast<std::size_t>(got)};
  if (is_peer) count(link, bytes);
  if (!is_peer && !std::exchange(link.greeted, true)) --ungreeted_;
  if (!link.ended) send_to(to, bytes);
}

void Gate::send_to(End& end, std::string_view bytes) {
  const ssize_t sent = ::send(end.connection.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
  if (sent < 0 && !may_pass_later())
    end.broken = true;
  else
    end.unsent = bytes.substr(static_cast<std::size_t>(std::max<ssize_t>(sent, 0)));
}

void Gate::count(Link& link, std::string_view bytes) {
  std::int64_t load = 0;
  std::int64_t kept = 0;
  link.meter.read(bytes, [&](std::uint64_t size, bool is_command) {
    load += load_of(size);
    if (!dials_ && !is_heartbeat(link, size, is_command)) kept += load_of(size);
  });
  add_load(load);
  if ((link.unfinished += kept) <= kMostUnfinished) return;
  entrance_.refused("a client was cut off: its message has more than 8 MiB, or too many frames");
  finish(link);
}

/// Encryption hides what a frame is. So frames of a heartbeat's size pass for one, as long as they are not too
/// frequent.
bool Gate::is_heartbeat(Link& link, std::uint64_t size, bool is_command) const {
  constexpr std::uint64_t kSmallest = 40;
  constexpr std::uint64_t kLargest = 56;
  constexpr std::chrono::milliseconds kShortestInterval{10};
  constexpr std::chrono::seconds kLongestBurst{10};
  if (!entrance_.encrypted) return is_command;
  if (size < kSmallest || size > kLargest) return false;
  const auto now = SteadyClock::now();
  if (link.heartbeats_until > now + kLongestBurst) return false;
  link.heartbeats_until = std::max(link.heartbeats_until, now) + kShortestInterval;
  return true;
}

void Gate::watch(Link& link) {
  for (End* end : {&link.peer, &link.socket}) {
    const bool is_peer = end == &link.peer;
    const End& other = is_peer ? link.socket : link.peer;
    std::uint32_t events = end->unsent.empty() ? 0 : std::uint32_t{EPOLLOUT};
    if (other.unsent.empty() && !other.broken && !(is_peer && link.held)) events |= EPOLLIN;
    watch(end->connection.get(), end, end->awaited, link.ended ? 0 : events);
  }
}

/// A descriptor of which nothing is awaited leaves the set, where its hang-up would be reported again and again.
void Gate::watch(int descriptor, void* tag, std::uint32_t& awaited, std::uint32_t events) {
  if (events == awaited) return;
  epoll_event event{.events = events, .data = {.ptr = tag}};
  const int change = events == 0 ? EPOLL_CTL_DEL : EPOLL_CTL_MOD;
  if (::epoll_ctl(epoll_.get(), awaited == 0 ? EPOLL_CTL_ADD : change, descriptor, &event) == 0) awaited = events;
}

void Gate::finish(Link& link) {
  if (!std::exchange(link.ended, true)) ended_.push_back(&link);
}

void Gate::tidy() {
  for (; !shut_ && !held_.empty(); held_.pop_front()) {
    held_.front()->held = false;
    watch(*held_.front());
  }
  for (Link* link : std::exchange(ended_, {})) {
    if (link->held) std::erase(held_, link);
    if (!link->greeted) --ungreeted_;
    const std::lock_guard lock(mutex_);
    links_.erase(links_.find(link->name));
  }
}

}  // namespace waybill::transports
