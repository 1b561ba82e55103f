// Validates the files and the proxy of an HTTP destination, and lists the secrets that its requests carry.

#include "http/client_options.hpp"

#include <curl/curl.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <memory>

#include "core/internal/redaction.hpp"
#include "core/internal/text.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/error.hpp"

namespace waybill::transports {
namespace {

void require_readable_file(const std::string& file, const char* option) {
  if (!file.empty() && !std::ifstream(file)) throw ConfigError(std::string(option) + ": can't read '" + file + "'");
}

/// Parses the proxy's URL as libcurl will for each request. The error does not quote the URL, because in a mistyped one
/// the password may be anywhere.
void require_valid_proxy(const std::string& proxy) {
  if (proxy.empty()) return;
  constexpr std::array<std::string_view, 7> kSchemes{"http",    "https",  "socks",  "socks4",
                                                     "socks4a", "socks5", "socks5h"};
  const std::unique_ptr<CURLU, void (*)(CURLU*)> url{curl_url(), curl_url_cleanup};
  char* scheme = nullptr;
  CURLUcode code = curl_url_set(url.get(), CURLUPART_URL, proxy.c_str(), CURLU_NON_SUPPORT_SCHEME | CURLU_GUESS_SCHEME);
  if (code == CURLUE_OK) code = curl_url_get(url.get(), CURLUPART_SCHEME, &scheme, 0);
  if (code == CURLUE_OK && std::find(kSchemes.begin(), kSchemes.end(), scheme) == kSchemes.end())
    code = CURLUE_UNSUPPORTED_SCHEME;
  curl_free(scheme);
  if (code != CURLUE_OK) throw ConfigError(std::string("proxy: ") + curl_url_strerror(code) + "; " + kProxyForm);
}

}  // namespace

void require_usable_files_and_proxy(const HttpOptions& options) {
  require_readable_file(options.ca_file, "ca_file");
  require_readable_file(options.client_cert_file, "client_cert_file");
  require_readable_file(options.client_key_file, "client_key_file");
  require_valid_proxy(options.proxy);
}

/// The key has each file's path, modification time and size. Clients share connections only if their keys are equal, so
/// a certificate that was replaced on disk gives new connections.
std::string key_of_tls_files(const HttpOptions& options) {
  std::string key;
  for (const std::string* file : {&options.ca_file, &options.client_cert_file, &options.client_key_file}) {
    key.append(*file).append(1, '\0');
    if (file->empty()) continue;
    std::error_code none;
    const auto written = std::filesystem::last_write_time(*file, none).time_since_epoch();
    key += std::to_string(std::chrono::nanoseconds{written}.count()) + ' ';
    key += std::to_string(std::filesystem::file_size(*file, none)) + ' ';
  }
  return key;
}

std::vector<std::string> secrets_in_requests(const HttpOptions& options) {
  const std::string password = options.target.password.value_or("");
  std::vector<std::string> secrets{options.token, password};
  if (!options.target.user.empty()) secrets.push_back(base64_encode(options.target.user + ":" + password));
  const std::string target = options.target.to_string();
  std::vector<std::string_view> of_address = hidden_parts_of_url(target);
  // A receiver may quote one segment of a hidden path. The shortest ones stay, or `/order` would blot out that word.
  constexpr std::size_t kShortestKey = 7;
  if (options.target.redacted().find("/***") != std::string::npos)
    for (const std::string_view segment : detail::split_at('/', options.target.path))
      if (segment.size() >= kShortestKey) of_address.push_back(segment);
  of_address.emplace_back(options.query);
  for (std::string_view secret : of_address)
    // The secret is split at `&` and at placeholders such as {topic}, because only the text between them is the same
    // in every request.
    while (!secret.empty()) {
      secrets.emplace_back(secret.substr(0, secret.find_first_of("{&")));
      secret.remove_prefix(std::min(secret.find_first_of("}&"), secret.size() - 1) + 1);
    }
  // If redact_url() hides the user name too, that name is really a token, which a receiver may quote on its own.
  if (redact_url(target).find("//***@") != std::string::npos) secrets.push_back(options.target.user);
  return secrets;
}

}  // namespace waybill::transports
