#include "http/answer_text.hpp"

#include <iconv.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "waybill/limits.hpp"
#include "waybill/quoting.hpp"

namespace waybill::transports {
namespace answer {
namespace {

constexpr std::size_t kNotFound = std::string_view::npos;

char lower(char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; }
bool is_alnum(char c) { return (c >= '0' && c <= '9') || (lower(c) >= 'a' && lower(c) <= 'z'); }

/// Returns the value after `key` in lower case and without `-` and `_`, or "" if there is none.
std::string charset_after(std::string_view key, std::string_view text) {
  const auto same = [](char c, char wanted) { return lower(c) == wanted; };
  const auto* at = std::search(text.begin(), text.end(), key.begin(), key.end(), same);
  std::string name;
  if (at == text.end()) return name;
  for (const char c : text.substr(static_cast<std::size_t>(at - text.begin()) + key.size())) {
    if (is_alnum(c))
      name += lower(c);
    else if (c != '-' && c != '_' && !(name.empty() && (c == '"' || c == '\'')))
      break;
  }
  return name;
}

/// Returns iconv's name for a known character set, or "". A receiver must not be able to pick any converter.
std::string iconv_name_of_charset(const std::string& charset) {
  // Senders that name an older set often use the characters of its successor.
  constexpr auto kNames = std::to_array<std::pair<std::string_view, const char*>>(
      {{"gbk", "GB18030"},     {"gb2312", "GB18030"},        {"gb18030", "GB18030"}, {"cp936", "GB18030"},
       {"big5", "BIG5"},       {"shiftjis", "CP932"},        {"sjis", "CP932"},      {"windows31j", "CP932"},
       {"eucjp", "EUC-JP"},    {"iso2022jp", "ISO-2022-JP"}, {"euckr", "CP949"},     {"ksc56011987", "CP949"},
       {"koi8r", "KOI8-R"},    {"koi8u", "KOI8-U"},          {"tis620", "CP874"},    {"windows874", "CP874"},
       {"iso88591", "CP1252"}, {"latin1", "CP1252"},         {"utf16", "UTF-16LE"},  {"utf16le", "UTF-16LE"},
       {"utf16be", "UTF-16BE"}});
  for (const auto& [name, converter] : kNames)
    if (charset == name) return converter;
  const std::string number = charset.substr(charset.find_last_not_of("0123456789") + 1);
  if (charset == "iso" + number && number.starts_with("8859")) return "ISO-8859-" + number.substr(4);
  const bool is_windows = charset == "windows" + number || charset == "cp" + number;
  return is_windows && number.starts_with("125") ? "CP" + number : "";
}

/// Converts from the character set `from`. An invalid character becomes `?`, and one that the end cuts in two is left
/// out. If iconv lacks the converter, the bytes are returned unchanged.
std::string converted_to_utf8(std::string bytes, const std::string& from) {
  iconv_t converter = ::iconv_open("UTF-8", from.c_str());
  if (reinterpret_cast<std::intptr_t>(converter) == -1) return bytes;
  std::string text(4 * bytes.size(), '\0');
  char* in = bytes.data();
  char* out = text.data();
  std::size_t left = bytes.size();
  std::size_t room = text.size();
  const std::size_t unit = from.starts_with("UTF-16") ? 2 : 1;
  while (::iconv(converter, &in, &left, &out, &room) == kNotFound && errno == EILSEQ && left >= unit && room > 0) {
    in += unit;
    left -= unit;
    *out++ = '?';
    --room;
  }
  ::iconv_close(converter);
  text.resize(text.size() - room);
  return text;
}

}  // namespace
}  // namespace answer

std::string answer_in_utf8(std::string_view head, std::string_view content_type, bool is_cut) {
  if (head.starts_with("\xFF\xFE")) return answer::converted_to_utf8(std::string{head.substr(2)}, "UTF-16LE");
  if (head.starts_with("\xFE\xFF")) return answer::converted_to_utf8(std::string{head.substr(2)}, "UTF-16BE");
  const bool is_marked = head.starts_with("\xEF\xBB\xBF");
  if (is_marked) head.remove_prefix(3);
  const std::string_view whole = is_cut ? whole_characters(head) : head;
  const auto is_plain = [](char c) { return c != '\0' && c != '\x1B' && static_cast<unsigned char>(c) < 0x80; };
  if (is_marked || std::all_of(head.begin(), head.end(), is_plain)) return std::string{whole};
  const bool is_utf8 = utf8_length(whole).has_value();
  std::string charset = answer::charset_after("charset=", content_type);
  for (const char* key : {"encoding=", "charset="})
    if (charset.empty() && !is_utf8) charset = answer::charset_after(key, head);
  const std::string converter = answer::iconv_name_of_charset(charset);
  // Servers name Latin-1 by default, whatever their program writes; real Latin-1 is next to never valid UTF-8.
  if (converter.empty() || (converter == "CP1252" && is_utf8)) return std::string{whole};
  return answer::converted_to_utf8(std::string{head}, converter);
}

}  // namespace waybill::transports
