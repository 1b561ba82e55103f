#pragma once
// A small HTTP destination that does what a test says, right or wrong.

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace waybill::test {

struct HttpRequest {
  std::string method;
  std::string target;
  std::map<std::string, std::string> headers;  ///< names in lower case
  std::string body;
};

/// What the server does with a request.
struct HttpReply {
  enum class Then { keep, close, reset, hang };
  std::string bytes;      ///< sent as they are
  Then then{Then::keep};  ///< with the connection, after the bytes
  bool drip{false};       ///< one byte each 20 ms
};

/// `STATUS` with a body and further header lines ("Retry-After: 5\r\n").
[[nodiscard]] HttpReply http_reply(int status, const std::string& body = {}, const std::string& headers = {});

/// Listens on a free port of the loopback address, in a thread for each connection. Thread-safe.
class HttpServer {
 public:
  using Handler = std::function<HttpReply(const HttpRequest&)>;

  /// The handler runs under a lock, one request at a time.
  explicit HttpServer(Handler handler, bool ipv6 = false);
  ~HttpServer();
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  [[nodiscard]] std::uint16_t port() const noexcept { return port_; }
  [[nodiscard]] std::string url(const std::string& rest = "/hook") const;
  /// All that have arrived, answered or not.
  [[nodiscard]] std::vector<HttpRequest> requests();
  [[nodiscard]] int connections() const noexcept { return connections_; }
  /// The most requests that were being answered at once.
  [[nodiscard]] int most_at_once() const noexcept { return most_at_once_; }
  /// As long as it is set, answers wait.
  void hold(bool on) noexcept { held_ = on; }

 private:
  void accept_all();
  void serve(int connection);
  [[nodiscard]] HttpReply answer(HttpRequest request);

  Handler handler_;
  bool ipv6_;
  int listener_{-1};
  std::uint16_t port_{0};
  std::mutex mutex_;
  std::vector<HttpRequest> requests_;
  std::vector<std::thread> threads_;
  std::atomic<bool> ended_{false};
  std::atomic<bool> held_{false};
  std::atomic<int> connections_{0};
  std::atomic<int> at_once_{0};
  std::atomic<int> most_at_once_{0};
  std::thread acceptor_;
};

}  // namespace waybill::test
