// Peers that send heartbeats and leave, or send without end. They write ZeroMQ's bytes themselves, so that the test
// decides what arrives together, and all the memory that grows is the other side's.

#include <malloc.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <csignal>
#include <filesystem>
#include <list>
#include <set>
#include <thread>
#include <zmq.hpp>

#include "support/store_calls.hpp"
#include "transports/zmq_ack_bed.hpp"
#include "transports/zmq_fixture.hpp"
#include "waybill/transports/curve_keys.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kMebibyte = 1U << 20U;
// These two are the bounds of docs/reference/zeromq.md.
constexpr std::size_t kMostForFlood = 32 * kMebibyte;
constexpr std::size_t kMostForSubscriptions = 128 * kMebibyte;
constexpr int kStallMilliseconds = 300;
constexpr char kMoreFlag = 1;
constexpr char kLongFlag = 2;
constexpr char kCommandFlag = 4;

std::string wire_frame(const std::string& body, char flags = 0) {
  std::string frame(1, body.size() > 255 ? static_cast<char>(flags | kLongFlag) : flags);
  for (int shift = body.size() > 255 ? 56 : 0; shift >= 0; shift -= 8)
    frame += static_cast<char>(std::uint64_t{body.size()} >> static_cast<unsigned>(shift));
  return frame + body;
}

std::string wire_ping() { return wire_frame(std::string("\4PING\0\0", 7), kCommandFlag); }

std::string many_times(std::size_t count, const std::string& bytes) {
  std::string all;
  while (count-- > 0) all += bytes;
  return all;
}

/// One end of a connection to or from a Unix socket.
class WirePeer {
 public:
  /// Waits for the handshake, before whose end libzmq takes no message.
  WirePeer(int connection, const std::string& type, int wait_ms = patience_in_ms()) : fd_(connection) {
    std::string greeting("\xFF\0\0\0\0\0\0\0\1\x7F\3\1NULL", 16);
    greeting.resize(64);
    const std::string name = std::string("\5READY\13Socket-Type\0\0\0", 21) + static_cast<char>(type.size()) + type;
    (void)write(greeting + wire_frame(name, kCommandFlag));
    (void)hears("READY", wait_ms);
  }
  WirePeer(const std::string& path, const std::string& type, int wait_ms = patience_in_ms())
      : WirePeer(socket_at(path, ::connect), type, wait_ms) {}
  ~WirePeer() { ::close(fd_); }
  WirePeer(const WirePeer&) = delete;
  WirePeer& operator=(const WirePeer&) = delete;
  WirePeer(WirePeer&&) = delete;
  WirePeer& operator=(WirePeer&&) = delete;

  static int socket_at(const std::string& path, int (*attach)(int, const sockaddr*, socklen_t)) {
    const int fd = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    path.copy(std::data(address.sun_path), sizeof address.sun_path - 1);
    REQUIRE(attach(fd, static_cast<const sockaddr*>(static_cast<const void*>(&address)), sizeof address) == 0);
    return fd;
  }

  enum class Written { all, stalled, cut_off };
  /// A machine that is busy looks like a stall, which only makes a flood smaller.
  [[nodiscard]] Written write(std::string_view bytes, int stall_ms = kStallMilliseconds) const {
    while (!bytes.empty()) {
      if (pollfd room{fd_, POLLOUT, 0}; ::poll(&room, 1, stall_ms) == 0) return Written::stalled;
      const ssize_t sent = ::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
      if (sent < 0 && errno != EAGAIN) return Written::cut_off;
      bytes.remove_prefix(static_cast<std::size_t>(std::max<ssize_t>(sent, 0)));
    }
    return Written::all;
  }

  /// Returns whether the text comes before the connection ends.
  [[nodiscard]] bool hears(const std::string& text, int wait_ms = patience_in_ms()) const {
    std::string heard;
    std::array<char, 4096> piece{};
    while (heard.find(text) == std::string::npos) {
      pollfd input{fd_, POLLIN, 0};
      const ssize_t got = ::poll(&input, 1, wait_ms) == 1 ? ::read(fd_, piece.data(), piece.size()) : 0;
      if (got <= 0) return false;
      heard.append(piece.data(), static_cast<std::size_t>(got));
    }
    return true;
  }

