// Decodes the events of a MySQL or MariaDB binary log: their headers, table maps and row images. It also unpacks
// compressed events, with zlib, or with zstd, which is loaded when it is needed.

#include "features/log/mysql/binlog_events.hpp"

#include <zlib.h>
#include <zstd.h>

#include <algorithm>
#include <array>

#include "core/internal/shared_library.hpp"

namespace waybill::mysql {
namespace {

constexpr std::size_t kDecompressChunkBytes = std::size_t{1} << 20U;

struct Zstd {
  detail::SharedLibrary library{"libzstd.so.1", "libzstd1"};
  WAYBILL_IMPORT(ZSTD_createDStream);
  WAYBILL_IMPORT(ZSTD_decompressStream);
  WAYBILL_IMPORT(ZSTD_freeDStream);
  WAYBILL_IMPORT(ZSTD_isError);
};

const Zstd& loaded_zstd() {
  static const auto& library = *new Zstd;
  return library;
}

/// Decompresses MariaDB's format: a head byte, the uncompressed length, and a zlib stream. The head's low three bits
/// are the size of that length. In a column's value (`may_be_bare`), the next bit says that the stream has no zlib
/// header.
std::string inflated(std::string_view compressed, bool may_be_bare) {
  ByteReader input(compressed);
  const unsigned head = input.byte();
  const std::uint64_t size = input.big_endian(head & 7U);
  // zlib packs 1,032 bytes into one at best.
  if (size > std::min<std::uint64_t>(std::uint64_t{1032} * compressed.size(), UINT32_MAX))
    logs::throw_corrupt_log_message("a compressed value has an impossible length");
  std::string plain(static_cast<std::size_t>(size), '\0');
  z_stream stream{};
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(input.rest().data()));  // zlib only reads it.
  stream.avail_in = static_cast<uInt>(input.rest().size());
  stream.next_out = reinterpret_cast<Bytef*>(plain.data());
  stream.avail_out = static_cast<uInt>(plain.size());
  const int window = may_be_bare && (head & 8U) != 0 ? -MAX_WBITS : MAX_WBITS;
  const bool is_whole =
      inflateInit2(&stream, window) == Z_OK && inflate(&stream, Z_FINISH) == Z_STREAM_END && stream.avail_out == 0;
  (void)inflateEnd(&stream);
  if (!is_whole) logs::throw_corrupt_log_message("a compressed value is damaged");
  return plain;
}

bool is_bit_set(std::string_view bitmap, std::size_t at) {
  return (static_cast<unsigned char>(bitmap[at / 8]) >> (at % 8) & 1U) != 0;
}

}  // namespace

EventHeader EventHeader::of(std::string_view event) {
  ByteReader bytes(ByteReader(event).bytes(kSize));
  const auto number = [&] { return static_cast<std::uint32_t>(bytes.little_endian(4)); };
  return {number(), static_cast<EventType>(bytes.byte()),
          number(), number(),
          number(), static_cast<std::uint16_t>(bytes.little_endian(2))};
}

// A replica has the same rule: it stops at an unknown event, unless the server has flagged the event as ignorable.
bool EventHeader::may_be_skipped() const {
  constexpr unsigned kIgnorable = 0x80;
  constexpr auto kWithoutInserts = std::to_array<unsigned>({
      3,  4,  15, 27, 28, 35,  41,  161, 163, 164,  // about the files and the connection
      5,  9,  11, 13, 14, 17,  29,  160,            // values, files and text for the statement that follows
      24, 25, 31, 32, 39, 167, 168, 170, 171,       // updates and deletes
      36, 37,                                       // group replication
  });
  return (flags & kIgnorable) != 0 || std::ranges::count(kWithoutInserts, static_cast<unsigned>(type)) != 0;
}

std::uint64_t read_length_encoded_integer(ByteReader& bytes) {
  const std::uint8_t first = bytes.byte();
  return first < 252 ? first : bytes.little_endian(first == 252 ? 2 : first == 253 ? 3 : 8);
}

// A table map begins with the table's id, two bytes of flags, and the names of the database and the table. Each name
// has a length before it and a NUL behind it.
TableMapName read_table_name(ByteReader& body) {
  const auto name = [&] {
    const std::string_view text = body.bytes(body.byte());
    body.byte();
    return text;
  };
  const std::uint64_t id = body.little_endian(6);
  body.bytes(2);
  return {id, name(), name()};
}

// The rest of a table map has a type byte for each column, the types' metadata (such as lengths), and a bitmap of the
// nullable columns, which is skipped. Optional fields follow, each with a kind and a length.
TableMap read_table_map(ByteReader body) {
  constexpr std::uint8_t kColumnNames = 4;
  TableMap map;
  const std::string_view types = body.bytes(read_length_encoded_integer(body));
  ByteReader metadata(body.bytes(read_length_encoded_integer(body)));
  for (const char type : types)
    map.column_layouts.push_back(read_column_layout(static_cast<std::uint8_t>(type), metadata));
  body.bytes((types.size() + 7) / 8);
  while (!body.empty()) {
    const std::uint8_t kind = body.byte();
    ByteReader field(body.bytes(read_length_encoded_integer(body)));
    while (kind == kColumnNames && !field.empty())
      map.column_names.emplace_back(field.bytes(read_length_encoded_integer(field)));
  }
  if (map.column_names.size() != types.size()) map.column_names.clear();
  return map;
}

