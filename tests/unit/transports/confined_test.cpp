// Addresses are judged as text; connections go to this test's own servers on the loopback address only.

#include "waybill/transports/confined.hpp"

#include <algorithm>
#include <cstdlib>
#include <optional>

#include "support/catch.hpp"
#include "support/property.hpp"
#include "support/temp_dir.hpp"
#include "transports/http_fixture.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;
using Globs = std::vector<std::string>;

const TransportRegistry& builtin_registry() {
  static const TransportRegistry kRegistry = [] {
    TransportRegistry transports{"transport"};
    register_builtin_transports(transports);
    return transports;
  }();
  return kRegistry;
}

/// Empty: it is allowed.
std::string refusal_by(const Globs& globs, const std::string& url) {
  const AllowedDestinations allowed(globs);
  try {
    check_confined(builtin_registry(), url, &allowed);
    return {};
  } catch (const ConfigError& error) {
    return error.what();
  }
}

bool may_connect(const Globs& globs, const std::string& url, const std::string& address) {
  return AllowedDestinations(globs).refusal(Url::parse(url), address).empty();
}

std::unique_ptr<ITransport> confined_to(const Globs& globs, const std::string& url, OpenContext context = {}) {
  return open_confined(builtin_registry(), url, AllowedDestinations(globs), std::move(context));
}

HttpReply take_it(const HttpRequest&) { return http_reply(204); }

class ScopedVariable {
 public:
  ScopedVariable(const char* name, const std::string& value) : name_(name) {
    if (const char* before = std::getenv(name)) before_ = before;
    ::setenv(name, value.c_str(), 1);
  }
  ~ScopedVariable() { before_ ? ::setenv(name_, before_->c_str(), 1) : ::unsetenv(name_); }
  ScopedVariable(const ScopedVariable&) = delete;
  ScopedVariable& operator=(const ScopedVariable&) = delete;

 private:
  const char* name_;
  std::optional<std::string> before_;
};

TEST_CASE("a custom transport that replaces a broker's scheme is not bound by that broker's URL rules") {
  TransportRegistry registry = builtin_registry();
  const std::string same_usage = registry.knows("sqs") ? registry.entries().at("sqs").usage : "";
  CHECK_THROWS_AS(check_confined(registry, "sqs://orders", nullptr), ConfigError);
  registry.add("sqs", {{}, same_usage, ""});
  CHECK_NOTHROW(check_confined(registry, "sqs://orders", nullptr));
}

TEST_CASE("a program's own transport can refuse the URL of a subscription") {
  const auto require_host = [](const Url& url) {
    if (url.host.empty()) throw ConfigError("name a printer");
  };
  TransportRegistry registry = builtin_registry();
  registry.add("print", {.open = {}, .usage = "print://PRINTER", .help = "", .check_url = require_host});
  CHECK_NOTHROW(check_confined(registry, "print://hall", nullptr));
  CHECK_THROWS_WITH(check_confined(registry, "print:", nullptr), "name a printer");
}

TEST_CASE("confined: an empty allow list allows nothing, and the error suggests a pattern") {
  const auto [url, glob] = GENERATE(table<std::string, std::string>({
      {"https://Hooks.Example.com/a/b", "https://hooks.example.com"},
      {"http://u:sesame@127.0.0.1:8080/x?timeout=1s", "http://127.0.0.1:8080"},
      {"http://[::1]/x", "http://[::1]"},
      {"exec:/bin/cat -u?format=payload", "exec:/bin/cat -u"},
      {"stdout:", "stdout:"},
  }));
  CHECK_THAT(refusal_by({}, url), Contains("--allow-destination") && Contains(glob) && !Contains("sesame"));
  CHECK(refusal_by({glob}, url).empty());
  CHECK_NOTHROW(check_confined(builtin_registry(), url, nullptr));
}

TEST_CASE("confined: a wildcard in the host does not match other parts of the URL") {
  const Globs globs{"https://*.example.com"};
  for (const char* url :
       {"https://a.example.com", "https://A.B.Example.COM.:443/x/y?query=a", "https://u:p@a.example.com/"})
    CHECK(refusal_by(globs, url).empty());
  for (const char* url :
       {"https://evil.test/.example.com", "https://a.example.com@evil.test", "https://a.example.com:443@evil.test/",
        "https://evil.test?query=.example.com", "https://a.example.com.evil.test", "https://example.com",
        "https://aexample.com", "http://a.example.com", "https://a.example.com:8443"})
    CHECK_THAT(refusal_by(globs, url), Contains("not an allowed destination"));
  CHECK(refusal_by({"https://*.example.com:*"}, "https://a.example.com:8443").empty());
}

