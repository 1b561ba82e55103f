// Converts the binary values in a row of MySQL's binary log (numbers, times, enums and JSON) to the text that a SELECT
// would show.

#include "features/log/mysql/binlog_values.hpp"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <cmath>

#include "common/text_lists.hpp"
#include "core/internal/byte_scan.hpp"
#include "core/internal/text.hpp"
#include "features/log/mysql/binlog_events.hpp"
#include "sql/raw_value.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/time.hpp"

namespace waybill::mysql {
namespace {

using logs::throw_corrupt_log_message;

constexpr unsigned kDecimalGroupDigits = 9;
/// A DECIMAL is kept in groups of nine digits. These are the bytes of a group with so many digits.
constexpr std::array<unsigned, 10> kDecimalGroupBytes{0, 1, 1, 2, 2, 3, 3, 4, 4, 4};

unsigned decimal_bytes(unsigned digits) {
  return digits / kDecimalGroupDigits * 4 + kDecimalGroupBytes[digits % kDecimalGroupDigits];
}

std::string zero_padded_number(std::uint64_t number, std::size_t width) {
  std::string digits = std::to_string(number);
  return digits.insert(0, width - std::min(width, digits.size()), '0');
}

std::string day_text(std::uint64_t year, std::uint64_t month, std::uint64_t day) {
  return zero_padded_number(year, 4) + '-' + zero_padded_number(month, 2) + '-' + zero_padded_number(day, 2);
}

/// Formats a time of day or a TIME. `packed` has the seconds in its lowest 6 bits, the minutes in the next 6, and the
/// hours above them. `scale` is the number of digits behind the point.
std::string time_text(bool is_negative, std::uint64_t packed, std::uint64_t microseconds, unsigned scale) {
  return (is_negative ? "-" : "") + zero_padded_number(packed >> 12U, 2) + ':' +
         zero_padded_number(packed >> 6U & 63U, 2) + ':' + zero_padded_number(packed & 63U, 2) +
         (scale == 0 ? "" : '.' + zero_padded_number(microseconds, 6).substr(0, scale));
}

/// Above the 17 bits of the time of day, `packed` has the day in 5 bits, and then year * 13 + month.
std::string datetime_text(std::uint64_t packed, std::uint64_t microseconds, unsigned scale) {
  const std::uint64_t months = packed >> 22U;
  return day_text(months / 13, months % 13, packed >> 17U & 31U) + ' ' +
         time_text(false, packed & 0x1FFFFU, microseconds, scale);
}

/// The last bytes of a time count hundredths, ten thousandths or millionths of a second.
std::uint64_t microseconds_of(std::uint64_t fraction, unsigned scale) {
  return fraction * (scale <= 2 ? 10'000 : scale <= 4 ? 100 : 1);
}

/// Formats a TIME, DATETIME or TIMESTAMP. Each is big-endian, and ends with a byte for every two digits of its
/// fraction. A TIME is signed, and stored with half of its range added. A DATETIME is a packed value below a sign bit.
/// A TIMESTAMP counts seconds since 1970, except that 0 stands for the zero date.
std::string temporal_text(std::string_view raw, const ColumnLayout& image) {
  ByteReader value(raw);
  const unsigned scale = image.scale;
  const std::size_t fraction_bytes = (scale + 1) / 2;
  if (image.type == BinlogColumnType::time) {
    const std::uint64_t zero = std::uint64_t{1} << (8 * raw.size() - 1);
    const std::uint64_t stored = value.big_endian(raw.size());
    const std::uint64_t size = stored < zero ? zero - stored : stored - zero;
    const std::uint64_t fraction = size & ((std::uint64_t{1} << (8 * fraction_bytes)) - 1);
    return time_text(stored < zero, size >> (8 * fraction_bytes), microseconds_of(fraction, scale), scale);
  }
  const std::uint64_t whole = value.big_endian(raw.size() - fraction_bytes);
  const std::uint64_t micros = microseconds_of(value.big_endian(fraction_bytes), scale);
  if (image.type == BinlogColumnType::datetime || whole == 0) return datetime_text(whole & 0x7FFFFFFFFF, micros, scale);
  std::string text = format_time(Timestamp{std::chrono::seconds{whole} + Duration{micros}});
  text[10] = ' ';
  return text.substr(0, scale == 0 ? 19 : 20 + scale);
}

/// Reads the labels of `enum('a','it''s')`.
std::vector<std::string> parse_enum_labels(std::string_view type) {
  std::vector<std::string> labels;
  bool is_inside = false;
  for (std::size_t at = 0; at + 1 < type.size(); ++at) {
    const char c = type[at];
    if (is_inside && (c == '\\' || (c == '\'' && type[at + 1] == '\''))) {
      const char escaped = type[++at];
      labels.back() += escaped == 'n' ? '\n' : escaped == 'r' ? '\r' : escaped == '0' ? '\0' : escaped;
    } else if (c == '\'') {
      is_inside = !is_inside;
      if (is_inside) labels.emplace_back();
    } else if (is_inside) {
      labels.back() += c;
    }
  }
  return labels;
}

/// Lays out `D.DDDe±XX` as the server does: without an exponent, unless that takes more than 14 further zeros.
std::string in_mysql_float_notation(std::string_view scientific) {
  const std::string sign = scientific.starts_with('-') ? "-" : "";
  scientific.remove_prefix(sign.size());
  std::string digits(detail::cut_word(scientific, 'e'));
  std::erase(digits, '.');
  digits.resize(std::max<std::size_t>(1, digits.find_last_not_of('0') + 1));
  const int exponent = detail::parse_number<int>(scientific.substr(scientific.starts_with('+') ? 1 : 0)).value_or(0);
  const auto point = static_cast<std::size_t>(std::abs(exponent + 1));
  if (exponent < -15 || (exponent >= 15 && digits.size() <= point))
    return sign + digits.insert(1, digits.size() > 1 ? "." : "") + 'e' + std::to_string(exponent);
  if (exponent < 0) return sign + "0." + std::string(point, '0') + digits;
  return sign + (digits.size() > point ? digits.insert(point, ".") : digits.append(point - digits.size(), '0'));
}

template <class... Format>
std::string format_double(double number, Format... format) {
  if (!std::isfinite(number)) throw_corrupt_log_message("a number is not finite");
  std::array<char, 600> text{};
  return {text.data(), std::to_chars(text.data(), text.data() + text.size(), number, format...).ptr};
}

std::string double_text(double number) {
  return in_mysql_float_notation(format_double(number, std::chars_format::scientific));
}

/// A DECIMAL is a series of big-endian groups of digits. Only the first group of the integer part and the last of the
/// fraction may have fewer than nine. The highest bit is flipped, and a negative number has all its bits inverted.
std::string decimal_text(std::string_view raw, unsigned precision, unsigned scale) {
  if (raw.empty() || scale > precision) throw_corrupt_log_message("a DECIMAL has no digits");
  std::string bytes(raw);
  const bool is_negative = (static_cast<unsigned char>(bytes[0]) & 0x80U) == 0;
  bytes[0] = static_cast<char>(static_cast<unsigned char>(bytes[0]) ^ 0x80U);
  for (char& c : bytes) c = is_negative ? static_cast<char>(~static_cast<unsigned char>(c)) : c;
  ByteReader groups(bytes);
  const auto group = [&](unsigned digits) {
    return zero_padded_number(groups.big_endian(kDecimalGroupBytes[digits]), digits);
  };
  std::string text = group((precision - scale) % kDecimalGroupDigits);
  for (unsigned count = (precision - scale) / kDecimalGroupDigits; count > 0; --count)
    text += group(kDecimalGroupDigits);
  text.erase(0, std::min(text.find_first_not_of('0'), text.size() - 1));
  if (scale > 0) text += '.';
  for (unsigned left = scale; left > 0; left -= std::min(left, kDecimalGroupDigits))
    text += group(std::min(left, kDecimalGroupDigits));
  return is_negative ? '-' + text : text;
}

/// MySQL's binary JSON. An object or an array has a count, its size, and an entry for each key and each value. An entry
/// holds a short value itself, and otherwise its offset from the start of the object or array.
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
  JsonPrinter(std::string& text, std::size_t document_size, JsonSpacing blanks)
      : text_(text),
        max_text_size_(text.size() + 16 * document_size + 100),
        space_after_separator_(blanks == JsonSpacing::none ? "" : " ") {}

  void print(JsonTag tag, ByteReader value, int depth) {
    // The server stops at 100 levels. Entries that share their value could make a few bytes print without end.
    if (depth > 200 || text_.size() > max_text_size_) throw_corrupt_log_message("a JSON value refers to itself");
    if (tag <= JsonTag::large_array) return print_container(tag, value, depth);
    if (tag == JsonTag::string) return print_string(read_length_prefixed(value));
    if (tag == JsonTag::opaque) return print_opaque(value);
    text_ += scalar_text(tag, value);
  }

 private:
  /// The length has seven bits in each byte, the lowest first.
  static std::string_view read_length_prefixed(ByteReader& value) {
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
    if (tag > real) throw_corrupt_log_message("a JSON value has an unknown type");
    const std::uint64_t bits = value.little_endian(tag <= uint16 ? 2 : tag <= uint32 ? 4 : 8);
    if (tag == int16) return std::to_string(static_cast<std::int16_t>(bits));
    if (tag == int32) return std::to_string(static_cast<std::int32_t>(bits));
    if (tag == int64) return std::to_string(static_cast<std::int64_t>(bits));
    if (tag != real) return std::to_string(bits);
    const std::string text = double_text(std::bit_cast<double>(bits));
    return text.find_first_of(".e") == std::string::npos ? text + ".0" : text;
  }

  void print_string(std::string_view string) {
    detail::needs_json_escapes(string) ? text_.append(backends::json_string(string))
                                       : text_.append(1, '"').append(string).append(1, '"');
  }

  /// An opaque value has an SQL type that JSON lacks, such as DECIMAL or DATETIME. It consists of the type's number and
  /// the data. A time is a packed value above 24 bits of microseconds. Other types are shown in base64, as MySQL does.
  void print_opaque(ByteReader& value) {
    const std::uint8_t number = value.byte();
    const auto type = static_cast<BinlogColumnType>(number);
    ByteReader data(read_length_prefixed(value));
    if (type == BinlogColumnType::decimal) {
      const unsigned precision = data.byte();
      const unsigned scale = data.byte();
      text_ += decimal_text(data.rest(), precision, scale);
    } else if (type == BinlogColumnType::date || type == BinlogColumnType::old_datetime ||
               type == BinlogColumnType::old_timestamp || type == BinlogColumnType::old_time) {
      const std::uint64_t bits = data.little_endian(8);
      const bool is_negative = bits >> 63U != 0;
      const std::uint64_t packed = (is_negative ? 0 - bits : bits) >> 24U;
      const std::uint64_t micros = (is_negative ? 0 - bits : bits) & 0xFFFFFFU;
      const std::string time = type == BinlogColumnType::old_time ? time_text(is_negative, packed, micros, 6)
                                                                  : datetime_text(packed, micros, 6);
      print_string(type == BinlogColumnType::date ? time.substr(0, 10) : time);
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
      if (at > 0) text_.append(",").append(space_after_separator_);
      if (is_object) {
        ByteReader key = at_offset(keys.little_endian(width));
        print_string(key.bytes(keys.little_endian(2)));
        text_.append(":").append(space_after_separator_);
      }
      const auto inner = static_cast<JsonTag>(head.byte());
      ByteReader entry(head.bytes(width));
      const bool is_inline = inner >= literal && inner <= (width == 4 ? uint32 : uint16);
      print(inner, is_inline ? entry : at_offset(entry.little_endian(width)), depth + 1);
    }
    text_ += is_object ? '}' : ']';
  }

  std::string& text_;
  const std::size_t max_text_size_;
  const std::string_view space_after_separator_;
};

}  // namespace

// A NOT NULL column that an INSERT has left out is empty, and SELECT shows it as null.
void append_json(std::string& text, std::string_view document, JsonSpacing blanks) {
  if (document.empty()) return void(text += "null");
  JsonPrinter(text, document.size(), blanks)
      .print(static_cast<JsonTag>(document[0]), ByteReader(document.substr(1)), 0);
}

// Consumes the column's part of a table map's metadata. What that holds depends on the type: nothing for an integer or
// a date, the digits of a time's fraction, a DECIMAL's precision and scale, a BIT's odd bits and whole bytes, a
// VARCHAR's greatest length, or the size of a BLOB's length prefix.
ColumnLayout read_column_layout(std::uint8_t type, ByteReader& metadata) {
  using enum BinlogColumnType;
  ColumnLayout image{static_cast<BinlogColumnType>(type)};
  const BinlogColumnType is = image.type;
  if (is == tiny || is == year || is == small || is == medium || is == date || is == integer || is == big) {
    image.size = is == big ? 8 : is == integer ? 4 : is == small ? 2 : is == tiny || is == year ? 1 : 3;
  } else if (is == single_float || is == double_float) {
    metadata.byte();
    image.size = is == single_float ? 4 : 8;
  } else if (is == timestamp || is == datetime || is == BinlogColumnType::time) {
    image.scale = std::min<unsigned>(metadata.byte(), 6);
    image.size = (is == datetime ? 5 : is == timestamp ? 4 : 3) + (image.scale + 1) / 2;
  } else if (is == decimal) {
    image.precision = metadata.byte();
    image.scale = std::min<unsigned>(metadata.byte(), image.precision);
    image.size = decimal_bytes(image.precision - image.scale) + decimal_bytes(image.scale);
  } else if (is == bit) {
    image.size = metadata.byte() == 0 ? 0 : 1;
    image.size += metadata.byte();
  } else if (is == varchar || is == compressed_varchar) {
    image = {is, metadata.little_endian(2) > 255 ? 2U : 1U, true};
  } else if (is == blob || is == compressed_blob || is == json || is == geometry || is == vector) {
    image = {is, metadata.byte(), true};
  } else if (is == fixed_text) {
    // CHAR, ENUM and SET are all logged as this type, and the first byte is the real one. A CHAR of over 255 bytes has
    // the two high bits of its length there too, inverted, in the bits 0x30.
    const unsigned real = metadata.byte();
    const std::uint8_t length = metadata.byte();
    const bool is_text = (real | 0x30U) == static_cast<unsigned>(fixed_text);
    image = is_text ? ColumnLayout{is, (real & 0x30U) == 0x30U ? 1U : 2U, true}
                    : ColumnLayout{static_cast<BinlogColumnType>(real), length};
    if (!is_text && image.type != enumeration && image.type != set)
      throw_corrupt_log_message("a CHAR is of an unknown kind");
  } else if (is == old_time || is == old_datetime || is == old_timestamp) {
    throw_corrupt_log_message("a time column has the format of MySQL 5.5; renew it with ALTER TABLE … FORCE");
  } else {
    throw_corrupt_log_message("a column has the unknown type " + std::to_string(type));
  }
  return image;
}

ColumnValueFormatter::ColumnValueFormatter(ColumnLayout image, std::string declared, JsonSpacing blanks)
    : layout_(image),
      declared_type_(std::move(declared)),
      json_spacing_(blanks),
      enum_labels_(parse_enum_labels(declared_type_)) {
  std::string_view rest = declared_type_;
  detail::cut_word(rest, '(');
  std::string_view numbers = detail::cut_word(rest, ')');
  declared_width_ = detail::parse_number<std::uint8_t>(detail::cut_word(numbers, ',')).value_or(0);
  if (layout_.type == BinlogColumnType::single_float || layout_.type == BinlogColumnType::double_float) {
    layout_.precision = numbers.empty() ? 0 : 1;  // FLOAT(M,D) is shown with D digits behind its point.
    layout_.scale = detail::parse_number<std::uint8_t>(numbers).value_or(0);
  }
}

std::string ColumnValueFormatter::number_text(std::string_view raw) const {
  if (layout_.type == BinlogColumnType::decimal) return decimal_text(raw, layout_.precision, layout_.scale);
  const std::uint64_t bits = ByteReader(raw).little_endian(raw.size());
  if (layout_.type == BinlogColumnType::single_float || layout_.type == BinlogColumnType::double_float) {
    const bool is_single = layout_.type == BinlogColumnType::single_float;
    const double number =
        is_single ? std::bit_cast<float>(static_cast<std::uint32_t>(bits)) : std::bit_cast<double>(bits);
    if (layout_.precision != 0) return format_double(number, std::chars_format::fixed, static_cast<int>(layout_.scale));
    return is_single ? in_mysql_float_notation(format_double(number, std::chars_format::scientific, 5))
                     : double_text(number);
  }
  if (declared_type_.find("unsigned") != std::string::npos)
    return zero_padded_number(bits, declared_type_.ends_with("zerofill") ? declared_width_ : 0);
  const std::size_t unused = 64 - 8 * raw.size();
  return std::to_string(static_cast<std::int64_t>(bits << unused) >> unused);
}

std::string ColumnValueFormatter::enum_or_set_text(std::uint64_t number) const {
  if (layout_.type == BinlogColumnType::enumeration)
    return number == 0                     ? ""
           : number <= enum_labels_.size() ? enum_labels_[static_cast<std::size_t>(number - 1)]
                                           : std::to_string(number);
  std::string text;
  for (std::size_t at = 0; at < enum_labels_.size() && number != 0; ++at, number >>= 1U)
    if ((number & 1U) != 0) text += enum_labels_[at] + (number == 1 ? "" : ",");
  return text;
}

// The log omits the trailing zero bytes of a BINARY value. MariaDB stores UUID, INET4 and INET6 values as BINARY.
std::string_view ColumnValueFormatter::fixed_length_value_text(std::string_view raw) {
  const bool is_address = declared_type_.starts_with("inet");
  if (!declared_type_.starts_with("binary") && declared_type_ != "uuid" && !is_address) return raw;
  text_ = raw;
  text_.resize(std::max(raw.size(), declared_type_.starts_with("binary") ? declared_width_ : 16));
  if (declared_type_ == "uuid") return text_ = backends::uuid_text(text_);
  if (!is_address) return text_;
  std::array<char, INET6_ADDRSTRLEN> address{};
  (void)::inet_ntop(declared_type_ == "inet4" ? AF_INET : AF_INET6, text_.data(), address.data(), address.size());
  return text_ = address.data();
}

std::string_view ColumnValueFormatter::text(std::string_view raw) {
  using enum BinlogColumnType;
  const BinlogColumnType is = layout_.type;
  if (is == varchar || is == blob || is == geometry || is == vector) return raw;
  if (is == fixed_text) return fixed_length_value_text(raw);
  if (is == compressed_blob || is == compressed_varchar) return text_ = uncompressed_column(raw);
  if (is == timestamp || is == datetime || is == BinlogColumnType::time) return text_ = temporal_text(raw, layout_);
  if (is == bit) return text_ = std::to_string(ByteReader(raw).big_endian(raw.size()));
  if (is == json) {
    text_.clear();
    append_json(text_, raw, json_spacing_);
    return text_;
  }
  if (is != enumeration && is != set && is != year && is != date) return text_ = number_text(raw);
  const std::uint64_t number = ByteReader(raw).little_endian(raw.size());
  if (is == date) return text_ = day_text(number >> 9U, number >> 5U & 15U, number & 31U);
  return text_ = is == year ? zero_padded_number(number == 0 ? 0 : 1900 + number, 4) : enum_or_set_text(number);
}

}  // namespace waybill::mysql
