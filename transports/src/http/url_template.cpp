#include "http/url_template.hpp"

#include <algorithm>

#include "core/internal/quoting.hpp"
#include "waybill/error.hpp"

namespace waybill::transports {
namespace {

constexpr PlainCharacters kInValue("");
// Braces stay for NameTemplate, which lets none of them through.
constexpr PlainCharacters kInPath("/:@!$&'()*+,;={}");
constexpr PlainCharacters kInQuery("/:@!$&'()*+,;=?{}");

bool is_hex(char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f') || (c >= 'A' && c <= 'F'); }

/// What the user wrote: escapes are meant as such.
std::string encode_literal(std::string_view text, const PlainCharacters& plain) {
  std::string out;
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '%' && at + 2 < text.size() && is_hex(text[at + 1]) && is_hex(text[at + 2]))
      out += '%';
    else
      percent_encode(text.substr(at, 1), plain, out);
  }
  return out;
}

std::string authority_of(const Url& target) {
  // `*` and port 0 mean "any", which only a listener can use.
  if (!target.has_authority || target.host.empty() || target.host.find('*') != std::string::npos || target.port == 0)
    throw ConfigError(target.scheme + ": names no host; write " + target.scheme + "://HOST/PATH, got '" +
                      target.redacted() + "'");
  const bool ipv6 = target.host.find(':') != std::string::npos;
  std::string text = target.scheme + "://" + (ipv6 ? "[" + target.host + "]" : target.host);
  if (target.port) text += ":" + std::to_string(*target.port);
  return text;
}

/// Libraries that build URLs escape braces, so `%7Btopic%7D` is a placeholder, too. That holds only for the fields of
/// an endpoint. Other escaped braces are text, as in the addresses that are in use.
std::string with_plain_placeholders(std::string path) {
  for (std::size_t open = path.find("%7"); open != std::string::npos; open = path.find("%7", open + 1)) {
    const std::size_t size = std::min(path.find("%7", open + 1), path.size()) + 3 - open;
    const Placeholder* found = placeholder_at(percent_decode(path.substr(open, size)).value_or(""));
    if (found != nullptr && found->endpoint_field != nullptr) path.replace(open, size, found->name);
  }
  return path;
}

/// Addresses in use have `%252F` for `%2F`, as the option `query` needs it, and must keep their meaning.
std::string without_double_escapes(std::string path) {
  for (std::size_t at = path.find("%25"); at != std::string::npos; at = path.find("%25", at + 1))
    if (percent_decode('%' + path.substr(at + 3, 2))) path.erase(at + 1, 2);
  return path;
}

void append_to_query(const Placeholder& /*placeholder*/, std::string_view value, std::string& query) {
  percent_encode(value, kInValue, query);
}

void append_to_path(const Placeholder& placeholder, std::string_view value, std::string& path) {
  percent_encode(value, kInValue, path);
  const std::string segment = percent_decode(path.substr(path.rfind('/') + 1)).value_or("");
  if (!value.empty() && segment != "." && segment != "..") return;
  const std::string name{placeholder.name.substr(1, placeholder.name.size() - 2)};
  throw InvalidEvent(name, "its address names " + name + ", which is '" + std::string(value) + "'");
}

}  // namespace

UrlTemplate::UrlTemplate(const Url& target, const std::string& query)
    : authority_(authority_of(target)),
      path_(target.path.empty()
                ? "/"
                : encode_literal(without_double_escapes(with_plain_placeholders(target.written_path())), kInPath)),
      query_(query.empty() ? "" : '?' + encode_literal(query, kInQuery)) {}

std::string UrlTemplate::fill(const Event& event, const StoreIdentity& store) const {
  return authority_ + path_.fill(event, store, append_to_path) + query_.fill(event, store, append_to_query);
}

}  // namespace waybill::transports