 private:
  int fd_;
};

/// The most that the heap has grown. A sanitizer's heap does not show.
class HeapWatch {
 public:
  std::size_t look() { return most_ = std::max(most_, std::max(used(), start_) - start_); }

 private:
  static std::size_t used() {
    const auto heap = ::mallinfo2();
    return heap.uordblks + heap.hblkhd;
  }
  std::size_t start_{used()};
  std::size_t most_{0};
};

/// A relay with all three kinds of socket. The replay's thread can be held up in its store.
class FloodedRelay {
 public:
  FloodedRelay() {
    bed.options.open_store = [this, open = bed.options.open_store] {
      for (; is_busy_; std::this_thread::sleep_for(5ms)) is_waiting_ = true;
      return open();
    };
    bed.restart();
    bed.publish("E", 1, 10);
  }
  ~FloodedRelay() { is_busy_ = false; }
  FloodedRelay(const FloodedRelay&) = delete;
  FloodedRelay& operator=(const FloodedRelay&) = delete;
  FloodedRelay(FloodedRelay&&) = delete;
  FloodedRelay& operator=(FloodedRelay&&) = delete;

  void hold_up_replays() {
    is_busy_ = true;
    const WirePeer first(path("replay"), "DEALER");
    (void)first.write(wire_frame(R"({"type":"replay","request":"r","after":"0.0","credit":1})"));
    REQUIRE(eventually([&] { return is_waiting_.load(); }));
  }
  [[nodiscard]] std::string path(const std::string& socket) const {
    return socket == "ack" ? ack.url().substr(std::string_view("zmq+ack+ipc://").size()) : bed.path(socket);
  }
  static std::string peer_type(const std::string& socket) { return socket == "pub" ? "SUB" : "DEALER"; }
  void check_serves() {
    is_busy_ = false;
    CHECK(Reader(bed.url(), from_start()).get(10));
    const Member member(ack.url(), "a");
    CHECK(ack.deliver(sample_events(1)).front().kind == Outcome::Kind::delivered);
  }

 private:
  std::atomic<bool> is_busy_{false};
  std::atomic<bool> is_waiting_{false};

 public:
  PublisherBed bed;
  AckBed ack{{"a"}};
};

TEST_CASE("peers that send many messages and pings and then disconnect do not crash the relay") {
  FloodedRelay relay;
  relay.hold_up_replays();
  for (const std::string socket : {"pub", "replay", "ack"})
    for (int round = 0; round < 5; ++round) {
      const WirePeer peer(relay.path(socket), FloodedRelay::peer_type(socket));
      (void)peer.write(many_times(1200, wire_frame("\1") + wire_ping()));
    }
  relay.check_serves();
}

TEST_CASE("a publisher that sends many messages and pings and then disconnects does not crash a subscriber") {
  const TempDir folder{"waybill-zmq"};
  const std::string path = (folder.path() / "pub").string();
  const int listening = WirePeer::socket_at(path, ::bind);
  REQUIRE(::listen(listening, 1) == 0);
  Reader reader("zmq+pub+ipc://" + path + "?hwm=1");
  {
    const WirePeer publisher(::accept(listening, nullptr, nullptr), "PUB");
    (void)publisher.write(many_times(1200, wire_frame("?") + wire_ping()));
  }
  ::close(listening);
  CHECK(eventually([&] {
    reader.subscriber().poll(10ms);
    return reader.stats().malformed == 1200;
  }));
}

