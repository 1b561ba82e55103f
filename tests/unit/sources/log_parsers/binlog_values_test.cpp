// The columns of a binary log's rows, and the text that SELECT shows for a value of each type.

#include <bit>

#include "features/log/mysql/binlog_parser.hpp"
#include "log_bytes.hpp"

namespace waybill::test::formats {
namespace {

using RowValues = std::vector<std::optional<std::string_view>>;

/// `column` is the type's number and its metadata.
mysql::ColumnLayout image_of(const char* column) {
  const std::string bytes = hex(column);
  mysql::ByteReader metadata(bytes);
  const std::uint8_t type = metadata.byte();
  const mysql::ColumnLayout image = mysql::read_column_layout(type, metadata);
  REQUIRE(metadata.empty());
  return image;
}

/// Reads a row of one column, which must take exactly the bytes of `stored`.
std::string shown(const char* column, const char* declared, const std::string& stored) {
  const std::vector images{image_of(column)};
  const std::string body = little(0, 8) + hex("01 01 00") + stored;
  mysql::RowImages rows(mysql::EventType::write_rows_v1, body, images);
  RowValues values;
  REQUIRE(rows.next(values));
  std::string text(mysql::ColumnValueFormatter(images[0], declared, mysql::JsonSpacing::like_select_output)
                       .text(values.at(0).value()));
  REQUIRE_FALSE(rows.next(values));
  return text;
}

void check_value(const char* column, const char* declared, const std::string& stored, const std::string& text) {
  INFO(declared << " " << text);
  CHECK(shown(column, declared, stored) == text);
}

std::string double_bytes(double number) { return little(std::bit_cast<std::uint64_t>(number), 8); }
std::string float_bytes(float number) { return little(std::bit_cast<std::uint32_t>(number), 4); }

std::uint64_t packed_time(std::uint64_t hour, std::uint64_t minute, std::uint64_t second) {
  return hour << 12U | minute << 6U | second;
}
std::uint64_t packed_day(std::uint64_t year, std::uint64_t month, std::uint64_t day) {
  return (year * 13 + month) << 22U | day << 17U;
}

void check_json(const std::string& document, const std::string& text) {
  check_value("f5 04", "json", little(document.size(), 4) + document, text);
}

}  // namespace

TEST_CASE("binlog: the minimum and maximum of each integer type are read correctly") {
  check_value("01", "tinyint(4)", hex("7f"), "127");
  check_value("01", "tinyint(4)", hex("80"), "-128");
  check_value("01", "tinyint(3) unsigned", hex("ff"), "255");
  check_value("02", "smallint", hex("0080"), "-32768");
  check_value("09", "mediumint", hex("ffff7f"), "8388607");
  check_value("09", "mediumint", hex("000080"), "-8388608");
  check_value("03", "int", hex("ffffffff"), "-1");
  check_value("03", "int(5) unsigned zerofill", hex("2a000000"), "00042");
  check_value("03", "int(2) unsigned zerofill", hex("ffffffff"), "4294967295");
  check_value("03", "int(5) unsigned", hex("2a000000"), "42");
  check_value("08", "bigint", hex("0000000000000080"), "-9223372036854775808");
  check_value("08", "bigint unsigned", hex("ffffffffffffffff"), "18446744073709551615");
  check_value("10 0100", "bit(1)", hex("01"), "1");
  check_value("10 0001", "bit(8)", hex("80"), "128");
  check_value("10 0101", "bit(9)", hex("0102"), "258");
}

TEST_CASE("binlog: a floating number has an exponent only where the server shows one") {
  const auto check = [](double number, const char* text) {
    check_value("05 08", "double", double_bytes(number), text);
  };
  check(0, "0");
  check(-1.5, "-1.5");
  check(120, "120");
  check(0.1 + 0.2, "0.30000000000000004");
  check(1e14, "100000000000000");
  check(1e15, "1e15");
  check(1234567890123456.0, "1.234567890123456e15");
  check(1234567890123456.5, "1234567890123456.5");
  check(1e-15, "0.000000000000001");
  check(-1.25e-16, "-1.25e-16");
  check_value("05 08", "double(9,2)", double_bytes(2.5), "2.50");
  check_value("04 04", "float", float_bytes(3.14159265F), "3.14159");
  check_value("04 04", "float(7,3)", float_bytes(-0.25F), "-0.250");
  CHECK_THAT(refusal([] { shown("05 08", "double", hex("000000000000f07f")); }), Contains("not finite"));
}

TEST_CASE("binlog: a DECIMAL keeps its sign and each digit, in groups of any length") {
  check_value("f6 0e04", "decimal(14,4)", hex("81 0dfb38d2 04d2"), "1234567890.1234");
  check_value("f6 0e04", "decimal(14,4)", hex("7e f204c72d fb2d"), "-1234567890.1234");
  check_value("f6 0502", "decimal(5,2)", hex("8000 05"), "0.05");
  check_value("f6 0202", "decimal(2,2)", hex("b2"), "0.50");
  check_value("f6 1d0b", "decimal(29,11)", hex("80000001 00000002 00000003 04"), "1000000002.00000000304");
  std::uint64_t nines = 0;
  for (const std::size_t bytes : {1U, 1U, 2U, 2U, 3U, 3U, 4U, 4U, 4U}) {
    const std::string text = std::to_string(nines = nines * 10 + 9);
    const std::string column = "f6 0" + std::to_string(text.size()) + "00";
    check_value(column.c_str(), "decimal", big(nines | std::uint64_t{0x80} << (8 * bytes - 8), bytes), text);
  }
}

TEST_CASE("binlog: dates and times are read with each number of digits behind the point") {
  check_value("0d", "year", hex("00"), "0000");
  check_value("0d", "year", hex("ff"), "2155");
  check_value("0a", "date", little(9999U << 9U | 12U << 5U | 31U, 3), "9999-12-31");
  check_value("0a", "date", little(0, 3), "0000-00-00");
  const std::string last = big(0x8000000000 | packed_day(9999, 12, 31) | packed_time(23, 59, 58), 5);
  check_value("12 00", "datetime", last, "9999-12-31 23:59:58");
  check_value("12 01", "datetime(1)", last + big(50, 1), "9999-12-31 23:59:58.5");
  check_value("12 02", "datetime(2)", last + big(7, 1), "9999-12-31 23:59:58.07");
  check_value("12 03", "datetime(3)", last + big(1230, 2), "9999-12-31 23:59:58.123");
  check_value("12 04", "datetime(4)", last + big(1234, 2), "9999-12-31 23:59:58.1234");
  check_value("12 05", "datetime(5)", last + big(123450, 3), "9999-12-31 23:59:58.12345");
  check_value("12 06", "datetime(6)", last + big(1, 3), "9999-12-31 23:59:58.000001");
  check_value("11 00", "timestamp", big(1'700'000'000, 4), "2023-11-14 22:13:20");
  check_value("11 03", "timestamp(3)", big(1, 4) + big(50, 2), "1970-01-01 00:00:01.005");
  check_value("11 00", "timestamp", big(0, 4), "0000-00-00 00:00:00");
  check_value("13 00", "time", hex("800000"), "00:00:00");
  check_value("13 00", "time", big(0x800000 + packed_time(838, 59, 59), 3), "838:59:59");
  check_value("13 00", "time", big(0x800000 - packed_time(1, 2, 3), 3), "-01:02:03");
  check_value("13 02", "time(2)", hex("7fffffff"), "-00:00:00.01");
  check_value("13 06", "time(6)", hex("800001 0f423f"), "00:00:01.999999");
}

TEST_CASE("binlog: string and binary columns are decoded with the length prefix of their type") {
  check_value("0f ff00", "varchar(255)", hex("02") + "ab", "ab");
  check_value("0f 0001", "varchar(64)", hex("0200") + "ab", "ab");
  check_value("fe feff", "char(255)", hex("02") + "ab", "ab");
  check_value("fe ee00", "char(64)", hex("0200") + "ab", "ab");
  check_value("fe cefc", "char(255)", hex("0200") + "ab", "ab");
  check_value("fc 01", "tinyblob", hex("00"), "");
  check_value("fc 03", "mediumblob", hex("020000 00ff"), hex("00ff"));
  check_value("ff 04", "point", hex("01000000 07"), hex("07"));
  check_value("f2 04", "vector(1)", hex("04000000 0000803f"), hex("0000803f"));
  check_value("fe fe04", "binary(4)", hex("01 61"), hex("61000000"));
  check_value("fe fe10", "uuid", hex("05 0123456789"), "01234567-8900-0000-0000-000000000000");
  check_value("fe fe04", "inet4", hex("01 0a"), "10.0.0.0");
  check_value("fe fe10", "inet6", hex("04 20010db8"), "2001:db8::");
}

TEST_CASE("binlog: an ENUM and a SET are shown by their labels") {
  const char* labels = R"(enum('a','it''s','x,\\y\n\r\0'))";
  check_value("fe f701", labels, hex("00"), "");
  check_value("fe f701", labels, hex("01"), "a");
  check_value("fe f702", labels, hex("0200"), "it's");
  check_value("fe f701", labels, hex("03"), std::string("x,\\y\n\r") + '\0');
  check_value("fe f701", labels, hex("04"), "4");
  check_value("fe f801", "set('a','b','c')", hex("00"), "");
  check_value("fe f801", "set('a','b','c')", hex("02"), "b");
  check_value("fe f801", "set('a','b','c')", hex("05"), "a,c");
}

TEST_CASE("binlog: a compressed column is unpacked, and a damaged one is refused") {
  const std::string plain(300, 'x');
  const std::string packed = deflated(plain);
  check_value("8c 01", "blob", with_length(hex("82 012c") + packed), plain);
  check_value("8d ff00", "varchar(250)", with_length(hex("8a 012c") + packed.substr(2, packed.size() - 6)), plain);
  check_value("8c 01", "blob", with_length(hex("00") + "short"), "short");
  check_value("8c 01", "blob", with_length(""), "");
  for (const std::string& value : {hex("82 012b") + packed, hex("82 012d") + packed, hex("82 012c") + packed.substr(1)})
    CHECK_THAT(refusal([&] { (void)mysql::uncompressed_column(value); }), Contains("is damaged"));
  CHECK_THAT(refusal([&] { (void)mysql::uncompressed_column(hex("83 ffffff") + packed); }), Contains("impossible"));
  const std::string zeros(2'000'000, '\0');  // Nothing packs better.
  CHECK(mysql::uncompressed_event(mariadb_compressed(zeros)).size() == zeros.size());
}

TEST_CASE("binlog: a column of an old or unknown type is refused") {
  for (const char* old : {"07", "0b", "0c"}) CHECK_THAT(refusal([&] { image_of(old); }), Contains("MySQL 5.5"));
  CHECK_THAT(refusal([] { image_of("63"); }), Contains("unknown type 99"));
  CHECK_THAT(refusal([] { image_of("fe f601"); }), Contains("unknown kind"));
}

TEST_CASE("binlog: each kind of scalar in MySQL's binary JSON is shown as JSON") {
  check_json("", "null");
  check_json(hex("04 00"), "null");
  check_json(hex("04 01"), "true");
  check_json(hex("04 02"), "false");
  check_json(hex("05 0080"), "-32768");
  check_json(hex("06 ffff"), "65535");
  check_json(hex("07 00000080"), "-2147483648");
  check_json(hex("08 ffffffff"), "4294967295");
  check_json(hex("09 feffffffffffffff"), "-2");
  check_json(hex("0a ffffffffffffffff"), "18446744073709551615");
  check_json(hex("0b") + double_bytes(2), "2.0");
  check_json(hex("0b") + double_bytes(2.5), "2.5");
  check_json(hex("0b") + double_bytes(1e20), "1e20");
  check_json(hex("0c 01") + "\"", R"("\"")");
  check_json(hex("0c 01") + "\\", R"("\\")");
  check_json(hex("0c 01 1f"), R"("\u001f")");
  check_json(hex("0c 8101") + std::string(129, 's'), '"' + std::string(129, 's') + '"');
  check_json(hex("0f f6 05 0502 800c22"), "12.34");
  const std::uint64_t time = packed_time(5, 6, 7) << 24U | 89U;
  const std::uint64_t day = packed_day(2026, 3, 4) << 24U;
  check_json(hex("0f 0a 08") + little(day, 8), R"("2026-03-04")");
  check_json(hex("0f 0c 08") + little(day | time, 8), R"("2026-03-04 05:06:07.000089")");
  check_json(hex("0f 07 08") + little(day | time, 8), R"("2026-03-04 05:06:07.000089")");
  check_json(hex("0f 0b 08") + little(0 - time, 8), R"("-05:06:07.000089")");
  check_json(hex("0f fc 02 ff00"), R"("base64:type252:/wA=")");
}

TEST_CASE("binlog: binary JSON objects and arrays are decoded, and malformed ones are refused") {
  const std::string array = hex("0300 1100 04 0100 06 ffff 07 0d00 ffffffff");
  check_json(hex("02") + array, "[true, 65535, -1]");
  check_json(hex("02 0000 0400"), "[]");
  check_json(hex("03 02000000 1a000000 08 ffffffff 09 12000000 0500000000000000"), "[4294967295, 5]");
  check_json(hex("01 01000000 14000000 13000000 0100 07 feffffff") + "k", R"({"k": -2})");
  const std::string object = hex("00 0200 2800 1200 0100 1300 0200 0c 1500 02 1700") + "abc" + with_length("x") + array;
  check_json(object, R"({"a": "x", "bc": [true, 65535, -1]})");
  std::string text = "before ";
  mysql::append_json(text, object, mysql::JsonSpacing::none);
  CHECK(text == R"(before {"a":"x","bc":[true,65535,-1]})");

  std::string nested = hex("0000 0400");
  for (int depth = 1; depth < 100; ++depth)
    nested = hex("0100") + little(nested.size() + 7, 2) + hex("02 0700") + nested;
  check_json(hex("02") + nested, std::string(100, '[') + std::string(100, ']'));
  const auto refused = [&](const char* document) {
    return refusal([&] { mysql::append_json(text, hex(document), mysql::JsonSpacing::none); });
  };
  CHECK_THAT(refused("02 0100 0700 02 0000"), Contains("refers to itself"));
  CHECK_THAT(refused("0d 0000000000000000"), Contains("unknown type"));
  CHECK_THAT(refused("0c 02 61"), Contains("too early"));
}

TEST_CASE("binlog: the NULL bitmap covers only the columns that are in the row image") {
  const std::vector images(10, image_of("01"));
  const auto rows_in = [&](const char* digits) {
    const std::string body = little(0, 8) + hex(digits);
    mysql::RowImages rows(mysql::EventType::write_rows_v1, body, images);
    std::string text;
    for (RowValues values; rows.next(values); text += '|')
      for (std::size_t at = 0; at < values.size(); ++at) text += values[at].value_or(rows.has_column(at) ? "-" : "_");
    return text;
  };
  CHECK(rows_in("0a ff03 0201 3032333435363739 ff03") == "0-234567-9|----------|");
  CHECK(rows_in("0a fc03 81 333435363738") == "__-345678-|");
  CHECK(rows_in("0a 0000").empty());
  CHECK_THAT(refusal([&] { rows_in("0a 0000 00"); }), Contains("has no column"));
  CHECK_THAT(refusal([&] { rows_in("09 ff01 ff01"); }), Contains("other columns"));
  CHECK_THAT(refusal([&] { rows_in("0a 0300 00 30"); }), Contains("too early"));
}

TEST_CASE("binlog: a table map's column names are used only if all are present") {
  const auto map_of = [](const std::string& more) {
    const std::string body = hex("08 0f 03 03 03 03 03 03 fc 03 0001 02 ff") + more;
    return mysql::read_table_map(mysql::ByteReader(body));
  };
  CHECK(map_of("").column_layouts.size() == 8);
  CHECK(map_of("").column_layouts.at(7).size == 2);
  const std::string seven = hex("0161 0162 0163 0164 0165 0166 0167");
  CHECK(map_of(hex("04") + with_length(seven)).column_names.empty());
  CHECK(map_of(hex("01 02 0178 04") + with_length(seven + with_length("last")) + hex("08 01 00")).column_names ==
        std::vector<std::string>{"a", "b", "c", "d", "e", "f", "g", "last"});

  const std::string numbers = hex("fa fc0102 fd010203 fe0102030405060708");
  mysql::ByteReader bytes(numbers);
  for (const std::uint64_t number : {250ULL, 0x0201ULL, 0x030201ULL, 0x0807060504030201ULL})
    CHECK(mysql::read_length_encoded_integer(bytes) == number);
  CHECK(bytes.empty());
}

}  // namespace waybill::test::formats
