#pragma once
// Converts the values of a row image to the text that SELECT shows. All functions throw StorageError `corrupt`.

#include <vector>

#include "features/log/byte_reader.hpp"

namespace waybill::mysql {

using logs::ByteReader;

/// The types that a binary log names. The numbers are the server's.
enum class BinlogColumnType : std::uint8_t {
  tiny = 1,
  small = 2,
  integer = 3,
  single_float = 4,
  double_float = 5,
  old_timestamp = 7,
  big = 8,
  medium = 9,
  date = 10,
  old_time = 11,
  old_datetime = 12,
  year = 13,
  varchar = 15,
  bit = 16,
  timestamp = 17,
  datetime = 18,
  time = 19,
  compressed_blob = 140,
  compressed_varchar = 141,
  vector = 242,
  json = 245,
  decimal = 246,
  enumeration = 247,
  set = 248,
  blob = 252,
  fixed_text = 254,
  geometry = 255,
};

/// How a column's values lie in a row image.
struct ColumnLayout {
  BinlogColumnType type{};
  std::size_t size{0};  ///< The bytes of a value, or with `has_length_prefix` of the length before it.
  bool has_length_prefix{false};
  unsigned precision{0};  ///< The digits of a DECIMAL.
  unsigned scale{0};      ///< The digits behind the point of a DECIMAL or a time.
};

/// Reads a column's metadata from those of a table map.
[[nodiscard]] ColumnLayout read_column_layout(std::uint8_t type, ByteReader& metadata);

/// Debezium leaves out the blanks that SELECT puts behind the commas and colons of JSON.
enum class JsonSpacing { like_select_output, none };

/// Shows the values of one column. Texts stay in their character set, and a TIMESTAMP is in UTC.
class ColumnValueFormatter {
 public:
  /// `declared` is the type as information_schema has it. It may be empty.
  ColumnValueFormatter(ColumnLayout image, std::string declared, JsonSpacing blanks);

  /// The result is `raw` or lies in this object, until the next call.
  [[nodiscard]] std::string_view text(std::string_view raw);

 private:
  [[nodiscard]] std::string number_text(std::string_view raw) const;
  [[nodiscard]] std::string enum_or_set_text(std::uint64_t number) const;
  [[nodiscard]] std::string_view fixed_length_value_text(std::string_view raw);

  ColumnLayout layout_;
  std::string declared_type_;
  JsonSpacing json_spacing_;
  std::size_t declared_width_{0};  ///< The first number in the declared type's parentheses.
  std::vector<std::string> enum_labels_;
  std::string text_;
};

/// Appends a value of MySQL's binary JSON as text.
void append_json(std::string& text, std::string_view document, JsonSpacing blanks);

}  // namespace waybill::mysql
