#pragma once
// A link that carries bytes slowly in one direction, between real sockets.

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <limits>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

namespace waybill::test {

/// Forwards its connections to a port of the loopback address. They share one pace, and the oldest that has bytes goes
/// first, as in the long queue of a modem. Thread-safe.
class SlowLink {
 public:
  enum class Slow { upload, download };
  /// It carries at most so many bytes in a second.
  static constexpr std::size_t kPace = 100'000;

  explicit SlowLink(std::uint16_t target, Slow slow = Slow::upload) : target_(target), slow_(slow) {
    sockaddr_in address = loopback(0);
    socklen_t size = sizeof address;
    auto* const name = reinterpret_cast<sockaddr*>(&address);
    if (::bind(listener_, name, size) != 0 || ::listen(listener_, 16) != 0 ||
        ::getsockname(listener_, name, &size) != 0)
      throw std::runtime_error("no port is free");
    host_ = "127.0.0.1:" + std::to_string(ntohs(address.sin_port));
    thread_ = std::thread([this] { run(); });
  }
  ~SlowLink() {
    has_ended_ = true;
    thread_.join();
    ::close(listener_);
  }
  SlowLink(const SlowLink&) = delete;
  SlowLink& operator=(const SlowLink&) = delete;

  [[nodiscard]] const std::string& host() const { return host_; }

  std::atomic<std::size_t> carried{0};                                           ///< bytes in the slow direction
  std::atomic<std::size_t> dies_after{std::numeric_limits<std::size_t>::max()};  ///< so many of them, without a sign

 private:
  static constexpr std::size_t kStepsPerSecond = 100;
  struct Pair {
    int slow_source;
    int slow_sink;
  };

  static sockaddr_in loopback(std::uint16_t port) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(port);
    return address;
  }

  /// With its usual buffer, the kernel would acknowledge a whole message before any of it is read.
  static int narrow_socket() {
    const int socket = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int buffer = 4096;
    const int segment = 1000;
    ::setsockopt(socket, SOL_SOCKET, SO_RCVBUF, &buffer, sizeof buffer);
    ::setsockopt(socket, IPPROTO_TCP, TCP_MAXSEG, &segment, sizeof segment);
    return socket;
  }

  static std::size_t carry(int from, int to) {
    std::array<char, kPace / kStepsPerSecond> bytes{};
    const ssize_t count = ::recv(from, bytes.data(), bytes.size(), MSG_DONTWAIT);
    if (count == 0) ::shutdown(to, SHUT_WR);
    if (count <= 0) return 0;
    ::send(to, bytes.data(), static_cast<std::size_t>(count), MSG_NOSIGNAL);
    return static_cast<std::size_t>(count);
  }

  void run() {
    std::vector<Pair> pairs;
    while (!has_ended_) {
      if (pollfd calling{listener_, POLLIN, 0}; ::poll(&calling, 1, 1000 / kStepsPerSecond) > 0) {
        const int client = ::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
        const int server = narrow_socket();
        const sockaddr_in address = loopback(target_);
        if (::connect(server, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
          ::shutdown(client, SHUT_RDWR);
        pairs.push_back(slow_ == Slow::upload ? Pair{client, server} : Pair{server, client});
      }
      std::size_t count = 0;
      for (const Pair& pair : pairs) {
        carry(pair.slow_sink, pair.slow_source);
        if (count == 0 && carried < dies_after) count = carry(pair.slow_source, pair.slow_sink);
      }
      carried += count;
    }
    for (const Pair& pair : pairs) {
      ::close(pair.slow_source);
      ::close(pair.slow_sink);
    }
  }

  std::uint16_t target_;
  Slow slow_;
  int listener_{narrow_socket()};
  std::string host_;
  std::atomic<bool> has_ended_{false};
  std::thread thread_;
};

/// Returns a payload that takes at least so long on a SlowLink.
inline std::string payload_that_takes(std::chrono::milliseconds time) {
  return '"' + std::string(SlowLink::kPace * static_cast<std::size_t>(time.count()) / 1000, 'x') + '"';
}

}  // namespace waybill::test
