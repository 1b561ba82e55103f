#include <cstdint>
#include <vector>

#include "contract/contract_fixture.hpp"

namespace waybill::test {
namespace {

/// The statuses take turns, so a store that reads them one by one has to merge them.
class Scanning : public Contract {
 protected:
  Scanning() {
    for (const std::string round : {"1", "2"}) {
      add_in(Status::failed, "failed" + round);
      add_in(Status::succeeded, "done" + round);
      add_dead("dead" + round);
      add_in(Status::cancelled, "cancelled" + round);
      add_in(Status::in_progress, "held" + round);
    }
    append_many("new", 1, 140);
  }

  void check_scan(const EventFilter& filter, const Page& page) {
    const std::vector<Event> listed = store->query(filter, page);
    std::size_t seen = 0;
    const auto compare = [&](const EventSummary& event) {
      REQUIRE((event == glance_at(listed.at(seen++))));
      return true;
    };
    store->scan(filter, page, compare);
    CHECK(seen == listed.size());
  }
};

TEST_CASE_METHOD(Scanning,
                 "scan and query return the same events, and a list of ids restricts scan, query, retry and cancel") {
  EventFilter unfinished;
  unfinished.statuses = {Status::pending, Status::in_progress, Status::failed, Status::cancelled};
  EventFilter chosen;
  chosen.ids = {get("dead2").id, get("done1").id, get("failed1").id, get("dead2").id};
  for (const EventFilter& filter : {EventFilter{}, unfinished, chosen})
    for (const bool newest : {false, true}) {
      check_scan(filter, {1000, newest, {}, false});
      check_scan(filter, {3, newest, get("done1").id, false});
    }
  int shown = 0;
  store->scan({}, {}, [&](const EventSummary& /*event*/) { return ++shown < 2; });
  CHECK(shown == 2);

  CHECK(numbers_of(store->query(chosen, {})) == Numbers{"failed1", "done1", "dead2"});
  CHECK(numbers_of(store->query(chosen, {9, true, get("dead2").id})) == Numbers{"done1", "failed1"});
  CHECK(store->requeue(chosen, 100) == 2);
  CHECK(status_of("dead1") == Status::failed);
  chosen.ids.emplace();
  CHECK(store->cancel(chosen, "none of them", 100) == 0);
}

}  // namespace
}  // namespace waybill::test
