#pragma once
// Parses the sizes of the frames in the bytes that a ZeroMQ peer sends (https://rfc.zeromq.org/spec/37), without
// keeping the frames, so that the proxy of gate.hpp can limit the memory that a peer takes up.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace waybill::transports {

/// Thread-compatible. It judges nothing: libzmq ends the connection of a peer whose bytes make no sense.
class FrameMeter {
 public:
  /// Calls `on_frame(size, is_command)` for each frame that ends in these bytes. With CURVE, no frame shows as a
  /// command.
  template <class OnFrame>
  void read(std::string_view bytes, const OnFrame& on_frame) {
    while (!bytes.empty()) {
      std::size_t used = 1;
      if (step_ == Step::body) {
        used = static_cast<std::size_t>(std::min<std::uint64_t>(left_, bytes.size()));
        left_ -= used;
      } else {
        take(static_cast<std::uint8_t>(bytes.front()));
      }
      bytes.remove_prefix(used);
      if (step_ == Step::older && ++left_ % kShortestFrame == 0) on_frame(kShortestFrame, false);
      if (step_ != Step::body || left_ > 0) continue;
      on_frame(size_, (flags_ & (kCommand | kMore)) == kCommand);
      step_ = Step::flags;
    }
  }

 private:
  /// Versions before 3 are `older`. Their bytes count as the most frames that they could be.
  enum class Step { greeting, flags, size, body, older };
  static constexpr unsigned kMore = 1;
  static constexpr unsigned kLong = 2;
  static constexpr unsigned kCommand = 4;
  static constexpr std::uint64_t kShortestFrame = 2;
  static constexpr std::uint64_t kGreetingBytes = 64;

  void take(std::uint8_t byte) {
    if (step_ == Step::greeting) {
      const std::uint64_t at = left_++;
      if ((at == 0 && byte != 0xFF) || (at == 9 && byte % 2 == 0) || (at == 10 && byte < 2)) step_ = Step::older;
      if (left_ == kGreetingBytes) step_ = Step::flags;
    } else if (step_ == Step::flags) {
      flags_ = byte;
      size_ = 0;
      left_ = (flags_ & kLong) != 0 ? sizeof size_ : 1;
      step_ = Step::size;
    } else if (step_ == Step::size) {
      size_ = size_ << 8U | byte;
      if (--left_ > 0) return;
      left_ = size_;
      step_ = Step::body;
    }
  }

  Step step_{Step::greeting};
  unsigned flags_{0};
  std::uint64_t size_{0};
  std::uint64_t left_{0};  ///< Bytes that are left of the size or the body; in the other steps, those read so far.
};

}  // namespace waybill::transports
