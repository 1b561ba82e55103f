// Opens the HTTP server's listening socket, and asks the kernel about its accept queue and its connections.

#include "server/sockets.hpp"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <memory>

#include "waybill/error.hpp"

namespace waybill::server {
namespace {

constexpr int kListenBacklog = 4096;        // A client that finds the queue full retries only after a second.
constexpr int kMaxUnsentBytes = 128 << 10;  // Otherwise the kernel keeps megabytes for a client that does not read.

using AddressList = std::unique_ptr<addrinfo, void (*)(addrinfo*)>;

AddressList resolve(const ListenAddress& address) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE;
  addrinfo* found = nullptr;
  const std::string port = std::to_string(address.port);
  if (const int code = ::getaddrinfo(address.host.c_str(), port.c_str(), &hints, &found); code != 0)
    throw ConfigError("can't listen on " + address.host + ": " + ::gai_strerror(code));
  return {found, ::freeaddrinfo};
}

int listen_on(const ListenAddress& address) {
  const AddressList list = resolve(address);
  const int fd = ::socket(list->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const int yes = 1;
  if (fd >= 0 && ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes) == 0 &&
      ::bind(fd, list->ai_addr, list->ai_addrlen) == 0 && ::listen(fd, kListenBacklog) == 0)
    return fd;
  const std::string why = std::strerror(errno);
  if (fd >= 0) ::close(fd);
  throw ConfigError("can't listen on " + address.host + " port " + std::to_string(address.port) + ": " + why);
}

std::uint16_t port_of(int fd) {
  sockaddr_storage address{};
  socklen_t length = sizeof address;
  std::array<char, 8> port{};
  if (::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &length) != 0 ||
      ::getnameinfo(reinterpret_cast<sockaddr*>(&address), length, nullptr, 0, port.data(), port.size(),
                    NI_NUMERICSERV) != 0)
    return 0;
  return static_cast<std::uint16_t>(std::strtoul(port.data(), nullptr, 10));
}

/// Returns zeros if the kernel does not answer.
tcp_info tcp_info_of(int socket) {
  tcp_info info{};
  socklen_t length = sizeof info;
  ::getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &length);
  return info;
}

}  // namespace

ListeningSocket::ListeningSocket(const ListenAddress& address) : descriptor_(listen_on(address)) {
  // Accepted connections inherit this option from the listening socket.
  ::setsockopt(descriptor_, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kMaxUnsentBytes, sizeof kMaxUnsentBytes);
}

ListeningSocket::~ListeningSocket() { ::close(descriptor_); }

std::uint16_t ListeningSocket::port() const noexcept { return port_of(descriptor_); }

std::size_t accept_queue_length(int listener) {
  pollfd waiting{listener, POLLIN, 0};
  if (::poll(&waiting, 1, 0) != 1) return 0;
  return std::max(1U, tcp_info_of(listener).tcpi_unacked);  // For a listener, this field is the queue's length.
}

// The field is the time since data was last sent. On a socket that was just accepted, it counts from the handshake.
Duration time_in_accept_queue(int socket) { return std::chrono::milliseconds{tcp_info_of(socket).tcpi_last_data_sent}; }

std::string peer_address_of(int socket) {
  sockaddr_storage address{};
  socklen_t length = sizeof address;
  std::array<char, NI_MAXHOST> host{};
  if (::getpeername(socket, reinterpret_cast<sockaddr*>(&address), &length) == 0)
    ::getnameinfo(reinterpret_cast<sockaddr*>(&address), length, host.data(), host.size(), nullptr, 0, NI_NUMERICHOST);
  return host.data();
}

bool has_unread_bytes(int socket) {
  int count = 0;
  return ::ioctl(socket, FIONREAD, &count) == 0 && count > 0;
}

// Raises the soft limit on open files so that `wanted` more can be opened, and returns how many really can.
unsigned reserve_descriptors(unsigned wanted) {
  std::error_code without_proc;
  const auto used =
      static_cast<rlim_t>(std::distance(std::filesystem::directory_iterator{"/proc/self/fd", without_proc}, {}));
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= used + wanted) return wanted;
  const rlimit raised{std::min(used + wanted, limit.rlim_max), limit.rlim_max};
  if (::setrlimit(RLIMIT_NOFILE, &raised) == 0) limit = raised;
  return static_cast<unsigned>(limit.rlim_cur - std::min(used, limit.rlim_cur));
}

}  // namespace waybill::server
