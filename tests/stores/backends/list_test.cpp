// Whatever indexes a store has, and however many events match, a question has the same answer.

#include "backends/sqlite_fixture.hpp"

namespace waybill::test {
namespace {

/// Times against the order of ids; one event of each kind that has few, among 40,000.
std::unique_ptr<IEventRepository> filled(StoreFile& file, bool full_indexes) {
  file.options.full_indexes = full_indexes;
  auto store = file.create();
  file.other_program().exec(
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 40000) INSERT INTO biz_outbox_event "
      "(event_no, aggregate_type, aggregate_id, event_type, event_source, publish_channel, topic, event_payload, "
      "publish_status, create_time) SELECT 'N' || i, 'ORDER', CASE WHEN i % 20000 = 7 THEN 'rare' ELSE i % 3 END, "
      "CASE WHEN i % 5000 = 7 THEN 'RARE' ELSE 'PAID' END, 'plain', 'MQ', "
      "CASE WHEN i % 4000 = 7 THEN 'rare' ELSE 'paid' END, '{}', 2, 40000 - i FROM n");
  return store;
}

Numbers all_pages(IEventRepository& store, const EventFilter& filter, bool newest_first) {
  Numbers numbers;
  Page page{3, newest_first, std::nullopt};
  while (numbers.size() < 12) {
    const auto events = store.query(filter, page);
    for (const Event& event : events) numbers.push_back(event.event_no);
    if (events.size() < page.limit) break;
    page.after_id = events.back().id;
  }
  return numbers;
}

TEST_CASE("a filter finds the same events in the same order with and without the whole set of indexes") {
  StoreFile lean_file;
  StoreFile full_file;
  const auto lean = filled(lean_file, false);
  const auto full = filled(full_file, true);
  const auto at = [](std::int64_t time) { return Timestamp{Duration{time}}; };
  std::vector<EventFilter> filters(13);
  filters[0].event_type = "RARE";
  filters[1].topic = "rare";
  filters[2].created_from = at(19'990);
  filters[3].created_until = at(10);
  filters[4].event_type = "PAID";
  filters[4].created_from = at(3);
  filters[4].created_until = at(9);
  filters[5].topic = "rare";
  filters[5].event_type = "RARE";
  filters[6].event_type = "PAID";  // many
  filters[7].created_from = at(5);
  filters[8].created_from = at(4000);  // many in the middle
  filters[8].created_until = at(16'000);
  filters[9] = filters[8];
  filters[9].topic = "paid";
  filters[10].aggregate_type = "ORDER";
  filters[11].aggregate_id = "rare";
  filters[12].created_until = at(15'000);  // many, and none of the first 20,000 ids
  for (const EventFilter& filter : filters)
    for (const bool newest_first : {false, true}) {
      const Numbers numbers = all_pages(*lean, filter, newest_first);
      CHECK_FALSE(numbers.empty());
      CHECK(all_pages(*full, filter, newest_first) == numbers);
    }
  EventFilter nothing;
  nothing.aggregate_type = "NONE";
  CHECK(all_pages(*full, nothing, false).empty());
}

}  // namespace
}  // namespace waybill::test
