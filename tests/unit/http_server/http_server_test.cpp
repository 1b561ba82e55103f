#include "server/http_server.hpp"

#include <atomic>
#include <latch>
#include <mutex>
#include <thread>

#include "metrics/traffic.hpp"
#include "support/catch.hpp"
#include "support/http_client.hpp"
#include "support/process.hpp"
#include "support/temp_dir.hpp"
#include "waybill/error.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using server::HttpRequest;
using server::HttpResponse;
using server::HttpServer;
using server::HttpServerOptions;
using server::ListenAddress;

/// Says what it was asked; /throw throws.
class Echo {
 protected:
  std::unique_ptr<HttpServer> start() {
    const auto log = [this](LogLevel, std::string_view line) {
      const std::lock_guard lock(mutex_);
      log_.append(line).append("\n");
    };
    return std::make_unique<HttpServer>(options, handler, log);
  }
  [[nodiscard]] std::string log() {
    const std::lock_guard lock(mutex_);
    return log_;
  }

  HttpServerOptions options;
  HttpServer::Handler handler = [](const HttpRequest& request) -> HttpResponse {
    if (request.path == "/throw") throw std::runtime_error("the handler's own words");
    return {200, request.method + " " + request.path + " " + request.body};
  };

 private:
  std::mutex mutex_;
  std::string log_;
};

std::string status_of(const std::string& response) { return response.substr(0, response.find('\r')); }

std::string ask(const HttpClient& client, const std::string& request) {
  REQUIRE(client.send(request));
  return client.receive();
}

TEST_CASE_METHOD(Echo, "a connection answers one request after another") {
  const auto server = start();
  const HttpClient client(server->port());
  REQUIRE(ask(client, get_request("/one")).ends_with("\r\n\r\nGET /one "));
  REQUIRE(ask(client, "POST /two HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nbody").ends_with("POST /two body"));
  REQUIRE(ask(client, get_request("/three%20%41")).ends_with("GET /three A "));
}

TEST_CASE_METHOD(Echo, "a body that is too long is refused, announced or not, and one that just fits is taken") {
  options.max_body = 8;
  const auto server = start();
  const std::string post = "POST / HTTP/1.1\r\nHost: a\r\n";
  REQUIRE(status_of(ask(HttpClient(server->port()), post + "Content-Length: 9\r\n\r\n")) ==
          "HTTP/1.1 413 Content Too Large");
  const std::string chunked = post + "Transfer-Encoding: chunked\r\n\r\n";
  REQUIRE(status_of(ask(HttpClient(server->port()), chunked + "5\r\n12345\r\n4\r\n6789\r\n0\r\n\r\n")) ==
          "HTTP/1.1 413 Content Too Large");
  REQUIRE(
      ask(HttpClient(server->port()), chunked + "5\r\n12345\r\n3\r\n678\r\n0\r\n\r\n").ends_with("POST / 12345678"));
}

