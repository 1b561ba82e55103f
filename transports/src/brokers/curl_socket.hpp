#pragma once
// A TCP or TLS connection made with libcurl, for the brokers whose protocol Waybill sends itself (Redis and
// RocketMQ).

#include <curl/curl.h>
#include <poll.h>

#include <array>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "brokers/client_support.hpp"

namespace waybill::brokers {

/// A connection that never blocks once it is made, and raises no SIGPIPE. Thread-compatible; throws TransportError.
/// libcurl only resolves names, connects and does TLS.
class CurlSocket {
 public:
  /// `address` is `HOST:PORT`. Each error ends with `error_suffix`.
  CurlSocket(const Settings& settings, const std::string& address, std::string error_suffix = {})
      : error_suffix_(std::move(error_suffix)) {
    if (!curl_) fail("libcurl does not start");
    const Tls& tls = settings.tls;
    set_curl_option(CURLOPT_URL, ((tls.on ? "https://" : "http://") + address).c_str());
    set_curl_option(CURLOPT_CONNECT_ONLY, 1L);
    set_curl_option(CURLOPT_PROXY, "");
    set_curl_option(CURLOPT_NOSIGNAL, 1L);
    set_curl_option(CURLOPT_ERRORBUFFER, curl_error_buffer_.data());
    set_curl_option(CURLOPT_CONNECTTIMEOUT_MS, long{ceil_milliseconds(settings.connect_timeout)});
    set_curl_option(CURLOPT_SSL_ENABLE_ALPN, 0L);
    set_curl_option(CURLOPT_SSL_VERIFYPEER, tls.verify ? 1L : 0L);
    set_curl_option(CURLOPT_SSL_VERIFYHOST, tls.verify ? 2L : 0L);
    if (!tls.ca_file.empty()) {
      set_curl_option(CURLOPT_CAINFO, tls.ca_file.c_str());
      set_curl_option(CURLOPT_CAPATH, nullptr);  // else the system's authorities are trusted as well
    }
    if (!tls.cert_file.empty()) set_curl_option(CURLOPT_SSLCERT, tls.cert_file.c_str());
    if (!tls.key_file.empty()) set_curl_option(CURLOPT_SSLKEY, tls.key_file.c_str());
    throw_on_curl_error(curl_easy_perform(curl_.get()));
    throw_on_curl_error(curl_easy_getinfo(curl_.get(), CURLINFO_ACTIVESOCKET, &socket_));
  }
  CurlSocket(const CurlSocket&) = delete;
  CurlSocket& operator=(const CurlSocket&) = delete;

  /// What is appended here is sent by write().
  [[nodiscard]] std::string& output() { return queued_output_; }

  [[nodiscard]] int descriptor() const noexcept { return socket_; }

  /// Writes as much as the socket takes, and returns what to poll for.
  pollfd write() {
    while (!unsent_bytes_.empty() || !queued_output_.empty()) {
      if (unsent_bytes_.empty()) unsent_bytes_ = write_buffer_ = std::exchange(queued_output_, {});
      std::size_t sent = 0;
      const CURLcode code = curl_easy_send(curl_.get(), unsent_bytes_.data(), unsent_bytes_.size(), &sent);
      if (code == CURLE_AGAIN) return {socket_, POLLIN | POLLOUT, 0};
      throw_on_curl_error(code);
      unsent_bytes_.remove_prefix(sent);
    }
    return {socket_, POLLIN, 0};
  }

  /// Reads once, into a buffer that holds a whole TLS record, so that nothing stays where poll() can't see it.
  /// The result is empty if nothing has come, and valid until the next call.
  [[nodiscard]] std::string_view read() {
    std::size_t size = 0;
    const CURLcode code = curl_easy_recv(curl_.get(), read_buffer_.data(), read_buffer_.size(), &size);
    if (code == CURLE_AGAIN) return {};
    throw_on_curl_error(code);
    if (size == 0) fail("the server closed the connection");
    return {read_buffer_.data(), size};
  }

 private:
  template <class Value>
  void set_curl_option(CURLoption option, Value value) {
    throw_on_curl_error(curl_easy_setopt(curl_.get(), option, value));
  }

  void throw_on_curl_error(CURLcode code) const {
    if (code == CURLE_COULDNT_CONNECT) fail("can't connect");  // libcurl's text differs each time
    if (code != CURLE_OK) fail(curl_error_buffer_[0] != '\0' ? curl_error_buffer_.data() : curl_easy_strerror(code));
  }

  [[noreturn]] void fail(const std::string& reason) const {
    if (socket_ != CURL_SOCKET_BAD) throw ConnectionLost(reason + error_suffix_);
    throw TransportError(reason + error_suffix_);
  }

  std::string error_suffix_;
  std::array<char, CURL_ERROR_SIZE> curl_error_buffer_{};
  std::unique_ptr<CURL, void (*)(CURL*)> curl_{curl_easy_init(), curl_easy_cleanup};
  curl_socket_t socket_{CURL_SOCKET_BAD};
  std::string queued_output_;
  std::string write_buffer_;  ///< The buffer is separate because TLS repeats an unfinished write from the same address.
  std::string_view unsent_bytes_;
  std::array<char, 65536> read_buffer_{};
};

}  // namespace waybill::brokers
