// What a source does when its store refuses, fills up or fails.

#include <algorithm>

#include "sources/scripted_source.hpp"
#include "support/forwarding_services.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

/// Makes each append fail that has this event, as a constraint of the table would.
void refuse_event(ScriptedSource& source, const std::string& number, ErrorCode code) {
  source.watch.before = [number, code](const std::string&, std::span<const NewEvent> events) {
    if (std::any_of(events.begin(), events.end(), [&](const NewEvent& event) { return event.event_no == number; }))
      throw StorageError(code, "the store refuses " + number);
  };
}

TEST_CASE("an event that the store refuses is kept as dead, and the rest of its batch is stored") {
  const VirtualTime time;
  const std::string refused = GENERATE(as<std::string>{}, "E1", "E7", "E10");
  ScriptedSource source;
  refuse_event(source, refused, ErrorCode::invalid);
  source.take(event_messages(1, 10));
  Texts others{"E1", "E2", "E3", "E4", "E5", "E6", "E7", "E8", "E9", "E10"};
  std::erase(others, refused);
  CHECK(source.numbers() == others);
  const std::vector<Event> dead = source.dead();
  REQUIRE(dead.size() == 1);
  CHECK(contains(dead[0].event_payload, refused + "\\\""));
  CHECK(dead[0].fail_reason == "the store refuses " + refused);
  CHECK(source.status().taken == 9);
  CHECK(source.status().dead == 1);
  CHECK(source.broker.calls == Texts{"ack"});
}

TEST_CASE("a damaged store ends the source at once, and no message is blamed or acknowledged") {
  const VirtualTime time;
  ScriptedSource source;
  source.fail("append", ErrorCode::corrupt);
  source.then(event_messages(1, GENERATE(1, 4)));
  CHECK(source.run_to_error() == ErrorCode::corrupt);
  CHECK(source.numbers().empty());
  CHECK(source.dead().empty());
  CHECK(source.broker.calls.empty());
  CHECK(source.status().trouble == "append has failed");
}

TEST_CASE("a source waits for a store that may come back, and keeps its connection meanwhile") {
  const VirtualTime time;
  ScriptedSource source;
  source.fail("append", GENERATE(ErrorCode::busy, ErrorCode::unavailable));
  source.take(event_messages(1, 2));
  CHECK(source.numbers() == Texts{"E1", "E2"});
  CHECK(source.broker.calls == Texts{"keep alive", "ack"});
  CHECK(source.logged("append has failed; trying again") == 1);
}

TEST_CASE("a drain waits for a lock, and ends at any other error of the store") {
  const VirtualTime time;
  ScriptedSource source;
  source.context.drain = true;
  source.then(event_messages(1, 2));
  SECTION("a lock") {
    source.fail("append", ErrorCode::busy);
    source.run();
    CHECK(source.numbers() == Texts{"E1", "E2"});
  }
  SECTION("a store that is away") {
    source.fail("append", ErrorCode::unavailable);
    CHECK(source.run_to_error() == ErrorCode::unavailable);
    CHECK(source.broker.calls.empty());
  }
}

TEST_CASE("a source that is stopped waits no longer for its store") {
  const VirtualTime time;
  ScriptedSource source;
  source.fail("append", ErrorCode::unavailable);
  source.then(event_messages(1, 1), [&] { source.stop(); });
  CHECK(source.run_to_error() == ErrorCode::unavailable);
  CHECK(source.broker.calls.empty());
}

TEST_CASE("a source waits for a store that is away before it has connected") {
  const VirtualTime time;
  ScriptedSource source;
  source.fail("note", ErrorCode::unavailable);
  source.take(event_messages(1, 1));
  CHECK(source.numbers() == Texts{"E1"});
  CHECK(source.broker.calls == Texts{"ack"});
}

TEST_CASE("fetched messages are still stored if the broker disconnects while the store is locked") {
  const VirtualTime time;
  ScriptedSource source;
  source.fail("append", ErrorCode::busy);
  source.broker.before = [](const std::string& call) {
    if (call == "keep alive") throw TransportError("the line is cut");
  };
  source.take(event_messages(1, 2));
  CHECK(source.numbers() == Texts{"E1", "E2"});
  CHECK(source.logged("the line is cut") == 1);
}

TEST_CASE("a store with little room takes what fits at once, and the rest when there is room") {
  const VirtualTime time;
  ScriptedSource source("", "max_events=3");
  Texts when_waiting;
  source.broker.before = [&](const std::string& call) {
    if (call != "keep alive") return;
    when_waiting = source.numbers();
    if (source.store().cancel({}, "to make room", 10) == 0) source.stop();
  };
  source.take(event_messages(1, 4));
  CHECK(when_waiting == Texts{"E1", "E2", "E3"});
  CHECK(source.numbers() == Texts{"E4"});
  CHECK(source.broker.calls == Texts{"keep alive", "ack"});
}

TEST_CASE("a drain that fills the store acknowledges the messages that are stored, dead ones included") {
  const VirtualTime time;
  ScriptedSource source;
  source.context.drain = true;
  refuse_event(source, "E4", ErrorCode::full);
  Messages messages = event_messages(1, 5);
  messages[1].body = "no event";
  source.then(messages);
  SECTION("the broker takes that") { CHECK(source.run_to_error() == ErrorCode::full); }
  SECTION("an error of the broker does not hide that of the store") {
    source.broker.before = [](const std::string& call) {
      if (call.starts_with("ack")) throw TransportError("the line is cut");
    };
    CHECK(source.run_to_error() == ErrorCode::full);
    CHECK(source.logged("the line is cut") == 1);
  }
  CHECK(source.numbers() == Texts{"E1", "E3"});
  CHECK(source.dead().size() == 1);
  CHECK(source.broker.calls == Texts{"ack first 3"});
  CHECK(source.broker.room == 0);
}

