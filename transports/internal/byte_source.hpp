#pragma once
// The byte streams from which imported events are parsed. ISource is a stream that is read in chunks, and Window is a
// lookahead buffer over one. (Neither has to do with the relay's sources, or with its window of deliveries.) All
// classes in this folder are thread-confined.

#include <cstddef>
#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>

namespace waybill::input {

inline constexpr std::size_t kPieceBytes = 64U << 10;
inline constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";

/// The input as a whole can't be taken. The text names cause and cure, and holds no payload.
class FormError : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
  FormError(std::uint64_t line, const std::string& what)
      : std::runtime_error("line " + std::to_string(line) + ": " + what) {}
};

/// A stream of bytes that is read in pieces.
class ISource {
 public:
  ISource() = default;
  ISource(const ISource&) = delete;
  ISource& operator=(const ISource&) = delete;
  virtual ~ISource() = default;
  /// Returns the next bytes, which stay valid until the next call. The result is empty from the end of the stream on.
  [[nodiscard]] virtual std::string_view read() = 0;
};

/// Bytes in memory, which it does not own.
class MemorySource final : public ISource {
 public:
  explicit MemorySource(std::string_view bytes, std::size_t piece = kPieceBytes)
      : unread_bytes_(bytes), chunk_bytes_(piece) {}
  [[nodiscard]] std::string_view read() override;

 private:
  std::string_view unread_bytes_;
  std::size_t chunk_bytes_;
};

/// A lookahead buffer: it holds the bytes that were read from a source and are not dropped yet. Positions count from
/// the first of them. It reads no further than it is asked to, so on a pipe it never waits for the line after the
/// current one.
class Window final : public ISource {
 public:
  explicit Window(ISource& source) : source_(source) {}

  /// Reads until there is a byte at that position; false when the source ends before it.
  [[nodiscard]] bool has(std::size_t at) { return unconsumed_begin_ + at < buffer_.size() || read_until_buffered(at); }
  /// Returns the byte at that position, or NUL past the end of the source.
  [[nodiscard]] char peek(std::size_t at) { return has(at) ? buffer_[unconsumed_begin_ + at] : '\0'; }
  /// Returns whether these bytes stand at that position. It consumes nothing.
  [[nodiscard]] bool holds(std::string_view bytes, std::size_t at = 0);
  /// Returns the first position from `at` that has one of the characters, or else the end, but at most `limit`.
  [[nodiscard]] std::size_t find(const char* characters, std::size_t at, std::size_t limit);
  /// Does the same for the first position that has none of the characters.
  [[nodiscard]] std::size_t skip(std::string_view characters, std::size_t at, std::size_t limit);
  /// Returns the buffered bytes, which stay valid until more is read.
  [[nodiscard]] std::string_view text() const { return std::string_view{buffer_}.substr(unconsumed_begin_); }
  /// Consumes and returns the first `count` bytes, which stay valid until more is read.
  std::string_view drop(std::size_t count);
  [[nodiscard]] std::string_view read() override;

  /// Returns how many bytes were dropped so far.
  [[nodiscard]] std::uint64_t offset() const noexcept { return consumed_bytes_; }
  /// Returns the line number of the first buffered byte, from 1. Carriage returns count if there are no line feeds.
  [[nodiscard]] std::uint64_t line() const noexcept {
    return 1 + (line_feeds_seen_ > 0 ? line_feeds_seen_ : carriage_returns_seen_);
  }
  /// Returns whether line() counts carriage returns, because no line feed was seen so far.
  [[nodiscard]] bool counts_returns() const noexcept { return line_feeds_seen_ == 0 && carriage_returns_seen_ > 0; }

 private:
  [[nodiscard]] bool read_until_buffered(std::size_t at);

  ISource& source_;
  std::string buffer_;
  std::size_t unconsumed_begin_{0};
  std::uint64_t consumed_bytes_{0};
  std::uint64_t line_feeds_seen_{0};
  std::uint64_t carriage_returns_seen_{0};
};

}  // namespace waybill::input
