// A large batch is inserted several rows at a time. Its results must be those of one row at a time.

#include "backends/sqlite_fixture.hpp"

namespace waybill::test {
namespace {

/// Has runs of new events, and numbers that repeat nearby, far away and with other content.
std::vector<NewEvent> mixed_batch(int repeat_every) {
  std::vector<NewEvent> events;
  for (int at = 0; at < 100; ++at) {
    const bool repeats = at % repeat_every == 0;
    events.push_back(make_event("E" + std::to_string(!repeats ? at : at % 2 == 0 ? at / 2 : at - 1)));
    if (repeats && at % 3 == 0) events.back().event_payload = R"({"other":true})";
  }
  return events;
}

TEST_CASE("a batch gets the results and the ids that its events would get one by one") {
  const std::vector<NewEvent> events = mixed_batch(GENERATE(1, 5, 16, 47, 1000));
  const StoreFile batched_file;
  const StoreFile single_file;
  const auto batched = batched_file.create();
  const auto single = single_file.create();
  for (IEventRepository* store : {batched.get(), single.get()})
    for (const char* number : {"E3", "E15"}) append(*store, make_event(number));
  for (int round = 0; round < 2; ++round) {
    const std::vector<AppendResult> results = batched->append(events);
    REQUIRE(results.size() == events.size());
    for (std::size_t at = 0; at < events.size(); ++at) {
      INFO("round " << round << ", event " << at);
      const AppendResult expected = append(*single, events[at]);
      CHECK(results[at].status == expected.status);
      CHECK(results[at].id == expected.id);
      CHECK(results[at].difference == expected.difference);
    }
  }
}

TEST_CASE("a user's trigger on the outbox keeps its own conflict clause in a large batch") {
  const StoreFile file;
  const auto store = file.create();
  REQUIRE(store->append(mixed_batch(1000)).size() == 100);
  SQLite::Database database = file.other_program();
  database.exec(
      "CREATE TABLE kinds (name TEXT PRIMARY KEY); CREATE TRIGGER kind AFTER INSERT ON BIZ_OUTBOX_EVENT "
      "BEGIN INSERT OR IGNORE INTO kinds VALUES (new.event_type); END");
  append_many(*store, "T", 40);
  CHECK(number_of(database, "SELECT count(*) FROM biz_outbox_event") == 140);
  CHECK(number_of(database, "SELECT count(*) FROM kinds") == 1);
}

}  // namespace
}  // namespace waybill::test
