// Strangers at the door of a publisher: wrong keys, nonsense, floods. They are refused and counted; the relay lives.

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <atomic>
#include <cstring>
#include <thread>
#include <zmq.hpp>

#include "support/store_calls.hpp"
#include "transports/zmq_fixture.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/transports/curve_keys.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

/// A socket without any of the library's manners.
class Stranger {
 public:
  Stranger(zmq::socket_type type, const std::string& path, int high_water = 1000) : socket_(context_, type) {
    socket_.set(zmq::sockopt::rcvhwm, high_water);
    socket_.set(zmq::sockopt::linger, 1000);
    socket_.set(zmq::sockopt::rcvtimeo, patience_in_ms());
    socket_.set(zmq::sockopt::sndtimeo, 10'000);
    socket_.connect("ipc://" + path);
  }
  void say(const std::vector<std::string>& frames) {
    for (std::size_t at = 0; at < frames.size(); ++at)
      REQUIRE(socket_.send(zmq::buffer(frames[at]),
                           at + 1 < frames.size() ? zmq::send_flags::sndmore : zmq::send_flags::none));
  }
  /// All frames of the next message, joined by '|'; empty when none comes.
  std::string hear() {
    std::string text;
    for (bool more = true; more;) {
      zmq::message_t frame;
      if (!socket_.recv(frame)) return {};
      text += (text.empty() ? "" : "|") + frame.to_string();
      more = frame.more();
    }
    return text;
  }
  [[nodiscard]] zmq::socket_t& socket() { return socket_; }

 private:
  zmq::context_t context_;
  zmq::socket_t socket_;
};

/// Counts the payload that leaves the store for replays.
struct Weighed final : ForwardingRepository {
  Weighed(std::unique_ptr<IEventRepository> store, std::atomic<std::size_t>& bytes)
      : ForwardingRepository(std::move(store)), bytes_(bytes) {}
  PublishedPage published(const PublishedRequest& request) override {
    PublishedPage page = ForwardingRepository::published(request);
    for (const Event& event : page.events) bytes_ += event.event_payload.size();
    return page;
  }

