// Starts servers on free loopback ports for the benchmarks, and sends them requests with a minimal HTTP client.

#include "loopback.hpp"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <deque>
#include <stdexcept>
#include <string_view>

namespace waybill::bench {
namespace {

sockaddr_in loopback(std::uint16_t port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  address.sin_port = htons(port);
  return address;
}

struct Socket {
  int fd{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  Socket() = default;
  ~Socket() { ::close(fd); }
  Socket(const Socket&) = delete;
  Socket& operator=(const Socket&) = delete;
};

/// An HTTP connection with one request at a time.
class HttpClient {
 public:
  explicit HttpClient(std::uint16_t port) {
    const sockaddr_in address = loopback(port);
    const int yes = 1;
    if (::setsockopt(socket_.fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes) != 0 ||
        ::connect(socket_.fd, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0)
      throw std::runtime_error("nobody listens on port " + std::to_string(port));
  }
  [[nodiscard]] int fd() const { return socket_.fd; }

  void send_request(const std::string& request) {
    response_.clear();
    if (::send(socket_.fd, request.data(), request.size(), MSG_NOSIGNAL) != static_cast<ssize_t>(request.size()))
      throw std::runtime_error("a request was not taken");
  }
  /// Reads what has arrived, and returns whether the answer is complete.
  bool read() {
    std::array<char, 4096> part{};
    const ssize_t size = ::recv(socket_.fd, part.data(), part.size(), 0);
    if (size <= 0) throw std::runtime_error("the server has hung up");
    response_.append(part.data(), static_cast<std::size_t>(size));
    constexpr std::string_view kEnd = "\r\n\r\n";
    constexpr std::string_view kLength = "Content-Length: ";
    const std::size_t end = response_.find(kEnd);
    if (end == std::string::npos) return false;
    std::size_t length = 0;
    if (const std::size_t field = response_.find(kLength); field < end)
      std::from_chars(response_.data() + field + kLength.size(), response_.data() + end, length);
    if (response_.size() < end + kEnd.size() + length) return false;
    if (!response_.starts_with("HTTP/1.1 2")) throw std::runtime_error("the server answered " + response_);
    return true;
  }

 private:
  Socket socket_;
  std::string response_;
};

}  // namespace

ClosedPort::ClosedPort() : socket_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
  sockaddr_in address = loopback(0);
  socklen_t size = sizeof(address);
  auto* const name = reinterpret_cast<sockaddr*>(&address);
  if (::bind(socket_, name, size) != 0 || ::getsockname(socket_, name, &size) != 0) {
    ::close(socket_);
    throw std::runtime_error("no port is free");
  }
  port_ = ntohs(address.sin_port);
}

ClosedPort::~ClosedPort() { ::close(socket_); }

void set_tcp_nodelay(int socket) {
  const int yes = 1;
  ::setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
}

void exec_serve(const std::string& program, const std::string& store, const std::string& port) {
  ::execl(program.c_str(), "waybill", "serve", "--quiet", "--store", store.c_str(), "--listen", port.c_str(), nullptr);
  throw std::runtime_error("can't run " + program);
}

void send_requests(std::uint16_t port, const std::vector<std::string>& requests, std::size_t connections) {
  std::deque<HttpClient> clients;
  std::vector<pollfd> waiting;
  auto next = requests.begin();
  while (clients.size() < std::min(connections, requests.size())) {
    waiting.push_back({clients.emplace_back(port).fd(), POLLIN, 0});
    clients.back().send_request(*next++);
  }
  for (std::size_t answered = 0; answered < requests.size();) {
    ::poll(waiting.data(), waiting.size(), -1);
    for (std::size_t i = 0; i < waiting.size(); ++i) {
      if (waiting[i].revents == 0 || !clients[i].read()) continue;
      ++answered;
      if (next != requests.end()) clients[i].send_request(*next++);
    }
  }
}

LoopbackServer::LoopbackServer(const std::string& name, const std::function<void(const std::string&)>& run)
    : port_(ClosedPort().port()), child_([&] { run(std::to_string(port_)); }) {
  const sockaddr_in address = loopback(port_);
  const auto listens = [&] {
    return ::connect(Socket{}.fd, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) == 0;
  };
  child_.wait_until(listens, kChildTimeout, name + " listened");
}

}  // namespace waybill::bench
