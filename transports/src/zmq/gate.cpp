// A proxy (the "gate") between a ZeroMQ socket and its peers that applies backpressure. libzmq's own limit on input can
// abort the process, and does not bound a message that never ends (see gate.hpp).
//
// The gate's thread copies bytes between the two connections of each "link": one to a peer, and one to the ZeroMQ
// socket over a private Unix socket. An inbound gate accepts untrusted peers, and connects to the ZeroMQ socket for
// each. In an outbound gate (`is_outbound_`), the ZeroMQ socket connects to the gate, which then dials the one peer.
//
// The thread adds an estimate for each frame from a peer to `queued_memory_`, and receive(), on the socket owner's
// thread, subtracts it again. At `max_queued_memory_` the gate stops reading from peers until half of that is left. An
// inbound gate counts the frames' bytes too, whereas an outbound one counts only their number.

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

#include "core/internal/threads.hpp"

namespace waybill::transports {
namespace {

// A load is an estimate of the memory that libzmq needs for something, in bytes.
constexpr std::int64_t kMemoryBytesPerFrame = 128;
constexpr std::int64_t kMemoryBytesPerConnection = 4096;
constexpr std::int64_t kMaxUnreceivedBytesPerPeer = std::int64_t{8} << 20U;

constexpr std::size_t kForwardBufferBytes = 65'536;
/// The most bytes that are read from an untrusted peer at a time. They may be half as many frames, and may overshoot
/// the limit.
constexpr int kUntrustedPeerReadBytes = 4096;
/// Connections that libzmq has yet to accept. It aborts if it then finds no free descriptor, so some are kept spare.
constexpr int kMaxLinksAwaitingAccept = 8;
constexpr std::chrono::milliseconds kAcceptRetryDelay{100};
constexpr std::chrono::seconds kShutdownFlushTimeout{1};
constexpr std::chrono::milliseconds kPathCheckInterval{5000};

bool is_errno_retryable() { return errno == EAGAIN || errno == EINTR; }

}  // namespace

Gate::Gate(zmq::socket_t& socket, Entrance entrance)
    : listener_(std::move(entrance)),
      forward_endpoint_(random_abstract_endpoint()),
      is_outbound_(false),
      max_queued_memory_(static_cast<std::int64_t>(listener_.max_queued_bytes)) {
  socket.set(zmq::sockopt::integral_option<ZMQ_IPC_FILTER_PID, pid_t>{}, ::getpid());
  uninterrupted([&] { socket.bind(forward_endpoint_); });
  start();
}

Gate::Gate(zmq::socket_t& socket, std::string endpoint, std::size_t most_waiting_frames)
    : forward_endpoint_(std::move(endpoint)),
      is_outbound_(true),
      max_queued_memory_(static_cast<std::int64_t>(most_waiting_frames) * kMemoryBytesPerFrame) {
  const std::string own = random_abstract_endpoint();
  listener_.listening = listen_at(own);
  uninterrupted([&] { socket.connect(own); });
  start();
}

void Gate::start() {
  epoll_ = OwnedDescriptor{::epoll_create1(EPOLL_CLOEXEC)};
  if (!epoll_) throw std::system_error(errno, std::generic_category(), "epoll");
  std::uint32_t none = 0;
  update_epoll_events(proxy_thread_wakeup_.item().fd, &proxy_thread_wakeup_, none, EPOLLIN);
  buffer_.resize(kForwardBufferBytes);
  thread_ = detail::start_thread([this] { run(); });
}

Gate::~Gate() {
  stop_ = true;
  proxy_thread_wakeup_.ring();
  thread_.join();
}

bool Gate::receive(zmq::socket_t& socket, Frames& frames) {
  const bool has_message = transports::receive(socket, frames);
  // When the socket is empty, the estimate is reset. That clears what was counted but is never received: handshakes,
  // heartbeats and the overhead of encryption.
  const std::int64_t left = has_message ? (queued_memory_ -= account_received_message(frames)) : (queued_memory_ = 0);
  if (is_input_paused_ && left <= max_queued_memory_ / 2) {
    const std::lock_guard lock(mutex_);
    socket_thread_wakeup_.hush();
    is_input_paused_ = false;
    proxy_thread_wakeup_.ring();
  }
  return has_message;
}

/// Returns a lower bound of the memory that was counted for this message, and restarts its sender's count of
/// unreceived bytes. Only the last frame is sure to have come from the peer: a ROUTER adds a frame, and an XPUB makes
/// up whole messages.
std::int64_t Gate::account_received_message(const Frames& frames) {
  if (is_outbound_) return static_cast<std::int64_t>(frames.size()) * kMemoryBytesPerFrame;
  const int connection = zmq_msg_get(frames.back().handle(), ZMQ_SRCFD);
  if (connection < 0) return 0;
  const std::string name = peer_socket_name(connection);
  const std::lock_guard lock(mutex_);
  if (const auto link = links_.find(name); link != links_.end()) link->second->unreceived_bytes = 0;
  return estimated_frame_memory(frames.back().size());
}

void Gate::add_queued_memory(std::int64_t load) {
  if ((queued_memory_ += load) < max_queued_memory_) return;
  const std::lock_guard lock(mutex_);
  is_input_paused_ = true;
  socket_thread_wakeup_.ring();
}

std::int64_t Gate::estimated_frame_memory(std::uint64_t frame_size) const {
  return kMemoryBytesPerFrame + (is_outbound_ ? 0 : static_cast<std::int64_t>(frame_size));
}

void Gate::run() {
  std::array<epoll_event, 64> events{};
  auto last_moment = SteadyClock::time_point::max();
  for (;;) {
    const auto now = SteadyClock::now();
    if (stop_) last_moment = std::min(last_moment, now + kShutdownFlushTimeout);
    if (stop_ && (links_.empty() || now >= last_moment)) return;
    const bool rests = stop_ || now < accept_paused_until_;
    const bool admits = !rests && !is_input_paused_ && links_awaiting_zmq_accept_ < kMaxLinksAwaitingAccept;
    update_epoll_events(listener_.listening.get(), &listener_, listener_epoll_events_,
                        admits ? std::uint32_t{EPOLLIN} : 0);
    if (listener_.listen_again && !stop_ && now >= next_path_check_) keep_listening(now);
    const int idle = listener_.listen_again ? static_cast<int>(kPathCheckInterval.count()) : -1;
    const int longest = rests ? static_cast<int>(kAcceptRetryDelay.count()) : idle;
    const int ready = ::epoll_wait(epoll_.get(), events.data(), static_cast<int>(events.size()), longest);
    for (const epoll_event& event : std::span{events}.first(static_cast<std::size_t>(std::max(ready, 0)))) {
      void* const tag = event.data.ptr;
      if (tag == &proxy_thread_wakeup_)
        proxy_thread_wakeup_.hush();
      else if (tag == &listener_)
        accept_connection();
      else
        on_event(*static_cast<LinkEnd*>(tag), event.events);
    }
    resume_and_close_links();
  }
}

// A cleaner of temporary files may remove the socket's file. Nobody could connect any more, and nothing would tell.
void Gate::keep_listening(SteadyClock::time_point now) {
  next_path_check_ = now + kPathCheckInterval;
  OwnedDescriptor again = listener_.listen_again();
  if (!again) return;
  const std::uint32_t events = listener_epoll_events_;
  update_epoll_events(listener_.listening.get(), &listener_, listener_epoll_events_, 0);
  listener_.listening = std::move(again);
  update_epoll_events(listener_.listening.get(), &listener_, listener_epoll_events_, events);
}

void Gate::accept_connection() {
  const bool may_open = is_outbound_ || has_spare_descriptors();
  if (!may_open) listener_.on_refusal("a client has to wait: the relay is near its limit on open files");
  OwnedDescriptor caller{may_open ? ::accept4(listener_.listening.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC)
                                  : -1};
  if (!caller) accept_paused_until_ = SteadyClock::now() + kAcceptRetryDelay;
  if (!caller || (is_outbound_ && !is_peer_this_process(caller.get()))) return;
  OwnedDescriptor called = is_outbound_ ? connect_to_peer() : connect_to(forward_endpoint_);
  if (!called || (!is_outbound_ && !is_peer_this_process(called.get()))) return;

  auto made = std::make_unique<ProxiedLink>();
  ProxiedLink& link = *made;
  link.peer_end = {&link, std::move(caller)};
  link.zmq_end = {&link, std::move(called)};
  if (is_outbound_) std::swap(link.peer_end, link.zmq_end);
  const int inner = link.zmq_end.connection.get();
  // Bytes in this send buffer have been counted but have not reached libzmq, so receive() may reset the estimate while
  // they still wait. A small buffer bounds that error.
  if (!is_outbound_)
    ::setsockopt(inner, SOL_SOCKET, SO_SNDBUF, &kUntrustedPeerReadBytes, sizeof kUntrustedPeerReadBytes);
  // libzmq sees this name as its peer's address, by which account_received_message() finds the link of a message.
  link.name = is_outbound_ ? std::to_string(inner) : local_socket_name(inner);
  ++links_awaiting_zmq_accept_;
  update_epoll_events(link);
  if (!is_outbound_) add_queued_memory(kMemoryBytesPerConnection);
  const std::lock_guard lock(mutex_);
  links_[link.name] = std::move(made);
}

/// Connects to the remote peer after libzmq has connected to the gate. It may block, since libzmq has no other
/// connection meanwhile. But libzmq's handshake timeout is running already. So after a slow connect, libzmq's pending
/// connections are closed, and the connection to the peer is kept for libzmq's next try.
OwnedDescriptor Gate::connect_to_peer() {
  constexpr std::chrono::milliseconds kShortestPause{50};
  constexpr std::chrono::milliseconds kLongestPause{250};  // A new publisher waits twice as long for its subscribers.
  constexpr std::chrono::milliseconds kSlowDial{250};
  const auto called_at = SteadyClock::now();
  std::array<pollfd, 1> interruption{{{proxy_thread_wakeup_.item().fd, POLLIN, 0}}};
  for (std::chrono::milliseconds pause{0}; !spare_peer_connection_;
       pause = std::clamp(2 * pause, kShortestPause, kLongestPause)) {
    proxy_thread_wakeup_.hush();
    if (!stop_) ::poll(interruption.data(), interruption.size(), static_cast<int>(pause.count()));
    if (stop_) return OwnedDescriptor{};
    spare_peer_connection_ = connect_to(forward_endpoint_, interruption);
  }
  if (SteadyClock::now() - called_at < kSlowDial) return std::move(spare_peer_connection_);
  while (OwnedDescriptor{::accept4(listener_.listening.get(), nullptr, nullptr, SOCK_CLOEXEC)}) continue;
  return OwnedDescriptor{};
}

void Gate::on_event(LinkEnd& end, std::uint32_t events) {
  ProxiedLink& link = *end.link;
  const bool is_peer = &end == &link.peer_end;
  if (!end.unsent_bytes.empty()) send_to(end, std::exchange(end.unsent_bytes, {}));
  if ((end.epoll_events & EPOLLIN) != 0 && events != EPOLLOUT) {
    if (is_peer && is_input_paused_) {
      link.is_paused = true;
      paused_links_.push_back(&link);
    } else {
      forward_bytes(end, is_peer ? link.zmq_end : link.peer_end);
    }
  }
  if (link.peer_end.has_send_failed && link.zmq_end.has_send_failed) mark_link_closed(link);
  update_epoll_events(link);
}

void Gate::forward_bytes(LinkEnd& from, LinkEnd& to) {
  ProxiedLink& link = *from.link;
  const bool is_peer = &from == &link.peer_end;
  const std::size_t most = is_peer && !is_outbound_ ? std::size_t{kUntrustedPeerReadBytes} : buffer_.size();
  const ssize_t got = ::recv(from.connection.get(), buffer_.data(), most, 0);
  if (got < 0 && is_errno_retryable()) return;
  if (got <= 0) return mark_link_closed(link);
  const std::string_view bytes{buffer_.data(), static_cast<std::size_t>(got)};
  if (is_peer) account_peer_bytes(link, bytes);
  // The first bytes from libzmq show that it has accepted the connection.
  if (!is_peer && !std::exchange(link.is_accepted_by_zmq, true)) --links_awaiting_zmq_accept_;
  if (!link.is_closed) send_to(to, bytes);
}

void Gate::send_to(LinkEnd& end, std::string_view bytes) {
  const ssize_t sent = ::send(end.connection.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
  if (sent < 0 && !is_errno_retryable())
    end.has_send_failed = true;
  else
    end.unsent_bytes = bytes.substr(static_cast<std::size_t>(std::max<ssize_t>(sent, 0)));
}

/// Adds the frames that end in these bytes from a peer to the estimate. It cuts off an inbound peer that has sent more
/// than kMaxUnreceivedBytesPerPeer, apart from heartbeats, since one of its messages was last received.
void Gate::account_peer_bytes(ProxiedLink& link, std::string_view bytes) {
  std::int64_t load = 0;
  std::int64_t kept = 0;
  link.frame_parser.read(bytes, [&](std::uint64_t size, bool is_command) {
    load += estimated_frame_memory(size);
    if (!is_outbound_ && !is_heartbeat(link, size, is_command)) kept += estimated_frame_memory(size);
  });
  add_queued_memory(load);
  if ((link.unreceived_bytes += kept) <= kMaxUnreceivedBytesPerPeer) return;
  listener_.on_refusal("a client was cut off: its message has more than 8 MiB, or too many frames");
  mark_link_closed(link);
}

/// Encryption hides what a frame is. So frames up to a heartbeat's size pass for one, as long as they are not too
/// frequent: each uses up kShortestInterval of a budget that may run kLongestBurst ahead of the clock.
bool Gate::is_heartbeat(ProxiedLink& link, std::uint64_t size, bool is_command) const {
  constexpr std::uint64_t kLargest = 56;
  constexpr std::chrono::milliseconds kShortestInterval{10};
  constexpr std::chrono::seconds kLongestBurst{10};
  if (!listener_.encrypted) return is_command;
  if (size > kLargest) return false;
  const auto now = SteadyClock::now();
  if (link.heartbeat_budget_used_until > now + kLongestBurst) return false;
  link.heartbeat_budget_used_until = std::max(link.heartbeat_budget_used_until, now) + kShortestInterval;
  return true;
}

/// Updates what epoll watches on both ends. An end is read only while the other one has nothing unsent, which
/// passes backpressure on.
void Gate::update_epoll_events(ProxiedLink& link) {
  for (LinkEnd* end : {&link.peer_end, &link.zmq_end}) {
    const bool is_peer = end == &link.peer_end;
    const LinkEnd& other = is_peer ? link.zmq_end : link.peer_end;
    std::uint32_t events = end->unsent_bytes.empty() ? 0 : std::uint32_t{EPOLLOUT};
    if (other.unsent_bytes.empty() && !other.has_send_failed && !(is_peer && link.is_paused)) events |= EPOLLIN;
    update_epoll_events(end->connection.get(), end, end->epoll_events, link.is_closed ? 0 : events);
  }
}

/// Changes the events that epoll watches from `epoll_events` to `events`. A descriptor with none leaves the set, where
/// its hang-up would be reported again and again.
void Gate::update_epoll_events(int descriptor, void* tag, std::uint32_t& epoll_events, std::uint32_t events) {
  if (events == epoll_events) return;
  epoll_event event{.events = events, .data = {.ptr = tag}};
  const int change = events == 0 ? EPOLL_CTL_DEL : EPOLL_CTL_MOD;
  if (::epoll_ctl(epoll_.get(), epoll_events == 0 ? EPOLL_CTL_ADD : change, descriptor, &event) == 0)
    epoll_events = events;
}

detail::SendQueue Gate::send_queue() {
  const std::lock_guard lock(mutex_);
  detail::SendQueue queue;
  for (const auto& [name, link] : links_) queue.add(link->peer_end.connection.get());
  return queue;
}

void Gate::mark_link_closed(ProxiedLink& link) {
  if (!std::exchange(link.is_closed, true)) closed_links_.push_back(&link);
}

void Gate::resume_and_close_links() {
  for (; !is_input_paused_ && !paused_links_.empty(); paused_links_.pop_front()) {
    paused_links_.front()->is_paused = false;
    update_epoll_events(*paused_links_.front());
  }
  for (ProxiedLink* link : std::exchange(closed_links_, {})) {
    if (link->is_paused) std::erase(paused_links_, link);
    if (!link->is_accepted_by_zmq) --links_awaiting_zmq_accept_;
    const std::lock_guard lock(mutex_);
    links_.erase(links_.find(link->name));
  }
}

}  // namespace waybill::transports