TEST_CASE("a subscriber that is busy keeps little more than hwm messages") {
  const TempDir folder{"waybill-zmq"};
  const std::string path = (folder.path() / "pub").string();
  const int listening = WirePeer::socket_at(path, ::bind);
  REQUIRE(::listen(listening, 1) == 0);
  const Reader reader("zmq+pub+ipc://" + path + "?hwm=100");
  const WirePeer publisher(::accept(listening, nullptr, nullptr), "PUB");
  ::close(listening);
  const std::string event = many_times(2, wire_frame("", kMoreFlag)) + wire_frame(std::string(10'000, 'x'));
  int sent = 0;
  while (sent < 10'000 && publisher.write(event) == WirePeer::Written::all) ++sent;
  CHECK(sent < 1000);
}

TEST_CASE("a subscriber's threads leave the signals to its program") {
  using Threads = std::set<std::filesystem::path>;
  const auto threads = [] { return Threads(std::filesystem::directory_iterator("/proc/self/task"), {}); };
  const PublisherBed bed;
  const Threads before = threads();
  Reader reader(bed.url());
  reader.join();
  for (const std::filesystem::path& thread : threads()) {
    if (before.contains(thread)) continue;
    CHECK(eventually([&] {  // libzmq's threads block them once they run.
      const std::string status = read_file(thread / "status");
      return (std::stoull(status.substr(status.find("SigBlk:") + 7), nullptr, 16) >> (SIGTERM - 1) & 1U) == 1;
    }));
  }
}

struct FloodKind {
  const char* socket;
  const char* what;
  std::function<std::string(int)> piece;  ///< of some 64 KiB or more, by its number
  int pieces;
  std::size_t bound{kMostForFlood};
};

std::vector<FloodKind> flood_kinds() {
  const auto same = [](const std::string& frame) {
    return [piece = many_times(65'536 / frame.size() + 1, frame)](int) { return piece; };
  };
  const auto subscriptions = [](std::size_t length, const std::string& before) {
    return [=](int number) {
      std::string piece;
      for (int at = 0; piece.size() < 65'536; ++at)
        piece +=
            before + wire_frame("\1" + std::to_string(at) + "." + std::to_string(number) + std::string(length, 'x'));
      return piece;
    };
  };
  std::vector<FloodKind> kinds{
      {"pub", "short subscriptions", subscriptions(90, ""), 50, kMostForSubscriptions},
      {"pub", "long subscriptions", subscriptions(1000, ""), 50, kMostForSubscriptions},
      {"pub", "subscriptions behind another frame", subscriptions(4000, wire_frame("?", kMoreFlag)), 50,
       kMostForSubscriptions},
      {"replay", "requests", same(wire_frame(R"({"type":"replay","request":"r","after":"0.0","credit":9})")), 20},
      {"replay", "large messages", same(wire_frame(std::string(2 * kMebibyte, 'x'))), 20},
      {"ack", "acknowledgements", same(wire_frame(R"({"type":"ack","epoch":"e","from":1,"upto":9})")), 20},
      {"ack", "large messages", same(wire_frame(std::string(65'536, 'x'))), 600}};
  for (const char* socket : {"pub", "replay", "ack"}) {
    kinds.push_back({socket, "empty messages", same(wire_frame("")), 20});
    kinds.push_back({socket, "a message of empty frames", same(wire_frame("", kMoreFlag)), 20});
    kinds.push_back({socket, "a message of large frames", same(wire_frame(std::string(4000, 'x'), kMoreFlag)), 600});
    kinds.push_back({socket, "heartbeats within a message",
                     same(wire_frame(std::string(4000, 'x'), kMoreFlag) + wire_ping()), 600});
  }
  return kinds;
}

TEST_CASE("a client that floods a socket, and comes back when it is cut off, takes a bounded memory") {
  const bool is_busy = GENERATE(false, true);
  for (const FloodKind& kind : flood_kinds()) {
    if (is_busy && kind.socket != std::string_view{"replay"}) continue;  // The other threads wait for nothing.
    CAPTURE(is_busy, kind.socket, kind.what);
    FloodedRelay relay;
    if (is_busy) relay.hold_up_replays();
    HeapWatch heap;
    std::optional<WirePeer> peer;
    auto written = WirePeer::Written::cut_off;
    for (int number = 0; number < kind.pieces && written != WirePeer::Written::stalled; ++number) {
      if (written == WirePeer::Written::cut_off)
        peer.emplace(relay.path(kind.socket), FloodedRelay::peer_type(kind.socket), kStallMilliseconds);
      written = peer->write(kind.piece(number));
      if (heap.look() > kind.bound) break;
    }
    CHECK(heap.look() <= kind.bound);
    peer.reset();
    relay.check_serves();
  }
}

TEST_CASE("many heartbeats and small messages do not trigger the limit on a message's size") {
  const FloodedRelay relay;
  const WirePeer peer(relay.path("replay"), "DEALER");
  const std::string credit = wire_frame(R"({"type":"credit","request":"r","credit":1})" + std::string(60'000, ' '));
  const std::string end = wire_frame(R"({"type":"replay","request":"last","after":"0.0","credit":1})");
  CHECK(peer.write(many_times(300, credit) + many_times(70'000, wire_ping()) + end, patience_in_ms()) ==
        WirePeer::Written::all);
  CHECK(peer.hears("last"));
}

TEST_CASE("a CURVE client is disconnected when a message of many small frames exceeds the size limit") {
  PublisherBed bed;
  const CurveKeys server = make_curve_keys();
  const CurveKeys own = make_curve_keys();
  bed.options.curve_key_file = bed.path("relay.key");
  write_file(bed.options.curve_key_file, "secret " + server.secret_key + "\n");
  bed.restart();
  zmq::context_t context;
  zmq::socket_t socket{context, zmq::socket_type::dealer};
  socket.set(zmq::sockopt::linger, 0);
  socket.set(zmq::sockopt::curve_serverkey, server.public_key);
  socket.set(zmq::sockopt::curve_publickey, own.public_key);
  socket.set(zmq::sockopt::curve_secretkey, own.secret_key);
  socket.connect("ipc://" + bed.path("replay"));
  // Each is as long as a heartbeat.
  for (int frame = 0; frame < 150'000; ++frame) (void)socket.send(zmq::str_buffer("1234567"), zmq::send_flags::sndmore);
  (void)socket.send(zmq::str_buffer(""));
  CHECK(eventually([&] { return bed.log.hold("a client was cut off: its message has more than 8 MiB"); }));
}

TEST_CASE("repeated replay requests do not bypass the limit on unread data") {
  PublisherBed bed;
  bed.publish_large("L", 32, 60'000);
  HeapWatch heap;
  const WirePeer greedy(bed.path("replay"), "DEALER");
  const WirePeer other(bed.path("replay"), "DEALER");
  for (int number = 0; number < 60; ++number) {
    (void)greedy.write(wire_frame(R"({"type":"replay","request":"r","after":"0.0","credit":100})"));
    // The end of this replay shows that each client has had a turn.
    (void)other.write(wire_frame(R"({"type":"replay","request":"r","after":"0.0","topics":["none"],"credit":1})"));
    REQUIRE(other.hears("\3end"));
  }
  CHECK(heap.look() <= 24 * kMebibyte);
}

TEST_CASE("a relay that nears its open file limit from many connections logs that and keeps serving") {
  FloodedRelay relay;
  rlimit before{};
  REQUIRE(::getrlimit(RLIMIT_NOFILE, &before) == 0);
  {
    const rlimit few{256, before.rlim_max};
    REQUIRE(::setrlimit(RLIMIT_NOFILE, &few) == 0);
    std::list<WirePeer> peers;
    const auto is_full = [&] { return relay.bed.log.hold("near its limit on open files"); };
    const auto add_one = [&] { (void)peers.emplace_back(relay.path("pub"), "SUB", 0); };
    CHECK(eventually([&] {
      if (peers.size() < 70) add_one();
      return is_full();
    }));
    ::setrlimit(RLIMIT_NOFILE, &before);
  }
  relay.check_serves();
}

}  // namespace
}  // namespace waybill::test
