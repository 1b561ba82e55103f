#pragma once
// The HTTP server of waybill's pages and API, built on libmicrohttpd.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "waybill/telemetry.hpp"
#include "waybill/time.hpp"

namespace waybill::server {

using Fields = std::vector<std::pair<std::string, std::string>>;

struct HttpRequest {
  std::string method;
  std::string path;  ///< The path is percent-decoded, and runs from the first slash to the question mark.
  Fields query;      ///< The parameters are percent-decoded and in order.
  Fields headers;    ///< They are as sent, and in order.
  std::string body;
  /// The client is not known to be a program of this machine that runs as the server's own user or as root.
  bool is_from_other_user{false};

  /// Returns the first header of that name in any letter case, or an empty view.
  [[nodiscard]] std::string_view header(std::string_view name) const;
};

struct HttpResponse {
  unsigned status{200};
  std::string body;
  std::string content_type{"text/plain; charset=utf-8"};
  Fields headers{};
};

struct ListenAddress {
  std::string host{"127.0.0.1"};
  std::uint16_t port{0};  ///< 0 picks any free port.

  /// Parses `PORT` (on 127.0.0.1), `HOST:PORT` or `[::1]:PORT`. Throws ConfigError for anything else.
  [[nodiscard]] static ListenAddress parse(const std::string& text);
};

/// Returns the response to a request that an AsyncHandler has accepted.
using LateAnswer = std::function<HttpResponse()>;
/// Starts to answer a request without blocking. It calls `ready` once, from any thread and possibly before it returns;
/// the server then calls the LateAnswer. To decline a request, it returns an empty one and never calls `ready`.
using AsyncHandler = std::function<LateAnswer(const HttpRequest&, std::function<void()> ready)>;

/// The expected cost of a request. A lane is a class of requests with its own thread pool, so a request waits
/// only for others in its lane.
struct Load {
  std::string_view lane{};  ///< The lane must be a string literal.
  std::size_t bytes{0};     ///< The bytes that the handler may read or write, or 0 for few.
};

enum class TlsVersion { v1_0, v1_1, v1_2, v1_3 };

struct HttpServerOptions {
  static constexpr std::size_t kShortBody = 64 << 10;  ///< In bytes.

  ListenAddress address{};
  std::string certificate{};  ///< PEM text, with its chain. If it is empty, the server uses no TLS.
  std::string private_key{};  ///< PEM text.
  TlsVersion min_tls_version{TlsVersion::v1_2};
  std::size_t max_body{16 << 20};                   ///< In bytes. A longer body is answered with 413.
  unsigned max_connections{512};                    ///< Further clients wait for one to end or be evicted.
  Duration head{std::chrono::seconds{9}};           ///< The limit for the TLS handshake and a request's headers.
  Duration idle{std::chrono::seconds{30}};          ///< A connection that is silent for so long is closed.
  Duration longest{std::chrono::seconds{150}};      ///< A body may take so long plus `idle` to arrive.
  AsyncHandler begin{};                             ///< If set, it is tried first for bodies up to kShortBody.
  std::function<void(unsigned status)> answered{};  ///< If set, it is called for each response.
  /// Gets a request without its body, and returns false if the response does not depend on the body, which may then be
  /// dropped. It runs on the server's thread, so it must not block or throw. It may be empty.
  std::function<bool(const HttpRequest&)> wants_body{};
  /// Chooses the lane of a request and estimates its cost, under the same rules. If it is empty, all share one lane.
  std::function<Load(const HttpRequest&, std::size_t body_bytes)> load{};
};

/// Answers requests while it lives. One thread serves all connections; handlers have threads of their own, as many as
/// are busy at once.
class HttpServer {
 public:
  /// A handler may block, and is called from many threads at once. An exception is logged and answered with 500.
  using Handler = std::function<HttpResponse(const HttpRequest&)>;

  /// Throws ConfigError if it can't listen on the address, or can't use the certificate and key.
  HttpServer(const HttpServerOptions& options, Handler handler, LogSink log);
  /// Waits for running handlers, and briefly for their responses to be sent.
  ~HttpServer();

  [[nodiscard]] std::uint16_t port() const noexcept;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill::server