TEST_CASE("an unreadable message is not acknowledged while the store has no room to keep it") {
  const VirtualTime time;
  ScriptedSource source;
  source.context.drain = true;
  source.watch.before = [&](const std::string& method, std::span<const NewEvent> events) {
    if (method == "append_dead" && source.dead().size() + events.size() > 2)
      throw StorageError(ErrorCode::full, "no room");
  };
  source.then({message_with("a", "1"), message_with("b", "2"), message_with("c", "3"), message_with("d", "4")});
  CHECK(source.run_to_error() == ErrorCode::full);
  CHECK(source.dead().size() == 2);
  CHECK(source.broker.calls == Texts{"ack first 2"});
}

TEST_CASE("after a full store, the next run reserves room for the event that did not fit until it is stored") {
  const VirtualTime time;
  ScriptedSource source;
  source.context.drain = true;
  const Messages large{message_with(event_json("E1", "123456789"))};
  source.fail("append", ErrorCode::full);
  source.then(large);
  CHECK(source.run_to_error() == ErrorCode::full);
  source.watch.room_asked_for.clear();
  source.take(large);
  CHECK(source.watch.room_asked_for.front() == 9);
  CHECK(source.watch.room_asked_for.back() == 0);
}

TEST_CASE("the next run reserves no extra room after an error that was not caused by an event's size") {
  const VirtualTime time;
  ScriptedSource source;
  source.context.drain = true;
  source.watch.before = [](const std::string& method, std::span<const NewEvent> events) {
    if (method == "append") throw StorageError(events.size() > 1 ? ErrorCode::full : ErrorCode::corrupt, "failed");
  };
  source.then(event_messages(1, 2));
  CHECK(source.run_to_error() == ErrorCode::corrupt);
  source.run();
  CHECK(source.watch.room_asked_for.back() == 0);
}

TEST_CASE("a source tells its consumer how much room the store has, also while no message arrives") {
  const VirtualTime time;
  ScriptedSource source("", "max_events=3");
  std::vector<std::size_t> rooms;
  const auto look = [&] { rooms.push_back(source.broker.room); };
  source.then(event_messages(1, 2), look);
  source.then({}, look);
  source.then({}, [&] { static_cast<void>(source.store().cancel({}, "to make room", 1)); });
  source.then({}, look);
  source.run();
  CHECK(rooms == std::vector<std::size_t>{3, 1, 2});
}

TEST_CASE("a source reports a full store only when the broker has messages waiting") {
  const VirtualTime time;
  ScriptedSource source("", "max_events=1");
  source.take(event_messages(1, 1));
  CHECK(source.status().trouble.empty());
  source.broker.trouble = "messages wait";
  source.run();
  CHECK(source.status().trouble.starts_with("the store is full (max_events or max_bytes); "));
  CHECK(source.status().trouble.ends_with("messages wait"));
}

TEST_CASE("a source whose account may not use the metadata table still consumes, with one warning") {
  const VirtualTime time;
  ScriptedSource source;
  source.fail("note", ErrorCode::denied, SIZE_MAX);
  source.take(event_messages(1, 1));
  CHECK(source.numbers() == Texts{"E1"});
  CHECK(source.logged("the source's place and losses are not recorded: note has failed") == 1);
}

TEST_CASE("a corrupt metadata table stops the source with an error") {
  const VirtualTime time;
  ScriptedSource source;
  source.fail("note", ErrorCode::corrupt);
  CHECK(source.run_to_error() == ErrorCode::corrupt);
}

TEST_CASE("a store decorator sees a source's appends, and no append for a batch without events") {
  const VirtualTime time;
  class Counting final : public ForwardingRepository {
   public:
    Counting(std::unique_ptr<IEventRepository> inner, std::vector<std::size_t>& sizes)
        : ForwardingRepository(std::move(inner)), sizes_(sizes) {}
    std::vector<AppendResult> append(std::span<const NewEvent> events) override {
      sizes_.push_back(events.size());
      return inner_->append(events);
    }

   private:
    std::vector<std::size_t>& sizes_;
  };
  std::vector<std::size_t> appended;
  ScriptedSource source;
  source.context.wrap_store = [&](std::unique_ptr<IEventRepository> store) {
    return std::make_unique<Counting>(std::move(store), appended);
  };
  source.then(event_messages(1, 3));
  source.take({message_with("no event")});
  CHECK(appended == std::vector<std::size_t>{3});
}

TEST_CASE("a source refuses to open on a store that can't keep dead messages") {
  const VirtualTime time;
  ScriptedSource source;
  // The memory store may be left out of a build, so a wrapper stands for a store that can't keep dead messages.
  struct Fleeting : ForwardingServices {
    using ForwardingServices::ForwardingServices;
    [[nodiscard]] bool is_durable() const noexcept override { return false; }
  };
  source.context.store =
      Store{[watched = source.context.store] { return std::make_unique<Fleeting>(watched.connect()); }};
  CHECK_THROWS_AS(source.open(), ConfigError);
}

}  // namespace
}  // namespace waybill::test
