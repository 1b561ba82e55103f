#pragma once
// HTTP for the pages and the API of waybill, over libmicrohttpd.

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
  std::string method;  ///< GET, POST, …
  std::string path;    ///< percent-decoded, from the first slash to the question mark
  Fields query;        ///< percent-decoded, in order
  Fields headers;      ///< as sent, in order
  std::string body;

  /// The first of that name, whatever its case; empty when there is none.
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
  std::uint16_t port{0};  ///< 0: any free one

  /// `PORT` (on 127.0.0.1), `HOST:PORT`, `[::1]:PORT`. Throws ConfigError.
  [[nodiscard]] static ListenAddress parse(const std::string& text);
};

/// Gives an answer that was begun before.
using LateAnswer = std::function<HttpResponse()>;
/// Begins to answer a request, without waiting for anything. `ready` may be called from any thread, once, also before
/// this returns: then the late answer is asked for. An empty one: this request is not for it, and `ready` is forgotten.
using BeginAnswer = std::function<LateAnswer(const HttpRequest&, std::function<void()> ready)>;

/// What a request asks of the server. It waits only behind those of its own lane, as Workers says.
struct Load {
  std::string_view lane{};  ///< a literal
  std::size_t bytes{0};     ///< that its handler may read or write; 0: few
};

enum class TlsVersion { v1_0, v1_1, v1_2, v1_3 };

struct HttpServerOptions {
  static constexpr std::size_t kShortBody = 64 << 10;  ///< bytes

  ListenAddress address{};
  std::string certificate{};  ///< PEM text, with its chain; empty: no TLS
  std::string private_key{};  ///< PEM text
  TlsVersion lowest_tls{TlsVersion::v1_0};
  std::size_t max_body{16 << 20};                   ///< bytes; a longer one is answered 413
  unsigned max_connections{512};                    ///< one more waits until one ends or gives way: eviction.hpp
  Duration head{std::chrono::seconds{9}};           ///< for the TLS handshake and a request's headers
  Duration idle{std::chrono::seconds{30}};          ///< a connection that says nothing for so long is closed
  Duration longest{std::chrono::seconds{150}};      ///< for a body to come in, beyond `idle`
  BeginAnswer begin{};                              ///< is asked first, with short bodies only; may be empty
  std::function<void(unsigned status)> answered{};  ///< called with each answer; may be empty
  /// Is asked with the headers; false: the handler's answer does not depend on the body, which may be dropped. Like
  /// `load` it must not wait or throw, and may be empty.
  std::function<bool(const HttpRequest&)> wants_body{};
  std::function<Load(const HttpRequest&, std::size_t body_bytes)> load{};
};

/// Answers requests while it lives. One thread serves all connections; handlers have threads of their own, as many as
/// are busy at once.
class HttpServer {
 public:
  /// May wait. Called from many threads at once. What it throws is logged and answered 500.
  using Handler = std::function<HttpResponse(const HttpRequest&)>;

  /// Throws ConfigError when it can't listen there.
  HttpServer(const HttpServerOptions& options, Handler handler, LogSink log);
  /// Lets what was begun end, and be sent.
  ~HttpServer();

  [[nodiscard]] std::uint16_t port() const noexcept;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill::server
