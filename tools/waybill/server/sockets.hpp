#pragma once
// What a server asks the kernel about its TCP sockets.

#include <cstddef>
#include <cstdint>
#include <string>

#include "server/http_server.hpp"

namespace waybill::server {

/// Listens while it lives.
class ListeningSocket {
 public:
  /// Throws ConfigError.
  explicit ListeningSocket(const ListenAddress& address);
  ~ListeningSocket();
  ListeningSocket(const ListeningSocket&) = delete;
  ListeningSocket& operator=(const ListeningSocket&) = delete;

  [[nodiscard]] int descriptor() const noexcept { return descriptor_; }
  [[nodiscard]] std::uint16_t port() const noexcept;

 private:
  int descriptor_;
};

/// Connections that wait to be accepted.
[[nodiscard]] std::size_t queue_length(int listener);
/// Of a connection that was just accepted.
[[nodiscard]] Duration time_in_queue(int socket);
/// The client's address, without its port; empty when it has gone.
[[nodiscard]] std::string peer_of(int socket);
[[nodiscard]] bool has_unread_bytes(int socket);
/// How many more files this process can open, `wanted` at most. Raises its soft limit as far as that takes.
[[nodiscard]] unsigned reserve_descriptors(unsigned wanted);

}  // namespace waybill::server