 private:
  std::atomic<std::size_t>& bytes_;
};

void check_alive(PublisherBed& bed, const std::string& prefix) {
  Reader reader(bed.url(), from_start());
  bed.publish(prefix, 1, 10);
  REQUIRE(reader.get(10));
}

std::string write_keys(const PublisherBed& bed, const std::string& name, const CurveKeys& keys) {
  write_file(bed.path(name), "public " + keys.public_key + "\nsecret " + keys.secret_key + "\n");
  return bed.path(name);
}

TEST_CASE("replay requests that make no sense are answered with an error and counted") {
  PublisherBed bed;
  Stranger stranger(zmq::socket_type::dealer, bed.path("replay"));
  for (const char* text : {"", "x", "[]", "{}", R"({"type":"replay"})", R"({"type":"replay","request":"1","credit":0})",
                           R"({"type":"replay","request":"1","credit":"many"})",
                           R"({"type":"replay","request":"1","credit":9,"after":"yesterday"})",
                           R"({"type":"replay","request":"1","credit":9,"topics":[1]})",
                           R"({"type":"replay","request":"1","credit":18446744073709551615})"}) {
    stranger.say({text});
    INFO(text);
    CHECK(stranger.hear().find("error||{\"message\":") == 0);
  }
  stranger.say({"one", "two", "three"});
  CHECK(stranger.hear().find("one frame") != std::string::npos);
  CHECK(bed.log.hold("a replay request was refused: malformed or too large (1 so far)"));
  stranger.say({R"({"type":"credit","request":"nothing","credit":5})"});  // of no answer: ignored
  check_alive(bed, "E");
}

TEST_CASE("oversized frames are refused and counted, the largest cut off, and others are served") {
  PublisherBed bed;
  Stranger stranger(zmq::socket_type::dealer, bed.path("replay"));
  stranger.say({std::string(1 << 20, 'x')});
  CHECK(stranger.hear().find("at most 64 KiB") != std::string::npos);
  CHECK(bed.log.hold("malformed or too large (1 so far)"));
  stranger.say({std::string(10 << 20, 'x')});
  Stranger loud(zmq::socket_type::xsub, bed.path("pub"));
  loud.say({"\x01" + std::string(2000, 'y')});
  REQUIRE(eventually([&] { return bed.log.hold("or one of over 1 KiB (1 so far)"); }));
  Stranger louder(zmq::socket_type::xsub, bed.path("pub"));
  louder.say({"\x01" + std::string(20'000, 'y')});
  check_alive(bed, "E");
}

TEST_CASE("an answer goes as far as the credit reaches, and on when there is more") {
  PublisherBed bed;
  bed.publish("E", 1, 30);
  Stranger stranger(zmq::socket_type::dealer, bed.path("replay"));
  stranger.say({R"({"type":"replay","request":"r","after":"0.0","credit":10})"});
  CHECK(stranger.hear().find("start|r|") == 0);
  for (int number = 1; number <= 10; ++number) CHECK(stranger.hear().find("event|r|order.paid|") == 0);
  stranger.socket().set(zmq::sockopt::rcvtimeo, 200);
  CHECK(stranger.hear().empty());
  stranger.socket().set(zmq::sockopt::rcvtimeo, patience_in_ms());
  stranger.say({R"({"type":"credit","request":"r","credit":100})"});
  for (int number = 11; number <= 30; ++number)
    CHECK(stranger.hear().find("\"id\":\"E" + std::to_string(number)) != std::string::npos);
  CHECK(stranger.hear().find("end|r|") == 0);
}

TEST_CASE("no answer covers what was published with a lease that had run out: it comes again") {
  PublisherBed bed;
  Stranger stranger(zmq::socket_type::dealer, bed.path("replay"));
  const auto covers = [&] {
    stranger.say({R"({"type":"replay","request":"r","after":"0.0","credit":100})"});
    std::string answer;
    while (answer.find("end|") != 0) answer = stranger.hear();
    return answer.find("position") != std::string::npos;
  };
  bed.publish("E", 1, 1);
  CHECK(covers());
  const std::vector<Event> late = bed.publish_only("F", 1, 3);
  REQUIRE(bed.take_back_leases() == late.size());
  CHECK_FALSE(covers());
  CHECK(succeed(bed.store(), late.front()) == SettleStatus::fenced);
  bed.deliver();
  CHECK(covers());
}

TEST_CASE("a flood of subscriptions cuts off who sends it") {
  PublisherBed bed;
  Reader other(bed.url(), from_start());
  other.join();
  Stranger stranger(zmq::socket_type::xsub, bed.path("pub"));
  stranger.socket().set(zmq::sockopt::sndhwm, 0);
  for (int number = 0; number < 30'000; ++number) stranger.say({"\x01topic" + std::to_string(number)});
  REQUIRE(eventually([&] { return bed.log.hold("more than 10000 subscriptions"); }));
  bed.publish("E", 1, 20);
  REQUIRE(other.get(20));
  CHECK(other.numbers() == numbered("E", 1, 20));
}

TEST_CASE("a flood of long subscriptions is cut off before it fills the memory, and publishing goes on") {
  PublisherBed bed;
  Reader other(bed.url(), from_start());
  other.join();
  std::atomic<bool> over{false};
  std::thread flood([&] {
    Stranger stranger(zmq::socket_type::xsub, bed.path("pub"));
    stranger.socket().set(zmq::sockopt::sndhwm, 0);
    for (int number = 0; !over; ++number) {
      const std::string text = "\x01" + std::to_string(number) + std::string(900, 'x');
      (void)stranger.socket().send(zmq::buffer(text), zmq::send_flags::dontwait);
    }
  });
  int published = 0;
  const bool refused = eventually([&] {
    bed.publish("E", published + 1, published + 10);
    published += 10;
    return bed.log.hold("a subscriber was cut off");
  });
  over = true;
  flood.join();
  REQUIRE(refused);
  REQUIRE(other.get(static_cast<std::size_t>(published)));
  CHECK(other.numbers() == numbered("E", 1, published));
}

TEST_CASE("a client that asks for a replay and does not read it does not fill the relay's memory") {
  PublisherBed bed;
  std::atomic<std::size_t> bytes{0};
  bed.options.open_store = [&bytes, open = bed.options.open_store] { return std::make_unique<Weighed>(open(), bytes); };
  bed.restart();
  bed.publish_large("L", 600, 60'000);
  Stranger stranger(zmq::socket_type::dealer, bed.path("replay"), 1);
  stranger.say({R"({"type":"replay","request":"r","after":"0.0","credit":10000})"});
  CHECK(stranger.hear().find("start|r|") == 0);
  Reader other(bed.url(), from_start());  // is served in turn with it
  // A client that grants nothing for a minute is dropped, and a busy machine may need longer for all this.
  const auto stay = [&] { stranger.say({R"({"type":"credit","request":"r","credit":1})"}); };
  other.before = [&](const ReceivedEvent&) { stay(); };
  REQUIRE(other.get(600));
  CHECK(bytes < 64'000'000);  // 36 MB are the other's
  for (int number = 0; number < 600; ++number) {
    stay();
    REQUIRE(stranger.hear().find("event|r||") == 0);
  }
}

// libzmq aborts if a heartbeat of its own is due on a connection that has ended while its queue was full.
TEST_CASE("a client that leaves a full queue of requests behind while the store is slow does not abort the relay") {
  std::atomic<bool> is_slow{false};
  std::atomic<bool> is_waiting{false};
  PublisherBed bed;
  bed.options.open_store = [&, open = bed.options.open_store] {
    for (; is_slow; std::this_thread::sleep_for(5ms)) is_waiting = true;
    return open();
  };
  bed.restart();
  bed.publish("E", 1, 10);
  {
    Stranger stranger(zmq::socket_type::dealer, bed.path("replay"));
    is_slow = true;
    stranger.say({R"({"type":"replay","request":"r","after":"0.0","credit":1})"});
    CHECK(eventually([&] { return is_waiting.load(); }));
    for (int number = 0; number < 50; ++number) stranger.say({R"({"type":"credit","request":"r","credit":1})"});
  }
  std::this_thread::sleep_for(2500ms);  // Nothing shows that a timer of libzmq has not fired.
  is_slow = false;
  CHECK(Reader(bed.url(), from_start()).get(10));
}

TEST_CASE("closing does not wait for a subscriber that does not read") {
  PublisherBed bed;
  Stranger stranger(zmq::socket_type::xsub, bed.path("pub"), 1);
  stranger.say({"\x01"});
  CHECK(stranger.hear().find("waybill.heartbeat|") == 0);
  bed.publish("E", 1, 3000);
  bed.stop();  // The subscriber never reads, so a wait for it would not end.
}

TEST_CASE("what is not ZeroMQ at all is refused and counted") {
  PublisherBed bed;
  const int fd = ::socket(AF_UNIX, SOCK_STREAM, 0);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::strncpy(address.sun_path, bed.path("pub").c_str(), sizeof address.sun_path - 1);
  REQUIRE(::connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0);
  const std::string nonsense =
      "\xFF\x00\x00\x00\x00\x00\x00\x00\x01\x7F\x03GET / HTTP/1.1\r\nHost: here and there and everywhere"
      "............................................\r\n\r\n";
  REQUIRE(::write(fd, nonsense.data(), nonsense.size()) == static_cast<ssize_t>(nonsense.size()));
  check_alive(bed, "E");
  ::close(fd);
}

TEST_CASE("plain text over a network needs insecure=yes") {
  ZmqPubOptions options;
  options.endpoint = "tcp://0.0.0.0:0";
  CHECK_THROWS_WITH(make_zmq_pub_transport(options), Catch::Matchers::Contains("in plain text"));
  options.insecure = true;
  CHECK_NOTHROW(make_zmq_pub_transport(options));
  for (const char* host : {"192.0.2.1", "127.example.org", "[2001:db8::1]"})
    CHECK_THROWS_WITH(Reader("zmq+pub://" + std::string(host) + ":5556"), Catch::Matchers::Contains("in plain text"));
}

TEST_CASE("only keys of the whitelist come in, and the list may change while the relay runs") {
  PublisherBed bed;
  const CurveKeys server = make_curve_keys();
  const CurveKeys friendly = make_curve_keys();
  const CurveKeys stranger = make_curve_keys();
  bed.options.curve_key_file = write_keys(bed, "relay.key", server);
  bed.options.clients_file = bed.path("clients");
  write_file(bed.path("clients"), "# who may\npublic " + friendly.public_key + "\n");
  bed.restart();
  const auto url = [&](const std::string& key_file, const std::string& server_key) {
    return bed.url() + "?curve_key_file=" + key_file + "&server_key=" + server_key;
  };
  Reader good(url(write_keys(bed, "good.key", friendly), bed.path("relay.key")), from_start());
  Reader unknown(url(write_keys(bed, "unknown.key", stranger), bed.path("relay.key")), from_start());
  write_file(bed.path("wrong.pub"), "public " + stranger.public_key + "\n");
  Reader misled(url(bed.path("good.key"), bed.path("wrong.pub")), from_start());
  Reader naked(bed.url(), from_start());
  bed.publish("E", 1, 20);
  REQUIRE(good.get(20));
  for (Reader* refused : {&unknown, &misled, &naked}) {
    refused->settle();
    CHECK(refused->events.empty());
  }
  REQUIRE(eventually([&] { return bed.log.hold("its key is not among those of clients_file"); }));
  REQUIRE(eventually([&] { return bed.log.hold("no key, a wrong one"); }));
  write_file(bed.path("clients"), friendly.public_key + "\n" + stranger.public_key + "\n");
  Reader accepted(url(bed.path("unknown.key"), bed.path("relay.key")), from_start());
  CHECK(accepted.get(20));
}

TEST_CASE("keys are changed one side after the other, and nobody misses anything") {
  PublisherBed bed;
  const auto make = [&](const char* name) { return write_keys(bed, name, make_curve_keys()); };
  const std::string old_relay = make("old-relay.key");
  const std::string new_relay = make("new-relay.key");
  const std::string old_own = make("old-own.key");
  const std::string new_own = make("new-own.key");
  const auto public_line = [](const std::string& file) {
    const std::string text = read_file(file);
    return text.substr(0, text.find('\n') + 1);
  };
  const auto url = [&](const std::string& own, const std::string& relay) {
    return bed.url() + "?curve_key_file=" + own + "&server_key=" + relay;
  };
  bed.options.curve_key_file = old_relay;
  bed.options.clients_file = bed.path("clients");
  write_file(bed.path("clients"), public_line(old_own));
  bed.restart();
  SubscriberOptions wanted = from_start();
  const auto go_on = [&](const std::string& own, const std::string& relay, int first) {
    Reader reader(url(own, relay), wanted);
    bed.publish("E", first, first + 9);
    REQUIRE(reader.get(10));
    CHECK(reader.numbers() == numbered("E", first, first + 9));
    wanted.bookmark = reader.subscriber().bookmark();
  };
  go_on(old_own, old_relay, 1);
  // A subscriber's: both are let in until the old one is taken out.
  write_file(bed.path("clients"), public_line(old_own) + public_line(new_own));
  go_on(new_own, old_relay, 11);
  write_file(bed.path("clients"), public_line(new_own));
  // The relay's: it has one at a time, and a restart changes it.
  bed.options.curve_key_file = new_relay;
  bed.restart();
  Reader retired(url(old_own, new_relay), wanted);
  Reader behind(url(new_own, old_relay), wanted);
  go_on(new_own, new_relay, 21);
  for (Reader* refused : {&retired, &behind}) {
    refused->settle();
    CHECK(refused->events.empty());
  }
}

TEST_CASE("key files that hold no key are refused without a word of theirs") {
  PublisherBed bed;
  write_file(bed.path("bad.key"), "secret abc\n");
  bed.options.curve_key_file = bed.path("bad.key");
  CHECK_THROWS_WITH(bed.restart(),
                    Catch::Matchers::Contains("holds no secret key") && !Catch::Matchers::Contains("abc"));
  bed.options.curve_key_file = bed.path("none.key");
  CHECK_THROWS_WITH(bed.restart(), Catch::Matchers::Contains("can't read"));
  bed.options.curve_key_file.clear();
  bed.options.clients_file = bed.path("clients");
  CHECK_THROWS_WITH(bed.restart(), Catch::Matchers::Contains("without curve_key_file="));
}

}  // namespace
}  // namespace waybill::test
