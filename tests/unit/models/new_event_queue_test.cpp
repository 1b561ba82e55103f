// The list from which write-once chooses new events, against looking at every row for each choice.

#include "engine/write_once/new_event_queue.hpp"

#include <algorithm>
#include <map>
#include <set>

#include "core/internal/store_services.hpp"
#include "models/trial.hpp"
#include "waybill/detail/byte_budget.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

/// Plays a write-once relay around its queue, and the producers and operators beside it.
class ChoosingRelay {
 public:
  explicit ChoosingRelay(Dice& dice) : dice_(dice) {
    request_.ordering = dice.percent(75) ? Ordering::aggregate : Ordering::none;
    request_.dead_head = dice.one_of({DeadHead::block, DeadHead::skip});
    if (dice.percent(40)) listed_.bits = dice.next() | dice.next();
  }

  void play() {
    const int what = dice_.between(0, 99);
    if (what < 25) return append();
    if (what < 50) return choose_from_any_list();
    if (what < 65) return choose_from_new_list();
    if (what < 89) return settle_some();
    if (what < 92) return memory_.cancel(dice_.between(1, 2 * memory_.appended + 1));
    if (what < 95) return finish_by_claim();
    memory_.clock->advance(dice_.one_of<Duration>({300ms, 2s, 20s}));
  }

 private:
  // An event of a new aggregate may commit late, and so get an id below others. The usual ones have even ids.
  void append() {
    for (int count = dice_.between(1, 8); count > 0; --count) {
      const std::string number = "e" + std::to_string(++memory_.appended);
      NewEvent event = make_event(number, std::to_string(dice_.between(1, 6)));
      event.id = 2 * memory_.appended;
      if (const Id late = 2 * dice_.between(1, memory_.appended) - 1; dice_.percent(15) && late_.insert(late).second) {
        event.id = late;
        event.aggregate_id = number;
      }
      event.aggregate_type = dice_.percent(85) ? "ORDER" : "USER";
      event.topic = dice_.percent(85) ? "orders" : "mails";
      event.event_payload = '"' + std::string(dice_.below(40), 'x') + '"';
      if (dice_.percent(6)) event.next_retry_time = now() + dice_.one_of<Duration>({2s, 10s});
      (void)memory_.store->append({&event, 1});
    }
  }

  ClaimRequest random_request() {
    ClaimRequest request = request_;
    request.limit = 1 + dice_.below(8);
    request.partitions.bits = listed_.bits & (dice_.percent(25) ? dice_.next() : ~std::uint64_t{0});
    if (dice_.percent(25)) request.routes = {{RoutePattern::parse(dice_.word({"MQ:orders", "MQ:mails"}))}};
    if (dice_.percent(25)) request.max_bytes = dice_.below(100);
    return request;
  }

  /// The plain rule. It goes through all rows, and takes each new event that is the request's and waits for no other.
  /// With `only`, it takes no others than those.
  Ids plain_choice(const ClaimRequest& request, const Ids* only = nullptr) {
    std::set<std::string> waiting;
    std::map<std::string, std::optional<Timestamp>> first_due;  // Of the scheduled events so far.
    ByteBudget budget(request.max_bytes);
    Ids taken;
    for (const Event& row : all_events(*memory_.store)) {
      const bool is_in_flight = work_.in_flight_events.contains(row.id);
      if (!is_in_flight && is_final(row.publish_status)) continue;
      const std::string aggregate = row.aggregate_type + '/' + row.aggregate_id;
      if (const auto due = first_due.find(aggregate); due != first_due.end() && due->second <= row.create_time)
        waiting.insert(aggregate);
      const auto takes = [&](const RouteFilter* routes) { return accepts(*routes, row.publish_channel, row.topic); };
      const auto& claims = work_.running_store_claims;
      const bool may_go = is_new_event(row) && !is_in_flight && !waiting.contains(aggregate) &&
                          takes(&request.routes) && request.partitions.has(row.aggregate_id) &&
                          std::none_of(claims.begin(), claims.end(), takes);
      if (may_go && taken.size() < request.limit && !budget.spent() &&
          (only == nullptr || std::binary_search(only->begin(), only->end(), row.id))) {
        taken.push_back(row.id);
        budget.take(row);
      } else if (request.ordering == Ordering::aggregate && is_scheduled(row)) {
        auto& due = first_due.try_emplace(aggregate, row.next_retry_time).first->second;
        due = std::min(due, row.next_retry_time);
      } else if (request.ordering == Ordering::aggregate && (!is_dead(row) || request.dead_head == DeadHead::block)) {
        waiting.insert(aggregate);
      }
    }
    return taken;
  }

