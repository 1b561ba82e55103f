#include "waybill/transports/detail/compression.hpp"

#define ZLIB_CONST
#include <zlib.h>

#include <array>
#include <new>

namespace waybill::input {
namespace {

class Inflating final : public ISource {
 public:
  Inflating(ISource& packed, Wrapper wrapper) : packed_(packed) {
    const int bits = wrapper == Wrapper::gzip ? MAX_WBITS + 16 : wrapper == Wrapper::zlib ? MAX_WBITS : -MAX_WBITS;
    if (inflateInit2(&stream_, bits) != Z_OK) throw std::bad_alloc();
  }
  ~Inflating() override { inflateEnd(&stream_); }

  std::string_view read() override {
    stream_.next_out = reinterpret_cast<Bytef*>(plain_.data());
    stream_.avail_out = static_cast<uInt>(plain_.size());
    while (stream_.avail_out == plain_.size()) {
      if (stream_.avail_in == 0) {
        const std::string_view piece = packed_.read();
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
    return {plain_.data(), plain_.size() - stream_.avail_out};
  }

 private:
  ISource& packed_;
  z_stream stream_{};
  int status_{Z_OK};
  std::array<char, 16U << 10> plain_{};
};

}  // namespace

std::unique_ptr<ISource> inflating(ISource& packed, Wrapper wrapper) {
  return std::make_unique<Inflating>(packed, wrapper);
}

std::optional<std::string> inflated(std::string_view packed, Wrapper wrapper, std::size_t most) {
  MemorySource bytes{packed};
  Inflating source{bytes, wrapper};
  std::string plain;
  for (std::string_view piece = source.read(); !piece.empty(); piece = source.read()) {
    if (piece.size() > most - plain.size()) return std::nullopt;
    plain += piece;
  }
  return plain;
}

}  // namespace waybill::input
