#include "core/internal/utf8_converter.hpp"

#include <iconv.h>

#include <cerrno>
#include <cstdint>

namespace waybill::detail {

Utf8Converter::Utf8Converter(const std::string& encoding) : handle_(nullptr, ::iconv_close) {
  iconv_t opened = ::iconv_open("UTF-8", encoding.c_str());
  if (reinterpret_cast<std::intptr_t>(opened) != -1) handle_.reset(opened);
}

bool Utf8Converter::convert(std::string_view& bytes, std::span<char>& room) {
  char* in = bytes.empty() ? nullptr : const_cast<char*>(bytes.data());  // iconv only reads it.
  char* out = room.data();
  std::size_t bytes_left = bytes.size();
  std::size_t room_left = room.size();
  const bool is_valid = ::iconv(handle_.get(), &in, &bytes_left, &out, &room_left) != SIZE_MAX || errno != EILSEQ;
  bytes.remove_prefix(bytes.size() - bytes_left);
  room = room.last(room_left);
  return is_valid;
}

}  // namespace waybill::detail
