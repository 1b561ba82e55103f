// No event passes a message of its aggregate that was set aside, and --reread gives that message its turn.

#include "sources/scripted_source.hpp"

namespace waybill::test {
namespace {

const std::string kLargePayload = '"' + std::string(2000, 'x') + '"';
const std::string kOfOrder = R"(,"subject":"ORDER/1")";

/// Returns the events that are not cancelled, in the store's order, with `dead` for a message of ORDER/1 set aside.
Texts turns(ScriptedSource& source) {
  Texts numbers;
  for (const Event& event : source.store().query({}, {}))
    if (event.publish_status != Status::cancelled && event.aggregate_type == "ORDER" && event.aggregate_id == "1")
      numbers.push_back(event.publish_status == Status::failed ? "dead" : event.event_no);
  return numbers;
}

brokers::Message with_key(std::string body) { return {.topic = "orders", .key = "1", .body = std::move(body)}; }

TEST_CASE("a message that is set aside keeps its place in its aggregate, whatever is wrong with it") {
  const VirtualTime time;
  brokers::Message faulty = with_key("no event");
  SECTION("it has only a key") {}
  SECTION("it is too large") { faulty = message_with(event_json("E2", kLargePayload)); }
  SECTION("a value is invalid") { faulty = message_with(event_json("E2", "{}", R"(,"event_version":"many")")); }
  SECTION("it is torn") { faulty = message_with(event_json("E2", "{\"cents\":")); }
  SECTION("its number is taken in the batch") { faulty = message_with(event_json("E1", "2")); }
  SECTION("its number is taken in the store") { faulty = message_with(event_json("E0", "2")); }
  SECTION("it is a faulty CloudEvent") {
    faulty = message_with(cloudevent_json("E2", "/shop", kOfOrder + R"(,"time":"noon")"));
  }
  SECTION("it is one in binary mode") {
    faulty = {.headers = {{"ce_specversion", "1.0"}, {"ce_source", "/shop"}, {"ce_subject", "ORDER/1"}}, .body = "1"};
  }
  ScriptedSource source("", "max_payload=1000");
  source.then({message_with(event_json("E0"))});
  source.take({with_key(event_json("E1")), faulty, message_with(event_json("E3"))});
  CHECK(turns(source) == Texts{"E0", "E1", "dead", "E3"});
}

TEST_CASE("an event that only the store refuses keeps its place in its aggregate") {
  const VirtualTime time;
  ScriptedSource source;
  source.watch.before = [](const std::string& method, std::span<const NewEvent> events) {
    if (method == "append" && std::ranges::count(events, "E2", &NewEvent::event_no) != 0)
      throw StorageError(ErrorCode::invalid, "a constraint refuses it");
  };
  source.take(event_messages(1, 5));
  CHECK(turns(source) == Texts{"E1", "dead", "E3", "E4", "E5"});
  CHECK(source.reread().read == 1);
  CHECK(turns(source) == Texts{"E1", "E2", "E3", "E4", "E5"});
}

TEST_CASE("a plain message that lacks a mapped value is reread in its place") {
  const VirtualTime time;
  ScriptedSource source("aggregate_type=ORDER&number={body.id}");
  source.take({with_key(R"({"id":"E1"})"), with_key(R"({"no":"E2"})"), with_key(R"({"id":"E3"})")});
  CHECK(turns(source) == Texts{"E1", "dead", "E3"});
  source.set_source_options("aggregate_type=ORDER&number={body.no}");
  CHECK(source.reread().read == 1);
  CHECK(turns(source) == Texts{"E1", "E2", "E3"});
}

TEST_CASE("each refused record of a message keeps its own place, and the message is reread as a whole") {
  const VirtualTime time;
  ScriptedSource source("", "max_payload=1000");
  source.take({message_with(event_json("E1", kLargePayload) + '\n' + event_json("E2") + '\n' +
                            event_json("E3", '"' + std::string(4000, 'x') + '"')),
               message_with(event_json("E4"))});
  CHECK(turns(source) == Texts{"dead", "E2", "dead", "E4"});
  CHECK(source.status().dead == 1);
  source.set_store_options("max_payload=3000");
  CHECK(source.reread().still_dead == 1);
  CHECK(turns(source) == Texts{"dead", "E2", "dead", "E4"});
  source.set_store_options("");
  CHECK(source.reread().read == 1);
  CHECK(turns(source) == Texts{"E1", "E2", "E3", "E4"});
  CHECK(source.dead().empty());
}

TEST_CASE("an inbox gets no event before an earlier one of its aggregate that was set aside") {
  const VirtualTime time;
  ScriptedSource source("", "max_payload=1000");
  Texts passed;
  source.options.inbox = "billing";
  source.options.on_new = [&](std::span<const Event> events) {
    for (const Event& event : events) passed.push_back(event.event_no);
  };
  source.take({message_with(event_json("E1")), message_with(event_json("E2", kLargePayload)),
               message_with(event_json("E3")), message_with(cloudevent_json("other"))});
  source.take({message_with(event_json("E4"))});
  CHECK(source.reread().still_dead == 3);
  CHECK(passed == Texts{"E1", "other"});
  source.set_store_options("");
  CHECK(source.reread().read == 3);
  source.take({message_with(event_json("E5"))});
  CHECK(passed == Texts{"E1", "other", "E2", "E3", "E4", "E5"});
}

}  // namespace
}  // namespace waybill::test
