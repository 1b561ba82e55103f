// MySQL's binary JSON. An object or an array has a count, its size, and an entry for each key and each value. An entry
// holds a short value itself, and otherwise its offset from the start of the object or array.

#include <bit>

#include "common/raw_value.hpp"
#include "mysql/log/binlog_values.hpp"
#include "waybill/binary_body.hpp"

namespace waybill::mysql {
namespace {

enum class JsonTag : std::uint8_t {
  small_object,
  large_object,
  small_array,
  large_array,
  literal,
  int16,
  uint16,
  int32,
  uint32,
  int64,
  uint64,
  real,
  string,
  opaque = 15,
};

class JsonPrinter {
 public:
  JsonPrinter(std::string& text, std::size_t document_size, JsonBlanks blanks)
      : text_(text), longest_(text.size() + 16 * document_size + 100), blank_(blanks == JsonBlanks::none ? "" : " ") {}

  void print(JsonTag tag, ByteReader value, int depth) {
    // The server stops at 100 levels. Entries that share their value could make a few bytes print without end.
    if (depth > 200 || text_.size() > longest_) logs::refuse_message("a JSON value refers to itself");
    if (tag <= JsonTag::large_array) return print_container(tag, value, depth);
    if (tag == JsonTag::string) return print_string(counted_bytes(value));
    if (tag == JsonTag::opaque) return print_opaque(value);
    text_ += scalar_text(tag, value);
  }

 private:
  /// The length has seven bits in each byte, the lowest first.
  static std::string_view counted_bytes(ByteReader& value) {
    std::uint64_t length = 0;
    for (unsigned shift = 0, more = 1; more != 0 && shift < 35; shift += 7) {
      const unsigned byte = value.byte();
      length |= std::uint64_t{byte & 0x7FU} << shift;
      more = byte & 0x80U;
    }
    return value.bytes(length);
  }

  static std::string scalar_text(JsonTag tag, ByteReader& value) {
    using enum JsonTag;
    if (tag == literal) {
      const std::uint8_t which = value.byte();
      return which == 0 ? "null" : which == 1 ? "true" : "false";
    }
    if (tag > real) logs::refuse_message("a JSON value has an unknown type");
    const std::uint64_t bits = value.little_endian(tag <= uint16 ? 2 : tag <= uint32 ? 4 : 8);
    if (tag == int16) return std::to_string(static_cast<std::int16_t>(bits));
    if (tag == int32) return std::to_string(static_cast<std::int32_t>(bits));
    if (tag == int64) return std::to_string(static_cast<std::int64_t>(bits));
    if (tag != real) return std::to_string(bits);
    const std::string text = double_text(std::bit_cast<double>(bits));
    return text.find_first_of(".e") == std::string::npos ? text + ".0" : text;
  }

  void print_string(std::string_view string) {
    bool needs_escapes = false;
    for (const char c : string) needs_escapes |= (static_cast<unsigned char>(c) < ' ') || c == '"' || c == '\\';
    needs_escapes ? text_.append(backends::json_string(string)) : text_.append(1, '"').append(string).append(1, '"');
  }

  /// An opaque value is one of a column's types.
  void print_opaque(ByteReader& value) {
    const std::uint8_t number = value.byte();
    const auto type = static_cast<LogType>(number);
    ByteReader data(counted_bytes(value));
    if (type == LogType::decimal) {
      const unsigned precision = data.byte();
      const unsigned scale = data.byte();
      text_ += decimal_text(data.rest(), precision, scale);
    } else if (type == LogType::date || type == LogType::old_datetime || type == LogType::old_timestamp ||
               type == LogType::old_time) {
      const std::uint64_t bits = data.little_endian(8);
      const bool is_negative = bits >> 63U != 0;
      const std::uint64_t packed = (is_negative ? 0 - bits : bits) >> 24U;
      const std::uint64_t micros = (is_negative ? 0 - bits : bits) & 0xFFFFFFU;
      const std::string time =
          type == LogType::old_time ? time_text(is_negative, packed, micros, 6) : datetime_text(packed, micros, 6);
      print_string(type == LogType::date ? time.substr(0, 10) : time);
    } else {
      print_string("base64:type" + std::to_string(number) + ":" + base64_encode(data.rest()));
    }
  }

  void print_container(JsonTag tag, ByteReader head, int depth) {
    using enum JsonTag;
    const bool is_object = tag <= large_object;
    const std::size_t width = tag == large_object || tag == large_array ? 4 : 2;
    const ByteReader start = head;
    const auto at_offset = [&](std::uint64_t offset) {
      ByteReader part = start;
      part.bytes(offset);
      return part;
    };
    const std::uint64_t count = head.little_endian(width);
    head.bytes(width);
    ByteReader keys(head.bytes(is_object ? count * (width + 2) : 0));
    text_ += is_object ? '{' : '[';
    for (std::uint64_t at = 0; at < count; ++at) {
      if (at > 0) text_.append(",").append(blank_);
      if (is_object) {
        ByteReader key = at_offset(keys.little_endian(width));
        print_string(key.bytes(keys.little_endian(2)));
        text_.append(":").append(blank_);
      }
      const auto inner = static_cast<JsonTag>(head.byte());
      ByteReader entry(head.bytes(width));
      const bool is_inline = inner >= literal && inner <= (width == 4 ? uint32 : uint16);
      print(inner, is_inline ? entry : at_offset(entry.little_endian(width)), depth + 1);
    }
    text_ += is_object ? '}' : ']';
  }

  std::string& text_;
  const std::size_t longest_;
  const std::string_view blank_;
};

}  // namespace

// A NOT NULL column that an INSERT has left out is empty, and SELECT shows it as null.
void append_json(std::string& text, std::string_view document, JsonBlanks blanks) {
  if (document.empty()) return void(text += "null");
  JsonPrinter(text, document.size(), blanks)
      .print(static_cast<JsonTag>(document[0]), ByteReader(document.substr(1)), 0);
}

}  // namespace waybill::mysql
