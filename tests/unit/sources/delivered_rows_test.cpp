// Which rows the option delete_after deletes, and when.

#include "features/log/delivered_rows.hpp"

#include <set>

#include "core/internal/long_texts.hpp"
#include "support/subscribers.hpp"
#include "waybill/backends/memory.hpp"

namespace waybill::test {
namespace {

/// A table whose rows have the numbers of their events, and a store in memory with a clock that the test moves.
class FollowedRows {
 protected:
  using Seconds = std::chrono::seconds;

  static LogEvent row_of(NewEvent event, const std::string& source = "log") {
    std::string reference = source + " due " + event.event_no;
    detail::set_row_header(event, reference);
    return {.event = std::move(event), .reference = std::move(reference)};
  }
  void store_row(const LogEvent& row) {
    NewEvent event = row.event;
    detail::shorten_long_texts(event);
    (void)store->append({&event, 1});
    table.insert(row.reference.substr(row.reference.rfind(' ') + 1));
  }
  void insert(const std::vector<NewEvent>& events) {
    for (const NewEvent& event : events) store_row(row_of(event));
  }
  /// A route takes all that is due. It refuses for good the events whose numbers begin with `bad`.
  void route() {
    ClaimRequest request = claim_request(10000);
    for (const Event& event : store->claim(request).events)
      settle(*store, settlement_of(event, event.event_no.starts_with("bad") ? Command::reject : Command::succeed));
  }
  static EventFilter numbered(const std::string& number) {
    EventFilter filter;
    filter.event_no = number;
    return filter;
  }
  /// Returns the rows that are left after that time.
  Numbers clean(input::DeliveredRowEraser& rows, Duration time = Seconds{10}) {
    clock->advance(time);
    while (rows.erase_some_due_rows(erase)) continue;
    return left();
  }
  Numbers clean(input::PurgedEventRowEraser& rows) {
    (void)store->purge(Timestamp::max(), SIZE_MAX);
    rows.erase_due(erase);
    return left();
  }
  void read(input::PurgedEventRowEraser& rows, const std::vector<NewEvent>& events) {
    for (const NewEvent& event : events) {
      const LogEvent row = row_of(event);
      rows.add({&row, 1});
      store_row(row);
    }
    rows.note_stored(false);
  }
  [[nodiscard]] Numbers left() const { return {table.begin(), table.end()}; }

