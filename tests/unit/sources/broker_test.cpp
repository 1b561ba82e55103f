// How a source talks to its broker, what it remembers of it, and when it ends.

#include <future>
#include <thread>

#include "core/internal/source_notes.hpp"
#include "sources/scripted_source.hpp"
#include "waybill/transports/store_origin.hpp"

namespace waybill::test {
namespace {

TEST_CASE("each batch is acknowledged after its commit, and an empty one is not") {
  const VirtualTime time;
  ScriptedSource source;
  std::vector<std::size_t> stored;
  source.broker.before = [&](const std::string& call) {
    if (call == "ack") stored.push_back(source.numbers().size());
  };
  source.then(event_messages(1, 2));
  source.then({});
  source.take(event_messages(2, 3));
  CHECK(stored == std::vector<std::size_t>{2, 3});
  CHECK(source.status().taken == 3);
  CHECK(source.status().repeated == 1);
  CHECK(source.logged("kept as dead") == 0);
}

TEST_CASE("a source with the count option stops after the batch that reaches that many messages") {
  const VirtualTime time;
  ScriptedSource source;
  source.options.count = 3;
  source.then(event_messages(1, 2));
  source.then(event_messages(3, 3));
  source.take(event_messages(4, 4));
  CHECK(source.numbers() == Texts{"E1", "E2", "E3"});
}

TEST_CASE("a broker error makes a running source reconnect, but makes a drain fail") {
  const VirtualTime time;
  ScriptedSource source;
  source.then({}, [&] {
    source.broker.losses = {{2, "retention"}};
    throw TransportError("the line is cut");
  });
  source.then(event_messages(1, 1));
  SECTION("a source") {
    source.run();
    CHECK(source.numbers() == Texts{"E1"});
    CHECK(source.broker.connections.size() == 2);
    CHECK(source.logged("the line is cut; trying again") == 1);
    CHECK(source.status().trouble.empty());
  }
  SECTION("a drain") {
    source.context.drain = true;
    CHECK_THROWS_AS(source.run(), TransportError);
    CHECK(contains(source.status().trouble, "the line is cut"));
  }
  CHECK(source.status().lost == 2);
}

TEST_CASE("a source counts as connected once its broker is ready or sends messages, and logs that once") {
  const VirtualTime time;
  ScriptedSource source;
  source.broker.ready = false;
  SECTION("neither") {
    source.take({});
    CHECK(source.status().trouble == "it has not connected yet");
    CHECK(source.log.empty());
    return;
  }
  SECTION("ready") {
    source.then({}, [&] { source.broker.ready = true; });
  }
  SECTION("messages") { source.then(event_messages(1, 1)); }
  source.run();
  CHECK(source.status().trouble.empty());
  CHECK(source.logged("consuming scripted://") == 1);
}

TEST_CASE("a source polls every 100 ms until its broker is ready, and then waits a second per poll") {
  const VirtualTime time;
  ScriptedSource source;
  source.take({});
  CHECK(source.broker.waits == std::vector<Duration>{std::chrono::milliseconds{100}, std::chrono::seconds{1}});
}

TEST_CASE("a missing topic is shown in the status and logged once, while other messages are consumed") {
  const VirtualTime time;
  ScriptedSource source;
  source.broker.trouble = "a topic is missing";
  source.broker.lag = 7;
  source.then(event_messages(1, 1));
  source.take(event_messages(2, 2));
  CHECK(source.numbers() == Texts{"E1", "E2"});
  CHECK(source.status().trouble.starts_with("Script at "));
  CHECK(source.status().lag == 7U);
  CHECK(source.log == Texts{source.status().trouble});
}

TEST_CASE("lost messages are counted, logged and recorded in the store") {
  const VirtualTime time;
  ScriptedSource source;
  source.broker.losses = {{5, "retention"}, {std::nullopt, "a forgotten session"}};
  source.run();
  CHECK(source.status().lost == 5);
  CHECK(source.status().uncounted_losses == 1);
  CHECK(source.logged("5 messages lost") == 1);
  CHECK(source.logged("messages may be lost") == 1);
  const std::vector<SourceLosses> losses = read_losses(source.store());
  REQUIRE(losses.size() == 1);
  CHECK(losses[0].messages == 5);
  CHECK(losses[0].uncounted == 1);
}

TEST_CASE("a source resumes from its stored checkpoint, and writes the checkpoint only when it changes") {
  const VirtualTime time;
  ScriptedSource source;
  const std::string origin = store_origin(source.store());
  source.then({}, [&] { source.broker.checkpoint = "offset 7"; });
  source.take(event_messages(1, 1));
  source.run();
  CHECK(source.watch.calls["set_note"] == 1);
  CHECK(source.broker.connections.back().checkpoint == "offset 7");
  CHECK(source.broker.connections.back().reader == origin);
}

/// Lets the broker be silent for as long as ends a drain.
void be_silent() { std::this_thread::sleep_for(std::chrono::seconds{1}); }

TEST_CASE("a drain ends after one second without messages, but only if the broker is ready") {
  const VirtualTime time;
  ScriptedSource silent;
  ScriptedSource troubled;
  ScriptedSource slow;
  ScriptedSource rejoining;
  ScriptedSource lasting;
  std::vector<std::future<void>> runs;
  troubled.broker.trouble = "a topic is missing";
  for (ScriptedSource* source : {&silent, &troubled, &slow, &rejoining, &lasting}) {
    source->context.drain = source != &lasting;
    source->then({});
    source->then(source == &slow ? event_messages(1, 1) : Messages{}, [source, leaves = source == &rejoining] {
      be_silent();
      source->broker.ready = !leaves;
    });
    source->then(event_messages(2, 2), [source] { source->stop(); });
    runs.push_back(std::async(std::launch::async, [source] { source->run(); }));
  }
  for (const std::future<void>& run : runs) run.wait();
  CHECK_THROWS_AS(runs[1].get(), TransportError);
  for (std::future<void>& run : runs)
    if (run.valid()) CHECK_NOTHROW(run.get());
  for (ScriptedSource* source : {&silent, &troubled}) {
    CHECK(source->broker.waits.size() == 2);
    CHECK(source->numbers().empty());
  }
  CHECK(slow.numbers() == Texts{"E1", "E2"});
  CHECK(rejoining.numbers() == Texts{"E2"});
  CHECK(lasting.numbers() == Texts{"E2"});
}

TEST_CASE("wrong options are refused before a source is opened") {
  const VirtualTime time;
  ScriptedSource source;
  SECTION("an inbox without a receiver") { source.options.inbox = "billing"; }
  SECTION("a receiver without an inbox") {
    source.options.on_new = [](std::span<const Event>) {};
  }
  SECTION("no topic") { source.options.url = "scripted://broker.invalid"; }
  SECTION("one number for all messages") { source.set_source_options("number=1"); }
  CHECK_THROWS_AS(broker_source(source.options), ConfigError);
}

}  // namespace
}  // namespace waybill::test
