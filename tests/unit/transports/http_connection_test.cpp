// How long an HTTP connection is kept, and what counts of an answer or a request that is not whole.

#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <thread>

#include "support/catch.hpp"
#include "support/virtual_time.hpp"
#include "transports/http_fixture.hpp"
#include "transports/played_window.hpp"
#include "waybill/codec.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using Kind = Outcome::Kind;

TEST_CASE("http: after a failure, the next request may reach another backend") {
  const std::string mode = GENERATE("binary", "batch");
  const int status = GENERATE(301, 401, 404, 429, 500, 502);
  const std::string body = GENERATE("", "sick");
  INFO(mode << " " << status << " " << body);
  int backends = 0;
  HttpServer balancer([&](const HttpRequest&) {
    thread_local const int backend = ++backends;  // Each connection has a thread of its own.
    return backend == 1 ? http_reply(status, body) : http_reply(204);
  });
  const auto transport = open_http(balancer.url("/?mode=" + mode));
  CHECK(deliver_one(*transport).reason.ends_with(body));
  for (int time = 0; time < 3; ++time) CHECK(deliver_one(*transport).kind == Kind::delivered);
  CHECK(balancer.connections() == 2);
}

TEST_CASE("http: a status that deliver_on names keeps the connection, also behind an interim answer") {
  HttpServer server([](const HttpRequest&) { return HttpReply{"HTTP/1.1 103 Hints\r\n\r\n" + http_reply(409).bytes}; });
  const auto transport = open_http(server.url("/?deliver_on=409"));
  for (int time = 0; time < 3; ++time) CHECK(deliver_one(*transport).kind == Kind::delivered);
  CHECK(server.connections() == 1);
}

TEST_CASE("http: a busy connection is replaced after a minute") {
  HttpServer server([](const HttpRequest&) { return http_reply(204); });  // Its threads stay in real time.
  const VirtualTime time;
  const auto transport = open_http(server.url());
  for (const int connections : {1, 1, 1, 2, 2}) {
    CHECK(deliver_one(*transport).kind == Kind::delivered);
    CHECK(server.connections() == connections);
    std::this_thread::sleep_for(25s);
  }
}

TEST_CASE("http: the status and the headers decide, although the body hangs or breaks") {
  const std::string options = GENERATE("timeout=20s", "timeout=20s&mode=batch");
  const auto then = GENERATE(HttpReply::Then::close, HttpReply::Then::hang);
  const auto begun = std::chrono::steady_clock::now();
  const Outcome taken = meet({"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf", then}, options);
  CHECK((taken.kind == Kind::delivered && taken.reason == "HTTP 200: half"));
  const Outcome refused = meet({"HTTP/1.1 429 No\r\nRetry-After: 7\r\nContent-Length: 9\r\n\r\n", then}, options);
  CHECK((refused.never_counts && refused.retry_after == Duration{7s}));
  CHECK(std::chrono::steady_clock::now() - begun < 20s);
}

TEST_CASE("http: a 200 that breaks off before the event was sent delivers nothing") {
  const DeadAddress address;
  REQUIRE(::listen(address.socket(), 1) == 0);
  std::thread receiver([&] {
    const int connection = ::accept(address.socket(), nullptr, nullptr);
    const std::string_view answer = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n";
    ::send(connection, answer.data(), answer.size(), MSG_NOSIGNAL);
    std::this_thread::sleep_for(1500ms);  // It reads nothing, for longer than a body is waited for.
    ::close(connection);
  });
  std::vector<Event> events = sample_events(1);
  events[0].event_payload = '"' + std::string(32U << 20, 'x') + '"';  // more than the sockets' buffers take
  const Outcome outcome = open_http(address.url())->deliver(events, kBudget).front();
  receiver.join();
  CHECK(outcome.kind == Kind::unavailable);
}

