#include "zmq/zmq_api.hpp"

#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <utility>

namespace waybill::transports {
namespace {

constexpr int kMilliseconds = 1000;

struct Cargo {
  std::string text;
  std::shared_ptr<std::atomic<std::size_t>> bytes;
};

void unload(void*, void* hint) {
  const std::unique_ptr<Cargo> cargo(static_cast<Cargo*>(hint));
  *cargo->bytes -= cargo->text.size();
}

}  // namespace

void set_common_options(zmq::socket_t& socket, const SocketLimits& limits) {
  socket.set(zmq::sockopt::sndhwm, limits.outgoing);
  socket.set(zmq::sockopt::rcvhwm, 0);
  socket.set(zmq::sockopt::maxmsgsize, limits.largest_frame);
  socket.set(zmq::sockopt::linger, 1 * kMilliseconds);
  socket.set(zmq::sockopt::handshake_ivl, 5 * kMilliseconds);
  // A link that was cut without a word is noticed by these while it is idle.
  socket.set(zmq::sockopt::tcp_keepalive, 1);
  socket.set(zmq::sockopt::tcp_keepalive_idle, 5);
  socket.set(zmq::sockopt::tcp_keepalive_intvl, 2);
  socket.set(zmq::sockopt::tcp_keepalive_cnt, 3);
}

bool receive(zmq::socket_t& socket, Frames& frames) {
  frames.clear();
  for (bool more = true; more;) {
    zmq::message_t frame;
    if (!uninterrupted([&] { return socket.recv(frame, zmq::recv_flags::dontwait); })) return false;
    more = frame.more();
    if (frames.size() < kMostFrames) frames.push_back(std::move(frame));
  }
  return true;
}

Sent send(zmq::socket_t& socket, Frames& frames) try {
  for (std::size_t at = 0; at < frames.size(); ++at) {
    const auto more = at + 1 < frames.size() ? zmq::send_flags::sndmore : zmq::send_flags::none;
    // Only the first frame can find the queue full: a message is queued whole.
    if (!uninterrupted([&] { return socket.send(frames[at], more | zmq::send_flags::dontwait); })) return Sent::not_now;
  }
  return Sent::all;
} catch (const zmq::error_t& error) {
  if (error.num() != EHOSTUNREACH) throw;
  return Sent::gone;
}

UnsentBytes::UnsentBytes(std::size_t most_bytes, int most_messages)
    : most_(most_bytes),
      smallest_counted_(most_messages > 0 ? most_bytes / static_cast<std::size_t>(most_messages) : 0),
      bytes_(std::make_shared<std::atomic<std::size_t>>(0)) {}

zmq::message_t UnsentBytes::frame(std::string_view text) const {
  if (text.size() <= smallest_counted_) return frame_of(text);
  auto cargo = std::make_unique<Cargo>(Cargo{std::string(text), bytes_});
  zmq::message_t counted(cargo->text.data(), text.size(), unload, cargo.get());
  cargo.release();  // it is the frame's now
  *bytes_ += text.size();
  return counted;
}

UnsentBytes UnsentByPeer::of(const std::string& peer) {
  if (!counts_.contains(peer)) std::erase_if(counts_, [](const auto& one) { return one.second.is_unused(); });
  return counts_.try_emplace(peer, most_bytes_, most_messages_).first->second;
}

void wait_for(std::vector<zmq::pollitem_t>& items, Duration longest) {
  const auto limit = std::clamp<Duration>(longest, Duration{0}, kUntilWoken);
  try {
    zmq::poll(items, std::chrono::ceil<std::chrono::milliseconds>(limit));
  } catch (const zmq::error_t& error) {
    if (error.num() != EINTR) throw;
  }
}

std::string last_endpoint(const zmq::socket_t& socket) { return socket.get(zmq::sockopt::last_endpoint); }

Bell::Bell() : fd_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  if (fd_ < 0) throw std::system_error(errno, std::generic_category(), "eventfd");
}

Bell::~Bell() { ::close(fd_); }

void Bell::ring() noexcept {
  // A counter that is full has been rung.
  [[maybe_unused]] const int ignored = ::eventfd_write(fd_, 1);
}

void Bell::hush() noexcept {
  eventfd_t count = 0;
  [[maybe_unused]] const int ignored = ::eventfd_read(fd_, &count);
}

}  // namespace waybill::transports
