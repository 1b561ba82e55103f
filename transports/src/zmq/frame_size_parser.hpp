#pragma once
// Parses the sizes of the frames in the bytes that a ZeroMQ peer sends (https://rfc.zeromq.org/spec/37), without
// keeping the frames, so that the proxy of gate.hpp can limit the memory that a peer takes up.
//
// The stream begins with a greeting of 64 bytes. Each frame then has one byte of flags, its size in 1 or 8 bytes
// (big-endian), and its body.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace waybill::transports {

/// Thread-compatible. It judges nothing: libzmq ends the connection of a peer whose bytes make no sense.
class FrameSizeParser {
 public:
  /// Calls `on_frame(size, is_command)` for each frame that ends in these bytes. With CURVE, no frame shows as a
  /// command.
  template <class OnFrame>
  void read(std::string_view bytes, const OnFrame& on_frame) {
    while (!bytes.empty()) {
      std::size_t used = 1;
      if (parse_state_ == ParseState::body) {
        used = static_cast<std::size_t>(std::min<std::uint64_t>(step_byte_counter_, bytes.size()));
        step_byte_counter_ -= used;
      } else {
        parse_header_byte(static_cast<std::uint8_t>(bytes.front()));
      }
      bytes.remove_prefix(used);
      if (parse_state_ == ParseState::legacy_protocol && ++step_byte_counter_ % kMinFrameBytes == 0)
        on_frame(kMinFrameBytes, false);
      if (parse_state_ != ParseState::body || step_byte_counter_ > 0) continue;
      on_frame(frame_size_, (flags_ & (kFlagCommand | kFlagMore)) == kFlagCommand);
      parse_state_ = ParseState::flags;
    }
  }

 private:
  /// Versions before 3 are `legacy_protocol`. Their bytes count as the most frames that they could be.
  enum class ParseState { greeting, flags, size, body, legacy_protocol };
  static constexpr unsigned kFlagMore = 1;
  static constexpr unsigned kFlagLongSize = 2;
  static constexpr unsigned kFlagCommand = 4;
  static constexpr std::uint64_t kMinFrameBytes = 2;
  static constexpr std::uint64_t kGreetingBytes = 64;

  void parse_header_byte(std::uint8_t byte) {
    if (parse_state_ == ParseState::greeting) {
      const std::uint64_t at = step_byte_counter_++;
      // The greeting's signature is 0xFF, 8 bytes of padding and a byte whose lowest bit is set. The major
      // version follows it.
      if ((at == 0 && byte != 0xFF) || (at == 9 && byte % 2 == 0) || (at == 10 && byte < 2))
        parse_state_ = ParseState::legacy_protocol;
      if (step_byte_counter_ == kGreetingBytes) parse_state_ = ParseState::flags;
    } else if (parse_state_ == ParseState::flags) {
      flags_ = byte;
      frame_size_ = 0;
      step_byte_counter_ = (flags_ & kFlagLongSize) != 0 ? sizeof frame_size_ : 1;
      parse_state_ = ParseState::size;
    } else if (parse_state_ == ParseState::size) {
      frame_size_ = frame_size_ << 8U | byte;
      if (--step_byte_counter_ > 0) return;
      step_byte_counter_ = frame_size_;
      parse_state_ = ParseState::body;
    }
  }

  ParseState parse_state_{ParseState::greeting};
  unsigned flags_{0};
  std::uint64_t frame_size_{0};
  /// In the states `size` and `body`, the bytes that are left of it. In `greeting` and `legacy_protocol`, the bytes
  /// read so far.
  std::uint64_t step_byte_counter_{0};
};

}  // namespace waybill::transports
