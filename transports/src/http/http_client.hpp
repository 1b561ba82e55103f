#pragma once
// Several HTTP requests at once, over connections that are kept for a minute or until a failure (libcurl multi).

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>

#include "http/http_message.hpp"
#include "http/http_outcome.hpp"
#include "waybill/detail/silence_timer.hpp"
#include "waybill/sender.hpp"

namespace waybill::transports {

/// Thread-confined.
class HttpClient {
 public:
  /// The options must outlive it. Throws ConfigError for files that are not there.
  explicit HttpClient(const HttpOptions& options);
  ~HttpClient();
  HttpClient(const HttpClient&) = delete;
  HttpClient& operator=(const HttpClient&) = delete;

  /// Implements ISender::share_poller(). From then on next() never waits, and the client shares connections and the
  /// authorities' certificates with all others of that poller that have the same files for TLS.
  [[nodiscard]] bool share_poller(std::shared_ptr<IPoller>& poller, const std::function<void()>& on_ready);

  [[nodiscard]] bool idle() const noexcept;
  /// Returns whether next() has an answer at once.
  [[nodiscard]] bool has_answer() const noexcept;
  /// Returns the sum over the requests under way, including those of clients with which it shares connections.
  [[nodiscard]] detail::SendQueue send_queue() const;
  /// `timeout` counts from now, and anew whenever the upload makes progress.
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
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill::transports