TEST_CASE_METHOD(Echo, "a client that says nothing is cut off, and so is one that goes on for too long") {
  options.head = kForever;
  options.idle = brief_patience();
  options.longest = 300ms;
  const auto server = start();
  const HttpClient silent(server->port());
  REQUIRE(silent.send("GET / HTTP/1.1\r\n"));
  REQUIRE(silent.is_closed());
  const HttpClient slow(server->port());
  REQUIRE(slow.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n"));
  REQUIRE(eventually([&] { return !slow.send("x"); }));
}

TEST_CASE_METHOD(Echo, "a client that sends its headers byte by byte is cut off") {
  options.head = brief_patience();
  options.idle = options.longest = kForever;
  const auto server = start();
  const HttpClient client(server->port());
  REQUIRE(eventually([&] { return !client.send("x"); }));
  // One that was answered in the meantime has begun anew.
  REQUIRE(ask(HttpClient(server->port()), get_request("/")).ends_with("GET / "));
}

TEST_CASE_METHOD(Echo, "many connections are answered at once") {
  const auto server = start();
  std::vector<std::unique_ptr<HttpClient>> clients;
  for (int number = 0; number < 100; ++number) {
    clients.push_back(std::make_unique<HttpClient>(server->port()));
    REQUIRE(clients.back()->send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n"));
  }
  for (const auto& client : clients) REQUIRE(ask(*client, "x").ends_with("POST / x"));
}

TEST_CASE_METHOD(Echo, "what is begun at once may be answered late, and while handlers wait for something") {
  std::latch handlers_may_end{1};
  handler = [&](const HttpRequest&) {
    handlers_may_end.wait();
    return HttpResponse{200, "at last"};
  };
  std::vector<std::thread> writers;
  options.begin = [&](const HttpRequest& request, std::function<void()> ready) -> server::LateAnswer {
    if (request.path != "/late") return {};
    writers.emplace_back(std::move(ready));
    return [body = request.body] { return HttpResponse{201, "late " + body}; };
  };
  auto server = start();
  std::vector<std::unique_ptr<HttpClient>> slow;
  for (int number = 0; number < 20; ++number) {
    slow.push_back(std::make_unique<HttpClient>(server->port()));
    REQUIRE(slow.back()->send(get_request("/slow")));
  }
  const HttpClient client(server->port());
  for (const char digit : {'1', '2', '3'})
    REQUIRE(ask(client, std::string("POST /late HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n") + digit)
                .ends_with(std::string("\r\n\r\nlate ") + digit));
  handlers_may_end.count_down();
  for (const auto& one : slow) REQUIRE(one->receive().ends_with("at last"));
  server.reset();
  for (std::thread& writer : writers) writer.join();
}

TEST_CASE_METHOD(Echo, "answers that come all at once are all sent, though the first client has gone") {
  std::mutex mutex;
  std::vector<std::function<void()>> waiting;
  options.begin = [&](const HttpRequest& request, std::function<void()> ready) -> server::LateAnswer {
    const std::lock_guard lock(mutex);
    waiting.push_back(std::move(ready));
    return [path = request.path] { return HttpResponse{200, path}; };
  };
  const auto server = start();
  for (int round = 0; round < 50; ++round) {
    std::vector<std::unique_ptr<HttpClient>> clients;
    for (std::size_t number = 0; number < 10; ++number) {
      clients.push_back(std::make_unique<HttpClient>(server->port()));
      REQUIRE(clients.back()->send(get_request("/" + std::to_string(number))));
      REQUIRE(eventually([&] {
        const std::lock_guard lock(mutex);
        return waiting.size() == number + 1;
      }));
    }
    clients[0].reset();
    for (const auto& ready : std::exchange(waiting, {})) ready();
    for (std::size_t number = 1; number < 10; ++number)
      REQUIRE(clients[number]->receive().ends_with("/" + std::to_string(number)));
  }
}

TEST_CASE_METHOD(Echo, "a server that ends first answers what it has begun") {
  std::latch begun{1};
  std::latch may_end{1};
  handler = [&](const HttpRequest&) {
    begun.count_down();
    may_end.wait();
    return HttpResponse{200, "the last word"};
  };
  auto server = start();
  const HttpClient client(server->port());
  REQUIRE(client.send(get_request("/")));
  begun.wait();
  std::thread end([&] { server.reset(); });
  may_end.count_down();
  REQUIRE(client.receive().ends_with("the last word"));
  end.join();
}

TEST_CASE_METHOD(Echo, "a connection too many gets its turn, though the others never rest") {
  options.max_connections = 1;
  const auto server = start();
  const HttpClient busy(server->port());
  REQUIRE(ask(busy, get_request("/1")).ends_with("/1 "));
  const HttpClient next(server->port());
  REQUIRE(next.send(get_request("/2")));
  REQUIRE(eventually([&] { return !busy.send(get_request("/1")) || busy.receive().empty(); }));
  REQUIRE(next.receive().ends_with("/2 "));
}

TEST_CASE_METHOD(Echo, "large requests are handled two at a time, and others pass them") {
  std::latch may_end{1};
  std::atomic<int> begun{0};
  options.load = [](const HttpRequest& request, std::size_t) {
    return request.path == "/large" ? server::Load{"large", 16 << 20} : server::Load{};
  };
  handler = [&](const HttpRequest& request) {
    if (request.path != "/large") return HttpResponse{200, "begun: " + std::to_string(begun)};
    ++begun;
    may_end.wait();
    return HttpResponse{200, "done"};
  };
  const auto server = start();
  std::vector<std::unique_ptr<HttpClient>> clients;
  for (int number = 0; number < 70; ++number)
    CHECK(clients.emplace_back(std::make_unique<HttpClient>(server->port()))->send(get_request("/large")));
  CHECK(eventually([&] { return begun >= 2; }));
  CHECK(ask(HttpClient(server->port()), get_request("/")).ends_with("begun: 2"));
  may_end.count_down();
  for (const auto& client : clients) REQUIRE(client->receive().ends_with("done"));
}

TEST_CASE_METHOD(Echo, "what a handler throws is told in the log, and not to the client") {
  const auto server = start();
  const HttpClient client(server->port());
  const std::string response = ask(client, get_request("/throw"));
  REQUIRE(status_of(response) == "HTTP/1.1 500 Internal Server Error");
  REQUIRE(response.find("own words") == std::string::npos);
  REQUIRE(log().find("answering GET /throw: the handler's own words") != std::string::npos);
  REQUIRE(ask(client, get_request("/on")).ends_with("/on "));
}

TEST_CASE_METHOD(Echo, "it listens on IPv6") {
  options.address = ListenAddress::parse("[::1]:0");
  const auto server = start();
  REQUIRE(ask(HttpClient(server->port(), "::1"), get_request("/six")).ends_with("/six "));
}

TEST_CASE_METHOD(Echo, "a port in use and an address of another machine are named") {
  const auto server = start();
  const std::string port = std::to_string(server->port());
  options.address.port = server->port();
  REQUIRE_THROWS_WITH(start(), "can't listen on 127.0.0.1 port " + port + ": Address already in use");
  options.address = ListenAddress::parse("192.0.2.1:9464");
  REQUIRE_THROWS_WITH(start(), "can't listen on 192.0.2.1 port 9464: Cannot assign requested address");
  for (const char* wrong : {"", "localhost", "127.0.0.1:", "1.2.3.4:99999", "http://a:1", "a:1/x"})
    REQUIRE_THROWS_AS(ListenAddress::parse(wrong), ConfigError);
}

/// Makes NAME.pem and NAME.key in a folder.
void make_certificate(const std::filesystem::path& folder, const std::string& name) {
  ProcessOptions openssl;
  openssl.program = "openssl";
  openssl.arguments = {"req",        "-x509", "-newkey",       "ec",      "-pkeyopt",    "ec_paramgen_curve:P-256",
                       "-nodes",     "-subj", "/CN=localhost", "-keyout", name + ".key", "-out",
                       name + ".pem"};
  openssl.directory = folder;
  REQUIRE(run_process(openssl, {}, folder).exit_code == 0);
}

TEST_CASE_METHOD(Echo, "it speaks TLS with a certificate and its key, and does not start with another's") {
  const TempDir folder;
  make_certificate(folder.path(), "a");
  make_certificate(folder.path(), "b");
  options.certificate = read_file(folder.path() / "a.pem");
  options.private_key = read_file(folder.path() / "b.key");
  REQUIRE_THROWS_WITH(start(), "can't start the HTTP server; check that the key matches the certificate");
  options.private_key = read_file(folder.path() / "a.key");
  const auto server = start();
  ProcessOptions client;
  client.program = "openssl";
  client.arguments = {"s_client",
                      "-quiet",
                      "-verify_return_error",
                      "-CAfile",
                      (folder.path() / "a.pem").string(),
                      "-connect",
                      "127.0.0.1:" + std::to_string(server->port())};
  const ProcessResult result =
      run_process(client, "GET /tls HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", folder.path());
  REQUIRE(result.out.ends_with("GET /tls "));
}

TEST_CASE_METHOD(Echo, "requests are counted by the class of their status") {
  server::Traffic traffic;
  options.answered = [&traffic](unsigned status) { traffic.answered(status); };
  options.max_body = 0;
  const auto server = start();
  (void)ask(HttpClient(server->port()), get_request("/a"));
  (void)ask(HttpClient(server->port()), get_request("/b"));
  (void)ask(HttpClient(server->port()), get_request("/throw"));
  (void)ask(HttpClient(server->port()), "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n");
  server::MetricsPage page;
  traffic.write(page);
  for (const char* line : {"{code=\"2xx\"} 2\n", "{code=\"4xx\"} 1\n", "{code=\"5xx\"} 1\n"})
    REQUIRE(page.text().find("\nwaybill_http_requests_total" + std::string{line}) != std::string::npos);
}

}  // namespace
}  // namespace waybill::test
