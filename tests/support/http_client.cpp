#include "support/http_client.hpp"

#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <memory>
#include <system_error>

#include "support/patience.hpp"

namespace waybill::test {

HttpClient::HttpClient(std::uint16_t port, const std::string& host) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (::getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &found) != 0)
    throw std::runtime_error("no address " + host);
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> address(found, ::freeaddrinfo);
  socket_ = ::socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const timeval limit{static_cast<time_t>(patience().count()), 0};
  ::setsockopt(socket_, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  if (::connect(socket_, address->ai_addr, address->ai_addrlen) == 0) return;
  const int error = errno;
  ::close(socket_);
  throw std::system_error(error, std::generic_category(), "connect");
}

HttpClient::~HttpClient() { ::close(socket_); }

bool HttpClient::send(const std::string& bytes) const {
  return ::send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(bytes.size());
}

std::string HttpClient::receive() const {
  constexpr std::string_view kLength = "Content-Length: ";
  std::string text;
  for (char byte = 0; ::recv(socket_, &byte, 1, 0) == 1;) {
    text += byte;
    const std::size_t end = text.find("\r\n\r\n");
    const std::size_t length = text.find(kLength);
    if (end == std::string::npos) continue;
    if (length == std::string::npos || text.size() >= end + 4 + std::stoul(text.substr(length + kLength.size()))) break;
  }
  return text;
}

bool HttpClient::is_closed() const {
  std::array<char, 4096> bytes{};
  ssize_t count = 1;
  while (count > 0) count = ::recv(socket_, bytes.data(), bytes.size(), 0);
  return count == 0 || errno == ECONNRESET;
}

std::string get_request(const std::string& path) { return "GET " + path + " HTTP/1.1\r\nHost: localhost\r\n\r\n"; }

}  // namespace waybill::test
