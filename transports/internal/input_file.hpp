#pragma once
// Opens a file or a pipe of events to import. The input's format is checked to its end before any event is returned,
// so that a file which is cut short or wrongly encoded is refused as a whole, and not half imported.

#include <cstdint>
#include <cstdio>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "transports/internal/event_reader.hpp"

namespace waybill::input {

/// Reading a pipe has ended early, because InputFile::watch() says so.
struct InputStopped {};

/// Reads its input twice, first to check it and then for the events. A long pipe is copied to a temporary file for
/// that. Lines from a pipe that stays open can't wait for its end, so they are read once (ReadOptions::live). Throws
/// std::system_error when reading fails.
class InputFile final : private ISource {
 public:
  /// `-` is standard input.
  explicit InputFile(const std::string& path);

  /// Returns whether what has been read is gone from the input.
  [[nodiscard]] bool is_pipe() const noexcept { return rewind_offset_ < 0; }
  /// Reading a pipe calls `on_rest` whenever it has to wait for more than a moment. Once the descriptor `stop` is
  /// readable, it takes what is in the pipe by then, and throws InputStopped in place of waiting for more.
  void watch(int stop, std::function<void()> on_rest);

  /// Call it once. The reader borrows this object. Throws FormError.
  [[nodiscard]] std::unique_ptr<EventReader> events(ReadOptions options);

 private:
  struct CloseFile {
    void operator()(std::FILE* file) const { std::fclose(file); }
  };
  using File = std::unique_ptr<std::FILE, CloseFile>;

  [[nodiscard]] std::string_view read() override;
  [[nodiscard]] std::string_view read_descriptor();
  [[nodiscard]] bool has_bytes_within(int milliseconds);
  void wait_for_bytes();
  void read_head();
  void spool_to_temporary_file();
  void rewind();

  File file_;  ///< The file is nullptr for standard input.
  int fd_;
  std::int64_t rewind_offset_{-1};  ///< The offset is -1 if the input can't be read again.
  bool is_at_eof_{false};
  int stop_{-1};
  std::function<void()> on_rest_;
  std::optional<int> bytes_before_stop_;  ///< It is set once `stop_` is readable.
  std::string buffered_start_;            ///< The first bytes of a pipe are kept here.
  std::size_t buffered_start_read_bytes_{0};
  std::string read_buffer_ = std::string(kPieceBytes, '\0');
};

}  // namespace waybill::input