TEST_CASE("confined: a URL is allowed by its real host and port, not by its user, path or query") {
  const AllowedDestinations allowed({"https://*.example.com"});
  check_property("allowed exactly if the host and the port fit", [&] {
    const auto piece = rc::gen::element<std::string>("a", ".example.com", "evil.test", "@", "/", ":", "443",
                                                     "?query=", "%2F", "\\", "a.example.com");
    std::string text = "https://";
    for (int count = *rc::gen::inRange(1, 6); count > 0; --count) text += *piece;
    Url url;
    try {
      url = Url::parse(text);
    } catch (const ConfigError&) {
      return;
    }
    RC_ASSERT(allowed.refusal(url).empty() == (url.host.ends_with(".example.com") && url.port.value_or(443) == 443));
  });
}

TEST_CASE("confined: a path can't escape the allowed pattern with dot segments or placeholders") {
  const Globs globs{"https://h.test/hooks/*", "https://h.test/one", "https://h.test/a*p*"};
  for (const char* path : {"/hooks/a/b", "/hooks/{topic}", "/one", "/hooks/a..b"})
    CHECK(refusal_by(globs, std::string{"https://h.test"} + path).empty());
  for (const char* path :
       {"", "/admin", "/one/two", "/{topic}/a", "/a{topic}", "/hooks/../admin", "/hooks/%2e%2e/admin",
        "/hooks/%252E%25252e%252Fadmin", "/hooks/..;/admin", "/hooks/..\\admin", "/hooks/.."})
    CHECK_THAT(refusal_by(globs, std::string{"https://h.test"} + path), Contains("not an allowed destination"));
}

TEST_CASE("confined: a percent-encoded slash does not match a slash in the allowed pattern") {
  const Globs globs{"https://h.test/hooks/*", "https://h.test/p/a%2Fb/*", "https://h.test/x*2F"};
  for (const char* path : {"/hooks/a%2Fb", "/%68ooks/a", "/p/a%2fb/c", "/hooks/%FF"})
    CHECK(refusal_by(globs, std::string{"https://h.test"} + path).empty());
  for (const char* path : {"/hooks%2Fa", "/hooks%252Fa", "/p/a/b/c", "/x%2F", "/hooks/a%2F..%2F..%2Fadmin"})
    CHECK_THAT(refusal_by(globs, std::string{"https://h.test"} + path), Contains("not an allowed destination"));
}

TEST_CASE("confined: headers that could redirect a request, such as Host, are refused") {
  CHECK(refusal_by({"https://h.test"}, "https://h.test/?header=X-Key:1&bearer_token=t").empty());
  for (const std::string name : {"Host", "X-Original-URL", "x_forwarded_host", "X-HTTP-Method-Override"})
    CHECK_THAT(refusal_by({"https://h.test"}, "https://h.test/?header=" + name + ":sesame"),
               Contains(name) && !Contains("sesame"));
}

TEST_CASE("confined: a wildcard host reaches only public addresses, and private ones must be named") {
  struct Row {
    Globs addresses;
    bool by_star, by_name, by_localhost;
  };
  const std::vector<Row> rows{
      {{"1.1.1.1", "9.255.255.255", "11.0.0.0", "100.63.255.255", "100.128.0.0", "172.15.255.255", "172.32.0.0",
        "223.255.255.255", "2606:4700::1", "::ffff:1.1.1.1", "64:ff9b::1.1.1.1"},
       true,
       true,
       true},
      {{"10.0.0.1", "172.16.0.0", "172.31.255.255", "192.168.1.1", "100.64.0.1", "198.19.0.1", "fc00::1", "fd12::1",
        "::ffff:10.0.0.1"},
       false,
       true,
       false},
      {{"127.0.0.1", "127.255.0.9", "::1", "::ffff:127.0.0.1", "::ffff:7f00:1"}, false, false, true},
      {{"0.0.0.0", "169.254.169.254", "::ffff:169.254.169.254", "100.100.100.200", "168.63.129.16", "192.0.0.192",
        "224.0.0.1", "255.255.255.255", "::", "::127.0.0.1", "fe80::1", "fec0::1", "ff02::1", "fd00:ec2::254",
        "64:ff9b::10.0.0.1", "2002:7f00:1::", "2001::1"},
       false,
       false,
       false},
  };
  for (const Row& row : rows)
    for (const std::string& address : row.addresses) {
      CAPTURE(address);
      const std::string direct = "http://" + (address.find(':') == std::string::npos ? address : "[" + address + "]");
      CHECK(may_connect({"http://*:*"}, "http://h.test", address) == row.by_star);
      CHECK(refusal_by({"http://*:*"}, direct).empty() == row.by_star);
      CHECK(may_connect({"http://h.test"}, "http://h.test", address) == row.by_name);
      CHECK(may_connect({"http://localhost"}, "http://localhost", address) == row.by_localhost);
      CHECK(may_connect({direct}, direct, address));
      CHECK(may_connect({"http://*:*", direct}, "http://h.test", address));
    }
}