/// No byte of it can move or go missing unnoticed.
Event large_event(const std::string& event_no) {
  Event event = sample_event(event_no, "A");
  event.event_payload = "[0";
  for (int number = 1; number < 50'000; ++number) event.event_payload += "," + std::to_string(number);
  event.event_payload += "]";
  return event;
}

TEST_CASE("http: a large event arrives whole in its envelope, also when a kept connection was closed") {
  HttpServer server([](const HttpRequest&) {
    thread_local int on_this_connection = 0;
    return ++on_this_connection == 1 ? http_reply(204) : HttpReply{"", HttpReply::Then::close};
  });
  const auto transport = open_http(server.url("/?mode=structured&concurrency=1"));
  for (int number = 0; number < 12; ++number) {
    const Event event = number % 4 == 3 ? sample_event("small", "A") : large_event("E" + std::to_string(number));
    CHECK(transport->deliver({&event, 1}, kBudget).front().kind == Kind::delivered);
    CHECK((server.requests().back().body == to_cloudevent(event)));
  }
}

TEST_CASE("http: a receiver's quotation of a large payload is masked") {
  const std::string mode = GENERATE("binary", "structured");
  HttpServer server(
      [](const HttpRequest& request) { return http_reply(400, "at " + request.body.substr(90'000, 60)); });
  const Event event = large_event("E1");
  const std::string reason = open_http(server.url("/?mode=" + mode))->deliver({&event, 1}, kBudget).front().reason;
  CHECK(reason.find_first_of("0123456789", std::string_view{"HTTP 400"}.size()) == std::string::npos);
}

TEST_CASE("http: a request sends the payload from the event's own storage") {
  const std::string mode = GENERATE("binary", "structured");
  HttpServer server([](const HttpRequest&) { return http_reply(204); });
  std::shared_ptr<IPoller> poller;
  PlayedWindow window;
  const auto transport = open_http(server.url("/?mode=" + mode));
  ISender& sender = *transport->window_sender();
  REQUIRE(sender.share_poller(poller, [] {}));
  Event event = large_event("E1");
  char* const storage = event.event_payload.data();
  window.add(std::move(event));
  sender.advance(window, Duration{0});  // This writes the request. Only the poller sends it.
  storage[1] = '7';
  REQUIRE(eventually([&] {
    poller->poll(kInterruptLook);
    sender.advance(window, Duration{0});
    return window.ended.contains("E1");
  }));
  CHECK(server.requests().at(0).body.find("[7,1,2,") != std::string::npos);
}

TEST_CASE("http: a lack of file descriptors is not blamed on the receiver") {
  const DeadAddress address;
  const auto transport = open_http(address.url());
  CHECK(deliver_one(*transport).reason.starts_with("refused"));
  rlimit before{};
  REQUIRE(::getrlimit(RLIMIT_NOFILE, &before) == 0);
  const rlimit none_free{3, before.rlim_max};
  REQUIRE(::setrlimit(RLIMIT_NOFILE, &none_free) == 0);
  const Outcome outcome = deliver_one(*transport);
  ::setrlimit(RLIMIT_NOFILE, &before);
  CHECK(outcome.kind == Kind::unavailable);
  CHECK_THAT(outcome.reason, Catch::Matchers::StartsWith("no file descriptor left"));
}

TEST_CASE("http: the rest of a request that has timed out is not sent") {
  const int listener = ::socket(AF_INET, SOCK_STREAM, 0);
  const int room = 4096;
  sockaddr_in address{.sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
  socklen_t size = sizeof address;
  REQUIRE(::setsockopt(listener, SOL_SOCKET, SO_RCVBUF, &room, sizeof room) == 0);
  REQUIRE(::bind(listener, reinterpret_cast<sockaddr*>(&address), size) == 0);
  REQUIRE(::getsockname(listener, reinterpret_cast<sockaddr*>(&address), &size) == 0);
  REQUIRE(::listen(listener, 1) == 0);
  std::vector<Event> events = sample_events(1);
  events[0].event_payload = '"' + std::string(50'000, 'x') + '"';
  const std::string url = "http://127.0.0.1:" + std::to_string(ntohs(address.sin_port)) + "/?timeout=500ms";
  CHECK(open_http(url)->deliver(events, kBudget).at(0).kind == Kind::unavailable);
  const int connection = ::accept(listener, nullptr, nullptr);
  std::array<char, 4096> bytes{};
  ssize_t sum = 0;
  for (ssize_t count = 0; (count = ::read(connection, bytes.data(), bytes.size())) > 0;) sum += count;
  CHECK(sum < 25'000);
  ::close(connection);
  ::close(listener);
}

}  // namespace
}  // namespace waybill::test
