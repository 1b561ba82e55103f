// Compresses HTTP request bodies with gzip. zlib is loaded at run time.

#include "http/gzip.hpp"

#include <memory>
#include <new>
#include <stdexcept>

#include "waybill/detail/shared_library.hpp"

#if __has_include(<zlib.h>)
#include <zlib.h>

namespace waybill::transports {
namespace {

struct ZlibApi {
  detail::SharedLibrary library{"libz.so.1", "zlib1g"};
  WAYBILL_IMPORT(deflate);
  WAYBILL_IMPORT(deflateBound);
  WAYBILL_IMPORT(deflateEnd);
  WAYBILL_IMPORT(deflateInit2_);
};

const ZlibApi& libz() {
  static const auto& api = *new ZlibApi;
  return api;
}

}  // namespace

void require_gzip() { static_cast<void>(libz()); }

std::string gzipped(std::string_view plain) {
  constexpr int kWindowWithGzipHeader = MAX_WBITS + 16;
  constexpr int kUsualMemoryLevel = 8;  // The stream then takes 256 KiB.
  const ZlibApi& api = libz();
  z_stream stream{};
  if (api.deflateInit2_(&stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, kWindowWithGzipHeader, kUsualMemoryLevel,
                        Z_DEFAULT_STRATEGY, ZLIB_VERSION, static_cast<int>(sizeof(stream))) != Z_OK)
    throw std::bad_alloc();
  const std::unique_ptr<z_stream, int (*)(z_stream*)> open{&stream, api.deflateEnd};
  std::string packed(api.deflateBound(&stream, plain.size()), '\0');
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(plain.data()));  // zlib only reads it
  stream.avail_in = static_cast<uInt>(plain.size());
  stream.next_out = reinterpret_cast<Bytef*>(packed.data());
  stream.avail_out = static_cast<uInt>(packed.size());
  if (api.deflate(&stream, Z_FINISH) != Z_STREAM_END) throw std::runtime_error("zlib does not compress the request");
  packed.resize(stream.total_out);
  packed.shrink_to_fit();
  return packed;
}

}  // namespace waybill::transports

#else

namespace waybill::transports {

void require_gzip() { throw ConfigError("compression=gzip needs a build that found zlib.h (Debian: zlib1g-dev)"); }

std::string gzipped(std::string_view /*plain*/) {
  require_gzip();
  return {};
}

}  // namespace waybill::transports

#endif