  // An old list may lack events, but what it gives must be right.
  void choose_from_any_list() {
    const ClaimRequest request = random_request();
    const RouteFilter others{{RoutePattern::parse("MQ:mails")}};
    if (dice_.percent(20)) work_.running_store_claims = {&others};
    const write_once::ChosenEvents choice = queue_.choose(*memory_.store, request, listed_, work_, now());
    const Ids ids = ids_of(choice.events);
    REQUIRE(ids == plain_choice(request, &ids));
    // A worker that is told to rest must have left nothing behind.
    if (ids.empty() && !choice.may_have_more && !choice.should_wait) REQUIRE(plain_choice(request).empty());
    work_.running_store_claims.clear();
    begin_flights(choice);
  }

  void choose_from_new_list() {
    const ClaimRequest request = random_request();
    dice_.percent(50) ? queue_.mark_stale() : queue_.discard_list();
    const write_once::ChosenEvents choice = queue_.choose(*memory_.store, request, listed_, work_, now());
    REQUIRE(choice.has_refreshed_list);
    REQUIRE(ids_of(choice.events) == plain_choice(request));
    begin_flights(choice);
  }

  void begin_flights(const write_once::ChosenEvents& choice) {
    const auto is_overdue = [&](const Event& row) { return is_scheduled(row) && is_due(row, now()); };
    REQUIRE((!choice.head_of_line_blocked || std::ranges::any_of(all_events(*memory_.store), is_overdue)));
    for (const Event& event : choice.events) {
      const Completion completion{event.id, fingerprint_of_number(event.event_no, event.version), now(), now()};
      work_.in_flight_events.emplace(
          event.id, write_once::InFlightEvent{write_once::EventKeys(event), 0, token_of(event), completion, nullptr});
    }
  }

  void settle_some() {
    for (const auto& [id, flight] : write_once::InFlightEvents(work_.in_flight_events)) {
      if (dice_.percent(30)) continue;
      work_.in_flight_events.erase(id);
      if (dice_.percent(85)) {
        (void)memory_.store->services().write_once_table()->complete({&flight.completion, 1}, false);
        continue;
      }
      if (dice_.percent(50)) fail(id);
      queue_.give_back(id, flight.keys);
    }
  }

  void fail(Id id) {
    const ClaimRestriction only{.scope = ClaimRestriction::Scope::listed, .ids = {id}};
    ClaimRequest request = claim_request();
    request.restriction = &only;
    for (const Event& event : memory_.store->claim(request).events) {
      Settlement failure = settlement_of(event, dice_.one_of({Command::fail, Command::reject}));
      if (failure.command == Command::fail) failure.next_retry_time = now() + 1s;
      REQUIRE(settle(*memory_.store, failure) == SettleStatus::applied);
    }
  }

  void finish_by_claim() {
    const ClaimRestriction timed{.scope = ClaimRestriction::Scope::timed};
    ClaimRequest request = claim_request();
    request.restriction = &timed;
    for (const Event& event : memory_.store->claim(request).events) succeed(*memory_.store, event);
    queue_.mark_stale();
  }

  [[nodiscard]] Timestamp now() const { return memory_.clock->now(); }

  Dice& dice_;
  MemoryStore memory_;
  ClaimRequest request_{claim_request()};
  Partitions listed_;
  std::set<Id> late_;
  write_once::UnrecordedWork work_;
  write_once::NewEventQueue queue_;
};

struct QueryCounter final : ForwardingRepository {
  using ForwardingRepository::ForwardingRepository;
  std::vector<Event> query(const EventFilter& filter, const Page& page) override {
    ++queries;
    return inner_->query(filter, page);
  }
  int queries{0};
};

}  // namespace

TEST_CASE("write-once finds an event behind a long aggregate, and searches for it no more than twice a second") {
  for_each_seed(5, [](Dice& dice) {
    MemoryStore memory;
    QueryCounter store(make_memory_repository(memory.database));
    ClaimRequest request = claim_request(1000);
    request.ordering = Ordering::aggregate;
    const Event first = memory.row(memory.append(dice, 10'001 + dice.between(1, 200), 1).front());
    write_once::UnrecordedWork work;
    work.in_flight_events.emplace(
        first.id, write_once::InFlightEvent{write_once::EventKeys(first), 0, {}, {first.id, 0, kNow}, nullptr});
    write_once::NewEventQueue queue;
    const auto is_blocked_after = [&](Duration wait) {
      const write_once::ChosenEvents choice = queue.choose(store, request, {}, work, kNow + wait);
      REQUIRE(choice.events.empty());
      return choice.head_of_line_blocked;
    };
    REQUIRE_FALSE(is_blocked_after(0s));
    const NewEvent hidden = make_event("hidden");
    (void)memory.store->append({&hidden, 1});
    REQUIRE_FALSE(is_blocked_after(dice.between(0ms, 499ms)));
    REQUIRE(store.queries == 1);
    REQUIRE(is_blocked_after(500ms));
  });
}

TEST_CASE("write-once chooses the first new events that wait for no other, and none twice") {
  for_each_seed(600, [](Dice& dice) {
    ChoosingRelay relay(dice);
    for (int step = 0; step < 80; ++step) relay.play();
  });
}

}  // namespace waybill::test
