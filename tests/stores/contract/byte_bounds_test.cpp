// Claims and pages that are bounded by bytes.

#include <random>

#include "contract/contract_fixture.hpp"
#include "waybill/detail/byte_budget.hpp"

namespace waybill::test {
namespace {

class ByteBounds : public Contract {
 protected:
  using Contract::Contract;

  /// PREFIX1 and so on, with payloads of these sizes, in so many aggregates.
  void append_sized(const std::string& prefix, const std::vector<std::size_t>& sizes, std::size_t aggregates = 1000,
                    std::optional<Timestamp> due = {}) {
    std::vector<NewEvent> events;
    for (const std::size_t size : sizes) {
      const std::size_t number = events.size() + 1;
      events.push_back(make_event(prefix + std::to_string(number), prefix + std::to_string(number % aggregates)));
      events.back().event_payload = '"' + std::string(size - 2, 'x') + '"';
      events.back().next_retry_time = due;
    }
    (void)store->append(events);
  }
  static ClaimRequest within(std::size_t bytes, bool ordered) {
    ClaimRequest request = ordered ? ordered_request() : claim_request();
    request.max_bytes = bytes;
    return request;
  }
  void settle_each(const std::vector<Event>& events, Command command) {
    std::vector<Settlement> settlements;
    for (const Event& event : events) settlements.push_back({token_of(event), command, now(), "why"});
    (void)store->settle(settlements);
  }
};

TEST_CASE_METHOD(ByteBounds, "a claim stops at the event that reaches its byte limit, and keeps the order", "[bytes]") {
  const ClaimRequest request = within(5000, GENERATE(false, true));
  std::mt19937 random(40);
  std::vector<std::size_t> sizes(60);
  for (std::size_t& size : sizes) size = 2 + random() % (random() % 4 == 0 ? 9000 : 300);
  append_sized("E", sizes, 3);
  for (std::size_t next = 0; next < sizes.size();) {
    Numbers expected;
    for (std::size_t bytes = 0; bytes < request.max_bytes && next < sizes.size(); bytes += sizes[next++])
      expected.push_back("E" + std::to_string(next + 1));
    const ClaimResult claimed = store->claim(request);
    REQUIRE(numbers_of(claimed.events) == expected);
    CHECK((claimed.more || next == sizes.size()));
    CHECK(store->backlog().in_progress == expected.size());
    settle_each(claimed.events, Command::succeed);
  }
}

TEST_CASE_METHOD(ByteBounds, "a claim with a byte limit takes some retries, some scheduled events and some new events",
                 "[bytes]") {
  const std::size_t size = GENERATE(1020U, 9000U);
  const std::vector<std::size_t> sizes(12, size);
  append_sized("R", sizes);
  settle_each(claim(), Command::fail);
  append_sized("S", sizes, 1000, now());
  append_sized("N", sizes);
  clock().advance(1s);
  for (const bool ordered : {false, true}) {
    std::string kinds;
    for (const Event& event : store->claim(within(8000, ordered)).events) kinds += event.event_no.front();
    CHECK(kinds == (size == 9000 ? "RSN" : "RRSSNNNN"));
  }
}

TEST_CASE_METHOD(ByteBounds, "retries may use a claim's whole byte limit when there are no new events", "[bytes]") {
  append_sized("R", std::vector<std::size_t>(12, 1000));
  settle_each(claim(), Command::fail);
  CHECK(store->claim(within(8000, false)).events.size() == 8);
}

TEST_CASE_METHOD(ByteBounds, "paging a query with a byte limit returns every event exactly once", "[bytes]") {
  append_sized("E", std::vector<std::size_t>(11, 1000));
  const std::vector<Event> held = claim(6);
  settle_each({held[1], held[4]}, Command::fail);
  EventFilter by_status;
  by_status.statuses = {Status::pending, Status::in_progress, Status::failed};
  for (const EventFilter& filter : {EventFilter{}, by_status})
    for (const bool newest_first : {false, true}) {
      Page page{100, newest_first, std::nullopt};
      const Numbers all = numbers_of(store->query(filter, page));
      page.max_bytes = 2500;
      Numbers paged;
      for (const std::size_t count : {3U, 3U, 3U, 2U}) {
        const std::vector<Event> events = store->query(filter, page);
        REQUIRE(events.size() == count);
        CHECK(is_full(page, events) == (count == 3));
        for (const Event& event : events) paged.push_back(event.event_no);
        page.after_id = events.back().id;
      }
      CHECK(paged == all);
    }
}

class ReplayBytes : public ByteBounds {
 protected:
  ReplayBytes() : ByteBounds(outbox_kinds()) {}
};

TEST_CASE_METHOD(ReplayBytes, "a page of a replay ends at its byte limit", "[bytes]") {
  append_sized("E", std::vector<std::size_t>(45, 1000));
  const std::vector<Event> all = claim();
  settle_each(all, Command::succeed);
  PublishedRequest request;
  request.max_bytes = 20'000;
  Numbers replayed;
  for (const std::size_t count : {20U, 20U, 5U}) {
    const PublishedPage page = store->published(request);
    CHECK(page.events.size() == count);
    CHECK(page.more == (count == 20));
    for (const Event& event : page.events) replayed.push_back(event.event_no);
    request.after = page.seen;
  }
  CHECK(replayed == numbers_of(all));
}

}  // namespace
}  // namespace waybill::test
