// Authenticates HTTP requests by bearer token and checks their roles. A server without tokens instead refuses other
// users of the machine, and requests that another site's page has made a browser send.

#include "server/access.hpp"

#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <strings.h>

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <sstream>

#include "core/internal/choice.hpp"
#include "core/internal/text.hpp"
#include "core/internal/text_file.hpp"
#include "waybill/error.hpp"
#include "waybill/url.hpp"

namespace waybill::server {
namespace {

constexpr std::size_t kMinTokenLength = 16;

/// Returns no role if one of the names is unknown.
std::set<Role> roles_named(std::string_view names) {
  std::set<Role> roles;
  for (const std::string_view name : detail::split_at(',', names)) {
    const auto is_it = [&](Role role) { return !detail::find_choice(name, to_string(role)).empty(); };
    const auto* role = std::find_if(kRoles.begin(), kRoles.end(), is_it);
    if (role == kRoles.end()) return {};
    roles.insert(*role);
  }
  return roles;
}

std::array<unsigned char, 32> digest_of(std::string_view token) {
  std::array<unsigned char, 32> digest{};
  ::SHA256(reinterpret_cast<const unsigned char*>(token.data()), token.size(), digest.data());
  return digest;
}

/// Returns the host without its port, or an empty text if it is not valid.
std::string host_of(std::string_view authority) {
  try {
    return Url::parse("http://" + std::string{authority}).host;
  } catch (const ConfigError&) {
    return {};
  }
}

/// Returns why a request without a token is refused, or nullptr. Another site's page can make a browser send requests
/// here, and can read the answers if the site's name resolves to this machine (DNS rebinding).
const char* cross_site_refusal(const HttpRequest& request) {
  if (!is_loopback_host(host_of(request.header("Host")))) return "the Host header is not localhost or 127.0.0.1";
  const std::string_view site = request.header("Sec-Fetch-Site");
  if (!site.empty() && site != "same-origin" && site != "none") return "the request comes from another site's page";
  const std::string_view origin = request.header("Origin");
  if (origin.empty() || origin.ends_with("//" + std::string{request.header("Host")})) return nullptr;
  return "the Origin header differs from the Host header";
}

/// Returns an empty view if there is none. RFC 9110 allows any letter case, and several spaces after the scheme.
std::string_view bearer_token(std::string_view header) {
  constexpr std::string_view kScheme = "Bearer ";
  header = header.substr(0, header.find_last_not_of(" \t") + 1);
  if (header.size() <= kScheme.size() || ::strncasecmp(header.data(), kScheme.data(), kScheme.size()) != 0) return {};
  return header.substr(header.find_first_not_of(' ', kScheme.size()));
}

/// Splits a line of the token file at blanks, up to a word that begins with `#`. A list of roles stays one word even if
/// it has blanks after its commas.
std::vector<std::string> words_before_comment(const std::string& line) {
  std::istringstream stream(line);
  std::vector<std::string> words;
  for (std::string word; stream >> word && !word.starts_with('#');) {
    const bool goes_on = words.size() == 1 && words.front().ends_with(',');  // As in `operate, manage`.
    (goes_on ? words.front() : words.emplace_back()) += word;
  }
  return words;
}

}  // namespace

// Every role except `ingest` includes `read`.
bool Caller::may(Role needed) const noexcept {
  return roles.contains(needed) || (needed == Role::read && roles.size() > roles.count(Role::ingest));
}

Role Caller::main_role() const noexcept {
  for (const Role role : {Role::operate, Role::manage, Role::read})
    if (roles.contains(role)) return role;
  return Role::ingest;
}

bool is_loopback_host(std::string_view host) { return host == "localhost" || host == "127.0.0.1" || host == "::1"; }

std::string_view to_string(Role role) {
  constexpr std::array<std::string_view, 4> kNames{"read", "ingest", "operate", "manage"};
  return kNames.at(static_cast<std::size_t>(role));
}

HttpResponse error_response(unsigned status, const std::string& code, const std::string& message) {
  const nlohmann::ordered_json body{{"error", {{"code", code}, {"message", message}}}};
  return {status, body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n", "application/json"};
}

Access Access::from_file(const std::string& path) { return from_text(read_text_file(path, "--tokens"), path); }

Access Access::from_text(const std::string& text, const std::string& path) {
  std::istringstream stream(text);
  Access access;
  std::map<std::string, std::pair<int, std::set<Role>>> first_lines;  // by token
  std::string line;
  for (int number = 1; std::getline(stream, line); ++number) {
    const std::vector<std::string> words = words_before_comment(line);
    if (words.empty()) continue;
    const std::string where = path + ", line " + std::to_string(number) + ": ";
    const std::set<Role> roles = roles_named(words[0]);
    if (words.size() != 3 || roles.empty())
      throw ConfigError(
          where +
          "must be ROLE NAME TOKEN, ROLE being read, ingest, operate or manage, or several as in operate,manage; "
          "a # behind a blank begins a comment");
    const std::string& token = words[2];
    if (token.size() < kMinTokenLength)
      throw ConfigError(where + "a token has at least " + std::to_string(kMinTokenLength) +
                        " characters; `openssl rand -hex 32` makes one");
    const auto& [first_line, first_roles] = first_lines.try_emplace(token, number, roles).first->second;
    if (first_roles != roles)
      throw ConfigError(where + "the same token has the role " + std::string{to_string(*first_roles.begin())} +
                        " on line " + std::to_string(first_line) +
                        "; give all its roles on one line, as in operate,manage");
    access.tokens_.push_back({digest_of(token), {words[1], roles}});
  }
  if (access.tokens_.empty()) throw ConfigError(path + " has no tokens: lines of ROLE NAME TOKEN");
  return access;
}

Access Access::read_only_copy() const {
  Access limited = *this;
  limited.caller_without_token_.roles = {Role::read};
  for (Token& token : limited.tokens_)
    token.caller.roles = token.caller.may(Role::read) ? std::set{Role::read} : std::set<Role>{};
  return limited;
}

Access Access::copy_for_metrics() const {
  Access open = *this;
  open.serves_other_users_ = true;
  return open;
}

std::variant<Caller, HttpResponse> Access::check(const HttpRequest& request, Role needed) const {
  if (tokens_.empty()) {
    if (const char* cause = cross_site_refusal(request))
      return error_response(
          403, "foreign_origin",
          std::string{cause} + ", which a server without tokens refuses; start it with --tokens FILE");
    if (request.is_from_other_user && !serves_other_users_)
      return error_response(403, "other_user",
                            "a server without tokens serves only its own user and root; start it with --tokens FILE, "
                            "or a relay with --listen-tokens FILE");
    if (caller_without_token_.may(needed)) return caller_without_token_;
    return error_response(403, "wrong_role", "this server only shows; it changes nothing");
  }
  // A proxy that asks for a password needs the Authorization header for itself.
  const std::string_view own = request.header("Waybill-Token");
  const Digest given = digest_of(own.empty() ? bearer_token(request.header("Authorization")) : own);
  const Caller* caller = nullptr;
  for (const Token& token : tokens_)  // All are compared, so that the time taken reveals nothing.
    if (::CRYPTO_memcmp(given.data(), token.digest.data(), given.size()) == 0) caller = &token.caller;
  if (caller == nullptr) {
    HttpResponse response = error_response(401, "no_token",
                                           "send a known token as Authorization: Bearer TOKEN, or as Waybill-Token: "
                                           "TOKEN if a proxy uses Authorization for its password");
    response.headers.emplace_back("WWW-Authenticate", "Bearer");
    return response;
  }
  if (caller->may(needed)) return *caller;
  return error_response(403, "wrong_role", "this token may not do that");
}

}  // namespace waybill::server