TEST_CASE("confined: allowing a private address does not allow it for other ports, paths or host names") {
  const Globs globs{"http://*:*", "http://10.0.0.5:81/in/*", "http://billing.test"};
  CHECK(may_connect(globs, "http://h.test:81/in/a", "10.0.0.5"));
  CHECK_FALSE(may_connect(globs, "http://h.test:82/in/a", "10.0.0.5"));
  CHECK_FALSE(may_connect(globs, "http://h.test:81/out", "10.0.0.5"));
  CHECK_FALSE(may_connect(globs, "http://h.test:81/in/a", "10.0.0.6"));
  CHECK_FALSE(may_connect(globs, "http://h.test", "10.0.0.5"));
  CHECK_FALSE(may_connect(globs, "http://h.test", ""));
  CHECK_FALSE(may_connect({"http://10.0.0.5"}, "http://h.test", "10.0.0.5"));
  for (const char* url : {"http://2130706433", "http://127.1", "http://0x7f.0.0.0x1", "http://0177.0.0.1"})
    CHECK_THAT(refusal_by(globs, url), Contains("four decimal numbers"));
  CHECK_THAT(refusal_by(globs, "http://LocalHost.:81"), Contains("public addresses only"));
}

TEST_CASE("confined: a malformed or too broad allow pattern is refused") {
  for (const char* glob : {"",
                           "**",
                           "example.com",
                           "*.example.com",
                           "example.com:443",
                           "localhost:*",
                           "*://h.test",
                           "https://",
                           "https:h.test",
                           "https://u@h.test",
                           "https://h.test?mode=batch",
                           "https://h.test:8*",
                           "https://h.test/{topic}",
                           "http://10.*",
                           "http://127.1",
                           "exec:*",
                           "exec:/usr/bin/*",
                           "exec:/bin/cat *",
                           "kafka://*.test",
                           "zmq+pub://*:5555"}) {
    CAPTURE(glob);
    CHECK_THROWS_WITH(AllowedDestinations({glob}), Contains("bad glob"));
  }
}

TEST_CASE("confined: exec:, stdout: and broker URLs need an explicit allow pattern, not just a wildcard") {
  for (const char* url : {"exec:/bin/cat", "stdout:", "handler:"}) CHECK_FALSE(refusal_by({"*"}, url).empty());
  for (const char* url : {"exec:/bin/cat /etc/hostname", "exec:/bin/catx", "exec:cat"})
    CHECK_FALSE(refusal_by({"exec:/bin/cat"}, url).empty());
  const AllowedDestinations allowed({"*", "kafka://a.test:9092/orders.*", "zmq+pub+ipc:///run/a"});
  for (const char* url : {"kafka://A.test:9092/orders.{topic}", "zmq+pub+ipc:///run/a"})
    CHECK(allowed.refusal(Url::parse(url)).empty());
  for (const char* url : {"kafka://b.test:9092/orders.x", "kafka://a.test:9092,b.test:9092/orders.x",
                          "kafka://a.test:9093/orders.x", "kafka://a.test:9092/{topic}", "zmq+pub+ipc:///run/b"})
    CHECK_FALSE(allowed.refusal(Url::parse(url)).empty());
}

TEST_CASE("confined: URL options that name a file, proxy, socket or environment variable are refused") {
  const Globs others{"proxy", "env", "replay", "verify", "insecure", "client_id"};
  int refused = 0;
  for (const auto& [scheme, entry] : builtin_registry().entries())
    for (const OptionSpec& spec : entry.options) {
      if (!spec.name.ends_with("_file") && std::find(others.begin(), others.end(), spec.name) == others.end()) continue;
      CHECK_THROWS_WITH(
          check_confined(builtin_registry(), scheme + "://h.test/a?" + std::string{spec.name} + "=yes", nullptr),
          Contains(std::string{spec.name} + " is for routes"));
      ++refused;
    }
  CHECK(refused >= 17);
}

