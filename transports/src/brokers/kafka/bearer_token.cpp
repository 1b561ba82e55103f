// Fetches the OAuth tokens with which Waybill logs in to Kafka (SASL/OAUTHBEARER). librdkafka has an OpenID Connect
// client of its own, but Debian builds the library without it.

#include "brokers/kafka/bearer_token.hpp"

#include "core/internal/password_file.hpp"

#ifdef WAYBILL_WITH_HTTP
#include <curl/curl.h>
#endif

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <optional>
#include <sstream>

#include "brokers/client_support.hpp"
#include "core/internal/secret_command.hpp"
#include "core/internal/text_file.hpp"
#include "waybill/binary_body.hpp"

namespace waybill::brokers {
namespace {

constexpr std::size_t kMaxTokenBytes = 65536;
/// This life is assumed for a token that names none, and for a file, which may be replaced at any time.
constexpr std::chrono::seconds kDefaultTokenLifetime{60};
constexpr std::chrono::seconds kMaxTokenLifetime{86400};

/// Decodes the text up to the next dot. Returns "" if it is not base64url.
std::string from_base64url(std::string_view text) {
  std::string part{text.substr(0, text.find('.'))};
  std::replace(part.begin(), part.end(), '-', '+');
  std::replace(part.begin(), part.end(), '_', '/');
  return base64_decode(part).value_or("");
}

/// Some providers write a number as a string.
std::optional<double> json_seconds_member(const nlohmann::json& object, const char* name) {
  const auto found = object.find(name);
  if (found == object.end()) return std::nullopt;
  const auto number = found->is_string() ? nlohmann::json::parse(found->get<std::string>(), nullptr, false) : *found;
  return number.is_number() ? std::optional{number.get<double>()} : std::nullopt;
}

/// Checks the token that the URL option `option` has produced, and works out when it expires. `life` is its life in
/// seconds, if its issuer has said it. Otherwise a JSON Web Token's `exp` is used.
BearerToken validated_bearer_token(std::string text, const std::string& option, std::optional<double> life = {}) {
  using Seconds = std::chrono::duration<double>;
  text.erase(text.find_last_not_of(" \t\r\n") + 1);
  const auto is_visible = [](char c) { return c > ' ' && c <= '~'; };
  if (text.empty() || text.size() >= kMaxTokenBytes || !std::all_of(text.begin(), text.end(), is_visible))
    throw TransportError(option + " gave no token; it must give one line without blanks, and nothing else");
  const Timestamp now = SystemClock{}.now();
  if (const std::size_t dot = text.find('.'); !life && dot != std::string::npos)
    if (const auto end =
            json_seconds_member(nlohmann::json::parse(from_base64url(text.substr(dot + 1)), nullptr, false), "exp"))
      life = *end - Seconds{now.time_since_epoch()}.count();
  if (life && *life <= 0) throw TransportError(option + " gave a token that has expired");
  const Seconds most = life && option != "token_file" ? kMaxTokenLifetime : kDefaultTokenLifetime;
  return {std::move(text), now + std::chrono::ceil<Duration>(std::min(life ? Seconds{*life} : most, most))};
}

BearerToken token_from_command(const Settings& settings) {
  const std::string option = "token_command";
  return validated_bearer_token(
      detail::run_secret_command(option, settings.options.text(option), settings.connect_timeout), option);
}

#ifdef WAYBILL_WITH_HTTP
std::string form_encoded(const std::string& text) {
  const std::unique_ptr<char, void (*)(void*)> escaped{
      curl_easy_escape(nullptr, text.data(), static_cast<int>(text.size())), curl_free};
  return escaped ? escaped.get() : "";
}

std::size_t append_token_response(char* bytes, std::size_t /*one*/, std::size_t size, void* answer) {
  return static_cast<std::string*>(answer)->append(bytes, size).size() > 4 * kMaxTokenBytes ? 0 : size;
}

/// Runs the client credentials grant of RFC 6749, section 4.4, without following redirects. Returns the status.
long request_oauth_token(const Settings& settings, std::string& answer) {
  const Options& options = settings.options;
  const std::unique_ptr<CURL, void (*)(CURL*)> curl{curl_easy_init(), curl_easy_cleanup};
  if (!curl) throw TransportError("token_url: libcurl does not start");
  const auto require = [](CURLcode code) {
    if (code != CURLE_OK) throw TransportError(std::string{"token_url: "} + curl_easy_strerror(code));
  };
  const auto set = [&](CURLoption option, auto value) { require(curl_easy_setopt(curl.get(), option, value)); };
  const std::string& scope = options.text("scope");
  const std::string form = "grant_type=client_credentials" + (scope.empty() ? "" : "&scope=" + form_encoded(scope));
  set(CURLOPT_URL, options.text("token_url").c_str());
  set(CURLOPT_POSTFIELDS, form.c_str());
  set(CURLOPT_USERNAME, form_encoded(settings.user).c_str());
  const std::string secret = detail::current_password(settings.options.text("password_file"), settings.password);
  set(CURLOPT_PASSWORD, form_encoded(secret).c_str());
  set(CURLOPT_NOSIGNAL, 1L);
  set(CURLOPT_TIMEOUT_MS, long{ceil_milliseconds(settings.connect_timeout)});
  set(CURLOPT_WRITEFUNCTION, &append_token_response);
  set(CURLOPT_WRITEDATA, &answer);
  if (const std::string& authorities = options.text("token_ca_file"); !authorities.empty()) {
    set(CURLOPT_CAINFO, authorities.c_str());
    set(CURLOPT_CAPATH, nullptr);  // else the system's authorities are trusted as well
  }
  require(curl_easy_perform(curl.get()));
  long status = 0;
  require(curl_easy_getinfo(curl.get(), CURLINFO_RESPONSE_CODE, &status));
  return status;
}

BearerToken token_from_provider(const Settings& settings) {
  std::string text;
  const long status = request_oauth_token(settings, text);
  const auto answer = nlohmann::json::parse(text, nullptr, false);
  const auto token = answer.find("access_token");
  if (status == 200 && token != answer.end() && token->is_string())
    return validated_bearer_token(token->get<std::string>(), "token_url", json_seconds_member(answer, "expires_in"));
  // Only the codes of the standard are shown: the rest of an answer may repeat the secret.
  std::string refusal = "token_url answered with status " + std::to_string(status) + " and without an access_token";
  const auto error = answer.find("error");
  for (const char* code : {"invalid_request", "invalid_client", "invalid_grant", "unauthorized_client",
                           "unsupported_grant_type", "invalid_scope", "access_denied"})
    if (error != answer.end() && *error == code) refusal.append(": ").append(code);
  throw TransportError(refusal);
}
#endif

void check_token_provider([[maybe_unused]] const Settings& settings) {
#ifdef WAYBILL_WITH_HTTP
  const std::string& url = settings.options.text("token_url");
  if (!url.starts_with("https://") && !url.starts_with("http://"))
    throw ConfigError("token_url must begin with https:// or http://");
  if (settings.user.empty() || settings.password.empty())
    throw ConfigError("token_url needs the client's id and secret: kafka://CLIENT_ID@HOST/TOPIC?password_file=FILE");
  if (const std::string& file = settings.options.text("token_ca_file"); !file.empty()) {
    if (!url.starts_with("https://")) throw ConfigError("token_ca_file needs a token_url with https://");
    (void)read_text_file(file, "token_ca_file");
  }
#else
  throw ConfigError("token_url needs a build with WAYBILL_WITH_HTTP; use token_command");
#endif
}

}  // namespace

void check_token_options(const Settings& settings) {
  const auto has = [&](const char* option) { return !settings.options.text(option).empty(); };
  const auto sources = std::ranges::count_if(std::array{"token_file", "token_command", "token_url"}, has);
  if ((has("scope") || has("token_ca_file")) && !has("token_url"))
    throw ConfigError("scope and token_ca_file need a token_url");
  if (settings.options.text("sasl") != "oauthbearer") {
    if (sources > 0 || has("sasl_extensions")) throw ConfigError("a token is for another login; add sasl=oauthbearer");
    return;
  }
  if (sources != 1) throw ConfigError("sasl=oauthbearer needs exactly one of token_file, token_command and token_url");
  (void)sasl_extensions(settings);
  if (has("token_url")) return check_token_provider(settings);
  if (!settings.user.empty() || !settings.password.empty())
    throw ConfigError("the token says who logs in; leave out the user and the password");
  if (has("token_file")) return (void)read_text_file(settings.options.text("token_file"), "token_file");
  detail::check_secret_command("token_command", settings.options.text("token_command"));
}

BearerToken fetch_token(const Settings& settings) try {
#ifdef WAYBILL_WITH_HTTP
  if (!settings.options.text("token_url").empty()) return token_from_provider(settings);
#endif
  const std::string& file = settings.options.text("token_file");
  return file.empty() ? token_from_command(settings)
                      : validated_bearer_token(read_text_file(file, "token_file"), "token_file");
} catch (const ConfigError& error) {
  throw TransportError(error.what());
}

/// Returns names and values in turn, as librdkafka takes them: `a=1,b=2` gives {"a", "1", "b", "2"}.
std::vector<std::string> sasl_extensions(const Settings& settings) {
  std::vector<std::string> words;
  std::istringstream entries{settings.options.text("sasl_extensions")};
  for (std::string entry; std::getline(entries, entry, ',');) {
    const std::size_t equals = entry.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz");
    if (equals == 0 || equals == std::string::npos || entry[equals] != '=' || entry.starts_with("auth="))
      throw ConfigError("sasl_extensions takes NAME=VALUE,NAME=VALUE, with names of letters other than auth");
    words.push_back(entry.substr(0, equals));
    words.push_back(entry.substr(equals + 1));
  }
  return words;
}

}  // namespace waybill::brokers
