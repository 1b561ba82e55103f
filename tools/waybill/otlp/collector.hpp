#pragma once
// Sends one OpenTelemetry signal (traces or metrics) to a collector over HTTP.

#include <curl/curl.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "otlp/settings.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::otlp {

struct PostResult {
  bool is_accepted{false};
  std::optional<Duration> retry_after{};  ///< If it is set, the request may be repeated after this time.
};

/// Posts requests, and logs when they begin to fail and when they pass again. Thread-confined.
class CollectorClient {
 public:
  /// A request ends within a second of `should_abort` saying so. Throws ConfigError.
  CollectorClient(const CollectorEndpoint& target, Duration timeout, std::function<bool()> should_abort, LogSink log);
  CollectorClient(const CollectorClient&) = delete;
  CollectorClient& operator=(const CollectorClient&) = delete;

  PostResult post(const std::string& body);

 private:
  template <class Value>
  void set(CURLoption option, Value value) {
    curl_easy_setopt(curl_.get(), option, value);
  }
  void add_header(const std::string& line);
  void log_if_state_changed(const std::string& problem);
  static std::size_t on_response_bytes(char* bytes, std::size_t size, std::size_t count, void* self);
  static int on_progress(void* self, curl_off_t, curl_off_t, curl_off_t, curl_off_t);

  const std::string redacted_url_;
  const std::function<bool()> should_abort_;
  const LogSink log_;
  std::string response_body_;
  bool is_failing_{false};
  std::unique_ptr<curl_slist, void (*)(curl_slist*)> headers_{nullptr, curl_slist_free_all};
  std::unique_ptr<CURL, void (*)(CURL*)> curl_{curl_easy_init(), curl_easy_cleanup};
};

}  // namespace waybill::otlp
