#include "mysql/log/binlog_compression.hpp"

#include <zlib.h>
#include <zstd.h>

#include <algorithm>

#include "mysql/log/binlog_rows.hpp"
#include "waybill/detail/shared_library.hpp"

namespace waybill::mysql {
namespace {

constexpr std::size_t kUnpackStep = std::size_t{1} << 20U;

struct Zlib {
  detail::SharedLibrary library{"libz.so.1", "zlib1g"};
  WAYBILL_IMPORT(inflateInit2_);
  WAYBILL_IMPORT(inflate);
  WAYBILL_IMPORT(inflateEnd);
};

struct Zstd {
  detail::SharedLibrary library{"libzstd.so.1", "libzstd1"};
  WAYBILL_IMPORT(ZSTD_createDStream);
  WAYBILL_IMPORT(ZSTD_decompressStream);
  WAYBILL_IMPORT(ZSTD_freeDStream);
  WAYBILL_IMPORT(ZSTD_isError);
};

template <class Library>
const Library& loaded() {
  static const auto& library = *new Library;
  return library;
}

/// The first byte tells how many bytes the length has, and for a column whether zlib's own header is left out.
std::string inflated(std::string_view compressed, bool may_be_bare) {
  ByteReader input(compressed);
  const unsigned head = input.byte();
  const std::uint64_t size = input.big_endian(head & 7U);
  // zlib packs 1,032 bytes into one at best.
  if (size > std::min<std::uint64_t>(std::uint64_t{1032} * compressed.size(), UINT32_MAX))
    logs::refuse_message("a compressed value has an impossible length");
  std::string plain(static_cast<std::size_t>(size), '\0');
  const Zlib& zlib = loaded<Zlib>();
  z_stream stream{};
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(input.rest().data()));  // zlib only reads it.
  stream.avail_in = static_cast<uInt>(input.rest().size());
  stream.next_out = reinterpret_cast<Bytef*>(plain.data());
  stream.avail_out = static_cast<uInt>(plain.size());
  const int window = may_be_bare && (head & 8U) != 0 ? -MAX_WBITS : MAX_WBITS;
  const bool is_whole = zlib.inflateInit2_(&stream, window, ZLIB_VERSION, sizeof stream) == Z_OK &&
                        zlib.inflate(&stream, Z_FINISH) == Z_STREAM_END && stream.avail_out == 0;
  (void)zlib.inflateEnd(&stream);
  if (!is_whole) logs::refuse_message("a compressed value is damaged");
  return plain;
}

}  // namespace

std::string uncompressed_event(std::string_view part) { return inflated(part, false); }

std::string uncompressed_column(std::string_view value) {
  if (value.empty() || value.front() == '\0') return std::string(value.substr(value.empty() ? 0 : 1));
  return inflated(value, true);
}

// The body begins with fields of a kind, a length and a value. Kind 0 ends them, and kind 2 is the method.
TransactionPayload::TransactionPayload(std::string_view body) {
  ByteReader fields(body);
  std::uint64_t method = 0;
  while (const std::uint64_t kind = packed_number(fields)) {
    ByteReader value(fields.bytes(packed_number(fields)));
    if (kind == 2) method = packed_number(value);
  }
  rest_ = fields.rest();
  if (constexpr std::uint64_t kNone = 255; method == kNone) return;
  if (method != 0) logs::refuse_message("a transaction is compressed with an unknown method");
  const Zstd& zstd = loaded<Zstd>();
  stream_ = std::shared_ptr<ZSTD_DStream>(zstd.ZSTD_createDStream(), zstd.ZSTD_freeDStream);
  if (!stream_) throw std::bad_alloc();
}

TransactionPayload::~TransactionPayload() = default;

bool TransactionPayload::fill(std::size_t size) {
  while (event_.size() < size) {
    const std::size_t before = event_.size();
    ZSTD_inBuffer input{rest_.data(), rest_.size(), 0};
    if (stream_) {
      event_.resize(std::min(size, before + kUnpackStep));
      ZSTD_outBuffer output{event_.data(), event_.size(), before};
      const Zstd& zstd = loaded<Zstd>();
      if (zstd.ZSTD_isError(zstd.ZSTD_decompressStream(static_cast<ZSTD_DStream*>(stream_.get()), &output, &input)) !=
          0)
        logs::refuse_message("a compressed transaction is damaged");
      event_.resize(output.pos);
    } else {
      input.pos = event_.append(rest_.substr(0, size - before)).size() - before;
    }
    rest_.remove_prefix(input.pos);
    if (event_.size() == before && input.pos == 0) return false;
  }
  return true;
}

std::optional<std::string_view> TransactionPayload::next() {
  event_.clear();
  if (!fill(EventHeader::kSize) && event_.empty()) return std::nullopt;
  if (!fill(EventHeader::of(event_).size)) logs::refuse_message("a compressed transaction ends too early");
  return event_;
}

}  // namespace waybill::mysql
