// Compresses HTTP request bodies with gzip.

#include "http/gzip.hpp"

#include <zlib.h>

#include <memory>
#include <new>
#include <stdexcept>

namespace waybill::transports {

std::string gzipped(std::string_view plain) {
  constexpr int kWindowWithGzipHeader = MAX_WBITS + 16;
  constexpr int kUsualMemoryLevel = 8;  // The stream then takes 256 KiB.
  z_stream stream{};
  if (deflateInit2(&stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, kWindowWithGzipHeader, kUsualMemoryLevel,
                   Z_DEFAULT_STRATEGY) != Z_OK)
    throw std::bad_alloc();
  const std::unique_ptr<z_stream, int (*)(z_stream*)> open{&stream, deflateEnd};
  std::string packed(deflateBound(&stream, plain.size()), '\0');
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(plain.data()));  // zlib only reads it
  stream.avail_in = static_cast<uInt>(plain.size());
  stream.next_out = reinterpret_cast<Bytef*>(packed.data());
  stream.avail_out = static_cast<uInt>(packed.size());
  if (deflate(&stream, Z_FINISH) != Z_STREAM_END) throw std::runtime_error("zlib does not compress the request");
  packed.resize(stream.total_out);
  packed.shrink_to_fit();
  return packed;
}

}  // namespace waybill::transports
