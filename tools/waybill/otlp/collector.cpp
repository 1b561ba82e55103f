// Posts OTLP requests (traces or metrics) to an OpenTelemetry collector, with libcurl.

#include "otlp/collector.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "otlp/messages.hpp"
#include "waybill/error.hpp"
#include "waybill/url.hpp"

namespace waybill::otlp {
namespace {

/// The sockets that libcurl opens itself would be inherited by the programs of exec:.
curl_socket_t open_private_socket(void* /*data*/, curlsocktype /*purpose*/, curl_sockaddr* address) {
  return ::socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

}  // namespace

CollectorClient::CollectorClient(const CollectorEndpoint& target, Duration timeout, std::function<bool()> should_abort,
                                 LogSink log)
    : redacted_url_(redact_url(target.url)), should_abort_(std::move(should_abort)), log_(std::move(log)) {
  if (!curl_) throw ConfigError("--otlp: libcurl does not start");
  add_header("Content-Type: application/json");
  add_header("Expect:");
  for (const auto& [name, value] : target.headers) add_header(std::string{name}.append(": ").append(value));
  set(CURLOPT_URL, target.url.c_str());
  set(CURLOPT_HTTPHEADER, headers_.get());
  set(CURLOPT_USERAGENT, "waybill");
  set(CURLOPT_NOSIGNAL, 1L);
  set(CURLOPT_QUICK_EXIT, 1L);  // Otherwise a silent name server outlasts any timeout.
  set(CURLOPT_TIMEOUT_MS, std::chrono::duration_cast<std::chrono::duration<long, std::milli>>(timeout).count());
  set(CURLOPT_OPENSOCKETFUNCTION, open_private_socket);
  set(CURLOPT_WRITEFUNCTION, on_response_bytes);
  set(CURLOPT_WRITEDATA, this);
  set(CURLOPT_XFERINFOFUNCTION, on_progress);
  set(CURLOPT_XFERINFODATA, this);
  set(CURLOPT_NOPROGRESS, 0L);
  if (!target.ca_file.empty()) {
    set(CURLOPT_CAINFO, target.ca_file.c_str());
    set(CURLOPT_CAPATH, nullptr);  // Otherwise the system's authorities are trusted as well.
  }
  if (!target.certificate_file.empty()) set(CURLOPT_SSLCERT, target.certificate_file.c_str());
  if (!target.key_file.empty()) set(CURLOPT_SSLKEY, target.key_file.c_str());
}

PostResult CollectorClient::post(const std::string& body) {
  response_body_.clear();
  set(CURLOPT_POSTFIELDS, body.c_str());
  if (const CURLcode code = curl_easy_perform(curl_.get()); code != CURLE_OK) {
    log_if_state_changed(code == CURLE_ABORTED_BY_CALLBACK ? "no answer in time" : curl_easy_strerror(code));
    return {false, Duration{0}};
  }
  long status = 0;
  curl_easy_getinfo(curl_.get(), CURLINFO_RESPONSE_CODE, &status);
  if (status / 100 == 2) {
    log_if_state_changed(partial_failure(response_body_));
    return {true, std::nullopt};
  }
  log_if_state_changed("HTTP " + std::to_string(status));          // The answer is left out, as it may repeat a key.
  if (status != 429 && (status < 502 || status > 504)) return {};  // OTLP allows a retry only for these.
  curl_off_t seconds = 0;
  curl_easy_getinfo(curl_.get(), CURLINFO_RETRY_AFTER, &seconds);
  return {false, std::chrono::seconds{std::clamp<curl_off_t>(seconds, 0, 3600)}};
}

void CollectorClient::add_header(const std::string& line) {
  headers_.reset(curl_slist_append(headers_.release(), line.c_str()));
}

void CollectorClient::log_if_state_changed(const std::string& problem) {
  if (is_failing_ == !problem.empty()) return;
  is_failing_ = !is_failing_;
  if (is_failing_)
    log_(LogLevel::warning, "OpenTelemetry: " + redacted_url_ + " fails: " + problem + "; events are not affected");
  else
    log_(LogLevel::info, "OpenTelemetry: " + redacted_url_ + " works again");
}

std::size_t CollectorClient::on_response_bytes(char* bytes, std::size_t /*size*/, std::size_t count, void* self) {
  constexpr std::size_t kLongestAnswer = 4096;
  std::string& answer = static_cast<CollectorClient*>(self)->response_body_;
  answer.append(bytes, std::min(count, kLongestAnswer - answer.size()));
  return count;
}

int CollectorClient::on_progress(void* self, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
  return static_cast<CollectorClient*>(self)->should_abort_() ? 1 : 0;
}

}  // namespace waybill::otlp
