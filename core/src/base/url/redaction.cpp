// Finds the secrets in URLs and messages, so that they can be replaced by stars. It can't use the URL parser, because
// the URLs that end up in error messages are often malformed, as when a password has an unescaped character. So it cuts
// any text the way a URL would be cut, and where in doubt hides too much. The add_* functions collect secrets as views
// into the original text.

#include "core/internal/redaction.hpp"

#include <algorithm>
#include <cstddef>
#include <functional>

#include "base/ascii.hpp"
#include "base/secret.hpp"
#include "base/url/database_url.hpp"
#include "base/utf8.hpp"
#include "core/internal/hash.hpp"
#include "core/internal/sorting.hpp"
#include "waybill/options.hpp"
#include "waybill/url.hpp"

namespace waybill {
namespace {

using StringViews = std::vector<std::string_view>;

constexpr std::size_t kMaxUrlCharactersShown = 300;  ///< characters of a URL in a message
constexpr std::size_t kNotFound = std::string_view::npos;

/// The options of http and https whose values may be shown. Any other is likely to be the receiver's own, pasted with
/// its address, and those hold keys under any name: code, sig, auth.
constexpr std::string_view kNonSecretHttpOptions =
    " mode batch_events batch_bytes method content_type hide_path header_file token_file sign_secret_file concurrency"
    " timeout connect_timeout ca_file client_cert_file client_key_file verify proxy deliver_on retry_on reject_on"
    " wait_on retry_after_max response_limit fields template template_file compression ";

bool contains_text(std::string_view text, std::string_view part) { return text.find(part) != kNotFound; }

std::string_view text_before_any_of(std::string_view text, std::string_view marks) {
  return text.substr(0, text.find_first_of(marks));
}

/// Returns what follows the prefix `front` and the one separator after it.
std::string_view after_separator(std::string_view text, std::string_view front) {
  return text.substr(std::min(front.size() + 1, text.size()));
}

StringViews split_at_any_of(std::string_view text, std::string_view marks) {
  StringViews pieces;
  for (; !text.empty(); text = after_separator(text, pieces.back())) pieces.push_back(text_before_any_of(text, marks));
  return pieces;
}

bool looks_random(std::string_view escaped);

/// Any text, cut where a URL would be cut. All string_view members point into that text.
struct UrlPieces {
  explicit UrlPieces(std::string_view whole)
      : text(whole), scheme(text_before_any_of(whole, ":")), after_authority(after_separator(whole, scheme)) {
    if (after_authority.starts_with("//")) {
      has_authority = true;
      std::string_view authority = text_before_any_of(after_authority.substr(2), "/?#");
      after_authority.remove_prefix(2 + authority.size());
      if (const std::size_t at = authority.rfind('@'); at != kNotFound) {
        login = authority.substr(0, at);
        authority.remove_prefix(at + 1);
      }
      host = authority.substr(0, authority.find(':', authority.starts_with('[') ? authority.find(']') : 0));
      port = after_separator(authority, host);
      has_port = host.size() < authority.size();
    }
    path = text_before_any_of(after_authority, "?");
    query = after_separator(after_authority, path);
  }

  [[nodiscard]] bool has_web_scheme() const { return is_web_scheme(scheme); }
  [[nodiscard]] bool has_bad_port() const {
    const std::string_view first = takes_host_list(scheme) ? text_before_any_of(port, ",") : port;
    return has_port && (first.size() > 5 || !is_digits(first));
  }

  /// True when an @ behind the host may be the end of a password that was not escaped: `db:u:p@host`,
  /// `db://u:12/3@host`, `db://u:p@x/y@host`. Hiding too much is then the smaller harm.
  [[nodiscard]] bool may_have_unescaped_password() const {
    if (!has_authority) return scheme != "sqlite" && scheme != "memory" && scheme != "exec";
    if (has_bad_port() || contains_text(scheme, "@")) return true;
    if (!contains_text(after_authority, "@")) return false;
    if (!has_web_scheme()) return may_hide_login_in_path();
    // Web addresses often have an @ in their path, as in /@me or /users/a@b. It counts only if the authority may be
    // USER:PASSWORD instead of a host, and the @ comes before any further / or =.
    const bool is_surely_host = contains_text(host, ".") || host == "localhost" || host.starts_with('[');
    const bool follows_closely =
        contains_text(text_before_any_of(after_authority.substr(1), "/="), "@") && !after_authority.starts_with("/@");
    return (has_port || contains_text(login, ":")) && !is_surely_host && follows_closely;
  }

