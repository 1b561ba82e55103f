// What the URL of a log means. Opening one connects to nothing.

#include "support/catch.hpp"
#include "waybill/backends/log.hpp"

namespace waybill::test {
namespace {

IChangeLog::Settings settings_of_log(const std::string& rest) {
  return open_log("postgresql://app:secret@127.0.0.1/" + rest)->settings();
}

}  // namespace

// A source that got another name would lose its position.
TEST_CASE("a log source is named after its database, schema and table, or after the slot option") {
  CHECK(settings_of_log("Shop").name == "postgres:waybill_shop_biz_outbox_event");
  CHECK(settings_of_log("shop?table=debezium&schema=eu").name == "postgres:waybill_shop_eu_debezium");
  CHECK(settings_of_log("shop?table=outbox").name == "postgres:waybill_shop_outbox");
  CHECK(settings_of_log("shop?slot=own_1").name == "postgres:own_1");
  CHECK(open_log("mariadb://app@127.0.0.1/shop?table=outbox")->settings().name == "mysql:waybill_shop_outbox");
}

TEST_CASE("an invalid replication slot name is refused, and long default names are shortened uniquely") {
  const auto slot_of = [](const std::string& database) {
    return settings_of_log(database + "?table=outbox").name.substr(std::string_view("postgres:").size());
  };
  CHECK(slot_of(std::string(41, 'a')) == "waybill_" + std::string(41, 'a') + "_outbox");
  CHECK(slot_of(std::string(42, 'a')).size() == 56);
  CHECK(slot_of(std::string(42, 'a')) != slot_of(std::string(43, 'a')));
  CHECK(slot_of("a-b").starts_with("waybill_a_b_outbox_"));
  CHECK(slot_of("a-b") != slot_of("a.b"));
  CHECK_NOTHROW(settings_of_log("shop?slot=" + std::string(56, 'a')));
  for (const std::string& slot : {std::string(57, 'a'), std::string("Capital"), std::string("a-b")})
    CHECK_THROWS_AS(settings_of_log("shop?slot=" + slot), ConfigError);
}

TEST_CASE("a log URL accepts log options, refuses store options, and is shown without its password") {
  const IChangeLog::Settings settings = settings_of_log("shop?in_flight=7&buffer=64KiB&timeout=3s");
  CHECK(settings.in_flight == 7);
  CHECK(settings.buffer == 65536);
  CHECK(settings.timeout == std::chrono::seconds{3});
  CHECK(settings.shown.find("secret") == std::string::npos);
  for (const std::string option :
       {"max_payload=2000", "attempts=5", "in_flight=0", "existing=never", "delete_after=soon"})
    CHECK_THROWS_AS(settings_of_log("shop?" + option), ConfigError);
}

}  // namespace waybill::test
