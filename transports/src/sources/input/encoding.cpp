// Detects the character encoding of an input by its first bytes, and converts it to UTF-8. It also recognizes files
// that are not text, such as archives and workbooks, in order to tell the user what to do with them.

#include "transports/internal/encoding.hpp"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "core/internal/utf8_converter.hpp"
#include "transports/internal/compression.hpp"
#include "transports/internal/spelling.hpp"
#include "waybill/limits.hpp"

namespace waybill::input {
namespace {

using namespace std::string_view_literals;

struct FileSignature {
  std::string_view bytes;
  const char* description;
};

constexpr auto kByteOrderMarks = std::to_array<FileSignature>({
    {kByteOrderMark, "UTF-8"},
    {"\xFF\xFE\0\0"sv, "UTF-32LE"},
    {"\0\0\xFE\xFF"sv, "UTF-32BE"},
    {"\xFF\xFE", "UTF-16LE"},
    {"\xFE\xFF", "UTF-16BE"},
});

constexpr auto kNonTextFileSignatures = std::to_array<FileSignature>({
    {"PK\x03\x04", "a zip archive or a workbook (xlsx, ods); unpack it with unzip -p, or save the sheet as CSV UTF-8"},
    {"\xD0\xCF\x11\xE0", "an Excel workbook (xls); save the sheet as CSV UTF-8"},
    {"\xFD\x37zXZ", "compressed with xz; unpack it with xz -dc"},
    {"\x28\xB5\x2F\xFD", "compressed with zstd; unpack it with zstd -dc"},
    {"\x04\x22\x4D\x18", "compressed with lz4; unpack it with lz4 -dc"},
    {"BZh", "compressed with bzip2; unpack it with bzip2 -dc"},
    {kGzipMark, "compressed with gzip twice; unpack it with gzip -dc"},
    {"7z\xBC\xAF", "a 7z archive; unpack it with 7z x -so"},
    {"SQLite format 3\0"sv, "an SQLite database; export its events with waybill list --json or sqlite3 -csv -header"},
    {"PAR1\x15", "a Parquet file; export it as JSON or CSV"},
    {"%PDF-", "a PDF document; export the events as JSON or CSV"},
    {"<?xml", "XML; export the events as JSON or CSV"},
    {"{\\rtf", "rich text (RTF); save it as plain text"},
});

/// Returns the encoding that the first bytes reveal, or nullptr if they reveal none.
const char* detected_encoding(Window& bytes) {
  for (const FileSignature& mark : kByteOrderMarks)
    if (bytes.holds(mark.bytes)) return mark.description;
  if (!bytes.has(7)) return nullptr;
  // JSON and column names begin with ASCII, so the zeros are as good as a mark (RFC 4627, 3).
  std::string zeros;
  for (const char c : bytes.text().substr(0, 8)) zeros += c == '\0' ? '0' : 'x';
  if (zeros == "x0x0x0x0") return "UTF-16LE";
  if (zeros == "0x0x0x0x") return "UTF-16BE";
  if (zeros == "x000x000") return "UTF-32LE";
  return zeros == "000x000x" ? "UTF-32BE" : nullptr;
}

/// An empty name would mean the locale's encoding to iconv, and a slash adds flags such as //IGNORE.
bool is_plain_encoding_name(const std::string& name) {
  const auto is_plain = [](char c) { return c >= '-' && c <= 'z' && c != '/'; };
  return !folded(name).empty() && std::all_of(name.begin(), name.end(), is_plain);
}

detail::Utf8Converter open_converter_to_utf8(const std::string& name) {
  return detail::Utf8Converter{folded(name) == "latin1" ? "ISO-8859-1" : name};
}

class Utf8ConvertingSource final : public ISource {
 public:
  Utf8ConvertingSource(Window& bytes, std::string name)
      : encoded_input_(bytes), encoding_name_(std::move(name)), converter_(open_converter_to_utf8(encoding_name_)) {
    if (!is_plain_encoding_name(encoding_name_) || !converter_.is_open())
      throw FormError("its encoding is none that iconv -l lists; save the file as UTF-8");
  }

  std::string_view read() override {
    std::span<char> room{output_buffer_};
    std::size_t left = 0;  // of a character that is not whole yet
    while (room.size() == output_buffer_.size() && encoded_input_.has(left)) {
      std::string_view bytes = encoded_input_.text();
      const bool is_valid = converter_.convert(bytes, room);
      left = bytes.size();
      encoded_input_.drop(encoded_input_.text().size() - left);
      if (!is_valid)
        throw FormError("byte " + std::to_string(encoded_input_.offset() + 1) + " is not " + encoding_name_ +
                        "; save the file as UTF-8");
    }
    if (room.size() == output_buffer_.size()) {
      if (left > 0)
        throw FormError("the " + encoding_name_ + " text ends inside a character; copy or save the file again");
      std::string_view end;
      converter_.convert(end, room);
    }
    return {output_buffer_.data(), output_buffer_.size() - room.size()};
  }

 private:
  Window& encoded_input_;
  std::string encoding_name_;
  detail::Utf8Converter converter_;
  std::array<char, kPieceBytes> output_buffer_{};
};

}  // namespace

bool is_encoding(const std::string& name) {
  return is_plain_encoding_name(name) && open_converter_to_utf8(name).is_open();
}

/// Returns a source that converts the bytes to UTF-8, or nullptr if they need no conversion. An encoding that the first
/// bytes reveal takes precedence over the one that the user has `named`.
std::unique_ptr<ISource> decoding(Window& bytes, const std::string& named) {
  if (named.empty() && bytes.holds("{\"")) return nullptr;  // nearly always
  for (const FileSignature& file : kNonTextFileSignatures)
    if (bytes.holds(file.bytes)) throw FormError(std::string{"the input is "} + file.description);
  if (bytes.holds("\0ustar"sv, 256)) throw FormError("the input is a tar archive; unpack it with tar -xOf");
  const char* shown = detected_encoding(bytes);
  std::string name = shown != nullptr ? shown : named;
  if (name.empty() || folded(name) == "utf8") return nullptr;
  return std::make_unique<Utf8ConvertingSource>(bytes, std::move(name));
}

void require_utf8(std::string_view text, std::uint64_t line) {
  if (utf8_length(text)) return;
  throw FormError(line,
                  "bytes that are not UTF-8 are not valid JSON or CSV unless their encoding is named; save the file "
                  "as UTF-8, or say which it is, as in --encoding windows-1252 (HTTP: charset= in Content-Type)");
}

void require_same_encoding(std::string_view text, std::uint64_t line) {
  // These are the `{"` that begins an event: first in UTF-16LE read as UTF-8, and then in UTF-8 read as UTF-16LE, which
  // gives the character U+227B.
  constexpr std::string_view kWideAsNarrow = "{\0\"\0"sv;
  constexpr std::string_view kNarrowAsWide = "\xE2\x89\xBB";
  if (text.substr(0, 8).find(kWideAsNarrow) != std::string_view::npos || text.starts_with(kNarrowAsWide))
    throw FormError(line, "UTF-8 and UTF-16 are mixed, as after PowerShell's >>; write all parts in one encoding");
}

}  // namespace waybill::input
