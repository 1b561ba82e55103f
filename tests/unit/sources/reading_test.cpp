// Which events a message gives, and when it is kept as dead.

#include <zlib.h>

#include "sources/scripted_source.hpp"

namespace waybill::test {
namespace {

std::string gzipped(std::string text) {
  constexpr int kGzipWindow = 15 + 16;
  z_stream stream{};
  REQUIRE(deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, kGzipWindow, 8, Z_DEFAULT_STRATEGY) == Z_OK);
  std::string packed(deflateBound(&stream, text.size()), '\0');
  stream.next_in = reinterpret_cast<Bytef*>(text.data());
  stream.avail_in = static_cast<uInt>(text.size());
  stream.next_out = reinterpret_cast<Bytef*>(packed.data());
  stream.avail_out = static_cast<uInt>(packed.size());
  const int result = deflate(&stream, Z_FINISH);
  packed.resize(stream.total_out);
  deflateEnd(&stream);
  REQUIRE(result == Z_STREAM_END);
  return packed;
}

/// Returns why a source with the default options keeps this body as dead.
std::string reason_for(const std::string& body) {
  ScriptedSource source;
  source.take({message_with(body)});
  const std::vector<Event> dead = source.dead();
  REQUIRE(dead.size() == 1);
  return dead[0].fail_reason.value_or("");
}

brokers::Message addressed_message(const std::string& body, const std::string& topic, const std::string& key) {
  return {.topic = topic, .routing_key = topic + ".paid", .key = key, .body = body};
}

TEST_CASE("a consumed CloudEvent keeps its id in each mode, whatever accept is set to") {
  const VirtualTime time;
  ScriptedSource source(GENERATE("accept=events", "accept=any"));
  brokers::Message binary = message_with("{}");
  binary.headers = {{"ce_specversion", "1.0"}, {"ce_id", "E1"}, {"ce_source", "/shop"}, {"ce_type", "PAID"}};
  source.take({binary, message_with(cloudevent_json("E2")), message_with(gzipped(cloudevent_json("E3")))});
  CHECK(source.numbers() == Texts{"E1", "E2", "E3"});
  CHECK(source.dead().empty());
}

TEST_CASE("a consumed CloudEvent takes its topic and aggregate id from the message, unlike a plain event") {
  const VirtualTime time;
  ScriptedSource source;
  source.take({addressed_message(cloudevent_json("E1"), "orders", "4711"),
               addressed_message(event_json("E2"), "orders", "4711")});
  const std::vector<Event> events = source.events();
  REQUIRE(events.size() == 2);
  CHECK(events[0].topic == "orders");
  CHECK(events[0].aggregate_id == "4711");
  CHECK_FALSE(events[1].topic);
}

TEST_CASE("a CloudEvent that is redelivered on another topic with another key counts as a duplicate") {
  const VirtualTime time;
  ScriptedSource source;
  source.then({addressed_message(cloudevent_json("E1"), "orders", "1")});
  source.take({addressed_message(cloudevent_json("E1"), "mirror", "2")});
  CHECK(source.numbers() == Texts{"E1"});
  CHECK(source.status().repeated == 1);
  CHECK(source.dead().empty());
}

TEST_CASE("a redelivered Debezium message is a duplicate if only its headers differ, and dead if its body does") {
  const VirtualTime time;
  ScriptedSource source("accept=debezium");
  const auto sent = [](const char* run, const char* body) {
    return brokers::Message{
        .topic = "outbox.event.Order", .key = "1", .headers = {{"id", "E1"}, {"runId", run}}, .body = body};
  };
  source.take({sent("1", R"({"a":1})"), sent("2", R"({"a":1})"), sent("3", R"({"a":2})")});
  CHECK(source.numbers() == Texts{"E1"});
  CHECK(source.status().repeated == 1);
  CHECK(source.dead().size() == 1);
}

TEST_CASE("a message that reuses a stored event's number with different content is kept as dead") {
  const VirtualTime time;
  const auto [first, second, column] = GENERATE(table<std::string, std::string, std::string>({
      {event_json("E1", "1"), event_json("E1", "2"), "event_payload"},
      {event_json("E1", "1", R"(,"topic":"a")"), event_json("E1", "1", R"(,"topic":"b")"), "topic"},
      {cloudevent_json("E1", "/shop", R"(,"data":1)"), cloudevent_json("E1", "/shop", R"(,"data":2)"), "event_payload"},
      {cloudevent_json("E1", "/shop", R"(,"aggregatetype":"ORDER","aggregateid":"1")"),
       cloudevent_json("E1", "/shop", R"(,"aggregatetype":"ORDER","aggregateid":"2")"), "aggregate_id"},
  }));
  ScriptedSource source;
  source.then({message_with(first)});
  source.take({message_with(event_json("E0")), message_with(second)});
  CHECK(source.numbers() == Texts{"E1", "E0"});
  const std::vector<Event> dead = source.dead();
  REQUIRE(dead.size() == 1);
  CHECK(dead[0].fail_reason == column + " differs from the event that is stored as E1");
  CHECK_FALSE(contains(dead[0].event_payload, "E0"));
}

TEST_CASE("two senders may use the same event number, and a conflict is checked against the right sender") {
  const VirtualTime time;
  ScriptedSource source;
  source.then({addressed_message(cloudevent_json("E1", "/shop"), "shop", "1")});
  source.take({addressed_message(cloudevent_json("E1", "/stock", R"(,"data":1)"), "stock", "1")});
  CHECK(source.numbers().size() == 2);
  Texts topics;
  source.watch.before = [&](const std::string& method, std::span<const NewEvent> events) {
    if (method == "append") topics.push_back(events.front().topic.value_or(""));
  };
  source.take({addressed_message(cloudevent_json("E1", "/stock", R"(,"data":2)"), "stock", "1")});
  CHECK(source.status().dead == 1);
  CHECK(topics == Texts{"stock"});
}

TEST_CASE("a message's valid events are stored, and each invalid one is dead in its place") {
  const VirtualTime time;
  const std::string first_fault = event_json("E2", "{}", R"(,"event_version":"many")");
  const std::string body = event_json("E1") + '\n' + first_fault + "\n{\"event_no\":\"E3\"}\n" + event_json("E4");
  ScriptedSource source;
  source.take({message_with(body)});
  CHECK(source.numbers() == Texts{"E1", "E4"});
  REQUIRE(source.dead().size() == 2);
  CHECK(contains(source.dead()[0].fail_reason.value_or(""), "event_version"));
  CHECK(contains(reason_for(first_fault), "event_version"));
}

TEST_CASE("a message that holds an empty array of events is kept as dead") {
  const VirtualTime time;
  CHECK(reason_for("[]") == "the message is empty");
}

TEST_CASE("a compressed message is read, unless it is compressed twice or unpacks beyond the bound") {
  const VirtualTime time;
  ScriptedSource source;
  source.take({message_with(gzipped(event_json("E1")))});
  CHECK(source.numbers() == Texts{"E1"});
  const std::string reason = "compressed twice, or too long when unpacked";
  CHECK(reason_for(gzipped(gzipped(event_json("E1")))) == reason);
  CHECK(reason_for(gzipped(event_json("E1") + std::string(brokers::kMostReceived, '\n'))) == reason);
}

TEST_CASE("with accept=any, a message that is not entirely JSON CloudEvents becomes one event") {
  const VirtualTime time;
  const std::string body = GENERATE(as<std::string>{}, "plain text", "", event_json("E1"), R"({"specversion":"1.0"})",
                                    cloudevent_json("E1") + "\n{\"specversion\":\"1.0\"}",
                                    "specversion,id,source,type\n1.0,E1,/shop,PAID\n");
  ScriptedSource source("accept=any");
  source.take({message_with(body, "7")});
  CHECK(source.numbers() == Texts{"orders:7"});
  CHECK(source.dead().empty());
}

TEST_CASE("equal messages without a position are separate events") {
  const VirtualTime time;
  ScriptedSource source("accept=any");
  source.take({message_with("on"), message_with("on")});
  source.take({message_with("on")});
  CHECK(source.numbers().size() == 3);
}

TEST_CASE("a redelivered unreadable message is kept as dead only once if it has a broker position") {
  const VirtualTime time;
  ScriptedSource source;
  source.take({message_with("a", "1"), message_with("a", "2")});
  source.take({message_with("a", "1")});
  CHECK(source.dead().size() == 2);
  source.take({message_with("a"), message_with("a")});
  CHECK(source.dead().size() == 4);
}

TEST_CASE("the warning about dead messages suggests accept=any only where it is not in force") {
  const VirtualTime time;
  ScriptedSource source;
  source.take({message_with("a"), message_with("b")});
  CHECK(source.logged("2 messages kept as dead") == 1);
  CHECK(source.logged("accept=any in the URL") == 1);
  source.set_source_options("number={header.id}");
  source.take({message_with("a")});
  CHECK(source.logged("number={header.id}: the message has no such value") == 1);
  CHECK(source.logged("accept=any in the URL") == 1);
}

}  // namespace
}  // namespace waybill::test
