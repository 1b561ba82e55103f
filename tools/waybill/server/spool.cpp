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

#include "waybill/detail/temporary_file.hpp"

namespace waybill::server {
namespace {

/// A short write to a regular file means that its disk is full.
bool write_whole(int file, std::string_view bytes) {
  return ::write(file, bytes.data(), bytes.size()) == std::ssize(bytes);
}

}  // namespace

bool Spool::append(std::string_view bytes) {
  size_ += bytes.size();
  budget_.all += bytes.size();
  if (write_to_memory_or_file(bytes)) return true;
  clear();
  return false;
}

bool Spool::write_to_memory_or_file(std::string_view bytes) {
  if (size_ > kAlwaysInMemoryBytes) {
    if (budget_.all > budget_.max_total_bytes) return false;
    if (file_ < 0 && budget_.in_memory + bytes.size() > budget_.max_memory_bytes) {
      file_ = detail::open_temporary_file();
      if (file_ >= 0 && !write_whole(file_, release_memory_buffer())) return false;
    }
  }
  if (file_ >= 0) return write_whole(file_, bytes);
  memory_ += bytes;
  budget_.in_memory += bytes.size();
  return true;
}

bool Spool::read(std::size_t offset, std::span<char> into) const {
  if (file_ < 0) return memory_.copy(into.data(), into.size(), offset) == into.size();
  return ::pread(file_, into.data(), into.size(), static_cast<off_t>(offset)) == std::ssize(into);
}

std::string Spool::take() {
  std::string bytes = release_memory_buffer();
  if (file_ >= 0) {
    bytes.resize(size_);
    if (!read(0, bytes)) throw std::system_error(errno, std::generic_category(), "reading a body's temporary file");
  }
  clear();
  return bytes;
}

void Spool::clear() {
  release_memory_buffer();
  budget_.all -= std::exchange(size_, 0);
  if (file_ >= 0) ::close(std::exchange(file_, -1));
}

std::string Spool::release_memory_buffer() {
  budget_.in_memory -= memory_.size();
  return std::exchange(memory_, {});
}

}  // namespace waybill::server
