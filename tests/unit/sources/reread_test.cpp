// How an unreadable message is kept, and how it is read again.

#include "core/internal/store_services.hpp"
#include "sources/scripted_source.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/new_event.hpp"

namespace waybill::test {
namespace {

/// Stores a dead message as an older release, or somebody's SQL, may have left it.
void keep_as_dead(ScriptedSource& source, const std::string& payload) {
  const NewEvent event = new_event("kept", {"waybill.message", "kept"}, "waybill.unreadable", payload);
  const std::string reason = "no event";
  source.store().services().append_dead({&event, 1}, {&reason, 1});
}

/// Leaves one dead message that the source's options now accept.
void keep_and_mend(ScriptedSource& source) {
  source.take({message_with("plain text", "1")});
  source.set_source_options("accept=any");
}

TEST_CASE("a dead message keeps its body, and rereading it gives the same event as consuming it anew") {
  const VirtualTime time;
  const auto [body, member] = GENERATE(table<std::string, std::string>({
      {"plain text", R"("body":"plain text")"},
      {"caf\xE9 au lait", R"("body_percent_encoded":"caf%E9 au lait")"},
      {std::string(400, '\xE9'), R"("body_base64":"6enp)"},
      {std::string(3000, 'x'), R"({"part":1,"parts":)"},
  }));
  brokers::Message message = message_with(body, "7");
  message.routing_key = "paid";
  message.key = "4711";
  message.headers = {{"tenant", "north"}};
  ScriptedSource source("", "max_payload=1000");
  source.take({message});
  REQUIRE_FALSE(source.dead().empty());
  CHECK(contains(source.dead()[0].event_payload, member));
  CHECK(source.status().dead == 1);

  source.set_source_options("accept=any");
  source.set_store_options("");
  const RereadResult result = source.reread();
  CHECK(result.read == 1);
  CHECK(result.still_dead == 0);
  CHECK(source.dead().empty());
  CHECK(source.logged("stays dead") == 0);
  CHECK(source.broker.connections.size() == 1);
  source.take({message});
  CHECK(source.numbers() == Texts{"orders:7"});
  CHECK(source.status().repeated == 1);
}

TEST_CASE("an unreadable message is recorded as dead even if max_payload is too small for any part of it") {
  const VirtualTime time;
  ScriptedSource source("", "max_payload=100");
  source.take({message_with("plain text")});
  REQUIRE(source.dead().size() == 1);
  CHECK(source.dead()[0].event_payload == "0");
  CHECK(source.reread().still_dead == 1);
  CHECK(source.logged("stays dead: it is not kept whole") == 1);
}

TEST_CASE("a dead message that was stored incompletely stays dead when it is reread") {
  const VirtualTime time;
  const std::string text = R"(,"text_base64":")" + base64_encode(R"({"bytes":2,"body":"on"})") + "\"}";
  ScriptedSource source("accept=any");
  SECTION("its body is cut") { keep_as_dead(source, R"({"bytes":3,"body":"on"})"); }
  SECTION("its last part is missing") { keep_as_dead(source, R"({"part":1,"parts":2)" + text); }
  SECTION("it does not begin with its first part") { keep_as_dead(source, R"({"part":2,"parts":1)" + text); }
  CHECK(source.reread().still_dead == 1);
  CHECK(source.logged("kept stays dead: it is not kept whole") == 1);
  CHECK(source.numbers().empty());
}

TEST_CASE("any source rereads a dead message with no recorded source, and keeps only its string headers") {
  const VirtualTime time;
  ScriptedSource source("accept=any");
  keep_as_dead(source, R"({"headers":{"tenant":"north","tries":123},"bytes":2,"body":"42"})");
  CHECK(source.reread().read == 1);
  REQUIRE(source.events().size() == 1);
  CHECK(source.events()[0].event_headers == R"({"tenant":"north"})");
}

TEST_CASE("the dead messages of another source are left alone") {
  const VirtualTime time;
  ScriptedSource source;
  keep_and_mend(source);
  source.options.url = replaced(source.options.url, "/orders", "/refunds");
  const RereadResult result = source.reread();
  CHECK(result.read + result.still_dead == 0);
  CHECK(source.dead().size() == 1);
}

TEST_CASE("a reread resolves only the dead messages that now parse, and logs at most ten that stay dead") {
  const VirtualTime time;
  ScriptedSource source;
  Messages messages(105, message_with("plain text"));
  messages.back().headers = {{"id", "E1"}};
  source.take(messages);
  source.set_source_options("number={header.id}");
  const RereadResult result = source.reread();
  CHECK(result.read == 1);
  CHECK(result.still_dead == 104);
  CHECK(source.numbers() == Texts{"E1"});
  CHECK(source.dead().size() == 104);
  CHECK(source.logged("stays dead: number={header.id}") == 10);
}

TEST_CASE("a reread stores all events of a dead message even if the store is locked at the first try") {
  const VirtualTime time;
  ScriptedSource source;
  source.fail("append", ErrorCode::invalid, SIZE_MAX);
  source.take({message_with(event_json("E1") + '\n' + event_json("E2"))});
  source.fail("replace_dead", ErrorCode::busy);
  CHECK(source.reread().read == 1);
  CHECK(source.numbers() == Texts{"E1", "E2"});
}

TEST_CASE("a reread of dead messages retries when the store is locked") {
  const VirtualTime time;
  ScriptedSource source;
  keep_and_mend(source);
  source.fail("cancel", ErrorCode::busy);
  const bool may_be_stopped = GENERATE(false, true);
  CHECK((may_be_stopped ? source.reread([] { return true; }) : source.reread()).read == 1);
  CHECK(source.dead().empty());
}

TEST_CASE("a reread that is stopped or loses its store leaves the message dead") {
  const VirtualTime time;
  ScriptedSource source;
  keep_and_mend(source);
  SECTION("when the store is away") {
    source.fail("replace_dead", ErrorCode::unavailable);
    CHECK_THROWS_AS(source.reread(), StorageError);
  }
  SECTION("when it is stopped") {
    CHECK(source.reread([] { return false; }).read == 0);
  }
  SECTION("when it is stopped while the store is locked") {
    source.fail("replace_dead", ErrorCode::busy);
    CHECK_THROWS_AS(source.reread([&] { return source.watch.calls["replace_dead"] == 0; }), StorageError);
  }
  CHECK(source.dead().size() == 1);
  CHECK(source.numbers().empty());
}

}  // namespace
}  // namespace waybill::test
