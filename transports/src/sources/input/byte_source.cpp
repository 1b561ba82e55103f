// The lookahead buffer (Window) and the in-memory byte source that the input parsers read from.

#include "transports/internal/byte_source.hpp"

#include <algorithm>
#include <cstring>

namespace waybill::input {
namespace {

std::size_t occurrences(std::string_view text, char c) {
  std::size_t count = 0;
  for (std::size_t at = text.find(c); at != std::string_view::npos; at = text.find(c, at + 1)) ++count;
  return count;
}

}  // namespace

std::string_view MemorySource::read() {
  const std::string_view piece = unread_bytes_.substr(0, chunk_bytes_);
  unread_bytes_.remove_prefix(piece.size());
  return piece;
}

bool Window::read_until_buffered(std::size_t at) {
  while (unconsumed_begin_ + at >= buffer_.size()) {
    const std::string_view piece = source_.read();
    if (piece.empty()) return false;
    buffer_.erase(0, unconsumed_begin_).append(piece);
    unconsumed_begin_ = 0;
  }
  return true;
}

bool Window::holds(std::string_view bytes, std::size_t at) {
  for (const char c : bytes)
    if (!has(at) || peek(at++) != c) return false;
  return true;
}

std::size_t Window::find(const char* characters, std::size_t at, std::size_t limit) {
  while (at < limit && has(at)) {
    // strcspn takes many bytes at a time, but also stops at a NUL: the buffer's last, or one of the input.
    at += std::strcspn(buffer_.c_str() + unconsumed_begin_ + at, characters);
    if (buffer_[unconsumed_begin_ + at] != '\0') break;
    if (unconsumed_begin_ + at < buffer_.size()) ++at;
  }
  return std::min({at, limit, buffer_.size() - unconsumed_begin_});
}

std::size_t Window::skip(std::string_view characters, std::size_t at, std::size_t limit) {
  while (at < limit && characters.find(peek(at)) != std::string_view::npos) ++at;
  return at;
}

std::string_view Window::drop(std::size_t count) {
  const std::string_view passed = text().substr(0, count);
  unconsumed_begin_ += passed.size();
  consumed_bytes_ += passed.size();
  line_feeds_seen_ += occurrences(passed, '\n');
  if (line_feeds_seen_ == 0) carriage_returns_seen_ += occurrences(passed, '\r');
  return passed;
}

std::string_view Window::read() { return text().empty() ? source_.read() : drop(kPieceBytes); }

}  // namespace waybill::input