  std::shared_ptr<ManualClock> clock{std::make_shared<ManualClock>()};
  std::unique_ptr<IEventRepository> store{make_memory_repository(MemoryOptions{.clock = clock})};
  std::set<std::string> table;
  std::string locked;                  ///< This row can't be deleted,
  ErrorCode failure{ErrorCode::busy};  ///< for this reason.
  std::size_t asked{0};
  const input::EraseRows erase{[this](std::span<const std::string> references) {
    asked += references.size();
    for (const std::string& one : references)
      if (one == "log due " + locked) throw StorageError(failure, "not now");
    for (const std::string& one : references) table.erase(one.substr(one.rfind(' ') + 1));
  }};
};

}  // namespace

TEST_CASE("delete_after: a row is deleted only once its event is delivered everywhere and is old enough") {
  const Duration age = std::chrono::seconds{GENERATE(0, 60)};
  for (const Status status : kAllStatuses)
    for (const bool is_owed : {false, true})
      for (const Duration beyond : {Duration{-1}, Duration{0}, Duration{std::chrono::hours{1}}}) {
        Event event;
        event.publish_status = status;
        event.update_time = kNow - age - beyond;
        const std::optional<Timestamp> due = input::row_deletion_time(event, is_owed, age, kNow);
        CHECK(due.has_value() == (status != Status::cancelled));
        CHECK((due && *due <= kNow) == (status == Status::succeeded && !is_owed && beyond >= Duration{0}));
      }
}

TEST_CASE_METHOD(
    FollowedRows,
    "delete_after: undelivered events block the deletion of no other row, and their rows go after delivery") {
  const bool restarts = GENERATE(false, true);
  std::optional<input::DeliveredRowEraser> rows(std::in_place, *store, "log", Seconds{0});
  NewEvent delayed = make_event("delayed");
  delayed.next_retry_time = kNow + std::chrono::minutes{1};
  insert({make_event("bad"), make_event("blocked"), make_event("cancelled"), delayed});
  insert(make_events("e", 1500));
  store_row(row_of(make_event("others"), "log2"));
  REQUIRE(store->cancel(numbered("cancelled"), "", 1) == 1);
  std::vector<Event> held;
  for (const Event& event : store->claim(claim_request(2)).events)
    event.event_no == "bad" ? void(settle(*store, settlement_of(event, Command::reject))) : held.push_back(event);
  route();
  settle(*store, settlement_of(held.at(0), Command::release));
  CHECK(clean(*rows) == Numbers{"bad", "blocked", "cancelled", "delayed", "others"});

  if (restarts) rows.emplace(*store, "log", Seconds{0});
  clock->advance(std::chrono::minutes{1});
  REQUIRE(store->requeue(numbered("bad"), 1) == 1);
  for (const Event& event : store->claim(claim_request()).events) succeed(*store, event);
  CHECK(clean(*rows) == Numbers{"cancelled", "others"});
  asked = 0;
  rows.emplace(*store, "log", Seconds{0});
  (void)clean(*rows);
  CHECK(asked == 0);
}

TEST_CASE_METHOD(FollowedRows, "delete_after: a row is kept for the configured time, and deleted only once") {
  input::DeliveredRowEraser rows(*store, "log", Seconds{100});
  insert({make_event("first")});
  route();
  CHECK(clean(rows, Seconds{50}) == Numbers{"first"});
  insert({make_event("second")});
  route();
  CHECK(clean(rows, Seconds{49}) == Numbers{"first", "second"});
  CHECK(clean(rows, Seconds{1}) == Numbers{"second"});
  CHECK(clean(rows, Seconds{50}).empty());
  CHECK(asked == 2);
}

TEST_CASE_METHOD(FollowedRows, "delete_after: a row is kept until every subscription has finished with its event") {
  const bool is_straight = GENERATE(false, true);
  input::DeliveredRowEraser by_store(*store, "log", Seconds{0});
  input::PurgedEventRowEraser straight(*store, 1000);
  const auto left_now = [&] { return is_straight ? clean(straight) : clean(by_store); };
  Subscriptions subscriptions(*store);
  REQUIRE(subscriptions.add(subscription_named("billing")));
  read(straight, {make_event("dead", "1"), make_event("behind", "1"), make_event("retrying"), make_event("taken")});
  route();
  CHECK(left_now().size() == 4);
  subscriptions.update();
  CHECK(left_now().size() == 4);

  Subscribers subscribers;
  subscribers["billing"].answer = [](const Event& event) {
    if (event.event_no == "dead") return Outcome::rejected("no");
    return event.event_no == "retrying" ? Outcome::retry("later") : Outcome::delivered();
  };
  const auto relay = subscribers.relay(*store);
  (void)subscribers.drain(*relay);
  CHECK(left_now() == Numbers{"behind", "dead", "retrying"});

  subscribers["billing"].answer = {};
  REQUIRE(subscriptions.cancel("billing", numbered("dead")) == 1);
  clock->advance(std::chrono::minutes{2});
  (void)subscribers.drain(*relay);
  CHECK(left_now().empty());
}

TEST_CASE_METHOD(FollowedRows, "delete_after: a deletion that fails is tried again, also by the next run") {
  std::optional<input::DeliveredRowEraser> rows(std::in_place, *store, "log", Seconds{0});
  insert({make_event("locked")});
  route();
  locked = "locked";
  CHECK_THROWS_AS(clean(*rows), StorageError);
  insert({make_event("later")});
  route();
  CHECK_THROWS_AS(clean(*rows), StorageError);
  CHECK(left() == Numbers{"locked"});
  locked.clear();
  if (GENERATE(false, true)) rows.emplace(*store, "log", Seconds{0});
  CHECK(clean(*rows).empty());
}

TEST_CASE_METHOD(FollowedRows, "delete_after: any number of scattered dead events takes bounded memory") {
  input::DeliveredRowEraser rows(*store, "log", Seconds{0});
  constexpr std::size_t kDead = input::DeliveredRowEraser::kMaxWaitingRanges + 100;
  for (std::size_t at = 0; at < kDead; ++at)
    insert({make_event("bad" + std::to_string(at)), make_event("good" + std::to_string(at))});
  route();
  CHECK(clean(rows).size() == kDead);
  CHECK(rows.waiting_range_count() == input::DeliveredRowEraser::kMaxWaitingRanges);
  REQUIRE(store->requeue({}, SIZE_MAX) == kDead);
  for (const Event& event : store->claim(claim_request(10000)).events) succeed(*store, event);
  CHECK(clean(rows).empty());
  CHECK(rows.waiting_range_count() == 0);
}

TEST_CASE_METHOD(FollowedRows, "delete_after: a clock that is set back keeps no row waiting") {
  input::DeliveredRowEraser rows(*store, "log", Seconds{0});
  insert({make_event("e")});
  CHECK(clean(rows).size() == 1);
  clock->advance(-std::chrono::hours{5});
  route();
  CHECK(clean(rows).empty());
}

TEST_CASE_METHOD(FollowedRows, "delete_after straight through: only the rows of events that have left are deleted") {
  input::PurgedEventRowEraser rows(*store, 1000);
  const std::string long_number = "bad" + std::string(70, 'x');
  read(rows, {make_event("bad"), make_event(long_number), make_event("good")});
  // One row repeats the event of another, and one gives no event.
  const std::vector<LogEvent> repeated{{.event = make_event(long_number), .reference = "log due repeated"}};
  rows.add(repeated);
  rows.note_stored(false);
  const std::vector<LogEvent> mixed{row_of(make_event("refused")), row_of(make_event("beside"))};
  rows.add(mixed);
  store_row(mixed[1]);
  rows.note_stored(true);
  table.insert({"repeated", "refused"});
  CHECK(clean(rows).size() == 6);
  route();
  CHECK(clean(rows) == Numbers{"bad", long_number, "refused", "repeated"});
}

TEST_CASE_METHOD(FollowedRows,
                 "delete_after straight through: a row whose deletion fails is tried again, with bounded memory") {
  input::PurgedEventRowEraser rows(*store, 1000);
  failure = GENERATE(ErrorCode::busy, ErrorCode::denied);
  locked = "locked";
  for (const char* number : {"locked", "later"}) {
    read(rows, {make_event(number)});
    route();
    CHECK_THROWS_AS(clean(rows), StorageError);
  }
  CHECK(left() == Numbers{"locked"});
  CHECK(rows.blocks_position_advance() == (failure == ErrorCode::busy));
  locked = "e1";
  read(rows, make_events("e", 100));
  route();
  CHECK_THROWS_AS(clean(rows), StorageError);
  CHECK(rows.take_abandoned_row_count() == 0);
  locked.clear();
  (void)clean(rows);
  CHECK(rows.take_abandoned_row_count() == left().size());
  CHECK(left().size() >= 100);
  CHECK_FALSE(rows.blocks_position_advance());
}

}  // namespace waybill::test
