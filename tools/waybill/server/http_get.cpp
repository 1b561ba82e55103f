// Asks one of Waybill's own servers, with libcurl.

#include "server/http_get.hpp"

#include <curl/curl.h>

#include <array>
#include <memory>
#include <new>

#include "waybill/error.hpp"

namespace waybill::server {
namespace {

constexpr std::size_t kMaxResponseBytes = 1 << 20;

std::size_t append_to_body(char* bytes, std::size_t /*size*/, std::size_t count, void* body) noexcept {
  std::string& text = *static_cast<std::string*>(body);
  return text.append(bytes, count).size() <= kMaxResponseBytes ? count : 0;
}

}  // namespace

HttpResponse http_get(const ListenAddress& address, const std::string& target, Duration timeout) {
  const std::string host = (address.host.find(':') == std::string::npos ? address.host : "[" + address.host + "]") +
                           ":" + std::to_string(address.port);
  HttpResponse response;
  std::array<char, CURL_ERROR_SIZE> error{};
  const std::unique_ptr<CURL, void (*)(CURL*)> curl{curl_easy_init(), curl_easy_cleanup};
  if (!curl) throw std::bad_alloc();
  curl_easy_setopt(curl.get(), CURLOPT_URL, ("http://" + host + target).c_str());
  curl_easy_setopt(curl.get(), CURLOPT_PROXY, "");  // A proxy from the environment would ask its own 127.0.0.1.
  curl_easy_setopt(curl.get(), CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl.get(), CURLOPT_TIMEOUT_MS, static_cast<long>(timeout / std::chrono::milliseconds{1}));
  curl_easy_setopt(curl.get(), CURLOPT_QUICK_EXIT, 1L);  // Otherwise a silent name server outlasts the timeout.
  curl_easy_setopt(curl.get(), CURLOPT_ERRORBUFFER, error.data());
  curl_easy_setopt(curl.get(), CURLOPT_WRITEFUNCTION, &append_to_body);
  curl_easy_setopt(curl.get(), CURLOPT_WRITEDATA, &response.body);
  if (curl_easy_perform(curl.get()) != CURLE_OK)
    throw StorageError(ErrorCode::unavailable, "no answer from " + host + ": " + error.data());

  long status = 0;
  curl_easy_getinfo(curl.get(), CURLINFO_RESPONSE_CODE, &status);
  response.status = static_cast<unsigned>(status);
  for (curl_header* one = nullptr; (one = curl_easy_nextheader(curl.get(), CURLH_HEADER, -1, one)) != nullptr;)
    response.headers.emplace_back(one->name, one->value);
  return response;
}

}  // namespace waybill::server
