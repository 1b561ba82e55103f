#include "transports/http_server.hpp"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <stdexcept>

namespace waybill::test {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kLook{5};
constexpr milliseconds kDrip{20};

/// More bytes of the connection; false at its end, or when the test has ended.
bool receive(int fd, std::string& bytes, const std::atomic<bool>& ended) {
  while (!ended) {
    pollfd entry{fd, POLLIN, 0};
    if (::poll(&entry, 1, static_cast<int>(kLook.count())) == 0) continue;
    std::array<char, 65536> block{};
    const ssize_t count = ::recv(fd, block.data(), block.size(), 0);
    if (count <= 0) return false;
    bytes.append(block.data(), static_cast<std::size_t>(count));
    return true;
  }
  return false;
}

std::string lower(std::string text) {
  std::transform(text.begin(), text.end(), text.begin(),
                 [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; });
  return text;
}

HttpRequest parse_head(const std::string& head) {
  HttpRequest request;
  const std::size_t line_end = head.find("\r\n");
  const std::string line = head.substr(0, line_end);
  const std::size_t blank = line.find(' ');
  request.method = line.substr(0, blank);
  request.target = line.substr(blank + 1, line.rfind(' ') - blank - 1);
  for (std::size_t at = line_end + 2; at < head.size();) {
    const std::size_t end = std::min(head.find("\r\n", at), head.size());
    const std::size_t colon = head.find(':', at);
    request.headers[lower(head.substr(at, colon - at))] = head.substr(colon + 2, end - colon - 2);
    at = end + 2;
  }
  return request;
}

/// The next request of the connection, off the front of `bytes`.
std::optional<HttpRequest> next_request(int fd, std::string& bytes, const std::atomic<bool>& ended) {
  std::size_t head_end = 0;
  while ((head_end = bytes.find("\r\n\r\n")) == std::string::npos)
    if (!receive(fd, bytes, ended) || bytes.front() < 'A' || bytes.front() > 'Z') return std::nullopt;  // no HTTP
  HttpRequest request = parse_head(bytes.substr(0, head_end));
  const auto length = request.headers.find("content-length");
  const std::size_t size = length == request.headers.end() ? 0 : std::stoul(length->second);
  bytes.erase(0, head_end + 4);
  while (bytes.size() < size)
    if (!receive(fd, bytes, ended)) return std::nullopt;
  request.body = bytes.substr(0, size);
  bytes.erase(0, size);
  return request;
}

void send_all(int fd, const std::string& bytes, bool drip, const std::atomic<bool>& ended) {
  for (std::size_t at = 0; at < bytes.size() && !ended;) {
    const ssize_t count = ::send(fd, bytes.data() + at, drip ? 1 : bytes.size() - at, MSG_NOSIGNAL);
    if (count <= 0) return;
    at += static_cast<std::size_t>(count);
    if (drip) std::this_thread::sleep_for(kDrip);
  }
}

void reset(int fd) {
  const linger at_once{1, 0};
  ::setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
}

}  // namespace

HttpReply http_reply(int status, const std::string& body, const std::string& headers) {
  return {"HTTP/1.1 " + std::to_string(status) + " Said\r\nContent-Length: " + std::to_string(body.size()) + "\r\n" +
          headers + "\r\n" + body};
}

HttpServer::HttpServer(Handler handler, bool ipv6) : handler_(std::move(handler)), ipv6_(ipv6) {
  listener_ = ::socket(ipv6 ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_storage address{};
  socklen_t size = ipv6 ? sizeof(sockaddr_in6) : sizeof(sockaddr_in);
  if (ipv6) {
    auto& place = reinterpret_cast<sockaddr_in6&>(address);
    place.sin6_family = AF_INET6;
    place.sin6_addr = in6addr_loopback;
  } else {
    auto& place = reinterpret_cast<sockaddr_in&>(address);
    place.sin_family = AF_INET;
    place.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  }
  auto* const name = reinterpret_cast<sockaddr*>(&address);
  if (::bind(listener_, name, size) != 0 || ::listen(listener_, 64) != 0 || ::getsockname(listener_, name, &size) != 0)
    throw std::runtime_error("the test's HTTP server can't listen");
  port_ = ntohs(ipv6 ? reinterpret_cast<sockaddr_in6&>(address).sin6_port
                     : reinterpret_cast<sockaddr_in&>(address).sin_port);
  acceptor_ = std::thread([this] { accept_all(); });
}

HttpServer::~HttpServer() {
  ended_ = true;
  acceptor_.join();
  for (std::thread& thread : threads_) thread.join();
  ::close(listener_);
}

std::string HttpServer::url(const std::string& rest) const {
  return std::string(ipv6_ ? "http://[::1]:" : "http://127.0.0.1:") + std::to_string(port_) + rest;
}

std::vector<HttpRequest> HttpServer::requests() {
  const std::lock_guard lock(mutex_);
  return requests_;
}

void HttpServer::accept_all() {
  while (!ended_) {
    pollfd entry{listener_, POLLIN, 0};
    if (::poll(&entry, 1, static_cast<int>(kLook.count())) <= 0) continue;
    const int connection = ::accept(listener_, nullptr, nullptr);
    if (connection < 0) continue;
    ++connections_;
    threads_.emplace_back([this, connection] { serve(connection); });
  }
}

HttpReply HttpServer::answer(HttpRequest request) {
  const int now = ++at_once_;
  for (int seen = most_at_once_; seen < now && !most_at_once_.compare_exchange_weak(seen, now);) {
  }
  {
    const std::lock_guard lock(mutex_);
    requests_.push_back(request);
  }
  while (held_ && !ended_) std::this_thread::sleep_for(milliseconds{1});
  const std::lock_guard lock(mutex_);
  HttpReply reply = handler_(request);
  --at_once_;
  return reply;
}

void HttpServer::serve(int connection) {
  std::string bytes;
  while (auto request = next_request(connection, bytes, ended_)) {
    const HttpReply reply = answer(std::move(*request));
    send_all(connection, reply.bytes, reply.drip, ended_);
    if (reply.then == HttpReply::Then::reset) reset(connection);
    while (reply.then == HttpReply::Then::hang && receive(connection, bytes, ended_)) {
    }
    if (reply.then != HttpReply::Then::keep) break;
  }
  ::close(connection);
}

}  // namespace waybill::test
