#pragma once
// Bytes that come piece by piece, and a window to look ahead in them. All of this folder is thread-confined.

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

class ISource {
 public:
  ISource() = default;
  ISource(const ISource&) = delete;
  ISource& operator=(const ISource&) = delete;
  virtual ~ISource() = default;
  /// The next bytes, valid until the next call; none at the end, and ever after.
  [[nodiscard]] virtual std::string_view read() = 0;
};

/// Bytes in memory, which it does not own.
class MemorySource final : public ISource {
 public:
  explicit MemorySource(std::string_view bytes, std::size_t piece = kPieceBytes) : left_(bytes), piece_(piece) {}
  [[nodiscard]] std::string_view read() override;

 private:
  std::string_view left_;
  std::size_t piece_;
};

/// What has been read of a source and is not dropped yet; positions count from its front. It reads no further than it
/// is asked to, so it never waits for a line behind the one at hand.
class Window final : public ISource {
 public:
  explicit Window(ISource& source) : source_(source) {}

  /// Reads until there is a byte at that position; false when the source ends before it.
  [[nodiscard]] bool has(std::size_t at) { return begin_ + at < buffer_.size() || fill(at); }
  /// NUL behind the end.
  [[nodiscard]] char peek(std::size_t at) { return has(at) ? buffer_[begin_ + at] : '\0'; }
  [[nodiscard]] bool holds(std::string_view bytes, std::size_t at = 0);
  /// The first position from `at` that has one of the characters, else that of the end; `limit` at most.
  [[nodiscard]] std::size_t find(const char* characters, std::size_t at, std::size_t limit);
  /// The same for the first that has none of them.
  [[nodiscard]] std::size_t skip(std::string_view characters, std::size_t at, std::size_t limit);
  /// Valid until more is read.
  [[nodiscard]] std::string_view text() const { return std::string_view{buffer_}.substr(begin_); }
  /// Moves the front; the bytes that it has passed are valid until more is read.
  std::string_view drop(std::size_t count);
  [[nodiscard]] std::string_view read() override;

  /// Bytes dropped.
  [[nodiscard]] std::uint64_t offset() const noexcept { return offset_; }
  /// Of the front, from 1. Carriage returns count where there are no line feeds.
  [[nodiscard]] std::uint64_t line() const noexcept { return 1 + (feeds_ > 0 ? feeds_ : returns_); }
  [[nodiscard]] bool counts_returns() const noexcept { return feeds_ == 0 && returns_ > 0; }

 private:
  [[nodiscard]] bool fill(std::size_t at);

  ISource& source_;
  std::string buffer_;
  std::size_t begin_{0};
  std::uint64_t offset_{0};
  std::uint64_t feeds_{0};
  std::uint64_t returns_{0};
};

}  // namespace waybill::input
