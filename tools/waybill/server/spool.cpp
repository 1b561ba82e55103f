// Buffers the body of a request or a response, in memory up to a limit and then in a temporary file.
//
// All spools of a server share one budget. A body of up to kAlwaysInMemoryBytes always stays in memory. A longer one
// moves to a file when the bodies in memory would exceed `max_memory_bytes`, and is refused when all bodies together
// exceed `max_total_bytes`. If no file can be created, it stays in memory.

#include "server/spool.hpp"

#include <unistd.h>

#include <cerrno>
#include <system_error>
#include <utility>

#include "core/internal/temporary_file.hpp"

namespace waybill::server {
namespace {

/// A short write to a regular file means that its disk is full.
bool write_whole(int file, std::string_view bytes) {
  return ::write(file, bytes.data(), bytes.size()) == std::ssize(bytes);
}

}  // namespace

bool Spool::append(std::string_view bytes) {
  size_ += bytes.size();
  budget_.used_total_bytes += bytes.size();
  if (write_to_memory_or_file(bytes)) return true;
  clear();
  return false;
}

bool Spool::write_to_memory_or_file(std::string_view bytes) {
  if (size_ > kAlwaysInMemoryBytes) {
    if (budget_.used_total_bytes > budget_.max_total_bytes) return false;
    if (fd_ < 0 && budget_.used_memory_bytes + bytes.size() > budget_.max_memory_bytes) {
      fd_ = detail::open_temporary_file();
      if (fd_ >= 0 && !write_whole(fd_, release_memory_buffer())) return false;
    }
  }
  if (fd_ >= 0) return write_whole(fd_, bytes);
  memory_ += bytes;
  budget_.used_memory_bytes += bytes.size();
  return true;
}

bool Spool::read(std::size_t offset, std::span<char> into) const {
  if (fd_ < 0) return memory_.copy(into.data(), into.size(), offset) == into.size();
  return ::pread(fd_, into.data(), into.size(), static_cast<off_t>(offset)) == std::ssize(into);
}

std::string Spool::take() {
  std::string bytes = release_memory_buffer();
  if (fd_ >= 0) {
    bytes.resize(size_);
    if (!read(0, bytes)) throw std::system_error(errno, std::generic_category(), "reading a body's temporary file");
  }
  clear();
  return bytes;
}

void Spool::clear() {
  release_memory_buffer();
  budget_.used_total_bytes -= std::exchange(size_, 0);
  if (fd_ >= 0) ::close(std::exchange(fd_, -1));
}

std::string Spool::release_memory_buffer() {
  budget_.used_memory_bytes -= memory_.size();
  return std::exchange(memory_, {});
}

}  // namespace waybill::server
