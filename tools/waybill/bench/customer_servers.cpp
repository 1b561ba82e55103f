// Two helper servers for the benchmark `customers`: a webhook receiver that can be slow or hang, and a TCP proxy that
// counts the statements which a relay sends to its database.

#include "customer_servers.hpp"

#include <netdb.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <deque>
#include <functional>
#include <map>
#include <stdexcept>
#include <string_view>
#include <utility>

#include "loopback.hpp"
#include "samples.hpp"

namespace waybill::bench {
namespace {

/// Returns a socket that listens at the address or is connected to it.
int open_tcp(const std::string& host, const std::string& port, bool listens) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  int socket = -1;
  if (::getaddrinfo(host.c_str(), port.c_str(), &hints, &found) != 0) found = nullptr;
  for (const addrinfo* one = found; one != nullptr && socket < 0; one = one->ai_next) {
    socket = ::socket(one->ai_family, SOCK_STREAM, 0);
    const bool is_open = listens
                             ? ::bind(socket, one->ai_addr, one->ai_addrlen) == 0 && ::listen(socket, SOMAXCONN) == 0
                             : ::connect(socket, one->ai_addr, one->ai_addrlen) == 0;
    if (!is_open) ::close(std::exchange(socket, -1));
  }
  if (found != nullptr) ::freeaddrinfo(found);
  if (socket < 0) throw std::runtime_error("can't open " + host + ":" + port);
  set_tcp_nodelay(socket);
  return socket;
}

void send_all(int socket, std::string_view bytes) {
  for (ssize_t sent = 0; sent >= 0 && !bytes.empty();)
    if (sent = ::send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL); sent > 0)
      bytes.remove_prefix(static_cast<std::size_t>(sent));
}

/// Accepts connections on a loopback port, and reads from them.
class SocketLoop {
 public:
  /// The bytes are empty when the peer has hung up. The socket is then closed after the call.
  using OnBytes = std::function<void(int socket, std::string_view bytes)>;

  explicit SocketLoop(const std::string& port) : listener_(open_tcp("127.0.0.1", port, true)) {
    rlimit limit{};
    ::getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &limit);
    watch(listener_);
  }

  void watch(int socket) const {
    epoll_event event{};
    event.events = EPOLLIN;
    event.data.fd = socket;
    ::epoll_ctl(epoll_, EPOLL_CTL_ADD, socket, &event);
  }

  /// Waits up to 10 ms.
  void poll_once(const OnBytes& on_bytes, const std::function<void(int socket)>& on_connection = {}) {
    const int count = ::epoll_wait(epoll_, ready_events_.data(), static_cast<int>(ready_events_.size()), 10);
    for (std::size_t at = 0; std::cmp_less(at, count); ++at) {
      const int socket = ready_events_.at(at).data.fd;
      if (socket == listener_) {
        const int accepted = ::accept(listener_, nullptr, nullptr);
        set_tcp_nodelay(accepted);
        watch(accepted);
        if (on_connection) on_connection(accepted);
        continue;
      }
      const ssize_t size = ::recv(socket, buffer_.data(), buffer_.size(), 0);
      on_bytes(socket, {buffer_.data(), static_cast<std::size_t>(std::max<ssize_t>(size, 0))});
      if (size <= 0) ::close(socket);
    }
  }

 private:
  int listener_;
  int epoll_{::epoll_create1(0)};
  std::array<epoll_event, 256> ready_events_{};
  std::array<char, 65536> buffer_{};
};

std::string value_of_header(std::string_view head, std::string_view name) {
  const std::size_t at = head.find(name);
  if (at == std::string_view::npos) throw std::runtime_error("a request has no " + std::string(name));
  return std::string(head.substr(at + name.size(), head.find('\r', at) - at - name.size()));
}

/// What a client has sent to its database.
struct ClientStream {
  std::string unparsed_bytes{};
  bool is_past_first_message{false};  ///< PostgreSQL's first message has no type.

