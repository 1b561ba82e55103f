#pragma once
// A listening socket, and queries to the kernel about a server's TCP sockets.

#include <cstddef>
#include <cstdint>
#include <string>

#include "server/http_server.hpp"

namespace waybill::server {

class ListeningSocket {
 public:
  /// Throws ConfigError if the address can't be resolved or bound.
  explicit ListeningSocket(const ListenAddress& address);
  ~ListeningSocket();
  ListeningSocket(const ListeningSocket&) = delete;
  ListeningSocket& operator=(const ListeningSocket&) = delete;

  [[nodiscard]] int descriptor() const noexcept { return descriptor_; }
  [[nodiscard]] std::uint16_t port() const noexcept;

 private:
  int descriptor_;
};

/// Returns the number of connections that wait to be accepted.
[[nodiscard]] std::size_t accept_queue_length(int listener);
/// Returns how long a connection that was just accepted had waited.
[[nodiscard]] Duration time_in_accept_queue(int socket);
/// Returns the client's address without its port, or nothing if the client has gone.
[[nodiscard]] std::string peer_address_of(int socket);
[[nodiscard]] bool has_unread_bytes(int socket);
/// Returns how many more files this process can open, up to `wanted`. Raises the soft limit as far as needed.
[[nodiscard]] unsigned reserve_descriptors(unsigned wanted);

}  // namespace waybill::server
