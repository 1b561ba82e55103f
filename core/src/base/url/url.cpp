#include "waybill/url.hpp"

#include <arpa/inet.h>

#include <algorithm>
#include <tuple>

#include "base/ascii.hpp"
#include "base/secret.hpp"
#include "base/url/database_url.hpp"
#include "base/url/driver_options.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/text.hpp"
#include "waybill/error.hpp"
#include "waybill/limits.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMaxBytes = 4096;

/// Escapes only what parse() would read otherwise, so that text never grows over the limit by being printed.
std::string encode(std::string_view text, std::string_view special) {
  std::string escaped;
  percent_encode(text, PlainCharacters::all_but(std::string{special} + '#'), escaped);
  return escaped;
}

/// Cuts `text` at the first of `marks`; returns what was in front, leaves the mark and the rest in `text`.
std::string_view take_until(std::string_view& text, std::string_view marks) {
  const std::size_t end = std::min(text.find_first_of(marks), text.size());
  const std::string_view front = text.substr(0, end);
  text.remove_prefix(end);
  return front;
}

class Parser {
 public:
  explicit Parser(std::string_view text) : text_(text), standard_(in_standard_form(text)), left_(standard_.text) {}

  Url parse() {
    if (!standard_.objection.empty()) fail(std::string{standard_.objection});
    if (is_connection_string(left_))
      fail(
          "it is a list of KEY=VALUE; write a database as postgres://USER@HOST/DATABASE?password_file=FILE, or with "
          "mysql:");
    check_bytes();
    read_scheme();
    if (left_.substr(0, 2) == "//") {
      left_.remove_prefix(2);
      url_.has_authority = true;
      read_authority(take_authority());
    }
    read_path(take_until(left_, "?"));
    if (!left_.empty()) read_query(left_.substr(1));
    translate_driver_options(url_, standard_.dialect);
    for (const auto& [key, value] : url_.query)
      if (url_.option(key) != &value) fail_for_repeat(key);
    return std::move(url_);
  }

 private:
  [[noreturn]] void fail(const std::string& what) const {
    throw ConfigError("bad URL '" + redact_bad_url(text_) + "': " + what);
  }

  [[noreturn]] void fail_for_repeat(const std::string& key) const {
    fail("option" + shown_piece(key, redact_url(text_)) + " is given twice");
  }

  void check_bytes() const {
    if (text_.size() > kMaxBytes)
      fail("it is " + std::to_string(text_.size()) + " bytes long, the limit is " + std::to_string(kMaxBytes));
    if (!utf8_length(text_)) fail("it is not valid UTF-8");
    if (std::any_of(text_.begin(), text_.end(), is_control)) fail("it holds a control character");
    if (left_.find('#') != std::string_view::npos) fail("a fragment (#...) has no meaning here; write # as %23");
  }

  [[nodiscard]] std::string decoded_bytes(const std::string& part, std::string_view text) const {
    const std::optional<std::string> plain = percent_decode(text);
    if (!plain.has_value()) fail("bad escape in the " + part + "; after % come two hexadecimal digits, write % as %25");
    if (plain->find('\0') != std::string::npos) fail("%00 in the " + part + " is not allowed");
    return *plain;
  }

  [[nodiscard]] std::string decoded(const std::string& part, std::string_view text) const {
    std::string plain = decoded_bytes(part, text);
    if (!utf8_length(plain)) fail("the escapes in the " + part + " are not valid UTF-8");
    return plain;
  }

  /// What the escapes of a web address stand for is its server's matter.
  void read_path(std::string_view text) {
    const bool keeps_escapes = is_web_scheme(url_.scheme) && text.find('%') != std::string_view::npos;
    url_.path = keeps_escapes ? decoded_bytes("path", text) : decoded("path", text);
    if (keeps_escapes) url_.escaped_path = text;
  }