TEST_CASE("confined: check_confined() refuses an invalid URL with the cause") {
  const auto [url, cause] = GENERATE(table<std::string, std::string>({
      {"htp://h.test", "unknown transport"},
      {"https://h.test?timeuot=1s", "did you mean"},
      {"https:///a", "names no host"},
      {"https://h.test/{tpoic}", "is not one of {topic}"},
      {"https://h.test?retry_on=7xx", "no status"},
      {"https://h.test?concurrency=65", "at most 64"},
      {"exec:", "names no program"},
      {"stdout:/tmp/a", "no host or path"},
  }));
  CHECK_THROWS_WITH(check_confined(builtin_registry(), url, nullptr), Contains(cause));
}

TEST_CASE("confined: a host name that resolves to loopback is not connected to, and uses up no attempt") {
  HttpServer server(take_it);
  // libcurl itself resolves the names under localhost.
  const std::string url = "http://hook.localhost:" + std::to_string(server.port()) + "/in";
  const auto transport = confined_to({"http://*:*"}, url);
  for (int round = 0; round < 2; ++round) {
    const Outcome outcome = deliver_one(*transport);
    CHECK(outcome.kind == Outcome::Kind::unavailable);
    CHECK_THAT(outcome.reason, Contains("hook.localhost leads to") && Contains("--allow-destination"));
  }
  CHECK(server.connections() == 0);
  CHECK(deliver_one(*confined_to({"http://*:*", server.url("")}, url)).kind == kDelivered);
  CHECK_THROWS_AS(confined_to({"http://*:*"}, server.url()), ConfigError);
}

TEST_CASE("confined: an allowed address that is down is reported as down, and not as forbidden") {
  const DeadAddress dead;
  const Outcome outcome = deliver_one(*confined_to({"http://127.0.0.1:*"}, dead.url()));
  CHECK(outcome.kind == Outcome::Kind::unavailable);
  CHECK_THAT(outcome.reason, Contains("refused") && !Contains("--allow-destination"));
}

TEST_CASE("confined: neither a redirect nor the environment's proxy takes a request elsewhere") {
  HttpServer elsewhere(take_it);
  HttpServer server([&](const HttpRequest&) { return http_reply(307, "", "Location: " + elsewhere.url() + "\r\n"); });
  const ScopedVariable proxy("http_proxy", elsewhere.url(""));
  const ScopedVariable exceptions("no_proxy", "none.test");
  CHECK_THAT(deliver_one(*confined_to({server.url("")}, server.url())).reason, Contains("not followed"));
  CHECK(elsewhere.connections() == 0);
  CHECK(deliver_one(*open_http(server.url())).kind == kDelivered);  // a route does use that proxy
}

TEST_CASE("confined: an event whose topic would escape the allowed URL path with ../ is rejected") {
  HttpServer server(take_it);
  std::vector<Event> events = sample_events(2);
  events[0].topic = "../admin";
  const auto outcomes = confined_to({server.url("/in/*")}, server.url("/in/{topic}"))->deliver(events, kBudget);
  CHECK(kinds(outcomes) == std::vector{Outcome::Kind::rejected, kDelivered});
  REQUIRE(server.requests().size() == 1);
  CHECK(server.requests()[0].target == "/in/order.paid");
}

TEST_CASE("confined: a program does not inherit the relay's variables") {
  const ScopedVariable password("SHOP_PASSWORD", "sesame");
  const std::string url = "exec:printenv SHOP_PASSWORD";
  CHECK(deliver_one(*builtin_registry().open(url)).kind == kDelivered);
  CHECK_THAT(deliver_one(*confined_to({url}, url)).reason, Contains("status 1"));
}

TEST_CASE("a webhook is signed with the secrets of both OpenContext and sign_secret_file") {
  HttpServer server(take_it);
  const TempDir dir;
  const std::string secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
  write_file(dir.path() / "secret", secret);
  OpenContext context;
  context.sign_secrets = {secret, "whsec_AAAA9r8GKYqrTwjUPD8ILPZIo2LaLaSw"};
  const std::string url = server.url("/?sign_secret_file=" + (dir.path() / "secret").string());
  REQUIRE(deliver_one(*builtin_registry().open(url, context)).kind == kDelivered);
  const std::string all = server.requests()[0].headers["webhook-signature"];
  constexpr std::size_t kOne = 48;  // v1, 44 digits and a blank
  REQUIRE(all.size() == 3 * kOne - 1);
  CHECK(all.substr(0, kOne) == all.substr(kOne, kOne));
  CHECK(all.substr(0, kOne - 1) != all.substr(2 * kOne));
  REQUIRE(deliver_one(*confined_to({server.url("")}, server.url(), context)).kind == kDelivered);
  CHECK(server.requests()[1].headers["webhook-signature"].size() == 2 * kOne - 1);
}

}  // namespace
}  // namespace waybill::test
