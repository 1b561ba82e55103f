// What a store knows of its sources, and when one is a fault.

#include "waybill/source_state.hpp"

#include "core/internal/source_notes.hpp"
#include "relay_service/service_fixture.hpp"
#include "waybill/health.hpp"

namespace waybill::test {
namespace {

std::string listed_source(const std::string& members) { return R"(,"sources":[{"source":"in:",)" + members + "}]"; }

}  // namespace

TEST_CASE_METHOD(ServiceFixture, "a source that has connected stays listed after it stops, until forget_source()") {
  served().sources = {idle_source(), idle_source([] { return SourceStatus{.name = "typo:", .trouble = "no host"}; })};
  (void)drain();
  const std::vector<SourceState> sources = read_sources(*plain);
  REQUIRE(sources.size() == 1);
  const SourceState& source = sources.front();
  CHECK(source.name == "idle:");
  CHECK(source.status == SourceState::Status::unread);
  REQUIRE(source.since.has_value());
  CHECK_FALSE(source.is_fault(source.since.value_or(Timestamp{}) + 59s));
  CHECK(source.is_fault(source.since.value_or(Timestamp{}) + 1min));
  CHECK(forget_source(*plain, "idle:"));
  CHECK_FALSE(forget_source(*plain, "idle:"));
  CHECK(read_sources(*plain).empty());
}

TEST_CASE_METHOD(WatchedStore, "a configured source that was never read is reported as a problem at once") {
  const std::vector<std::string> expected{"in:"};
  const auto problems = [&] { return read_health(*store, count_store(*store), {}, expected).problems; };
  REQUIRE(problems().size() == 1);
  CHECK(problems().front().detail == "source in: is not read");
  CHECK(cure_for(problems().front()).find("consume --forget in:") != std::string::npos);
  list_relay("relay-a", "*", listed_source(R"("trouble":"")"));
  CHECK(problems().empty());
}

TEST_CASE_METHOD(WatchedStore,
                 "a source with several readers shows the worst one's status, and a standby is not a problem") {
  const auto status = [&] { return status_text(read_sources(*store).at(0), kNow); };
  list_relay("a", "*", listed_source(R"("trouble":")" + std::string{kAnotherReader} + "\""));
  CHECK(status() == "standby");
  CHECK(read_health(*store, count_store(*store)).problems.empty());
  list_relay("b", "*", listed_source(R"("trouble":"")"));
  CHECK(status() == "up");
  list_relay("c", "*", listed_source(R"("lag_bytes":20500000,"behind_since":")" + format_time(kNow - 90s) + "\""));
  list_relay("d", "*", listed_source(R"("behind_since":")" + format_time(kNow - 5s) + "\""));
  CHECK(status() == "lagging for 1m30s, by 20 MB of log");
  list_relay("e", "*", listed_source(R"("trouble":"no such topic")"));
  CHECK(status() == "failing: no such topic");
}

TEST_CASE_METHOD(WatchedStore, "a source whose relay crashed is shown as not read since that relay was last seen") {
  plain->set_note("sources", R"({"in:":{}})");
  list_relay("relay-a", "*", listed_source(R"("trouble":"")"));
  clock->advance(1h);
  CHECK(status_text(read_sources(*store).at(0), store->now()) == "not read for 1h");
}

}  // namespace waybill::test