  void read_scheme() {
    const std::size_t colon = left_.find(':');
    if (colon == std::string_view::npos || colon == 0)
      fail("no scheme; write SCHEME:REST, for example sqlite:events.db");
    const std::string_view scheme = left_.substr(0, colon);
    const auto allowed = [](char c) { return is_lower(c) || is_digit(c) || c == '+' || c == '.' || c == '-'; };
    if (!is_lower(scheme.front()) || !std::all_of(scheme.begin(), scheme.end(), allowed))
      fail("bad scheme; it starts with a lower-case letter, then lower-case letters, digits, + . -");
    url_.scheme = scheme;
    left_.remove_prefix(colon + 1);
  }

  /// Clients of NATS write a cluster as a list of whole URLs. This returns such a list in the form `LOGIN@HOST,HOST`.
  [[nodiscard]] std::string take_authority() {
    std::string authority{take_until(left_, "/?")};
    const std::string login = authority.substr(0, authority.find('@') + 1);
    const std::string scheme = url_.scheme + ":";
    while (takes_host_list(url_.scheme) && authority.ends_with("," + scheme) && left_.starts_with("//")) {
      left_.remove_prefix(2);
      std::string_view next = take_until(left_, "/?");
      if (const std::size_t at = next.find('@'); at != std::string_view::npos) {
        if (next.substr(0, at + 1) != login) fail("the hosts of a list share one login; write it before the first");
        next.remove_prefix(at + 1);
      }
      authority.resize(authority.size() - scheme.size());
      authority += next;
    }
    return authority;
  }

  void read_authority(std::string_view authority) {
    const std::size_t at = authority.find('@');
    if (at != std::string_view::npos) {
      if (authority.find('@', at + 1) != std::string_view::npos)
        fail("more than one @ before the host; write @ in user or password as %40");
      read_user(authority.substr(0, at));
      authority.remove_prefix(at + 1);
    }
    if (takes_host_list(url_.scheme) && authority.find(',') != std::string_view::npos) return read_hosts(authority);
    read_host(authority);
    // A database may have its socket in an option.
    if (url_.host.empty() && (at != std::string_view::npos || url_.port.has_value()) &&
        !is_database_scheme(url_.scheme))
      fail("user or port without a host");
  }

  void read_user(std::string_view text) {
    const std::size_t colon = text.find(':');
    url_.user = decoded("user", text.substr(0, colon));
    if (colon != std::string_view::npos) url_.password = decoded("password", text.substr(colon + 1));
  }

  void read_hosts(std::string_view list) {
    for (const std::string_view host : detail::split_at(',', list)) {
      read_host(host);
      if (url_.host.empty()) fail("an empty host in the list; write HOST:PORT,HOST:PORT");
    }
    url_.host = list;
    url_.port.reset();
  }

  void read_host(std::string_view text) {
    if (!text.empty() && text.front() == '[') {
      const std::size_t end = text.find(']');
      if (end == std::string_view::npos) fail("no ] after the IPv6 address in the host");
      url_.host = text.substr(1, end - 1);
      in6_addr address{};
      if (inet_pton(AF_INET6, url_.host.c_str(), &address) != 1) fail("the host in [ ] is not an IPv6 address");
      text.remove_prefix(end + 1);
      if (!text.empty() && text.front() != ':') fail("something else than :PORT behind the host");
    } else {
      url_.host = take_until(text, ":");
      // To libpq, such a host is the folder of a socket. It stays as it is written.
      const bool is_socket =
          url_.scheme.starts_with("postgres") && percent_decode(url_.host).value_or("").starts_with('/');
      const auto allowed = [&](char c) { return is_name_character(c) || c == '*' || (c == '%' && is_socket); };
      if (!std::all_of(url_.host.begin(), url_.host.end(), allowed))
        fail("bad character in the host; write the password's @ : / ? as %40 %3A %2F %3F, and IPv6 in [ ]");
    }
    if (!text.empty()) read_port(text.substr(1));
  }

  void read_port(std::string_view text) {
    url_.port = detail::parse_number<std::uint16_t>(text);
    if (!url_.port || text.size() > 5)
      fail("bad port; write 1 to 65535, or 0 for any (and / ? in a password as %2F %3F)");
  }

