// A minimal HTTP/1.0 client on plain sockets, for asking one of Waybill's own servers.

#include "server/http_get.hpp"

#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <memory>

#include "waybill/detail/text.hpp"
#include "waybill/error.hpp"

namespace waybill::server {
namespace {

constexpr std::size_t kMaxResponseBytes = 1 << 20;

class ClientSocket {
 public:
  ClientSocket(int family, Duration until)
      : descriptor_(::socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)), deadline_(until) {}
  ~ClientSocket() { ::close(descriptor_); }
  ClientSocket(const ClientSocket&) = delete;
  ClientSocket& operator=(const ClientSocket&) = delete;

  /// Returns 0, or the number of the error.
  int send_and_receive(const addrinfo& server, const std::string& request, std::string& answer) const {
    if (::connect(descriptor_, server.ai_addr, server.ai_addrlen) != 0 && errno != EINPROGRESS) return errno;
    if (!poll_until_deadline(POLLOUT)) return ETIMEDOUT;
    if (::send(descriptor_, request.data(), request.size(), MSG_NOSIGNAL) < 0) return errno;
    for (std::array<char, 4096> part{}; answer.size() < kMaxResponseBytes;) {
      if (!poll_until_deadline(POLLIN)) return ETIMEDOUT;
      const ssize_t size = ::recv(descriptor_, part.data(), part.size(), 0);
      if (size <= 0) return size == 0 ? 0 : errno;
      answer.append(part.data(), static_cast<std::size_t>(size));
    }
    return EMSGSIZE;
  }

 private:
  [[nodiscard]] bool poll_until_deadline(short event) const {
    pollfd wanted{descriptor_, event, 0};
    const auto left = (deadline_ - steady_time()) / std::chrono::milliseconds{1};
    return left > 0 && ::poll(&wanted, 1, static_cast<int>(left)) > 0;
  }

  const int descriptor_;
  const Duration deadline_;
};

/// The answer to a request of HTTP/1.0 is not chunked, and ends with the connection.
HttpResponse parse_http_response(std::string_view answer) {
  std::string_view status_line = detail::cut_word(answer, '\n');
  (void)detail::cut_word(status_line, ' ');
  HttpResponse response{detail::parse_number<unsigned>(detail::cut_word(status_line, ' ')).value_or(0), {}};
  for (std::string_view line; !(line = detail::trim(detail::cut_word(answer, '\n'), "\r")).empty();) {
    const std::string_view name = detail::cut_word(line, ':');
    response.headers.emplace_back(name, detail::trim(line, " "));
  }
  response.body = answer;
  return response;
}

}  // namespace

HttpResponse http_get(const ListenAddress& address, const std::string& target, Duration timeout) {
  const std::string port = std::to_string(address.port);
  const std::string host =
      (address.host.find(':') == std::string::npos ? address.host : "[" + address.host + "]") + ":" + port;
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (const int code = ::getaddrinfo(address.host.c_str(), port.c_str(), &hints, &found); code != 0)
    throw ConfigError("can't find " + address.host + ": " + ::gai_strerror(code));
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owned{found, ::freeaddrinfo};
  const std::string request = "GET " + target + " HTTP/1.0\r\nHost: " + host + "\r\n\r\n";
  const Duration until = steady_time() + timeout;
  int error = 0;
  for (const addrinfo* server = found; server != nullptr; server = server->ai_next) {
    std::string answer;
    error = ClientSocket{server->ai_family, until}.send_and_receive(*server, request, answer);
    if (error == 0) return parse_http_response(answer);
  }
  throw StorageError(ErrorCode::unavailable, "no answer from " + host + ": " + std::strerror(error));
}

}  // namespace waybill::server
