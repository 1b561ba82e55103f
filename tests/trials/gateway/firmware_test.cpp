// A device's program starts, and is updated while old events wait.

#include "support/catch.hpp"
#include "support/temp_dir.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/backends/testing.hpp"
#include "waybill/transports/handler_relay.hpp"
#include "waybill/typed.hpp"

namespace waybill::test::firmware {
namespace {

struct OldReading {
  int celsius;
};
WAYBILL_EVENT(OldReading, "MEASURED", celsius)

struct Reading {
  int celsius;
  int battery{100};
};
WAYBILL_EVENT(Reading, "MEASURED", celsius, WAYBILL_DEFAULTED(battery))

struct StrictReading {
  int celsius;
  int battery;
};
WAYBILL_EVENT(StrictReading, "MEASURED", celsius, battery)

struct Alarm {};
WAYBILL_EVENT(Alarm, "alarm.fire")

struct Smoke {};
WAYBILL_EVENT_WITH_TOPIC(Smoke, "SMOKE", "alarm.smoke")

struct AlarmTest {};
WAYBILL_EVENT_WITH_TOPIC(AlarmTest, "alarm.test", "debug")

}  // namespace

TEST_CASE("new firmware reads old events using a field's default, and unreadable ones become dead") {
  const TempDir folder;
  const Store store = init_store("sqlite:" + (folder.path() / "a.db").string() + "?preset=device&reserve=0");
  const auto connection = store.connect();
  for (int count = 0; count < 30; ++count) append_event(connection, {"SENSOR", "1"}, OldReading{20});
  append_event(connection, {"SENSOR", "1"}, Alarm{});
  append_event(store, {"SENSOR", "1"}, Reading{21, 50});
  std::vector<int> batteries;
  HandlerRelay relay(store, {.log = {}});
  const bool has_default = GENERATE(true, false);
  if (has_default)
    relay.on([&](const Reading& reading) { batteries.push_back(reading.battery); });
  else
    relay.on([&](const StrictReading& reading) { batteries.push_back(reading.battery); });
  CHECK(relay.drain().total.dead == (has_default ? 1 : 31));
  std::vector<int> expected(has_default ? 30 : 0, 100);
  expected.push_back(50);
  CHECK(batteries == expected);
}

TEST_CASE("in the test kit, events that old handlers can't process are delivered after an upgrade") {
  testing::TestRelay relay;
  HandlerMap handlers;
  handlers.add([](const StrictReading&) {});
  relay.destination().pass_to(make_handler_transport(handlers));
  const std::string alarm = append_event(relay, {"ZONE", "1"}, Alarm{});
  append_event(relay, {"SENSOR", "1"}, OldReading{20});
  append_event(relay, {"SENSOR", "2"}, Reading{21, 50});
  CHECK(relay.run_for(std::chrono::hours{1}) == 1);
  CHECK(relay.dead().empty());
  CHECK(relay.event(alarm).retry_count == 0);
  HandlerMap newer;
  newer.add([](const Reading&) {});
  newer.add([](Alarm) {});
  relay.destination().pass_to(make_handler_transport(newer));
  CHECK(relay.run_for(std::chrono::hours{1}) == 2);
}

TEST_CASE("drop_order matches a typed event by its topic, or by its type if it has no topic") {
  const TempDir folder;
  const std::string place = GENERATE(false, true) ? "memory:" : "sqlite:" + (folder.path() / "a.db").string();
  const auto store = init_store(place + "?preset=device&max_events=3&drop_order=*,alarm.*").connect();
  const std::string fire = append_event(store, {"ZONE", "1"}, Alarm{});
  const std::string smoke = append_event(store, {"ZONE", "1"}, Smoke{});
  const std::string test = append_event(store, {"ZONE", "1"}, AlarmTest{});
  for (int count = 0; count < 5; ++count) append_event(store, {"SENSOR", "1"}, Reading{count});
  CHECK_FALSE(store->find(fire).value().topic);
  CHECK(store->find(smoke).value().topic == "alarm.smoke");
  CHECK_FALSE(store->find(test));
}

}  // namespace waybill::test::firmware
