// Opens a file or a pipe of events so that it can be read twice: once to check its form, and once for the events.
//
// A regular file is simply rewound. `rewind_offset_` is negative for any other input, such as a pipe, whose start
// is buffered in memory. If the pipe ends within that start, both passes read the buffer. If it goes on and has
// lines of JSON or of a table, it is read only once, as a `live` input. Any other pipe is copied to a temporary file.

#include "transports/internal/input_file.hpp"

#include <poll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <system_error>
#include <utility>

#include "core/internal/temporary_file.hpp"

namespace waybill::input {
namespace {

// A pipe that ends within this size and time is taken for `cat FILE |`, and is treated like a file.
constexpr std::size_t kMaxBufferedPipeBytes = 1U << 20;
constexpr std::chrono::milliseconds kMaxPipeBufferingTime{100};
// A shorter pause is no rest, so that the lines of a burst share a commit although they are written one by one.
constexpr int kRestMilliseconds = 10;

[[noreturn]] void throw_errno(const std::string& what) {
  throw std::system_error(errno, std::generic_category(), what);
}

int milliseconds_until(std::chrono::steady_clock::time_point deadline) {
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now()).count();
  return left > 0 ? static_cast<int>(left) : 0;
}

bool starts_as_lines(std::string_view head, const ReadOptions& options) {
  try {
    MemorySource source{head};
    return EventReader{source, options}.can_be_live();
  } catch (const FormError&) {
    return false;  // the whole of it will tell
  }
}

}  // namespace

InputFile::InputFile(const std::string& path) : fd_(STDIN_FILENO) {
  if (path != "-") {
    file_.reset(std::fopen(path.c_str(), "re"));
    if (!file_) throw_errno("can't read '" + path + "'");
    fd_ = ::fileno(file_.get());
  }
  struct stat status {};
  if (::fstat(fd_, &status) == 0 && S_ISREG(status.st_mode)) rewind_offset_ = ::lseek(fd_, 0, SEEK_CUR);
}

void InputFile::watch(int stop, std::function<void()> on_rest) {
  stop_ = stop;
  on_rest_ = std::move(on_rest);
}

/// A time of -1 is no limit. After a stop it counts only the bytes that were there, or a busy writer would keep it
/// going.
bool InputFile::has_bytes_within(int milliseconds) {
  if (bytes_before_stop_) return *bytes_before_stop_ > 0;
  std::array<pollfd, 2> wanted{{{fd_, POLLIN, 0}, {stop_, POLLIN, 0}}};
  if (::poll(wanted.data(), wanted.size(), milliseconds) < 0 && errno != EINTR) throw_errno("reading the input");
  if (wanted[1].revents == 0) return wanted[0].revents != 0;
  return ::ioctl(fd_, FIONREAD, &bytes_before_stop_.emplace(0)) == 0 && *bytes_before_stop_ > 0;
}

void InputFile::wait_for_bytes() {
  if (has_bytes_within(kRestMilliseconds)) return;
  if (on_rest_) on_rest_();
  while (!has_bytes_within(-1))
    if (bytes_before_stop_) throw InputStopped{};
}

std::string_view InputFile::read_descriptor() {
  while (!is_at_eof_) {
    if (is_pipe()) wait_for_bytes();
    const ssize_t count = ::read(fd_, read_buffer_.data(), read_buffer_.size());
    if (count > 0 && bytes_before_stop_) *bytes_before_stop_ -= static_cast<int>(count);
    if (count > 0) return {read_buffer_.data(), static_cast<std::size_t>(count)};
    if (count < 0 && errno != EINTR) throw_errno("reading the input");
    is_at_eof_ = count == 0;
  }
  return {};
}

std::string_view InputFile::read() {
  const std::string_view piece = std::string_view{buffered_start_}.substr(buffered_start_read_bytes_, kPieceBytes);
  buffered_start_read_bytes_ += piece.size();
  return piece.empty() ? read_descriptor() : piece;
}

/// Reads the first line of a pipe into `buffered_start_`, and whatever follows it without delay.
void InputFile::read_head() {
  const auto has_room = [this] { return !is_at_eof_ && buffered_start_.size() < kMaxBufferedPipeBytes; };
  for (bool has_text = false, has_line = false; !has_line && has_room();) {
    const std::string_view piece = read_descriptor();
    const std::size_t text = has_text ? 0 : piece.find_first_not_of(" \t\r\n");
    has_text = text != std::string_view::npos;
    has_line = piece.find_first_of("\r\n", text) != std::string_view::npos;
    buffered_start_ += piece;
  }
  const auto deadline = std::chrono::steady_clock::now() + kMaxPipeBufferingTime;
  while (has_room() && has_bytes_within(milliseconds_until(deadline))) buffered_start_ += read_descriptor();
}

/// Copies the whole pipe to a temporary file, and continues with that file.
void InputFile::spool_to_temporary_file() {
  const std::string failure =
      "can't keep the piped input in " + detail::temporary_folder() + " (set TMPDIR, or name a file)";
  File copy{detail::open_temporary_stream()};
  if (!copy) throw_errno(failure);
  for (std::string_view piece = read(); !piece.empty(); piece = read())
    if (std::fwrite(piece.data(), 1, piece.size(), copy.get()) != piece.size()) throw_errno(failure);
  if (std::fflush(copy.get()) != 0) throw_errno(failure);
  file_ = std::move(copy);
  fd_ = ::fileno(file_.get());
  rewind_offset_ = 0;
  buffered_start_.clear();
  rewind();
}

void InputFile::rewind() {
  buffered_start_read_bytes_ = 0;
  if (is_pipe()) return;
  if (::lseek(fd_, rewind_offset_, SEEK_SET) < 0) throw_errno("reading the input");
  is_at_eof_ = false;
}

std::unique_ptr<EventReader> InputFile::events(ReadOptions options) {
  ISource& source = *this;
  if (is_pipe()) {
    read_head();
    options.live = !is_at_eof_ && starts_as_lines(buffered_start_, options);
    if (!is_at_eof_ && !options.live) spool_to_temporary_file();
  }
  if (!options.live) {
    EventReader{source, options}.check();
    rewind();
  }
  return std::make_unique<EventReader>(source, std::move(options));
}

}  // namespace waybill::input
