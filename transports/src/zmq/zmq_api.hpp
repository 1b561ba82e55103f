#pragma once
// The one place that includes cppzmq, and what all our sockets have in common.

#include <atomic>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>
#include <zmq.hpp>

#include "waybill/time.hpp"

namespace waybill::transports {

using Frames = std::vector<zmq::message_t>;

struct SocketLimits {
  int outgoing{1000};                  ///< messages waiting for each peer; 0: no limit
  std::int64_t largest_frame{65'536};  ///< bytes of a frame that is taken; the peer of a larger one is cut off
};

/// Sets the limits, TCP's keep-alive (a silent peer is given up after 11 s), a bounded handshake and a bounded wait at
/// closing. Call it before bind or connect.
///
/// What comes in has no limit, and no socket may set ZMQ_RCVHWM: gate.hpp says why, and has the limit instead. Nor may
/// one use ZMQ_HEARTBEAT_IVL, which would abort a peer that has such a limit.
void set_common_options(zmq::socket_t& socket, const SocketLimits& limits);

/// Repeats a call that does not block until no signal interrupts it. libzmq looks into its mailbox within most calls,
/// also between two frames of a message, and fails with EINTR if a signal comes then, even under SA_RESTART.
template <class Call>
auto uninterrupted(Call call) {
  for (;;) {
    try {
      return call();
    } catch (const zmq::error_t& error) {
      if (error.num() != EINTR) throw;
    }
  }
}

/// The frames of one message without waiting, at most `kMostFrames` of them; false: none is there.
[[nodiscard]] bool receive(zmq::socket_t& socket, Frames& frames);
inline constexpr std::size_t kMostFrames = 16;

enum class Sent {
  all,
  not_now,  ///< The peer's queue is full.
  gone,     ///< A ROUTER knows no such peer.
};
/// Sends all frames as one message without waiting. Throws zmq::error_t.
Sent send(zmq::socket_t& socket, Frames& frames);

inline constexpr Duration kUntilWoken = std::chrono::hours{1};
/// Waits for any of the items; what a signal interrupts has waited for nothing.
void wait_for(std::vector<zmq::pollitem_t>& items, Duration longest);

[[nodiscard]] inline std::string_view text_of(const zmq::message_t& frame) {
  return {static_cast<const char*>(frame.data()), frame.size()};
}
[[nodiscard]] inline zmq::message_t frame_of(std::string_view text) { return zmq::message_t(text.data(), text.size()); }

/// A high-water mark in bytes, where ZeroMQ has one only in messages: counts its frames until they have left.
class UnsentBytes {
 public:
  UnsentBytes(std::size_t most_bytes, int most_messages);
  [[nodiscard]] zmq::message_t frame(std::string_view text) const;
  [[nodiscard]] bool is_full() const { return *bytes_ >= most_; }
  /// True when no copy and no frame shares the count.
  [[nodiscard]] bool is_unused() const { return bytes_.use_count() == 1; }

 private:
  std::size_t most_;
  std::size_t smallest_counted_;                     ///< smaller frames are bounded well enough by their number
  std::shared_ptr<std::atomic<std::size_t>> bytes_;  ///< shared with the frames, which outlive whoever made them
};

/// One count for each peer of a ROUTER. It lasts while frames wait, so a peer can't get a new one by asking again.
class UnsentByPeer {
 public:
  UnsentByPeer(std::size_t most_bytes, int most_messages) : most_bytes_(most_bytes), most_messages_(most_messages) {}
  [[nodiscard]] UnsentBytes of(const std::string& peer);

 private:
  std::size_t most_bytes_;
  int most_messages_;
  std::map<std::string, UnsentBytes> counts_;
};

/// Where the socket was bound or connected last, with the port it got.
[[nodiscard]] std::string last_endpoint(const zmq::socket_t& socket);

/// Ends another thread's wait_for(): add item() to the items. Thread-safe.
class Bell {
 public:
  Bell();
  ~Bell();
  Bell(const Bell&) = delete;
  Bell& operator=(const Bell&) = delete;
  void ring() noexcept;
  /// Takes back all rings so far.
  void hush() noexcept;
  [[nodiscard]] zmq::pollitem_t item() const { return {nullptr, fd_, ZMQ_POLLIN, 0}; }

 private:
  int fd_;
};

}  // namespace waybill::transports