// A rows event has the table's id and flags, a block of extra data that begins with its own length (not in the `_v1`
// types), the number of columns, a bitmap of the columns that are logged, and then the rows. In MariaDB's compressed
// types, which have the highest numbers, only the rows are compressed.
RowImages::RowImages(EventType type, std::string_view body, std::span<const ColumnLayout> images)
    : column_layouts_(images), unread_bytes_(body) {
  unread_bytes_.bytes(8);  // These are the table's id and flags.
  using enum EventType;
  if (type == write_rows || type == compressed_write_rows || type == delete_rows || type == compressed_delete_rows)
    unread_bytes_.bytes(unread_bytes_.little_endian(2) - 2);
  if (read_length_encoded_integer(unread_bytes_) != images.size())
    logs::throw_corrupt_log_message("rows have other columns than their table");
  present_columns_bitmap_ = unread_bytes_.bytes((images.size() + 7) / 8);
  for (std::size_t column = 0; column < images.size(); ++column) present_column_count_ += has_column(column) ? 1U : 0U;
  if (present_column_count_ == 0 && !unread_bytes_.empty()) logs::throw_corrupt_log_message("a row has no column");
  if (type >= compressed_write_rows_v1)
    unread_bytes_ = ByteReader(uncompressed_ = uncompressed_event(unread_bytes_.rest()));
}

bool RowImages::has_column(std::size_t column) const { return is_bit_set(present_columns_bitmap_, column); }

// A row begins with a bitmap of its NULLs, which has a bit only for each logged column. The other values follow.
bool RowImages::next(std::vector<std::optional<std::string_view>>& values) {
  if (unread_bytes_.empty()) return false;
  const std::string_view nulls = unread_bytes_.bytes((present_column_count_ + 7) / 8);
  values.assign(column_layouts_.size(), std::nullopt);
  for (std::size_t column = 0, present = 0; column < column_layouts_.size(); ++column) {
    if (!has_column(column) || is_bit_set(nulls, present++)) continue;
    const ColumnLayout& image = column_layouts_[column];
    values[column] =
        unread_bytes_.bytes(image.has_length_prefix ? unread_bytes_.little_endian(image.size) : image.size);
  }
  return true;
}

std::string uncompressed_event(std::string_view part) { return inflated(part, false); }

// A first byte of 0 means that the value is stored uncompressed behind it.
std::string uncompressed_column(std::string_view value) {
  if (value.empty() || value.front() == '\0') return std::string(value.substr(value.empty() ? 0 : 1));
  return inflated(value, true);
}

// The body begins with fields, each of which has a kind, a length and a value. Kind 0 ends them. Kind 2 is the
// compression method, where 0 means zstd. The transaction's events follow.
TransactionPayload::TransactionPayload(std::string_view body) {
  ByteReader fields(body);
  std::uint64_t method = 0;
  while (const std::uint64_t kind = read_length_encoded_integer(fields)) {
    ByteReader value(fields.bytes(read_length_encoded_integer(fields)));
    if (kind == 2) method = read_length_encoded_integer(value);
  }
  unread_bytes_ = fields.rest();
  if (constexpr std::uint64_t kNone = 255; method == kNone) return;
  if (method != 0) logs::throw_corrupt_log_message("a transaction is compressed with an unknown method");
  const Zstd& zstd = loaded_zstd();
  stream_ = {zstd.ZSTD_createDStream(), zstd.ZSTD_freeDStream};
  if (!stream_) throw std::bad_alloc();
}

bool TransactionPayload::fill_event_to_size(std::size_t size) {
  while (event_.size() < size) {
    const std::size_t before = event_.size();
    ZSTD_inBuffer input{unread_bytes_.data(), unread_bytes_.size(), 0};
    if (stream_) {
      event_.resize(std::min(size, before + kDecompressChunkBytes));
      ZSTD_outBuffer output{event_.data(), event_.size(), before};
      const Zstd& zstd = loaded_zstd();
      if (zstd.ZSTD_isError(zstd.ZSTD_decompressStream(stream_.get(), &output, &input)) != 0)
        logs::throw_corrupt_log_message("a compressed transaction is damaged");
      event_.resize(output.pos);
    } else {
      input.pos = event_.append(unread_bytes_.substr(0, size - before)).size() - before;
    }
    unread_bytes_.remove_prefix(input.pos);
    if (event_.size() == before && input.pos == 0) return false;
  }
  return true;
}

std::optional<std::string_view> TransactionPayload::next() {
  event_.clear();
  if (!fill_event_to_size(EventHeader::kSize) && event_.empty()) return std::nullopt;
  if (!fill_event_to_size(EventHeader::of(event_).size))
    logs::throw_corrupt_log_message("a compressed transaction ends too early");
  return event_;
}

}  // namespace waybill::mysql
