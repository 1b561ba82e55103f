#pragma once
// One HTTP request on a handle of libcurl: its options, its connection, and what is read of its answer.

#include <curl/curl.h>

#include <array>
#include <chrono>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "http/http_message.hpp"
#include "http/http_outcome.hpp"
#include "http/http_poller.hpp"
#include "waybill/error.hpp"

namespace waybill::transports {

/// One request at a time, and its answer.
class Transfer final : public HttpPoller::Listener {
 public:
  using OnEnd = std::function<void(Transfer&, CURLcode)>;

  /// The options and the secrets must outlive it.
  Transfer(const HttpOptions& options, const std::vector<std::string>& secrets, OnEnd on_end);
  ~Transfer() { curl_easy_cleanup(easy_); }
  Transfer(const Transfer&) = delete;
  Transfer& operator=(const Transfer&) = delete;

  [[nodiscard]] CURL* easy() const noexcept { return easy_; }
  [[nodiscard]] detail::SilenceTimer& timer() noexcept { return timer_; }
  void on_end(CURLcode code) override { on_end_(*this, code); }
  [[nodiscard]] bool is_connected() const override { return is_connected_; }

  /// Makes it trust the system's file of authorities alone, until a certificate needs their directory too.
  ///
  /// libcurl keeps the certificates that it has read only if it has no directory to look in. Otherwise it reads the
  /// file again for each connection, and keeps 800 KB for it, although the two usually hold the same.
  void put_off_directory_of_authorities();
  /// Returns true if the certificate was not trusted without that directory. The request is then ready to go again.
  [[nodiscard]] bool prepare_with_directory(CURLcode code);

  /// The caller then adds easy() and timer() to `pool`.
  void prepare(HttpPoller::Pool& pool, std::size_t tag, Request request, std::chrono::milliseconds timeout);

  /// True when the request met only kept connections that the receiver had closed: it is then ready to go once more, on
  /// a new one. libcurl repeats such a request itself, but only five times, which 7.88 counts over a handle's life.
  /// Also true when it could not connect in time while another request's upload had the link.
  [[nodiscard]] bool prepare_again(CURLcode code);

  [[nodiscard]] Ended ended(CURLcode code);

  void show_answer(const Ended& ended) const;

 private:
  [[nodiscard]] bool has_time_left() const { return steady_time() < timer_.deadline(); }

  void show_request();

  [[nodiscard]] std::string shown_body(bool is_broken) const;

  [[nodiscard]] bool is_own(std::size_t header) const;

  template <class Value>
  void set(CURLoption option, Value value) {
    if (const CURLcode code = curl_easy_setopt(easy_, option, value); code != CURLE_OK)
      throw ConfigError(std::string("libcurl: ") + curl_easy_strerror(code));
  }
  void set_text(CURLoption option, const std::string& value);
  /// libcurl's list over our texts, without a copy of each.
  void link_headers();
  /// libcurl sends a body of one piece from where it is, and asks give_body() for any other.
  void link_body();
  static std::size_t give_body(char* buffer, std::size_t, std::size_t room, void* self) noexcept;

  void set_up();

  /// libcurl asks for each address that it tries, after resolving: a name can't change its answer in between.
  static curl_socket_t open_socket(void* self, curlsocktype, curl_sockaddr* to) noexcept;

  /// libcurl calls it after all handshakes, and for each request on a kept connection. Its timers can't tell whether
  /// there is one: 8.23 also sets them when connecting fails. A kept connection may have been made by another client,
  /// which was allowed more addresses, so its address is checked too.
  static int note_connection(void* self, char* address, char*, int, int) noexcept;

  bool refuses(std::string_view address) noexcept;

  /// Acts on the empty line that ends the headers of the final answer.
  static std::size_t take_header(char* bytes, std::size_t, std::size_t count, void* self) noexcept;
  [[nodiscard]] long status() const noexcept;
  /// Returns whether the outcome is known, whatever becomes of the answer's body.
  [[nodiscard]] bool status_decides() const noexcept;

  static std::size_t take_body(char* bytes, std::size_t, std::size_t count, void* self);

  /// Neither payload nor secret may get into a reason, not even by way of the destination.
  [[nodiscard]] std::string masked(std::string_view text, bool is_cut) const;

  [[nodiscard]] std::string header(const char* name) const;

  void describe_timeout(const std::string& text, Ended& ended) const;

  void describe(CURLcode code, Ended& ended) const;

  const HttpOptions& options_;
  const std::vector<std::string>& secrets_;
  OnEnd on_end_;
  CURL* easy_;
  const char* directory_{nullptr};  ///< The system's directory of authorities, while it is not used.
  HttpPoller::Pool* pool_{nullptr};
  std::size_t tag_{0};
  unsigned number_{0};  ///< in the debug log
  Request request_;
  std::size_t given_{0};              ///< The bytes of its body that give_body() has handed over.
  std::string no_expect_{"Expect:"};  ///< which would cost a whole round trip for nothing
  std::vector<curl_slist> headers_;
  detail::SilenceTimer timer_;
  std::chrono::steady_clock::time_point begun_;
  bool fresh_{false};        ///< it is on its second way
  std::string head_;         ///< of the answer's body
  std::size_t received_{0};  ///< bytes of it
  std::string refusal_;      ///< of the first address that was not allowed
  bool has_socket_{false};   ///< another one was
  bool is_connected_{false};
  bool has_headers_{false};  ///< All those of the final answer have come.
  std::array<char, CURL_ERROR_SIZE> error_{};
};

}  // namespace waybill::transports
