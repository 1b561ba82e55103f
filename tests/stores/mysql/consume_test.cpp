// `waybill consume` while its store fails: what it waits for, and what ends it.

#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "mysql/mysql_fixture.hpp"
#include "mysql/proxy.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

/// As much of an MQTT 5 broker as one consumer needs to get short messages. Each call blocks for 10 s at most.
class ScriptedBroker {
 public:
  ScriptedBroker() : listener_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    REQUIRE(::bind(listener_, reinterpret_cast<sockaddr*>(&address), size) == 0);
    REQUIRE(::listen(listener_, 1) == 0);
    REQUIRE(::getsockname(listener_, reinterpret_cast<sockaddr*>(&address), &size) == 0);
    port_ = ntohs(address.sin_port);
  }
  ~ScriptedBroker() {
    ::close(client_);
    ::close(listener_);
  }
  ScriptedBroker(const ScriptedBroker&) = delete;
  ScriptedBroker& operator=(const ScriptedBroker&) = delete;

  [[nodiscard]] std::string url() const { return "mqtt://127.0.0.1:" + std::to_string(port_) + "/t?client_id=test"; }

  /// Answers CONNECT and SUBSCRIBE.
  void admit() {
    await(listener_);
    client_ = ::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
    (void)receive();
    send(kConnack, std::string(3, '\0'));
    send(kSuback, receive().substr(0, 2) + std::string(2, '\0'));
  }
  /// To the topic `t`, without properties.
  void publish(const std::string& body) const { send(kPublish, std::string("\0\1t\0", 4) + body); }

 private:
  static constexpr char kConnack = '\x20';
  static constexpr char kPublish = '\x30';
  static constexpr char kSuback = '\x90';
  static constexpr std::size_t kLongest = 127;  ///< of a packet whose length is one byte

  static void await(int socket) {
    pollfd wanted{socket, POLLIN, 0};
    REQUIRE(::poll(&wanted, 1, patience_in_ms()) == 1);
  }
  [[nodiscard]] std::string read(std::size_t count) const {
    await(client_);
    std::string bytes(count, '\0');
    REQUIRE(::recv(client_, bytes.data(), count, MSG_WAITALL) == static_cast<ssize_t>(count));
    return bytes;
  }
  /// The next packet, without its type and length.
  [[nodiscard]] std::string receive() const { return read(static_cast<unsigned char>(read(2)[1])); }
  void send(char type, const std::string& rest) const {
    REQUIRE(rest.size() <= kLongest);
    const std::string packet = std::string{type, static_cast<char>(rest.size())} + rest;
    REQUIRE(::send(client_, packet.data(), packet.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(packet.size()));
  }

  int listener_;
  int client_{-1};
  std::uint16_t port_{0};
};

class Consuming : protected OnSharedServers {
 protected:
  /// Runs the command until it has stored one event or given up. `trouble` comes before the message does, and `relief`
  /// once the command has said something about it.
  ProcessResult consume(const std::function<void()>& trouble, bool drain, const std::function<void()>& relief = {}) {
    ScriptedBroker broker;
    ProcessOptions options;
    options.program = WAYBILL_COMMAND;
    options.arguments = {"consume", broker.url(), "--count", "1", "--store", url_of(options_by(proxy.port()))};
    if (drain) options.arguments.emplace_back("--drain");
    options.errors = folder.path() / "errors";
    Process process(options);
    broker.admit();
    trouble();
    broker.publish(R"({"event_no":"E1","aggregate_type":"A","aggregate_id":"1","event_type":"T","event_payload":{}})");
    if (relief) {
      CHECK(eventually([&] { return read_file(options.errors).find("append on") != std::string::npos; }));
      relief();
    }
    return {process.wait(), "", read_file(options.errors)};
  }

  Proxy proxy{database.options().port};
  TempDir folder;
};

// The store itself tries once more, so each fault has to happen twice.
TEST_CASE_METHOD(Consuming, "consume survives losing the connection at BEGIN or COMMIT, but fails with --drain",
                 "[consume]") {
  const std::string lost = GENERATE("COMMIT", "BEGIN");
  const bool drain = GENERATE(false, true);
  const ProcessResult result = consume([&] { proxy.prepare(Proxy::Fault::lose_request, lost, 2); }, drain);
  INFO(result.err);
  CHECK(result.exit_code == (drain ? 1 : 0));
  CHECK_THAT(result.err, Contains(lost == "COMMIT" ? "whether it was committed is not known" : "connection"));
  CHECK(open()->find("E1").has_value() == !drain);
}

TEST_CASE_METHOD(Consuming, "consume waits for a lock, also when it drains", "[consume]") {
  PlainClient application(database.options());
  const auto lock = [&] {
    application.run("BEGIN");
    application.run(
        "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
        "publish_channel, event_payload) VALUES ('E1', 'a', 'b', 'c', 'd', 'e', '{}')");
  };
  CHECK(consume(lock, true, [&] { application.run("ROLLBACK"); }).exit_code == 0);
  CHECK(open()->find("E1").has_value());
}

}  // namespace
}  // namespace waybill::test
