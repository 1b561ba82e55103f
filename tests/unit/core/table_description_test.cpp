// Descriptions of existing tables: which one a name chooses, and what is wrong with one.

#include "support/catch.hpp"
#include "waybill/error.hpp"
#include "waybill/table_model.hpp"

namespace waybill::test {
namespace {

/// The model is valid, and has no status.
TableModel described_table() {
  TableModel model;
  model.table = "shop_outbox";
  model.columns = {{"event_payload", "body"}};
  return model;
}

/// Returns the message with which the model is refused, or "valid".
std::string verdict_on(const TableModel& model) {
  try {
    require_valid(model);
  } catch (const ConfigError& error) {
    return error.what();
  }
  return "valid";
}

TEST_CASE("a table name selects the configured mapping, a known layout, or Waybill's own table") {
  const TableModel described = described_table();
  CHECK((chosen_table("", described) == described));
  CHECK((chosen_table("outbox", described) == *known_table("outbox")));
  CHECK(chosen_table("debezium", described).value().layout == "debezium");
  CHECK_FALSE(chosen_table("biz_outbox_event", described));
  CHECK_THROWS_WITH(chosen_table("unknown", described), Catch::Contains("describe any other"));
}

TEST_CASE("a table mapping must name a payload column unless it uses a known layout such as debezium") {
  TableModel model = described_table();
  model.columns.clear();
  CHECK_THAT(verdict_on(model), Catch::Contains("say which column is the event_payload"));
  model.layout = "debezium";
  CHECK(verdict_on(model) == "valid");
  model.layout = "unknown";
  CHECK_THAT(verdict_on(model), Catch::Contains("is not one of biz_outbox_event"));
}

TEST_CASE("a mapping's constant that is unsafe or invalid in SQL is refused with the cause") {
  struct Constant {
    const char* name;
    const char* value;
    const char* verdict;
  };
  for (const Constant& one : {Constant{"topic", "orders", "valid"},
                              {"topic", "a.{event_type", "has a character that can't be in it"},
                              {"topic", "it's", "has a character that can't be in it"},
                              {"topic", "{event_payload}", "must name a text column that is mapped"},
                              {"topic", "{event_type}", "must name a text column that is mapped"},
                              {"event_payload", "1", "is both a column and a constant"},
                              {"create_time", "1", "can't be the same for every event"},
                              {"event_version", "1+1", "must be a whole number"}}) {
    TableModel model = described_table();
    model.constants = {{one.name, one.value}};
    CHECK_THAT(verdict_on(model), Catch::Contains(one.verdict));
  }
}

TEST_CASE("a mapping with missing or contradictory status values is refused with the cause") {
  TableModel model = described_table();
  model.columns["publish_status"] = "state";
  const auto verdict_with = [&](std::vector<std::string> pending, std::vector<std::string> succeeded) {
    model.status.pending = std::move(pending);
    model.status.succeeded = std::move(succeeded);
    return verdict_on(model);
  };
  CHECK(verdict_with({"0"}, {"1"}) == "valid");
  CHECK_THAT(verdict_with({}, {"1"}), Catch::Contains("mean pending and succeeded"));
  CHECK_THAT(verdict_with({"0"}, {}), Catch::Contains("mean pending and succeeded"));
  CHECK_THAT(verdict_with({"NEW"}, {"1"}), Catch::Contains("no value that waybill can compare with"));
  CHECK_THAT(verdict_with({"1"}, {"1"}), Catch::Contains("finished and unfinished at once"));
  model.columns["published_time"] = "sent_at";
  CHECK(verdict_with({}, {"1"}) == "valid");
  model.status.failed = {"2"};
  CHECK_THAT(verdict_with({}, {"1"}), Catch::EndsWith("say which values mean pending"));
}

TEST_CASE("a mapping's JSON path, time zone or filter is refused if it is unsafe in SQL") {
  TableModel model = described_table();
  std::string setting = "paths";
  SECTION("the path of what waybill writes") { model.paths["retry_count"] = "$.Value"; }
  SECTION("a path with a quote") { model.paths["event_payload"] = "$.a'b"; }
  SECTION("a time zone with a quote") {
    model.time_zone = "UTC'";
    setting = "time_zone";
  }
  SECTION("a filter with a parameter") {
    model.filter = "t.tenant = ?";
    setting = "filter";
  }
  CHECK_THAT(verdict_on(model), Catch::Contains(": " + setting + ": "));
}

}  // namespace
}  // namespace waybill::test
