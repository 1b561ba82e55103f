// What the two sides of ZeroMQ make of single messages, without a socket.

#include <deque>
#include <nlohmann/json.hpp>
#include <random>

#include "support/catch.hpp"
#include "zmq/frame_size_parser.hpp"
#include "zmq/live_stream.hpp"
#include "zmq/refusals.hpp"
#include "zmq/seen.hpp"
#include "zmq/wire.hpp"

namespace waybill::test::zmq_messages {

using namespace transports;
using Json = nlohmann::json;

/// Returns the object with one member changed. Null takes the member out.
std::string with(Json object, const char* key, const Json& value) {
  object[key] = value;
  if (value.is_null()) object.erase(key);
  return object.dump();
}

TEST_CASE("an event's attributes must have a number, an epoch and a position") {
  const Json whole{{"id", "E1"}, {"epoch", "one"}, {"position", "5.7"}};
  CHECK(parse_place(whole.dump()).value().position.id == 7);
  for (const char* key : {"id", "epoch", "position"})
    for (const Json& value : {Json(), Json(""), Json(1)}) CHECK_FALSE(parse_place(with(whole, key, value)));
  for (const char* text : {"", "[]", "{"}) CHECK_FALSE(parse_place(text));
}

TEST_CASE("a heartbeat must have an epoch and a beat, and a number that does not fit counts as none") {
  const Json whole{{"epoch", "one"}, {"beat", 2}, {"sequence", 9}};
  CHECK(parse_heartbeat(whole.dump()).value().sequence == 9);
  CHECK_FALSE(parse_heartbeat(with(whole, "epoch", {})));
  CHECK_FALSE(parse_heartbeat(with(whole, "beat", 0)));
  for (const Json& value : {Json(), Json("9"), Json(9.5), Json(UINT64_MAX)})
    CHECK(parse_heartbeat(with(whole, "sequence", value)).value().sequence == 0);
}

TEST_CASE("a replay request is refused with the name of the member that is wrong") {
  const Json whole{{"type", "replay"},
                   {"request", std::string(64, 'r')},
                   {"credit", 1},
                   {"after", "5.7"},
                   {"topics", std::vector<std::string>(100, "a")}};
  const auto error_of = [](const std::string& text) {
    std::string error;
    return parse_request(text, error) ? "none" : error;
  };
  CHECK(error_of(whole.dump()) == "none");
  CHECK(error_of("[]") == "not a JSON object");
  const std::vector<std::pair<const char*, Json>> wrong{{"type", "other"},
                                                        {"request", ""},
                                                        {"request", std::string(65, 'r')},
                                                        {"credit", 0},
                                                        {"after", "soon"},
                                                        {"topics", "a"},
                                                        {"topics", Json::array({1})},
                                                        {"topics", std::vector<std::string>(101, "a")}};
  for (const auto& [key, value] : wrong) CHECK_THAT(error_of(with(whole, key, value)), Catch::StartsWith(key));
}

TEST_CASE("the start and the end of a replay come back as they were sent, and other texts are neither") {
  const Position position{Timestamp{Duration{5}}, 7};
  CHECK(parse_start(to_text(ReplayStart{true, position})).value().oldest == position);
  CHECK(parse_end(to_text(ReplayEnd{"one", position})).value().position == position);
  CHECK_FALSE(parse_start("[]"));
  CHECK_FALSE(parse_end("{}"));
}

TEST_CASE("a credit has no members of a replay request") {
  CHECK(to_text(ReplayRequest{true, "r", "one", Position{}, {"a"}, 5}) ==
        R"({"credit":5,"request":"r","type":"credit"})");
}

TEST_CASE("a received event's CloudEvent has none of the stream's attributes") {
  CHECK(join_cloudevent(R"({"id":"E1","epoch":"one","sequence":1,"waybillqueued":"7"})", "1") ==
        R"({"id":"E1","data":1})");
}

TEST_CASE("a heartbeat's topics from before the subscriber's first message are no loss") {
  LiveStream stream({"a"});
  CHECK(stream.heartbeat({"one", 1, 5, {}, {}, {}}) == LiveStream::Verdict::new_epoch);
  CHECK(stream.heartbeat({"one", 2, 9, {}, {}, {{"a", 5}, {"b", 9}}}) == LiveStream::Verdict::whole);
  CHECK(stream.heartbeat({"one", 3, 10, {}, {}, {{"a", 10}}}) == LiveStream::Verdict::missing);
}

TEST_CASE("a subscriber knows exactly the last 100,000 events") {
  std::mt19937_64 chance(GENERATE(1U, 2U));
  SeenEvents seen;
  std::deque<std::uint64_t> keys;
  while (keys.size() < 250'000) seen.add(keys.emplace_back(chance() | 1U));
  const auto is_known = [&](std::uint64_t key) { return seen.contains(key); };
  CHECK(std::none_of(keys.begin(), keys.end() - 100'000, is_known));
  CHECK(std::all_of(keys.end() - 100'000, keys.end(), is_known));
}

TEST_CASE("the sizes of a peer's frames are found wherever its bytes are cut") {
  std::mt19937 chance(GENERATE(range(1U, 20U)));
  std::string bytes = "\xFF" + std::string(8, '\0') + "\x7F\x03" + std::string(53, '\0');
  std::vector<std::uint64_t> sizes;
  while (sizes.size() < 50) {
    const std::uint64_t size = sizes.emplace_back(chance() % 3 == 0 ? chance() % 1000 : chance() % 3);
    bytes += size > 255 ? '\2' + std::string(6, '\0') + static_cast<char>(size / 256) : std::string(1, '\0');
    bytes += static_cast<char>(size % 256) + std::string(static_cast<std::size_t>(size), '\2');
  }
  FrameSizeParser parser;
  std::vector<std::uint64_t> found;
  for (std::size_t at = 0, step = 0; at < bytes.size(); at += step)
    parser.read(std::string_view(bytes).substr(at, step = 1 + chance() % 40),
                [&](std::uint64_t size, bool) { found.push_back(size); });
  CHECK(found == sizes);
}

TEST_CASE("a flood of one refusal is one line of the log") {
  int lines = 0;
  Refusals refusals("here", [&](LogLevel, std::string_view) { ++lines; });
  for (int count = 0; count < 100; ++count) refusals.count(count == 50 ? "another" : "one");
  CHECK(lines == 2);
}

}  // namespace waybill::test::zmq_messages
