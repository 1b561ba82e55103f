// The allow list of destinations (`--allow-destination`), which guards against server-side request forgery. A URL is
// checked twice: as it is written, and again with the IP address to which its host resolves.
//
// Globs are compared with a URL part by part (scheme, host, port, path), so that no `*` runs from one part into the
// next.
//
// A glob is parsed into a Url, called a "pattern", in which port 0 stands for `:*`. The destination, in canonical form,
// is called the "place". Both refusal() functions return why a destination is not allowed, or an empty text if it is.

#include <algorithm>
#include <utility>

#include "common/http_text.hpp"
#include "core/internal/error_marks.hpp"
#include "core/internal/quoting.hpp"
#include "features/confined/ip_address.hpp"
#include "features/confined/web_scheme.hpp"
#include "waybill/transports/confined.hpp"

namespace waybill {
namespace {

using transports::is_http_or_https;

bool has_wildcard(std::string_view text) { return text.find('*') != std::string_view::npos; }

/// Reduces the URL to scheme, host, port and path, each in one canonical spelling.
Url canonical_location(Url url) {
  url.user.clear();
  url.password.reset();
  url.query.clear();
  for (char& c : url.host) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  if (!is_http_or_https(url)) return url;
  if (url.host.ends_with('.')) url.host.pop_back();
  if (const auto address = transports::parse_ip_address(url.host)) url.host = address->text;
  if (!url.port) url.port = url.scheme == "http" ? 80 : 443;
  return url;
}

/// Recognizes hosts such as 2130706433, 127.1 and 0x7f.1. Resolvers read those as IP addresses, and not all alike.
bool is_nonstandard_ip_notation(const std::string& host) {
  const std::string label = host.substr(host.rfind('.') + 1);
  const bool is_number = label.starts_with("0x") || label.find_first_not_of("0123456789") == std::string::npos;
  return is_number && !transports::parse_ip_address(host);
}

/// Returns what is wrong with the pattern, or an empty string.
std::string_view invalid_glob_reason(const Url& given, const Url& pattern) {
  if (!given.user.empty() || given.password || !given.query.empty()) return "it takes no user, password or options";
  if (pattern.path.find_first_of("?{}") != std::string::npos) return "write * for what varies in its path";
  if (!is_http_or_https(pattern)) {
    const bool varies = has_wildcard(pattern.host.empty() ? pattern.path : pattern.host);
    return varies ? "only http and https take a * in place of a host or program" : "";
  }
  if (pattern.host.empty()) return "it names no host";
  if (!has_wildcard(pattern.host))
    return is_nonstandard_ip_notation(pattern.host) ? "write an address as four decimal numbers" : "";
  const bool is_range = pattern.host.find_first_not_of("0123456789.*") == std::string::npos &&
                        pattern.host.find_first_not_of(".*") != std::string::npos;
  return is_range ? "a * stands for names; name each address, with :* for any port" : "";
}

Url parse_destination_glob(const std::string& glob) {
  std::string text = glob;
  std::string_view fault = "write *, https://*.example.com, http://HOST:PORT/PATH/* or exec:PROGRAM";
  // The URL parser takes only numbers as ports, so `:*` becomes `:0`.
  if (const std::size_t host = text.find("://"); host != std::string::npos) {
    const std::size_t end = std::min(text.find('/', host + 3), text.size());
    if (text.compare(end - 2, 2, ":*") == 0) text[end - 1] = '0';
  }
  try {
    const Url given = Url::parse(text);
    Url pattern = canonical_location(given);
    // A glob like `example.com:8080/x` parses too, with the host as its scheme and a path that begins with the port.
    const bool lacks_scheme =
        !given.has_authority && !given.path.empty() &&
        given.path.find_first_not_of("0123456789*") >= std::min(given.path.find('/', 1), given.path.size());
    if (!lacks_scheme) fault = invalid_glob_reason(given, pattern);
    if (fault.empty()) return pattern;
  } catch (const ConfigError&) {  // Its advice is about URLs, so it is replaced below.
  }
  throw ConfigError("bad glob of destinations '" + printable_line(redact_url(glob)) + "': " + std::string{fault});
}

/// Replaces each placeholder, such as {topic}, by `?`. It may become anything, so only a `*` may match it, and no
/// pattern's path has a `?`.
std::string path_with_placeholders_masked(std::string path) {
  if (path.empty()) path = "/";
  for (std::size_t at = 0; (at = path.find('{', at)) != std::string::npos;)
    path.replace(at, std::min(path.find('}', at), path.size()) - at + 1, 1, '?');
  return path;
}

/// Returns the path with only those escapes decoded that every server decodes. Reserved characters stay escaped: `%2F`
/// is sent as it is, and many servers do not take it for `/`. `at` walks the written path, and `byte` the decoded one.
std::string path_as_sent(const Url& url) {
  const std::string& written = url.written_path();
  if (written == url.path) return written;
  static constexpr PlainCharacters kSame = PlainCharacters::all_but("/:@!$&'()*+,;=");
  std::string path;
  for (std::size_t at = 0, byte = 0; at < written.size(); ++byte) {
    const bool is_escape = written[at] == '%';
    if (is_escape)
      percent_encode({&url.path[byte], 1}, kSame, path);
    else
      path += written[at];
    at += is_escape ? 3 : 1;
  }
  return path;
}

bool glob_covers(const Url& pattern, const Url& place) {
  if (pattern.scheme != place.scheme || pattern.has_authority != place.has_authority) return false;
  if (pattern.host.empty()) return place.host.empty() && pattern.path == place.path;
  if (!glob_match(pattern.host, place.host) || (pattern.port != 0 && pattern.port != place.port)) return false;
  // The path must match whichever way the server reads it.
  return pattern.path.empty() ||
         (glob_match(pattern.path, path_with_placeholders_masked(place.path)) &&
          glob_match(path_as_sent(pattern), path_with_placeholders_masked(path_as_sent(place))));
}

/// Returns whether a glob with this host may lead to this address. Whoever controls a DNS name chooses its address, so
/// a wildcard reaches only public addresses, and an exact name also private networks. Loopback needs `localhost` or the
/// address itself, and a special address, such as a metadata service, needs the address itself.
bool glob_host_permits_address(const std::string& host, const transports::IpAddress& address) {
  using transports::AddressKind;
  if (address.kind == AddressKind::global || host == address.text) return true;
  if (has_wildcard(host)) return false;
  return address.kind == (host == "localhost" ? AddressKind::loopback : AddressKind::private_network);
}

/// The advice leaves out the path of a URL with a host, because it may be secret.
std::string allow_destination_hint(Url place) {
  // One host of AWS serves all accounts.
  if (!place.host.empty() && place.scheme != "sqs" && place.scheme != "sns") place.path.clear();
  if (is_http_or_https(place) && place.port == (place.scheme == "http" ? 80 : 443)) place.port.reset();
  const std::string glob = place.host.empty() ? place.redacted() : place.to_string();
  return "; --allow-destination " + shell_word(glob) + " would allow it";
}

}  // namespace

AllowedDestinations::AllowedDestinations(std::vector<std::string> globs) : globs_(std::move(globs)) {
  for (const std::string& glob : globs_)
    parsed_globs_.push_back(parse_destination_glob(glob == "*" ? "https://*:*" : glob));
}

std::string AllowedDestinations::refusal(const Url& url) const {
  const Url place = canonical_location(url);
  const std::string refused = "'" + url.redacted() + "' is " + error_marks::kDestinationNotAllowed;
  if (is_http_or_https(place) && is_nonstandard_ip_notation(place.host))
    return refused + "; write an address as four decimal numbers";
  if (is_http_or_https(place) && transports::path_climbs(place.path)) return refused + "; its path has .. in it";
  if (std::none_of(parsed_globs_.begin(), parsed_globs_.end(), [&](const Url& one) { return glob_covers(one, place); }))
    return refused + allow_destination_hint(place);
  if (!is_http_or_https(place)) return {};
  const auto reaches = [&](const Url& one) {
    if (!glob_covers(one, place)) return false;
    const auto address = transports::parse_ip_address(place.host == "localhost" ? "127.0.0.1" : place.host);
    return !address || glob_host_permits_address(one.host, *address);
  };
  if (std::any_of(parsed_globs_.begin(), parsed_globs_.end(), reaches)) return {};
  return refused + ": a * reaches public addresses only" + allow_destination_hint(place);
}

std::string AllowedDestinations::refusal(const Url& url, std::string_view address) const {
  if (std::string why = refusal(url); !why.empty()) return why;
  const auto real = transports::parse_ip_address(address);
  if (!real) return url.host + " leads to something that is not an IP address";
  const Url place = canonical_location(url);
  // `direct` is the destination with its resolved address as the host. So a pattern that names an IP address also
  // allows the host names that lead there.
  Url direct = place;
  direct.host = real->text;
  const auto reaches = [&](const Url& one) {
    return glob_covers(one, one.host == direct.host ? direct : place) && glob_host_permits_address(one.host, *real);
  };
  if (std::any_of(parsed_globs_.begin(), parsed_globs_.end(), reaches)) return {};
  return url.host + " leads to " + real->text + ", which is not public and not allowed" +
         allow_destination_hint(direct);
}

}  // namespace waybill