  /// Removes the complete messages from `unparsed_bytes`, and returns how many of them run a statement.
  /// - A PostgreSQL message is a type byte, then a big-endian length of 4 bytes that counts itself, then the body. The
  ///   types Q (Query) and E (Execute) run a statement.
  /// - A MySQL packet is a little-endian length of 3 bytes, a sequence number, and the body. A command has the sequence
  ///   number 0, and its first byte is 0x03 for COM_QUERY or 0x17 for COM_STMT_EXECUTE.
  std::size_t consume_and_count_statements(bool is_postgres) {
    constexpr std::size_t kHead = 5;
    std::size_t statements = 0;
    std::string_view rest = unparsed_bytes;
    const auto byte = [&](std::size_t at) { return std::size_t{static_cast<unsigned char>(rest[at])}; };
    for (; rest.size() >= kHead; is_past_first_message = true) {
      const std::size_t at = is_past_first_message ? 1 : 0;
      const std::size_t size = is_postgres
                                   ? at + (byte(at) << 24U | byte(at + 1) << 16U | byte(at + 2) << 8U | byte(at + 3))
                                   : 4 + (byte(0) | byte(1) << 8U | byte(2) << 16U);
      if (size > rest.size()) break;
      if (is_postgres ? rest[0] == 'Q' || rest[0] == 'E' : byte(3) == 0 && (byte(4) == 0x03 || byte(4) == 0x17))
        ++statements;
      rest.remove_prefix(size);
    }
    unparsed_bytes.erase(0, unparsed_bytes.size() - rest.size());
    return statements;
  }
};

}  // namespace

/// Records when each event first arrives, by the number in its ce-id header. It answers requests to /slow/ after
/// kSlowResponseDelay, those to /hang/ never, and all others at once.
void serve_webhooks(const std::string& port, WebhookArrivals& arrivals) {
  constexpr std::string_view kAnswer = "HTTP/1.1 204 No Content\r\n\r\n";
  constexpr std::string_view kEndOfHead = "\r\n\r\n";
  SocketLoop loop(port);
  std::map<int, std::string> requests;
  std::deque<std::pair<std::int64_t, int>> slow;  // When to answer, and whom.
  const auto on_bytes = [&](int socket, std::string_view bytes) {
    if (bytes.empty()) {
      requests.erase(socket);
      std::erase_if(slow, [&](const auto& one) { return one.second == socket; });
      return;
    }
    std::string& request = requests[socket].append(bytes);
    const std::size_t end = request.find(kEndOfHead);
    if (end == std::string::npos ||
        request.size() < end + kEndOfHead.size() + std::stoul(value_of_header(request, "Content-Length: ")))
      return;
    const std::uint64_t number = sample_number_of(value_of_header(request, "ce-id: ")) - kFirstSampleNumber;
    if (std::int64_t none = 0; arrivals.first_arrival_ns.at(number).compare_exchange_strong(none, monotonic_ns()))
      ++arrivals.events;
    if (request.starts_with("POST /slow/"))
      slow.emplace_back(monotonic_ns() + std::chrono::nanoseconds{kSlowResponseDelay}.count(), socket);
    else if (!request.starts_with("POST /hang/"))
      send_all(socket, kAnswer);
    request.clear();
  };
  for (;;) {
    loop.poll_once(on_bytes);
    for (; !slow.empty() && slow.front().first <= monotonic_ns(); slow.pop_front())
      send_all(slow.front().second, kAnswer);
  }
}

void run_statement_counting_proxy(const std::string& port, const DatabaseAddress& database,
                                  DatabaseUsageCounters& use) {
  SocketLoop loop(port);
  std::map<int, ClientStream> clients;
  // Maps each client's socket to its socket to the database, and the other way round.
  std::map<int, int> peers;
  // A MySQL server speaks first, so the proxy connects to the database as soon as it has accepted a client.
  const auto on_connection = [&](int client) {
    const int server = open_tcp(database.host, database.port, false);
    loop.watch(server);
    peers[peers[client] = server] = client;
    clients[client] = {};
    use.peak_connections = std::max(use.peak_connections.load(), clients.size());
  };
  const auto on_bytes = [&](int socket, std::string_view bytes) {
    const auto peer = peers.find(socket);
    const auto client = clients.find(socket);
    if (client != clients.end()) {
      client->second.unparsed_bytes += bytes;
      use.statements += client->second.consume_and_count_statements(database.is_postgres);
    }
    if (peer == peers.end()) return;
    if (!bytes.empty()) return send_all(peer->second, bytes);
    ::shutdown(peer->second, SHUT_RDWR);  // The loop then closes that one too.
    clients.erase(socket);
    clients.erase(peer->second);
    peers.erase(peer->second);
    peers.erase(peer);
  };
  for (;;) loop.poll_once(on_bytes, on_connection);
}

}  // namespace waybill::bench
