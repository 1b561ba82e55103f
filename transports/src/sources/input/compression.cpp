// Streaming decompression with zlib. The output is limited, so that a small file can't inflate without bound.

#include "transports/internal/compression.hpp"

#define ZLIB_CONST
#include <zlib.h>

#include <array>
#include <new>

namespace waybill::input {
namespace {

struct InflateLimitExceeded : FormError {
  using FormError::FormError;
};

class InflatingSource final : public ISource {
 public:
  InflatingSource(ISource& packed, Wrapper wrapper, std::size_t& allowance)
      : compressed_source_(packed), allowed_output_bytes_(allowance) {
    const int bits = wrapper == Wrapper::gzip ? MAX_WBITS + 16 : wrapper == Wrapper::zlib ? MAX_WBITS : -MAX_WBITS;
    if (inflateInit2(&stream_, bits) != Z_OK) throw std::bad_alloc();
  }
  ~InflatingSource() override { inflateEnd(&stream_); }

  std::string_view read() override {
    stream_.next_out = reinterpret_cast<Bytef*>(output_buffer_.data());
    stream_.avail_out = static_cast<uInt>(output_buffer_.size());
    while (stream_.avail_out == output_buffer_.size()) {
      if (stream_.avail_in == 0) {
        const std::string_view piece = compressed_source_.read();
        if (piece.empty() && status_ == Z_STREAM_END) break;
        stream_.next_in = reinterpret_cast<const Bytef*>(piece.data());
        stream_.avail_in = static_cast<uInt>(piece.size());
      }
      if (status_ == Z_STREAM_END) inflateReset(&stream_);  // gzip may have several members
      status_ = inflate(&stream_, Z_NO_FLUSH);
      if (status_ == Z_MEM_ERROR) throw std::bad_alloc();
      if (status_ != Z_OK && status_ != Z_STREAM_END)
        throw FormError(std::string{"the gzip data is "} + (status_ == Z_BUF_ERROR ? "cut short" : "damaged") +
                        "; copy or compress the file again");
    }
    const std::size_t size = output_buffer_.size() - stream_.avail_out;
    if (size > allowed_output_bytes_)
      throw InflateLimitExceeded("the gzip data has a line far longer than any event; remove that line");
    allowed_output_bytes_ -= size;
    return {output_buffer_.data(), size};
  }

 private:
  ISource& compressed_source_;
  std::size_t& allowed_output_bytes_;
  z_stream stream_{};
  int status_{Z_OK};
  std::array<char, 16U << 10> output_buffer_{};
};

}  // namespace

std::unique_ptr<ISource> inflating(ISource& packed, Wrapper wrapper, std::size_t& allowance) {
  return std::make_unique<InflatingSource>(packed, wrapper, allowance);
}

std::optional<std::string> inflated(std::string_view packed, Wrapper wrapper, std::size_t most) {
  MemorySource bytes{packed};
  InflatingSource source{bytes, wrapper, most};
  std::string plain;
  try {
    for (std::string_view piece = source.read(); !piece.empty(); piece = source.read()) plain += piece;
  } catch (const InflateLimitExceeded&) {
    return std::nullopt;
  }
  return plain;
}

}  // namespace waybill::input
