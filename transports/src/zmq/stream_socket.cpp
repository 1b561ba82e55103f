// Listens at ZeroMQ's endpoints (tcp:// and ipc://) and connects to them with plain system sockets. See gate.hpp.

#include "zmq/stream_socket.hpp"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <cstddef>
#include <cstring>
#include <system_error>
#include <vector>

#include "core/internal/hash.hpp"

namespace waybill::transports {
namespace {

constexpr std::size_t kSchemeLength = 6;  ///< of tcp:// and ipc://

struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t size{sizeof(sockaddr_storage)};

  [[nodiscard]] sockaddr* get() { return static_cast<sockaddr*>(static_cast<void*>(&storage)); }
  [[nodiscard]] bool is_unix_socket() const { return storage.ss_family == AF_UNIX; }
  [[nodiscard]] std::string bytes() const {
    return {static_cast<const char*>(static_cast<const void*>(&storage)), size};
  }
};

std::vector<SocketAddress> unix_socket_address(const std::string& path) {
  sockaddr_un local{};
  if (path.size() >= sizeof local.sun_path) return {};
  local.sun_family = AF_UNIX;
  path.copy(std::data(local.sun_path), path.size());
  if (path.starts_with('@')) local.sun_path[0] = '\0';
  SocketAddress address;
  std::memcpy(&address.storage, &local, sizeof local);
  address.size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size());
  return {address};
}

std::vector<SocketAddress> addresses_of(const std::string& endpoint) {
  if (endpoint.starts_with("ipc://")) return unix_socket_address(endpoint.substr(kSchemeLength));
  const std::size_t colon = endpoint.rfind(':');
  std::string host = endpoint.substr(kSchemeLength, colon - kSchemeLength);
  if (host.starts_with('[')) host = host.substr(1, host.size() - 2);
  const std::string port = endpoint.ends_with(":*") ? "0" : endpoint.substr(colon + 1);
  addrinfo wanted{};
  wanted.ai_socktype = SOCK_STREAM;
  wanted.ai_flags = AI_NUMERICSERV;
  addrinfo* found = nullptr;
  if (::getaddrinfo(host.c_str(), port.c_str(), &wanted, &found) != 0) return {};
  std::vector<SocketAddress> addresses;
  for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
    addresses.push_back({.size = one->ai_addrlen});
    std::memcpy(&addresses.back().storage, one->ai_addr, one->ai_addrlen);
  }
  ::freeaddrinfo(found);
  return addresses;
}

void set_socket_option(const OwnedDescriptor& socket, int level, int option, int value) {
  ::setsockopt(socket.get(), level, option, &value, sizeof value);
}