  void read_query(std::string_view text) {
    // Drivers take empty and repeated options, so URLs that have been in use for years have them.
    const bool is_strict = standard_.dialect == UrlDialect::common;
    while (!text.empty()) {
      std::string_view value = take_until(text, "&");
      if (!text.empty()) {
        text.remove_prefix(1);
        if (text.empty() && is_strict) fail("empty option in the query after &");
      }
      if (value.empty() && !is_strict) continue;
      const std::string key = decoded("query", take_until(value, "="));
      if (key.empty()) fail("empty option in the query; write KEY=VALUE&KEY=VALUE");
      const auto same = [&](const auto& entry) { return entry.first == key; };
      const auto earlier = std::find_if(url_.query.begin(), url_.query.end(), same);
      if (!value.empty()) value.remove_prefix(1);
      if (earlier == url_.query.end() || !is_strict)
        url_.query.emplace_back(key, decoded("query", value));
      else if (key == kHeaderOption && is_web_scheme(url_.scheme))
        earlier->second += '\n' + decoded("query", value);
      else
        fail_for_repeat(key);
    }
  }

  std::string_view text_;
  StandardUrl standard_;
  std::string_view left_;
  Url url_;
};

std::string host_text(const Url& url) {
  if (url.host.find(',') != std::string::npos) return url.host;
  std::string text = url.host.find(':') == std::string::npos ? url.host : "[" + url.host + "]";
  if (url.port.has_value()) text += ":" + std::to_string(*url.port);
  return text;
}

std::string path_text(const Url& url, const std::string& also_escaped = {}) {
  if (const std::string& written = url.written_path(); written != url.path) return written;
  // A path of its own must not look like an authority.
  if (!url.has_authority && url.path.substr(0, 2) == "//")
    return "%2F" + encode(url.path.substr(1), "?" + also_escaped);
  return encode(url.path, "?" + also_escaped);
}

std::string path_and_query_text(const Url& url, const std::string& also_escaped) {
  std::string text = path_text(url, also_escaped);
  char mark = '?';
  for (const auto& [key, value] : url.query) {
    text += mark + encode(key, "&=" + also_escaped);
    if (!value.empty()) text += "=" + encode(value, "&" + also_escaped);
    mark = '&';
  }
  return text;
}

}  // namespace

Url Url::parse(std::string_view text) { return Parser{text}.parse(); }

const std::string* Url::option(std::string_view key) const noexcept {
  const auto found = std::find_if(query.begin(), query.end(), [&](const auto& one) { return one.first == key; });
  return found == query.end() ? nullptr : &found->second;
}

const std::string& Url::written_path() const { return percent_decode(escaped_path) == path ? escaped_path : path; }

bool Url::operator==(const Url& other) const {
  const auto parts = [](const Url& url) {
    return std::tie(url.scheme, url.has_authority, url.user, url.password, url.host, url.port, url.query);
  };
  return parts(*this) == parts(other) && path_text(*this) == path_text(other);
}

std::string Url::to_string() const {
  std::string text = scheme + ":";
  if (has_authority) {
    text += "//" + encode(user, ":@/?");
    if (password.has_value()) text += ":" + encode(*password, "@/?");
    if (!user.empty() || password.has_value()) text += "@";
    text += host_text(*this);
  }
  // The text may look like another driver's address, such as Go's `app:@/shop` or `mysql://app@tcp(db)/shop`. More is
  // escaped then. But an @ after a host stays, because messages hide an unescaped password only by that @.
  const std::string plain = text + path_and_query_text(*this, "");
  return in_standard_form(plain).text == plain ? plain : text + path_and_query_text(*this, has_authority ? "(" : "@:");
}

std::optional<std::string> percent_decode(std::string_view text) {
  std::string plain;
  plain.reserve(text.size());
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] != '%') {
      plain += text[at];
      continue;
    }
    const auto byte = detail::parse_number<unsigned>(text.substr(at + 1, 2), 16);
    if (text.size() - at < 3 || !byte) return std::nullopt;
    plain += static_cast<char>(*byte);
    at += 2;
  }
  return plain;
}

}  // namespace waybill
