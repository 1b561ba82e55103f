#pragma once
// Plain POSIX stream sockets for the proxy in front of ZeroMQ's sockets (gate.hpp). They take ZeroMQ's syntax for
// endpoints: `tcp://HOST:PORT`, `ipc://PATH`, and `ipc://@NAME`, which is an abstract Unix socket and has no file.

#include <optional>
#include <span>
#include <string>
#include <utility>

struct pollfd;

namespace waybill::transports {

/// Owns a file descriptor, or none. Thread-compatible.
class OwnedDescriptor {
 public:
  explicit OwnedDescriptor(int number = -1) : fd_(number) {}
  ~OwnedDescriptor();
  OwnedDescriptor(OwnedDescriptor&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  OwnedDescriptor& operator=(OwnedDescriptor&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  OwnedDescriptor(const OwnedDescriptor&) = delete;
  OwnedDescriptor& operator=(const OwnedDescriptor&) = delete;

  [[nodiscard]] int get() const { return fd_; }
  explicit operator bool() const { return fd_ >= 0; }

 private:
  int fd_;
};

// None of the sockets blocks. Over TCP they have keep-alive, which gives a silent peer up after 11 s.

/// Takes the place of a file at the path, and gives it the `mode`. A host must be a number. Throws std::system_error.
[[nodiscard]] OwnedDescriptor listen_at(const std::string& endpoint, std::optional<unsigned> mode = {});
/// Returns the endpoint with the port that the listening socket got.
[[nodiscard]] std::string with_bound_port(const std::string& endpoint, int listening);
/// Returns none if the endpoint can't be reached now, or if something happens to one of the `interruptions` first.
[[nodiscard]] OwnedDescriptor connect_to(const std::string& endpoint, std::span<const pollfd> interruptions = {});

/// Returns a new endpoint without a file. Every process can connect to it, so ask is_peer_this_process().
[[nodiscard]] std::string random_abstract_endpoint();
[[nodiscard]] bool is_peer_this_process(int connection);
/// Each connection that connect_to() makes to a private endpoint has a name, which the other end sees as its peer's.
[[nodiscard]] std::string local_socket_name(int connection);
[[nodiscard]] std::string peer_socket_name(int connection);

/// Returns whether the process may open a few dozen more files.
[[nodiscard]] bool has_spare_descriptors();

}  // namespace waybill::transports
