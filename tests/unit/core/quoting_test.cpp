// Text stays text: what is written for a place is read back there as it was, and secrets are not written.

#include "core/internal/quoting.hpp"

#include <cstdio>
#include <nlohmann/json.hpp>

#include "core/internal/redaction.hpp"
#include "support/generators.hpp"
#include "support/property.hpp"
#include "waybill/limits.hpp"
#include "waybill/url.hpp"

namespace waybill::test {
namespace {

constexpr std::array kSteering{U'\n', U'\r', U'\x1b', U'\x7f', U'\x9b', U'\x200f', U'\x2028', U'\x202e', U'\x2066'};

std::string steering_character() {
  std::array<char, 16> escaped{};
  std::snprintf(escaped.data(), escaped.size(), R"("\u%04x")", static_cast<unsigned>(*rc::gen::elementOf(kSteering)));
  return nlohmann::json::parse(escaped.data()).get<std::string>();
}

TEST_CASE("text for a terminal is valid UTF-8 without control characters") {
  CHECK(printable_line("订单 é \xFF שלום") == "订单 é ? שלום");
  check_property("lines and shell words", [] {
    const std::string steering = steering_character();
    const std::string text = *any_bytes() + steering + *any_text(0, 8);
    for (const std::string& line : {printable_line(text), shell_word(text)}) {
      RC_ASSERT(utf8_length(line).has_value());
      RC_ASSERT(line.find(steering) == std::string::npos);
      RC_ASSERT(printable_line(line) == line);
    }
  });
}

TEST_CASE("JSON that is escaped for a terminal parses back to the same text") {
  check_property("read back", [] {
    const std::string text = *any_text(0, 8) + steering_character() + *any_text(0, 8);
    const std::string escaped = printable_json(nlohmann::json(text).dump());
    RC_ASSERT(printable_line(escaped) == escaped);
    RC_ASSERT(nlohmann::json::parse(escaped).get<std::string>() == text);
  });
}

TEST_CASE("percent-encoded text holds no delimiter and decodes to itself") {
  check_property("read back", [] {
    const std::string text = *any_bytes() + *text_of("/?#%41\r\n", 0, 8);
    for (const PlainCharacters& plain : {PlainCharacters(""), PlainCharacters::all_but("/?#")}) {
      std::string encoded;
      percent_encode(text, plain, encoded);
      RC_ASSERT(encoded.find_first_of("/?#\r\n") == std::string::npos);
      RC_ASSERT(percent_decode(encoded).value_or("none") == text);
    }
  });
}

TEST_CASE("whole_characters() drops only the partial UTF-8 characters at the ends of a substring") {
  const std::string text = "a金😀ö";
  const std::vector<std::size_t> starts{0, 1, 4, 8, 10};
  for (std::size_t begin = 0; begin <= text.size(); ++begin)
    for (std::size_t end = begin; end <= text.size(); ++end) {
      const std::size_t from = *std::lower_bound(starts.begin(), starts.end(), begin);
      const std::size_t to = *(std::upper_bound(starts.begin(), starts.end(), end) - 1);
      CHECK(whole_characters(text.substr(begin, end - begin)) == text.substr(from, std::max(from, to) - from));
    }
}

TEST_CASE("a URL without a secret is shown as it is") {
  for (const char* url :
       {"http://127.0.0.1:8080/@me/hook", "http://app:8080/users/a@b.example/hook", "https://a.example/x@y",
        "sqlite:/var/lib/relay@shop/a.db", "exec:mail ops@a.example", "zmq+pub+ipc:///run/a@b", "zmq+pub://*:5556",
        "mysql://u@h:3306/db?password_file=/run/relay@a.service/pw", "http://[::1]:80/OrderPaidNotificationHandler",
        "http://h/order-paid-notifications-v2/ORDER_PAID_2026_11_30/{topic}", "http://h/?proxy=http://p:3128",
        "http://h/a1b2c3d4e5f6a7b8c9?hide_path=no", "nats://ann@h/a?password_file=f", "nats://ann@h/a?creds_file=f",
        "rediss://ann@a,b/s?password_file=f", "mqtt://sensor-7@h/t", "amqp://guest@h/", "redis://h/orders@eu",
        "postgres://a1b2c3d4e5f6a7b8c9@h/db"}) {
    CHECK(url_for_managers(url) == url);
  }
}

TEST_CASE("a web address is shown without its path and template, and named without its options") {
  CHECK(redact_url("https://u:QZ@h:1/a/b?template=QZ&mode=batch") == "https://u:***@h:1/***?template=***&mode=batch");
  CHECK(Url::parse("stdout:?template=QZ").redacted() == "stdout:?template=***");
  CHECK(name_of_url("https://u:QZ@[::1]:1/a/b?mode=batch") == "https://[::1]:1");
  CHECK(name_of_url("https://h/a/b?mode=batch&hide_path=no") == "https://h/a/b");
  CHECK(name_of_url("kafka://h/orders?key={topic}") == "kafka://h/orders?key={topic}");
}

TEST_CASE("only the secrets of a URL are hidden") {
  const std::vector<std::pair<std::string, std::string>> cases{
      {"http://u:QZ@h:1/@me", "http://u:***@h:1/@me"},
      {"https://QZ@h/", "https://***@h/"},
      {"https://QZ:@h/", "https://***@h/"},
      {"nats://QZ@h/a", "nats://***@h/a"},
      {"nats://QZ@a:1,b:2/a?tls=yes", "nats://***@a:1,b:2/a?tls=yes"},
      {"nats://QZ@a:1,nats://QZ@b:2/a", "nats://***@b:2/a"},
      {"nats://QZ@a,QZ@b/a", "nats://***@b/a"},
      {"redis://QZ@h/s", "redis://***@h/s"},
      {"rediss://:QZ@h/s", "rediss://:***@h/s"},
      {"rediss://Zk3v9Qp/L2mXw7RtY5uNb=@h/s", "rediss://***@h/s"},
      {"mqtt://Zk3v9QpL2mXw7RtY5uNb@h/t", "mqtt://***@h/t"},
      {"sqs://AKIA1B2C3D4E5F6G7H8J:QZ@h/q", "sqs://AKIA1B2C3D4E5F6G7H8J:***@h/q"},
      {"http://u:12/QZ@h/x", "http://***@h/x"},
      {"mysql://u:QZ/db", "mysql://u:***/db"},
      {"http://h:1/x?proxy=http://u:QZ@p:2&mode=batch", "http://h:1/x?proxy=http://***@p:2&mode=batch"},
      {"http://h:1/x?proxy=u:Q&Z@p:2", "http://h:1/x?proxy=***@p:2"},
      {"http://h:1/x?proxy=http%3A%2F%2Fu%3AQZ%40p", "http://h:1/x?proxy=***%40p"},
      {"https://h/services/T01/B02/XXXXXXXXXXXXXXXXXXXXXXXX", "https://h/services/T01/B02/***"},
      {"https://h/hook/550e8400-e29b-41d4-a716-446655440000/{topic}", "https://h/hook/***/{topic}"},
      {"https://h/catch/QZ?hide_path=yes", "https://h/***?hide_path=yes"},
      {"https://h/?code=QZ&timeout=1s&header=X-A:QZ&bearer_token=QZ",
       "https://h/?code=***&timeout=1s&header=***&bearer_token=***"},
      {"https://h/?Zk3v9QpL2mXw7RtY5uNb==&debug", "https://h/?***&debug"},
      {"exec:curl -d @- https://u:QZ@h/a1b2c3d4e5f6a7b8c9", "exec:curl -d @- https://u:***@h/***"}};
  for (const auto& [url, shown] : cases) {
    CHECK(url_for_managers(url) == shown);
    CHECK(without_secrets("route '" + shown + "': down") == "route '" + shown + "': down");
  }
}

TEST_CASE("comma-separated URLs are read as one URL with several hosts, and must share one login") {
  CHECK(Url::parse("nats://T@a:1,nats://T@b,nats://[::1]:3/s?x=1") == Url::parse("nats://T@a:1,b,[::1]:3/s?x=1"));
  CHECK(Url::parse("nats://a,nats://b") == Url::parse("nats://a,b"));
  CHECK_THROWS_WITH(Url::parse("nats://QZ@a,nats://ZQ@b"),
                    Catch::Matchers::Contains("one login") && !Catch::Matchers::Contains("Q"));
}

TEST_CASE("error messages never reveal the password of a URL") {
  CHECK(without_secrets("write zmq+pub://HOST:PORT, or ask a@b") == "write zmq+pub://HOST:PORT, or ask a@b");
  check_property(
      "escaped or not",
      [] {
        const auto start = *rc::gen::element<std::string>("mysql://u:", "a=http://h:1/x?proxy=http://u:");
        const std::string told = without_secrets("bad '" + start + *text_of("QZ1@:/?#&=%'\"", 0, 8) + "@p/x': why");
        RC_LOG() << told;
        RC_ASSERT(told.find_first_of("QZ") == std::string::npos);
        RC_ASSERT(told.ends_with("why"));
      },
      10);
}

}  // namespace
}  // namespace waybill::test
