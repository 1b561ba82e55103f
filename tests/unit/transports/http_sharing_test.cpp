// Webhooks that share one poller, and with it their connections.

#include <fstream>

#include "support/catch.hpp"
#include "support/temp_dir.hpp"
#include "transports/http_fixture.hpp"
#include "transports/played_window.hpp"

namespace waybill::test {
namespace {

class SharedPoller {
 protected:
  struct Webhook {
    std::unique_ptr<ITransport> transport;
    PlayedWindow window{};
    bool is_ready{false};
  };

  SharedPoller() { register_builtin_transports(transports); }

  Webhook& open(const std::string& url, const OpenContext& context = {}) {
    Webhook& one = webhooks.emplace_back(Webhook{transports.open(url, context)});
    REQUIRE(one.transport->window_sender()->share_poller(poller, [&one] { one.is_ready = true; }));
    return one;
  }
  static void begin(Webhook& one, const std::string& number) {
    one.window.add(sample_event(number, number));
    one.transport->window_sender()->advance(one.window, kForever);
  }
  /// It gives the sender a turn only when that asks for one.
  Outcome send(Webhook& one, const std::string& number) {
    begin(one, number);
    REQUIRE(eventually([&] {
      poller->poll(kInterruptLook);
      if (std::exchange(one.is_ready, false)) one.transport->window_sender()->advance(one.window, kForever);
      return one.window.ended.contains(number);
    }));
    return one.window.ended.at(number);
  }

  HttpServer server{[](const HttpRequest& request) {
    return request.target == "/hang" ? HttpReply{"", HttpReply::Then::hang} : http_reply(204);
  }};
  TransportRegistry transports{"transport"};
  std::shared_ptr<IPoller> poller;
  std::list<Webhook> webhooks;
};

TEST_CASE_METHOD(SharedPoller, "webhooks share a connection, and a hanging one does not block the others") {
  Webhook& hanging = open(server.url("/hang?timeout=1h"));
  begin(hanging, "H");
  for (const char* path : {"/a", "/b", "/c"}) CHECK(send(open(server.url(path)), "E").kind == Outcome::Kind::delivered);
  CHECK(server.connections() == 2);
  CHECK_FALSE(hanging.is_ready);
}

TEST_CASE_METHOD(SharedPoller, "a webhook can't reach a forbidden address by reusing another webhook's connection") {
  REQUIRE(send(open(server.url("/trusted")), "E").kind == Outcome::Kind::delivered);
  OpenContext confined;
  confined.refuse_address = [](std::string_view address) { return std::string(address) + " is not allowed"; };
  const Outcome outcome = send(open(server.url("/stored"), confined), "E");
  CHECK(outcome.kind == Outcome::Kind::unavailable);
  CHECK(outcome.reason.find("127.0.0.1 is not allowed") != std::string::npos);
  CHECK(server.requests().size() == 1);
}

TEST_CASE_METHOD(SharedPoller, "a webhook opens a new connection after its ca_file has changed") {
  const TempDir folder{"sharing"};
  const std::string file = (folder.path() / "ca.pem").string();
  std::ofstream(file) << "old";
  Webhook& one = open(server.url("/?ca_file=" + file));
  for (const char* number : {"E1", "E2"}) REQUIRE(send(one, number).kind == Outcome::Kind::delivered);
  REQUIRE(server.connections() == 1);
  std::ofstream(file) << "newer";
  CHECK(send(one, "E3").kind == Outcome::Kind::delivered);
  CHECK(server.connections() == 2);
}

}  // namespace
}  // namespace waybill::test
