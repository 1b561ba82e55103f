#pragma once
// Several HTTP requests at once, over connections that are kept (libcurl multi).

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "http/http_message.hpp"
#include "http/http_outcome.hpp"

namespace waybill::transports {

/// Thread-confined.
class HttpClient {
 public:
  /// The options must outlive it. Throws ConfigError for files that are not there.
  explicit HttpClient(const HttpOptions& options);
  ~HttpClient();
  HttpClient(const HttpClient&) = delete;
  HttpClient& operator=(const HttpClient&) = delete;

  [[nodiscard]] bool idle() const noexcept;
  void start(std::size_t tag, Request request, std::chrono::milliseconds timeout);
  /// Waits until a request has ended; not when idle. nullopt: the delivery was interrupted, and all are abandoned.
  /// It also returns nullopt once `most` has passed or at wake(), and then the requests go on.
  [[nodiscard]] std::optional<Ended> next(Duration most = Duration::max());
  /// Ends the wait of a running or the next call of next(). Thread-safe.
  void wake() noexcept;
  /// Connects, with TLS and through the proxy as a request would, and sends nothing. Returns why it failed, or an empty
  /// text. It uses the client up.
  [[nodiscard]] std::string try_connection(std::string url, Duration timeout) &&;
  /// Ends what is in flight, without an answer.
  void abandon() noexcept;

 private:
  class Transfer;
  struct Multi;
  std::unique_ptr<Multi> multi_;
  std::vector<std::unique_ptr<Transfer>> transfers_;
  std::vector<Transfer*> free_;
};

}  // namespace waybill::transports
