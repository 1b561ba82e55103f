// Reads a text file that a user has written, such as a configuration file. UTF-16 and UTF-32 are recognized by their
// byte-order mark and converted to UTF-8, and line ends become line feeds.

#include "core/internal/text_file.hpp"

#include <array>
#include <cerrno>
#include <cstdio>
#include <memory>
#include <system_error>

#include "core/internal/text.hpp"
#include "core/internal/utf8_converter.hpp"
#include "waybill/error.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMaxTextFileBytes = 16U << 20U;

struct WideEncoding {
  std::string_view byte_order_mark;
  const char* name;
};

// UTF-32LE must come before UTF-16LE, because its byte-order mark begins with that of UTF-16LE.
constexpr std::array<WideEncoding, 4> kWideEncodings{{{{"\xFF\xFE\0\0", 4}, "UTF-32LE"},
                                                      {{"\0\0\xFE\xFF", 4}, "UTF-32BE"},
                                                      {"\xFF\xFE", "UTF-16LE"},
                                                      {"\xFE\xFF", "UTF-16BE"}}};

std::string bytes_of_file(const std::string& path) {
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file{std::fopen(path.c_str(), "re"), std::fclose};
  if (!file) throw ConfigError(std::generic_category().message(errno));
  std::string bytes;
  std::array<char, 4096> block{};
  while (const std::size_t count = std::fread(block.data(), 1, block.size(), file.get())) {
    bytes.append(block.data(), count);
    if (bytes.size() > kMaxTextFileBytes) throw ConfigError("it has more than 16 MiB");
  }
  if (std::ferror(file.get()) != 0) throw ConfigError(std::generic_category().message(errno));
  return bytes;
}

std::string wide_to_utf8(std::string_view bytes, const std::string& encoding) {
  detail::Utf8Converter converter(encoding);
  if (!converter.is_open()) throw ConfigError("this system can't convert " + encoding + "; save it as UTF-8");
  std::string text(2 * bytes.size(), '\0');
  std::span<char> room{text};
  converter.convert(bytes, room);
  if (!bytes.empty()) throw ConfigError("only its beginning is " + encoding + "; save it as UTF-8");
  text.resize(text.size() - room.size());
  return text;
}

/// Replaces each CR LF by LF. In a text without any LF, a lone CR is taken as the line end instead.
std::string normalize_line_endings(std::string_view text) {
  const std::string_view line_end = text.find('\n') == std::string_view::npos ? "\r" : "\r\n";
  std::string lines;
  for (auto end = text.find(line_end); end != std::string_view::npos; end = text.find(line_end)) {
    lines.append(text.substr(0, end)) += '\n';
    text.remove_prefix(end + line_end.size());
  }
  lines += text;
  return lines;
}

}  // namespace

std::string read_text_file(const std::string& path, std::string_view what) {
  constexpr std::string_view kUtf8Mark = "\xEF\xBB\xBF";
  try {
    std::string text = bytes_of_file(path);
    for (const WideEncoding& encoding : kWideEncodings)
      if (text.starts_with(encoding.byte_order_mark)) text = wide_to_utf8(text, encoding.name);
    if (text.starts_with(kUtf8Mark)) text.erase(0, kUtf8Mark.size());
    if (text.find('\0') != std::string::npos)
      throw ConfigError("it holds NUL bytes, as UTF-16 without a byte-order mark does; save it as UTF-8");
    return normalize_line_endings(text);
  } catch (const ConfigError& error) {
    throw ConfigError(std::string{what} + ": can't read '" + path + "': " + error.what());
  }
}

std::vector<std::string> read_setting_lines(const std::string& path, std::string_view what) {
  const std::string text = read_text_file(path, what);
  std::vector<std::string> lines;
  for (const std::string_view line : detail::split_at('\n', text))
    if (const std::string_view bare = detail::trim(line); !bare.empty() && bare.front() != '#')
      lines.emplace_back(bare);
  if (lines.empty()) throw ConfigError(std::string{what} + ": '" + path + "' is empty");
  return lines;
}

}  // namespace waybill
