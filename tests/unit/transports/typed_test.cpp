// Events as structs. The tests are here because handlers are a transport.

#include "waybill/typed.hpp"

#include <bit>
#include <random>
#include <set>

#include "support/catch.hpp"
#include "support/seed.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/backends/testing.hpp"
#include "waybill/transports/handler_relay.hpp"
#include "waybill/transports/subscriber.hpp"

namespace waybill::test::structs {
namespace {

enum class Speed { usual, express };
NLOHMANN_JSON_SERIALIZE_ENUM(Speed, {{Speed::usual, "usual"}, {Speed::express, "express"}})

struct Coupon {
  std::string code;
  bool operator==(const Coupon&) const = default;
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Coupon, code)

struct Line {
  std::uint8_t count{0};
  std::vector<Line> parts{};
  bool operator==(const Line&) const = default;
};
WAYBILL_FIELDS(Line, count, parts)

struct Order {
  std::string customer{"Ada"};
  std::int64_t cents{INT64_MIN};
  std::uint64_t serial{UINT64_MAX};
  std::vector<Line> lines{{1}, {255, {{2}}}};
  std::optional<int> floor{3};
  std::map<std::string, std::vector<bool>> flags{{"gift", {true, false}}};
  std::array<float, 2> place{0.1F, -2};
  std::set<std::string> tags{"new"};
  Speed speed{Speed::express};
  Coupon coupon{"X"};
  nlohmann::json extra{{"any", 1}};
  bool operator==(const Order&) const = default;
};
WAYBILL_EVENT(Order, "ORDERED", customer, cents, serial, lines, floor, flags, place, tags, speed, coupon, extra)

struct Ping {};
WAYBILL_EVENT(Ping, "PING")

struct Measure {
  float value{21.3F};
  std::map<int, float> by_hour{{7, 0.1F}};
  std::chrono::system_clock::time_point at{std::chrono::nanoseconds{1'000'000'007}};
  std::chrono::sys_days day{};
  std::chrono::milliseconds took{250};
  int unit{3};
  int cache{0};
  bool operator==(const Measure&) const = default;
};
WAYBILL_EVENT(Measure, "MEASURED", value, by_hour, at, day, took, WAYBILL_DEFAULTED(unit), WAYBILL_OMITTED(cache))

std::string text_of(const Measure& measure) { return waybill::new_event({"A", "1"}, measure).event_payload; }

std::string payload_of(const Order& order) { return waybill::new_event({"ORDER", "7"}, order).event_payload; }

/// An empty value removes the field.
Order parsed_with(const std::string& pointer, const std::string& value) {
  auto json = nlohmann::json::parse(payload_of({}));
  const nlohmann::json::json_pointer place(pointer);
  if (value.empty())
    json[place.parent_pointer()].erase(place.back());
  else
    json[place] = nlohmann::json::parse(value);
  return parse_payload<Order>(json.dump());
}

}  // namespace

TEST_CASE("a struct survives a round trip through its JSON payload") {
  const Order other{"Bob", INT64_MAX, 0, {}, {}, {}, {1e-9F, 3e38F}, {"a", "ü"}, Speed::usual, {"Y"}, {1, 2}};
  for (const Order& order : {Order{}, other}) CHECK(parse_payload<Order>(payload_of(order)) == order);
  CHECK(parsed_with("/unknown", "1") == Order{});
  CHECK(parsed_with("/floor", "").floor == 3);
  CHECK(parsed_with("/floor", "-5.0").floor == -5);
  CHECK(waybill::new_event("p", {"A", "1"}, Ping{}) == waybill::new_event("p", {"A", "1"}, "PING", "{}"));
}

TEST_CASE("a payload that does not match the struct is refused with the name of the wrong field") {
  const std::vector<std::array<std::string, 3>> cases{
      {"", "[]", "the payload must be an object, but is an array"},
      {"/customer", "", "'customer' is missing"},
      {"/customer", "null", "'customer' must be a string, but is null"},
      {"/cents", "true", "'cents' must be a number, but is a boolean"},
      {"/cents", "59.9", "'cents' must be a whole number"},
      {"/cents", "9223372036854775808", "'cents' must be a whole number"},
      {"/cents", "-9223372036854775809", "'cents' must be a whole number"},
      {"/serial", "-1", "'serial' must be a whole number"},
      {"/lines", "{}", "'lines' must be an array, but is an object"},
      {"/lines/0/count", "", "'lines[0].count' is missing"},
      {"/lines/1/parts/0/count", "256", "'lines[1].parts[0].count' must be a whole number from 0 to 255"},
      {"/floor", R"("3")", "'floor' must be a number, but is a string"},
      {"/flags/gift/1", "0", "'flags.gift[1]' must be true or false"},
      {"/place", "[1,2,3]", "'place' must have the length 2"},
      {"/place/1", "1e39", "'place[1]' is too large"},
      {"/tags/0", "1", "'tags[0]' must be a string"},
      {"/speed", R"("slow")", "'speed' is no value of its enum"},
      {"/coupon/code", "1", "'coupon' can't be read"}};
  for (const auto& one : cases) CHECK_THROWS_WITH(parsed_with(one[0], one[1]), Catch::Matchers::Contains(one[2]));
  CHECK_THROWS_AS(parse_payload<Order>("{"), PayloadError);
  try {
    parsed_with("/lines/0", "1");
    FAIL("it fits");
  } catch (const PayloadError& error) {
    CHECK(error.field() == "lines[0]");
  }
}

TEST_CASE("a struct that JSON can't hold is refused with its field") {
  CHECK_THROWS_WITH(payload_of({.place = {0, NAN}}), "the payload's field 'place[1]' is not a finite number");
  CHECK_THROWS_WITH(payload_of({.customer = "\xff"}), "the payload's field 'customer' has a text that is not UTF-8");
  CHECK_THROWS_AS(payload_of({.flags = {{"\xff", {}}}}), InvalidEvent);
  CHECK_THROWS_WITH(payload_of({.extra = {{"deep", {1, NAN}}}}), Catch::Matchers::Contains("'extra' has a number"));
  CHECK_THROWS_WITH(payload_of({.speed = static_cast<Speed>(7)}), Catch::Matchers::Contains("no value of its enum"));
  CHECK_THROWS_WITH(text_of({.by_hour = {{1, INFINITY}}}),
                    Catch::Matchers::Contains("'by_hour[0][1]' is not a finite"));
  CHECK_THROWS_WITH(text_of({.day = std::chrono::sys_days::max()}), Catch::Matchers::Contains("'day' is not a time"));
}

TEST_CASE("a struct is written as nlohmann_json would, but for the shortest form of a float") {
  CHECK(payload_of({.place = {2, 1e10F}}) == nlohmann::json::parse(payload_of({.place = {2, 1e10F}})).dump());
  CHECK(text_of({}) == R"({"at":"1970-01-01T00:00:01.000000007Z","by_hour":[[7,0.1]],)"
                       R"("day":"1970-01-01T00:00:00.000000Z","took":250,"unit":3,"value":21.3})");
}

TEST_CASE("every finite float and every time comes back as it was") {
  const std::uint64_t seed = test_seed();
  CAPTURE(seed);
  std::mt19937_64 random(seed);
  std::vector values{std::numeric_limits<float>::max(), std::numeric_limits<float>::denorm_min(), 7.038531e-26F};
  while (values.size() < 1000)
    if (const auto value = std::bit_cast<float>(static_cast<std::uint32_t>(random())); std::isfinite(value))
      values.push_back(value);
  for (const float value : values) {
    const std::chrono::nanoseconds since{static_cast<std::int64_t>(random()) / 2};
    const Measure measure{.value = value, .at = std::chrono::system_clock::time_point{since}};
    REQUIRE(parse_payload<Measure>(text_of(measure)) == measure);
  }
}

TEST_CASE("a field with a default may be missing, and a time may have any offset") {
  const auto with_time = [](const std::string& time) {
    return parse_payload<Measure>(R"({"at":")" + time + R"(","by_hour":[[7,0.1]],"day":"1970-01-01T23:00:00Z",)" +
                                  R"("took":250,"value":21.3,"cache":9})");
  };
  CHECK(with_time("1970-01-01T02:00:01.00000000789+02:00") == Measure{});
  CHECK_THROWS_WITH(with_time("yesterday"), Catch::Matchers::Contains("'at' must be a time"));
  CHECK_THROWS_WITH(with_time("2400-01-01T00:00:00Z"), Catch::Matchers::Contains("'at' is too far"));
}

TEST_CASE("a subscriber dispatches each event to the callback registered for its type") {
  std::vector<std::string> seen;
  SubscriberCallbacks callbacks;
  callbacks.event = [&](const ReceivedEvent&) { seen.emplace_back("other"); };
  callbacks.on([&](const Order& order) { seen.push_back(order.customer); }).on([&](Ping, const ReceivedEvent& event) {
    seen.push_back(event.event_no);
  });
  const auto receive = [&](const std::string& type, const std::string& payload) {
    callbacks.event({"E1", "", nlohmann::json{{"type", type}}.dump(), payload, {}});
  };
  for (const char* type : {"ORDERED", "PING", "PONG"}) receive(type, payload_of({}));
  CHECK(seen == std::vector<std::string>{"Ada", "E1", "other"});
  CHECK_THROWS_AS(receive("ORDERED", "{}"), PayloadError);
}

TEST_CASE("a handler gets its struct, and a payload that does not fit is a failed attempt") {
  const Store store = init_store("memory:");
  const auto connection = store.connect();
  const std::string number = append_event(*connection, {"A", "1"}, Ping{});
  append_event(*connection, {"A", "1"}, Order{.customer = "Bob"});
  (void)connection->append(std::vector{waybill::new_event("bad", {"A", "2"}, "ORDERED", "{}")});
  std::vector<std::string> seen;
  HandlerMap map;
  map.add<Ping>([&](Ping, const Event& event) { seen.push_back(event.event_no); });
  HandlerRelay(store, {.log = {}})
      .on(map)
      .on<Order>([&](const auto& order) { seen.push_back(order.customer); })
      .drain();
  CHECK(seen == std::vector<std::string>{number, "Bob"});
  CHECK(connection->find("bad")->fail_reason == "the payload's field 'customer' is missing");
  CHECK(connection->find("bad")->next_retry_time.has_value());
}

TEST_CASE("the test kit returns the structs of one type that have arrived") {
  testing::TestRelay relay;
  relay.destination().fail_next(1);
  for (const char* name : {"Ada", "Bob"}) append_event(relay, {"A", name}, Order{.customer = name});
  append_event(relay, {"A", "1"}, Ping{});
  relay.run();
  CHECK(relay.destination().delivered<Order>() == std::vector{Order{.customer = "Bob"}});
}

}  // namespace waybill::test::structs
