#pragma once
// The one place that includes cppzmq, and what all our sockets have in common.

#include <atomic>
#include <cstddef>
#include <cstdint>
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
  int incoming{1000};                  ///< … and from each
  std::int64_t largest_frame{65'536};  ///< bytes of a frame that is taken; the peer of a larger one is cut off
};

/// Sets high-water marks, TCP's keep-alive (a silent peer is given up after 11 s), a bounded handshake and a bounded
/// wait at closing. Call it before bind or connect.
///
/// No socket may use ZMQ_HEARTBEAT_IVL. When a connection ends while its incoming queue is full, libzmq aborts the
/// process at the next PING that it sends or answers (its issues 3937 and 4364). That endangers the peer, too.
void set_common_options(zmq::socket_t& socket, const SocketLimits& limits);

/// The frames of one message without waiting, at most `kMostFrames` of them; false: none is there.
[[nodiscard]] bool receive(zmq::socket_t& socket, Frames& frames);
inline constexpr std::size_t kMostFrames = 16;

/// All frames as one message without waiting; false: the peer's queue is full. Throws zmq::error_t (EHOSTUNREACH: a
/// ROUTER that knows no such peer).
[[nodiscard]] bool send(zmq::socket_t& socket, Frames& frames);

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

 private:
  std::size_t most_;
  std::size_t smallest_counted_;                     ///< smaller frames are bounded well enough by their number
  std::shared_ptr<std::atomic<std::size_t>> bytes_;  ///< shared with the frames, which outlive whoever made them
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
