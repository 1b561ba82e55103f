#include "http/url_template.hpp"

#include <algorithm>

#include "waybill/error.hpp"

namespace waybill::transports {
namespace {

constexpr PlainCharacters kInValue("");
constexpr PlainCharacters kInPath("/:@!$&'()*+,;=");
constexpr PlainCharacters kInQuery("/:@!$&'()*+,;=?");

bool is_hex(char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f') || (c >= 'A' && c <= 'F'); }

/// What the user wrote: escapes are meant as such.
void encode_literal(std::string_view text, const PlainCharacters& plain, std::string& out) {
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '%' && at + 2 < text.size() && is_hex(text[at + 1]) && is_hex(text[at + 2]))
      out += '%';
    else
      percent_encode(text.substr(at, 1), plain, out);
  }
}

std::string authority_of(const Url& target) {
  const bool ipv6 = target.host.find(':') != std::string::npos;
  std::string text = target.scheme + "://" + (ipv6 ? "[" + target.host + "]" : target.host);
  if (target.port) text += ":" + std::to_string(*target.port);
  return text;
}

/// Libraries that build URLs escape braces, so `%7Btopic%7D` is a placeholder, too. Other escaped braces are text.
std::string with_plain_placeholders(std::string path) {
  for (std::size_t open = path.find("%7"); open != std::string::npos; open = path.find("%7", open + 1)) {
    const std::size_t size = std::min(path.find("%7", open + 1), path.size()) + 3 - open;
    const HttpPlaceholder* found = placeholder_at(percent_decode(path.substr(open, size)).value_or(""));
    if (found != nullptr && found->in_address != nullptr) path.replace(open, size, found->name);
  }
  return path;
}

/// Addresses in use have `%252F` for `%2F`, as the option `query` needs it, and must keep their meaning.
std::string without_double_escapes(std::string path) {
  for (std::size_t at = path.find("%25"); at != std::string::npos; at = path.find("%25", at + 1))
    if (percent_decode('%' + path.substr(at + 3, 2))) path.erase(at + 1, 2);
  return path;
}

}  // namespace

UrlTemplate::UrlTemplate(const Url& target, const std::string& query) {
  // `*` and port 0 mean "any", which only a listener can use.
  if (!target.has_authority || target.host.empty() || target.host.find('*') != std::string::npos || target.port == 0)
    throw ConfigError(target.scheme + ": names no host; write " + target.scheme + "://HOST/PATH, got '" +
                      target.redacted() + "'");
  parts_.push_back({authority_of(target)});
  add(target.path.empty() ? "/" : without_double_escapes(with_plain_placeholders(target.written_path())), kInPath);
  path_parts_ = parts_.size();
  if (query.empty()) return;
  parts_.push_back({"?"});
  add(query, kInQuery);
}

void UrlTemplate::add(std::string_view text, const PlainCharacters& plain) {
  while (!text.empty()) {
    const std::size_t brace = std::min(text.find_first_of("{}"), text.size());
    if (parts_.back().field != nullptr) parts_.push_back({});
    encode_literal(text.substr(0, brace), plain, parts_.back().text);
    text.remove_prefix(brace);
    if (text.empty()) return;
    const std::string_view name = text.substr(0, std::min(text.find('}'), text.size() - 1) + 1);
    const HttpPlaceholder* found = placeholder_at(name);
    if (found == nullptr || found->in_address == nullptr)
      throw ConfigError("'" + std::string(name) + "' in the address is not {topic}, {event_type} or {routing_key}");
    parts_.back().field = found;
    fields_.*(found->in_address) = true;
    text.remove_prefix(name.size());
  }
}

std::string UrlTemplate::fill(const Event& event) const {
  std::string url;
  for (std::size_t at = 0; at < parts_.size(); ++at) {
    url += parts_[at].text;
    const HttpPlaceholder* field = parts_[at].field;
    if (field == nullptr) continue;
    const std::string_view value = field->value(event);
    percent_encode(value, kInValue, url);
    if (at >= path_parts_) continue;
    const std::string segment = percent_decode(url.substr(url.rfind('/') + 1)).value_or("");
    if (!value.empty() && segment != "." && segment != "..") continue;
    const std::string name{field->name.substr(1, field->name.size() - 2)};
    throw InvalidEvent(name, "its address names " + name + ", which is '" + std::string(value) + "'");
  }
  return url;
}

}  // namespace waybill::transports