  /// Returns whether an @ in the path or query of a URL that is no web address may be the end of its login. That
  /// happens when a password or token has an unescaped / or ?, so that its first part is taken for the host.
  [[nodiscard]] bool may_hide_login_in_path() const {
    // A list of whole URLs, as in `nats://TOKEN@a:1,nats://TOKEN@b:1`, seems to end its hosts at the second //.
    if (!login.empty()) return contains_text(login, ":") || (path.starts_with("//") && contains_text(path, "@"));
    // A key in base64 may have a slash, as in `redis://ab3/Xy9=@host`.
    const std::string_view front = text_before_any_of(text.substr(scheme.size() + 3), "@?");
    const bool may_be_key =
        takes_bare_secret(scheme) && contains_text(path, "@") && !contains_text(front, ".") && looks_random(front);
    return !path.starts_with('/') || has_port || may_be_key;
  }

  std::string_view text;
  std::string_view scheme;
  std::string_view after_authority;  ///< The rest follows the scheme and the authority.
  std::string_view login;            ///< The login holds the user and the password.
  std::string_view host;
  std::string_view port;
  std::string_view path;
  std::string_view query;
  bool has_authority{false};
  bool has_port{false};
};

/// Returns whether a text of 16 bytes or more looks like a token rather than a name. It does if one word in it is very
/// long, or if it has more than three "jumps". A jump is a change between digits and letters, or a change of case that
/// camelCase does not explain. So `orderPaidNotifications` has none, while `x7Kq9ZbT2mWp4RvA` has many.
bool looks_random(std::string_view escaped) {
  constexpr std::size_t kShortest = 16;
  constexpr std::size_t kLongestWord = 19;
  constexpr std::size_t kMostJumps = 3;
  const std::string text = percent_decode(escaped).value_or(std::string{escaped});
  std::size_t jumps = 0;
  std::size_t word = 0;
  for (std::size_t at = 0; at < text.size() && word <= kLongestWord; ++at) {
    const char c = text[at];
    const char before = word > 0 ? text[at - 1] : c;
    const bool rises = is_lower(before) && is_alpha(c) && !is_lower(c);
    const bool begins_word = rises && at + 2 < text.size() && is_lower(text[at + 1]) && is_lower(text[at + 2]);
    const bool falls_late = word > 1 && is_lower(c) && is_alpha(before) && !is_lower(before);
    if (is_alnum(c) && (is_digit(c) != is_digit(before) || (rises && !begins_word) || falls_late)) ++jumps;
    if (begins_word) word = 0;
    word = is_alnum(c) ? word + 1 : 0;
  }
  return text.size() >= kShortest && (jumps > kMostJumps || word > kLongestWord);
}

/// Hides everything from the scheme to the last @, because nobody knows where the password ends.
void add_possible_password(const UrlPieces& url, StringViews& secrets) {
  const std::size_t at = url.text.rfind('@');
  if (at == kNotFound) {
    if (url.has_bad_port() && !url.port.empty() && url.port != "*") secrets.push_back(url.port);  // the @ is missing
    return;
  }
  const std::size_t start = url.text.find_first_not_of('/', url.scheme.size() < at ? url.scheme.size() + 1 : 0);
  if (start < at) secrets.push_back(url.text.substr(start, at - start));
}

/// True when the URL has nothing but the user to log in with, so that this may be a token. A database's password may
/// also come from the environment.
bool is_user_the_only_credential(const UrlPieces& url) {
  const auto is_other_login = [](std::string_view option) {
    return matches_any_choice(text_before_any_of(option, "="), "password_file|password_command|creds_file");
  };
  const StringViews options = split_at_any_of(url.query, "&");
  const std::string_view user = text_before_any_of(url.login, ":");
  return !user.empty() && after_separator(url.login, user).empty() && !is_database_scheme(url.scheme) &&
         std::none_of(options.begin(), options.end(), is_other_login);
}

void add_login_secrets(const UrlPieces& url, StringViews& secrets) {
  const std::string_view user = text_before_any_of(url.login, ":");
  const std::string_view password = after_separator(url.login, user);
  const bool is_bare = takes_bare_secret(url.scheme) && user.size() == url.login.size();
  const bool is_token = url.has_web_scheme() ? !user.empty() && (password.empty() || looks_random(user))
                                             : is_user_the_only_credential(url) && (is_bare || looks_random(user));
  if (is_token)
    secrets.push_back(url.login);
  else if (user.size() < url.login.size())
    secrets.push_back(password);
}

/// Hides the values of options with secret names, such as `password`. A name may start after any ? or &, but a value
/// ends only at &, since either may be unescaped by mistake. In a broker's URL, `key` and `routing_key` are those of
/// the message, and no secrets.
void add_secret_values(std::string_view text, StringViews& secrets) {
  constexpr std::string_view kMarks = "?&";
  for (std::size_t mark = text.find_first_of(kMarks); mark < text.size(); mark = text.find_first_of(kMarks, mark + 1)) {
    const std::size_t key_end = text.find_first_of("=?&", mark + 1);
    if (key_end >= text.size() || text[key_end] != '=') continue;
    const std::string key = percent_decode(text.substr(mark + 1, key_end - mark - 1)).value_or("secret");
    const std::string_view scheme = text_before_any_of(text, ":");
    const bool is_of_message =
        (key == "key" || key == "routing_key") && takes_host_list(scheme) && !is_database_scheme(scheme);
    if (is_of_message || !is_secret_key(key)) continue;
    if (const std::string_view value = text_before_any_of(text.substr(key_end + 1), "&"); !value.empty())
      secrets.push_back(value);
  }
}

/// Hides the login of a URL in an option, such as a proxy. It may be escaped, lack a scheme, or hold an unescaped &. So
/// the secret runs from `begin`, the first value that could start a login, to any later @ or %40, even in another
/// option.
void add_login_of_url_in_option(std::string_view query, StringViews& secrets) {
  const char* begin = nullptr;
  for (const std::string_view option : split_at_any_of(query, "&")) {
    const std::string_view key = text_before_any_of(option, "=");
    const std::string_view value = after_separator(option, key);
    if (key.ends_with("_file") || key == "socket" || key == "query") continue;
    const UrlPieces inner{value};
    if (inner.has_bad_port()) add_possible_password(inner, secrets);
    if (begin == nullptr && value.find_first_of(":@%") != kNotFound)
      begin = value.data() + (inner.has_authority ? inner.scheme.size() + 3 : 0);
    for (const std::size_t at : {option.rfind('@'), option.rfind("%40")})
      if (begin != nullptr && at != kNotFound && option.data() + at > begin)
        secrets.emplace_back(begin, option.data() + at);
  }
}

void add_credentials(const UrlPieces& url, StringViews& secrets) {
  if (url.may_have_unescaped_password())
    add_possible_password(url, secrets);
  else
    add_login_secrets(url, secrets);
  add_login_of_url_in_option(url.query, secrets);
  add_secret_values(url.text, secrets);
}

/// Returns the value of the option, as it is written.
std::string_view written_option(const UrlPieces& url, std::string_view name) {
  for (const std::string_view option : split_at_any_of(url.query, "&"))
    if (text_before_any_of(option, "=") == name) return after_separator(option, name);
  return {};
}

/// Adds the segments of a web address's path that look like keys, or with `hide_path=yes` all of it.
void add_secret_path(const UrlPieces& url, StringViews& secrets) {
  const std::string_view hide_path = written_option(url, "hide_path");
  if (!url.has_web_scheme() || url.path.size() < 2 || hide_path == "no") return;
  if (!hide_path.empty() && hide_path != "auto") secrets.push_back(url.path.substr(1));  // Also for a mistyped yes.
  for (const std::string_view segment : split_at_any_of(url.path, "/"))
    if (looks_random(segment)) secrets.push_back(segment);
}

/// Hides the values of the options that are not known. If the name itself looks random, as in `/hook?KEY`, the whole
/// option is hidden, since its = may be base64 padding.
void add_unknown_options(std::string_view query, const std::function<bool(std::string_view)>& is_known,
                         StringViews& secrets) {
  for (const std::string_view option : split_at_any_of(query, "&")) {
    const std::string_view key = text_before_any_of(option, "=");
    if (is_known(key)) continue;
    const std::string_view secret = looks_random(key) ? option : after_separator(option, key);
    if (!secret.empty()) secrets.push_back(secret);
  }
}

/// Hides secrets in the arguments of exec:, which may be URLs or USER:PASSWORD@HOST.
void add_secrets_of_exec_arguments(std::string_view command, StringViews& secrets) {
  for (const std::string_view word : split_at_any_of(command, " ")) {
    if (!contains_text(text_before_any_of(word, "@"), ":")) continue;
    const UrlPieces url{contains_text(word, "://") ? from_first_url(word) : word};
    add_credentials(url, secrets);
    add_secret_path(url, secrets);
  }
}

/// The secrets must be views into `text`. Those that overlap or touch become one `***`.
std::string replace_secrets_with_stars(std::string_view text, StringViews secrets) {
  sort_items(secrets, [](std::string_view a, std::string_view b) { return a.data() < b.data(); });
  std::string shown;
  std::size_t done = 0;
  for (const std::string_view secret : secrets) {
    const auto begin = static_cast<std::size_t>(secret.data() - text.data());
    if (begin > done || shown.empty()) shown.append(text.substr(done, begin - done)).append("***");
    done = std::max(done, begin + secret.size());
  }
  return shown.append(text.substr(done));
}

std::string without_unknown_values(std::string_view text, std::span<const OptionSpec> known) {
  const auto is_known = [known](std::string_view key) {
    return std::any_of(known.begin(), known.end(), [key](const OptionSpec& spec) { return spec.name == key; });
  };
  StringViews secrets = hidden_parts_of_url(text);
  add_unknown_options(after_separator(text, text_before_any_of(text, "?")), is_known, secrets);
  // Without options, the scheme may be unknown too, as `tls://TOKEN@host` is.
  if (const UrlPieces url{text}; known.empty() && is_user_the_only_credential(url)) secrets.push_back(url.login);
  return replace_secrets_with_stars(text, std::move(secrets));
}

}  // namespace

std::vector<std::string_view> secrets_of_url(std::string_view text) {
  const UrlPieces url{text};
  StringViews secrets;
  add_credentials(url, secrets);
  add_secret_path(url, secrets);
  if (const std::string_view rest = connection_string_from_password_on(text); !rest.empty()) secrets.push_back(rest);
  const auto is_shown = [](std::string_view key) {
    return contains_text(kNonSecretHttpOptions, " " + std::string{key} + " ");
  };
  if (url.has_web_scheme()) add_unknown_options(url.query, is_shown, secrets);
  if (url.scheme == "exec") add_secrets_of_exec_arguments(url.path, secrets);
  return secrets;
}

std::vector<std::string_view> hidden_parts_of_url(std::string_view text) {
  const UrlPieces url{text};
  StringViews hidden = secrets_of_url(text);
  if (url.has_web_scheme() && url.path.size() > 1 && written_option(url, "hide_path") != "no")
    hidden.push_back(url.path.substr(1));
  if (const std::string_view shape = written_option(url, "template"); !shape.empty()) hidden.push_back(shape);
  return hidden;
}

std::string url_for_managers(std::string_view text) { return replace_secrets_with_stars(text, secrets_of_url(text)); }

std::string name_of_url(std::string_view text) {
  const std::string shown = redact_url(text);
  const UrlPieces url{shown};
  if (!url.has_web_scheme() || !url.has_authority) return shown;
  const auto end = static_cast<std::size_t>(url.after_authority.data() - url.host.data());
  std::string name = std::string{url.scheme}.append("://").append(url.host.data(), end);
  return written_option(url, "hide_path") == "no" ? name.append(url.path) : name;
}

// Segments that look like keys are left out, so a webhook whose key is rotated stays the same destination. With its 16
// bits, the hash does not give away a short key either.
std::uint16_t hash_of_path(std::string_view text) {
  const std::string shown = url_for_managers(text);
  const UrlPieces url{shown};
  if (!url.has_web_scheme() || url.path.size() < 2) return 0;
  return static_cast<std::uint16_t>(detail::fnv1a(url.path) % 0xFFFFU + 1);
}

bool may_hold_secret(std::string_view name, std::string_view value) {
  const auto has_secret = [](std::string_view line) {
    return !hidden_parts_of_url(contains_text(line, "://") ? from_first_url(line) : line).empty();
  };
  const std::string lower = in_lower_case(name);
  return is_secret_key(name) || lower.ends_with("header") || lower.ends_with("headers") || lower == "template" ||
         std::ranges::any_of(split_at_any_of(value, "\n"), has_secret);
}

std::string_view from_first_url(std::string_view text) {
  std::size_t begin = text.find("://");
  if (begin == kNotFound) return {};
  while (begin > 0 && (is_alnum(text[begin - 1]) || text[begin - 1] == '+')) --begin;
  return text.substr(begin);
}

std::string without_secrets(std::string_view message) {
  StringViews secrets;
  for (std::string_view left = from_first_url(message); !left.empty();) {
    std::string_view url = text_before_any_of(left, " ");
    // A quotation mark ends the URL, as in JSON, unless it may stand in a password.
    url = url.substr(0, url.find('"', url.rfind('@') + 1));
    add_credentials(UrlPieces{url.substr(0, url.find_last_not_of("'\"`).,:;") + 1)}, secrets);
    left = from_first_url(left.substr(url.size()));
  }
  // A placeholder in a piece of advice, as in zmq+pub://HOST:PORT, is not a secret.
  std::erase_if(secrets, [](std::string_view one) { return one.starts_with("PORT"); });
  return replace_secrets_with_stars(message, std::move(secrets));
}

std::string redact_url(std::string_view text) {
  return utf8::for_message(replace_secrets_with_stars(text, hidden_parts_of_url(text)), kMaxUrlCharactersShown);
}

std::string redacted_with_unknown(const Url& url, std::span<const OptionSpec> known) {
  return without_unknown_values(url.to_string(), known);
}

std::string redact_bad_url(std::string_view text) {
  return utf8::for_message(without_unknown_values(text, {}), kMaxUrlCharactersShown);
}

std::string Url::redacted() const {
  const std::string text = to_string();
  return replace_secrets_with_stars(text, hidden_parts_of_url(text));
}

}  // namespace waybill
