#include "mysql/log/binlog_rows.hpp"

#include "mysql/log/binlog_compression.hpp"

namespace waybill::mysql {
namespace {

bool has_bit(std::string_view bitmap, std::size_t at) {
  return (static_cast<unsigned char>(bitmap[at / 8]) >> (at % 8) & 1U) != 0;
}

}  // namespace

EventHeader EventHeader::of(std::string_view event) {
  ByteReader bytes(ByteReader(event).bytes(kSize));
  const auto number = [&] { return static_cast<std::uint32_t>(bytes.little_endian(4)); };
  return {number(), static_cast<EventType>(bytes.byte()), number(), number(), number()};
}

std::uint64_t packed_number(ByteReader& bytes) {
  const std::uint8_t first = bytes.byte();
  return first < 252 ? first : bytes.little_endian(first == 252 ? 2 : first == 253 ? 3 : 8);
}

TableName read_table_name(ByteReader& body) {
  const auto name = [&] {
    const std::string_view text = body.bytes(body.byte());
    body.byte();
    return text;
  };
  const std::uint64_t id = body.little_endian(6);
  body.bytes(2);
  return {id, name(), name()};
}

TableMap read_table_map(ByteReader body) {
  constexpr std::uint8_t kColumnNames = 4;
  TableMap map;
  const std::string_view types = body.bytes(packed_number(body));
  ByteReader metadata(body.bytes(packed_number(body)));
  for (const char type : types) map.images.push_back(read_column_image(static_cast<std::uint8_t>(type), metadata));
  body.bytes((types.size() + 7) / 8);
  while (!body.empty()) {
    const std::uint8_t kind = body.byte();
    ByteReader field(body.bytes(packed_number(body)));
    while (kind == kColumnNames && !field.empty()) map.names.emplace_back(field.bytes(packed_number(field)));
  }
  if (map.names.size() != types.size()) map.names.clear();
  return map;
}

RowImages::RowImages(EventType type, std::string_view body, std::span<const ColumnImage> images)
    : images_(images), rest_(body) {
  rest_.bytes(8);  // These are the table's id and flags.
  if (type == EventType::write_rows || type == EventType::compressed_write_rows)
    rest_.bytes(rest_.little_endian(2) - 2);
  if (packed_number(rest_) != images.size()) logs::refuse_message("rows have other columns than their table");
  present_ = rest_.bytes((images.size() + 7) / 8);
  for (std::size_t column = 0; column < images.size(); ++column) present_count_ += has(column) ? 1U : 0U;
  if (present_count_ == 0 && !rest_.empty()) logs::refuse_message("a row has no column");
  if (type == EventType::compressed_write_rows_v1 || type == EventType::compressed_write_rows)
    rest_ = ByteReader(uncompressed_ = uncompressed_event(rest_.rest()));
}

bool RowImages::has(std::size_t column) const { return has_bit(present_, column); }

bool RowImages::next(std::vector<std::optional<std::string_view>>& values) {
  if (rest_.empty()) return false;
  const std::string_view nulls = rest_.bytes((present_count_ + 7) / 8);
  values.assign(images_.size(), std::nullopt);
  for (std::size_t column = 0, present = 0; column < images_.size(); ++column) {
    if (!has(column) || has_bit(nulls, present++)) continue;
    const ColumnImage& image = images_[column];
    values[column] = rest_.bytes(image.has_length ? rest_.little_endian(image.size) : image.size);
  }
  return true;
}

}  // namespace waybill::mysql
