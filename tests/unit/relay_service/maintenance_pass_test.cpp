// How far one pass of maintenance goes, and what the next one takes over from it.

#include "core/internal/background_maintenance.hpp"
#include "relay_service/watched_store.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {

TEST_CASE_METHOD(WatchedStore, "one maintenance run counts all days that have changed, in several steps") {
  for (const NewEvent& event : make_events("e", 10)) {
    append(event);
    clock->advance(24h);
  }
  CHECK(Janitor(*store, {{}, "a"}, [](Duration) { return true; }).pass().days == 10);
  CHECK(calls.count("rollup") > 1);
}

TEST_CASE_METHOD(WatchedStore, "maintenance with nothing to do keeps its lease from the last run, and writes nothing") {
  append_numbered({"e1"});
  BackgroundMaintenance maintenance(
      {{.purge_after = 1h}}, watched, traits, [](LogLevel, std::string_view) {}, true);
  maintenance.drained();
  REQUIRE(calls.count("write") == 1);
  maintenance.drained();
  CHECK(calls.count("write") == 1);
}

}  // namespace waybill::test