/// Connections inherit these options from the socket that listens.
OwnedDescriptor socket_for(const SocketAddress& address) {
  OwnedDescriptor socket{::socket(address.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
  if (!socket || address.is_unix_socket()) return socket;
  if (address.storage.ss_family == AF_INET6) set_socket_option(socket, IPPROTO_IPV6, IPV6_V6ONLY, 0);
  set_socket_option(socket, IPPROTO_TCP, TCP_NODELAY, 1);
  set_socket_option(socket, SOL_SOCKET, SO_KEEPALIVE, 1);
  set_socket_option(socket, IPPROTO_TCP, TCP_KEEPIDLE, 5);
  set_socket_option(socket, IPPROTO_TCP, TCP_KEEPINTVL, 2);
  set_socket_option(socket, IPPROTO_TCP, TCP_KEEPCNT, 3);
  return socket;
}

bool wait_until_connected(const OwnedDescriptor& socket, std::span<const pollfd> interruptions) {
  constexpr int kLongestMilliseconds = 3500;  // TCP tries three times in this time.
  std::vector<pollfd> items(interruptions.begin(), interruptions.end());
  items.push_back({socket.get(), POLLOUT, 0});
  return ::poll(items.data(), items.size(), kLongestMilliseconds) > 0 && items.back().revents == POLLOUT;
}

}  // namespace

OwnedDescriptor::~OwnedDescriptor() {
  if (fd_ >= 0) ::close(fd_);
}

OwnedDescriptor listen_at(const std::string& endpoint, std::optional<unsigned> mode) {
  constexpr int kBacklog = 4096;  // Whoever finds the queue full tries again only after a second.
  const auto require = [](bool done) {
    if (!done) throw std::system_error(errno, std::generic_category());
  };
  std::vector<SocketAddress> addresses = addresses_of(endpoint);
  if (addresses.empty())
    throw std::system_error(endpoint.starts_with("ipc://") ? ENAMETOOLONG : EINVAL, std::generic_category());
  SocketAddress& address = addresses.front();
  OwnedDescriptor socket = socket_for(address);
  require(static_cast<bool>(socket));
  const std::string path = endpoint.substr(kSchemeLength);
  const bool has_file = address.is_unix_socket() && !path.starts_with('@');
  if (has_file) ::unlink(path.c_str());
  set_socket_option(socket, SOL_SOCKET, SO_REUSEADDR, 1);
  require(::bind(socket.get(), address.get(), address.size) == 0);
  if (has_file && mode) require(::chmod(path.c_str(), *mode) == 0);
  require(::listen(socket.get(), kBacklog) == 0);
  return socket;
}

std::string with_bound_port(const std::string& endpoint, int listening) {
  SocketAddress address;
  if (::getsockname(listening, address.get(), &address.size) != 0 || address.is_unix_socket()) return endpoint;
  sockaddr_in start{};  // IPv6 has its port in the same place.
  std::memcpy(&start, &address.storage, sizeof start);
  return endpoint.substr(0, endpoint.rfind(':') + 1) + std::to_string(ntohs(start.sin_port));
}

OwnedDescriptor connect_to(const std::string& endpoint, std::span<const pollfd> interruptions) {
  for (SocketAddress& address : addresses_of(endpoint)) {
    OwnedDescriptor socket = socket_for(address);
    // Binding to an address that has only its family makes Linux choose a unique abstract name (autobind). The other
    // end can then tell this connection from others by peer_socket_name().
    if (endpoint.starts_with("ipc://@") && ::bind(socket.get(), address.get(), sizeof(sa_family_t)) != 0) continue;
    // Keep-alive rests while sent bytes are unacknowledged, so a cut link needs this limit in milliseconds too.
    if (!address.is_unix_socket()) set_socket_option(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, 11'000);
    if (::connect(socket.get(), address.get(), address.size) == 0) return socket;
    if (errno == EINPROGRESS && wait_until_connected(socket, interruptions)) return socket;
  }
  return OwnedDescriptor{};
}

std::string random_abstract_endpoint() { return "ipc://@waybill-" + detail::random_hex(32); }

bool is_peer_this_process(int connection) {
  ucred peer{};
  socklen_t size = sizeof peer;
  return ::getsockopt(connection, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 && peer.pid == ::getpid();
}

std::string local_socket_name(int connection) {
  SocketAddress address;
  return ::getsockname(connection, address.get(), &address.size) == 0 ? address.bytes() : std::string{};
}

std::string peer_socket_name(int connection) {
  SocketAddress address;
  return ::getpeername(connection, address.get(), &address.size) == 0 ? address.bytes() : std::string{};
}

// Returns whether at least kSpare of the highest descriptor numbers are free, which poll() reports as POLLNVAL. The
// lowest free number is always taken first, so the highest ones are the last to go.
bool has_spare_descriptors() {
  constexpr int kSpare = 32;
  std::array<pollfd, 2 * std::size_t{kSpare}> highest{};
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);
  auto number = static_cast<int>(std::min<rlim_t>(limit.rlim_cur, INT_MAX));
  for (pollfd& one : highest) one.fd = --number;
  ::poll(highest.data(), std::min<rlim_t>(limit.rlim_cur, highest.size()), 0);  // If it fails, none counts as free.
  return std::count_if(highest.begin(), highest.end(), [](pollfd one) { return one.revents == POLLNVAL; }) >= kSpare;
}

}  // namespace waybill::transports
