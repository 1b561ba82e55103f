// Sends systemd the notifications of a service of Type=notify, and reads the interval of its watchdog.

#include "server/service_manager.hpp"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <charconv>
#include <cstddef>
#include <cstdlib>
#include <cstring>

namespace waybill::server {

// Notifies systemd without blocking. The protocol is a single datagram, which sd_notify(3) promises to keep, so a
// device needs no libsystemd for it.
void notify_systemd(std::string_view state) noexcept {
  const char* path = std::getenv("NOTIFY_SOCKET");
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::size_t length = path == nullptr ? 0 : std::strlen(path);
  if (length < 2 || length >= sizeof address.sun_path) return;
  std::memcpy(address.sun_path, path, length);
  if (address.sun_path[0] == '@') address.sun_path[0] = '\0';
  const int fd = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return;
  [[maybe_unused]] const auto sent =
      ::sendto(fd, state.data(), state.size(), MSG_NOSIGNAL | MSG_DONTWAIT, reinterpret_cast<const sockaddr*>(&address),
               static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + length));
  ::close(fd);
}

std::optional<Duration> systemd_watchdog_timeout() noexcept {
  const char* text = std::getenv("WATCHDOG_USEC");
  const char* process = std::getenv("WATCHDOG_PID");
  std::int64_t microseconds = 0;
  if (text == nullptr || (process != nullptr && std::atoi(process) != ::getpid())) return std::nullopt;
  std::from_chars(text, text + std::strlen(text), microseconds);
  if (microseconds <= 0) return std::nullopt;
  return Duration{microseconds};
}

}  // namespace waybill::server
