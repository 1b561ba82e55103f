// A source that hands its events to a function, and remembers them in the store's inbox.

#include <stdexcept>

#include "sources/scripted_source.hpp"

namespace waybill::test {
namespace {

/// Notes the numbers that each call of the receiver gets.
void receive_into(ScriptedSource& source, std::vector<Texts>& batches) {
  source.options.inbox = "billing";
  source.options.on_new = [&batches](std::span<const Event> events) {
    Texts& numbers = batches.emplace_back();
    for (const Event& event : events) numbers.push_back(event.event_no);
  };
}

TEST_CASE("a source with an inbox calls the handler once per event, and stores no event") {
  const VirtualTime time;
  std::vector<Texts> batches;
  ScriptedSource source;
  receive_into(source, batches);
  source.then({message_with(event_json("E1")), message_with(event_json("E2")), message_with(event_json("E1"))});
  source.then(event_messages(1, 2));
  source.take(event_messages(2, 3));
  CHECK(batches == std::vector<Texts>{{"E1", "E2"}, {"E3"}});
  CHECK(source.numbers().empty());
  CHECK(source.status().taken == 3);
  CHECK(source.status().repeated == 4);
  CHECK(source.watch.calls["mark_consumed"] == 2);  // A batch of repetitions needs no write lock.
}

TEST_CASE("an inbox tells the events of two senders apart") {
  const VirtualTime time;
  std::vector<Texts> batches;
  ScriptedSource source;
  receive_into(source, batches);
  source.take({message_with(cloudevent_json("E1", "/shop")), message_with(cloudevent_json("E1", "/stock"))});
  CHECK(batches == std::vector<Texts>{Texts(2, "E1")});
}

TEST_CASE("an inbox passes an event on again if its handler has failed") {
  const VirtualTime time;
  std::vector<Texts> batches;
  ScriptedSource source;
  source.options.inbox = "billing";
  source.options.on_new = [](std::span<const Event>) { throw std::domain_error("the receiver fails"); };
  CHECK_THROWS_AS(source.take(event_messages(1, 1)), std::domain_error);
  CHECK(source.broker.calls.empty());
  receive_into(source, batches);
  source.take(event_messages(1, 1));
  CHECK(batches == std::vector<Texts>{{"E1"}});
}

TEST_CASE("a source with an inbox does not limit consuming when the store is full") {
  const VirtualTime time;
  std::vector<Texts> batches;
  ScriptedSource source("", "max_events=1");
  source.take(event_messages(1, 1));
  receive_into(source, batches);
  source.take(event_messages(2, 2));
  CHECK(source.broker.room == SIZE_MAX);
}

TEST_CASE("a source with an inbox keeps an oversized event as dead, and does not call the handler for it") {
  const VirtualTime time;
  std::vector<Texts> batches;
  ScriptedSource source("", "max_payload=1000");
  receive_into(source, batches);
  source.take(
      {message_with(event_json("E1", '"' + std::string(1000, 'x') + '"')), message_with(cloudevent_json("E2"))});
  CHECK(batches == std::vector<Texts>{{"E2"}});
  CHECK(source.status().dead == 1);
}

}  // namespace
}  // namespace waybill::test
