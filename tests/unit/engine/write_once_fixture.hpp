#pragma once
// Write-once relays on the in-memory store, with the row locks, faults and races of a server at moments that tests
// choose.

#include <algorithm>
#include <map>
#include <set>

#include "core/internal/store_services.hpp"
#include "core/internal/write_once_table.hpp"
#include "engine/engine_fixture.hpp"
#include "support/delivery_records.hpp"
#include "support/forwarding_services.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/write_once.hpp"

namespace waybill::test {

/// What other programs and the server do to the connections of a test.
struct Meddling {
  enum class Call { claim, settle, note, replace_note, list, read, complete, names, erase };

  /// Runs what waits for this call, once.
  void reach(Call call) {
    if (const auto waiting = next.extract(call)) waiting.mapped()();
  }
  void fail(Call call, ErrorCode code = ErrorCode::unavailable) {
    next[call] = [code] { throw StorageError(code, "the store has failed"); };
  }

  std::map<Call, std::function<void()>> next;
  std::set<std::int64_t> locked;                    ///< Another transaction has locked the rows with these ids.
  std::function<void(UnclaimedEvents&)> edit_rows;  ///< Shows rows as plain SQL could have left them.
  std::int64_t unfit{0};                            ///< A claim that finds only this row reports it as dead.
  bool is_list_incomplete{false};
  std::size_t longest_list{0};  ///< No request for new events had a higher limit.
};

class MeddledRepository final : public ForwardingServices, private IWriteOnceTable {
 public:
  MeddledRepository(std::unique_ptr<IEventRepository> inner, Meddling& meddling)
      : ForwardingServices(std::move(inner)), meddling_(meddling) {}

  ClaimResult claim(const ClaimRequest& request) override {
    meddling_.reach(Call::claim);
    if (request.restriction == nullptr) return inner_->claim(request);
    ClaimRestriction restriction = *request.restriction;
    std::erase_if(restriction.ids, [&](std::int64_t id) { return meddling_.locked.contains(id); });
    ClaimRequest narrowed = request;
    narrowed.restriction = &restriction;
    ClaimResult result = inner_->claim(narrowed);
    if (result.events.size() == 1 && result.events.front().id == meddling_.unfit) result.dead.swap(result.events);
    return result;
  }
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    meddling_.reach(Call::settle);
    std::vector<SettleStatus> statuses;
    for (const Settlement& one : settlements)
      statuses.push_back(meddling_.locked.contains(one.token.id) ? SettleStatus::locked
                                                                 : inner_->settle({&one, 1}).front());
    return statuses;
  }
  std::optional<std::string> note(std::string_view name) override {
    if (name.starts_with("delivered ")) meddling_.reach(Call::note);
    return inner_->note(name);
  }
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override {
    meddling_.reach(Call::replace_note);
    return inner_->replace_note(name, expected, value);
  }
  IWriteOnceTable* write_once_table() override { return this; }

 private:
  using Call = Meddling::Call;

  NewEvents list_new(const NewEventsRequest& request) override {
    meddling_.reach(Call::list);
    meddling_.longest_list = std::max(meddling_.longest_list, request.limit);
    NewEvents found = table_.list_new(request);
    found.incomplete = found.incomplete || meddling_.is_list_incomplete;
    return found;
  }
  UnclaimedEvents read_unclaimed(std::span<const std::int64_t> ids, std::size_t max_bytes) override {
    meddling_.reach(Call::read);
    UnclaimedEvents read = table_.read_unclaimed(ids, max_bytes);
    if (meddling_.edit_rows) meddling_.edit_rows(read);
    return read;
  }
  std::vector<SettleStatus> complete(std::span<const Completion> events, bool purges) override {
    meddling_.reach(Call::complete);
    std::vector<SettleStatus> statuses;
    for (const Completion& one : events)
      statuses.push_back(meddling_.locked.contains(one.id) ? SettleStatus::locked
                                                           : table_.complete({&one, 1}, purges).front());
    return statuses;
  }
  std::optional<Timestamp> last_position() override { return table_.last_position(); }
  std::vector<std::string> note_names(std::string_view prefix) override {
    meddling_.reach(Call::names);
    return table_.note_names(prefix);
  }
  void erase_notes(std::span<const std::string> names) override {
    meddling_.reach(Call::erase);
    table_.erase_notes(names);
  }

  Meddling& meddling_;
  IWriteOnceTable& table_{*inner_->services().write_once_table()};
};

/// Use with TEST_CASE_METHOD. `worker` belongs to the relay "a".
class WithoutClaims : public Engine {
 protected:
  using Call = Meddling::Call;
  using Connection = std::unique_ptr<IEventRepository>;
  using Names = std::vector<std::string>;
  using Statuses = std::vector<SettleStatus>;

  Connection connect() { return std::make_unique<MeddledRepository>(make_memory_repository(database), meddling); }
  /// Opens a worker of the relay with this name, which is started if it is new.
  Connection worker_of(const std::string& owner) {
    const WriteOnceOptions given{.owner = owner,
                                 .log = [this](LogLevel, std::string_view line) { log.emplace_back(line); }};
    return relays.try_emplace(owner, given).first->second.wrap(connect());
  }
  /// Starts a relay that has delivered a full batch as usual, so that it goes on without claims.
  void start_busy() {
    worker = worker_of("a");
    append({"first1", "first2"});
    REQUIRE(deliver_all(*worker, up_to(2)).size() == 2);
  }
  /// Starts the relay "b", which waits for the lease of "a" to run out and then takes all partitions.
  Connection take_over() {
    Connection heir = worker_of("b");
    clock->advance(29s);
    REQUIRE(heir->claim(up_to(100)).limited);
    clock->advance(2s);
    return heir;
  }
  /// Starts a relay in place of one that has crashed, so that its first batch is claimed.
  void start_after_crash() {
    start_busy();
    worker = take_over();
    REQUIRE(take().empty());
  }
  /// Leaves e1 and e2 in a delivery record, and e3 undelivered. Then it starts a relay. Returns the record's name.
  std::string start_with_record() {
    append({"e1", "e2", "e3"});
    worker = worker_of("a");
    return leave_delivery_record(*store, {get("e1"), get("e2")}, clock->now());
  }
  void append_to(const std::string& aggregate, std::initializer_list<const char*> numbers) {
    for (const char* number : numbers) append(make_event(number, "orders", aggregate));
  }
  void append_delayed(const std::string& number, Duration delay) {
    NewEvent event = make_event(number);
    event.next_retry_time = clock->now() + delay;
    append(event);
  }
  void cancel(const std::string& number) {
    EventFilter filter;
    filter.event_no = number;
    REQUIRE(store->cancel(filter, "not wanted", 1) == 1);
  }

  static ClaimRequest up_to(std::size_t limit, Ordering ordering = Ordering::none) {
    ClaimRequest request;
    request.owner = "worker";
    request.limit = limit;
    request.ordering = ordering;
    return request;
  }
  static ClaimRequest in_order(std::size_t limit = 100) { return up_to(limit, Ordering::aggregate); }
  std::vector<Event> take(const ClaimRequest& request = up_to(100)) { return worker->claim(request).events; }

  static Settlement outcome(const Event& event, Command command) {
    return {.token = token_of(event), .command = command, .next_retry_time = {}, .reason = {}, .skip_locked = true};
  }
  Settlement failure(const Event& event) {
    Settlement failed = outcome(event, Command::fail);
    failed.next_retry_time = clock->now() + 2s;
    return failed;
  }
  static std::vector<Settlement> successes(const std::vector<Event>& events) {
    std::vector<Settlement> all;
    for (const Event& event : events) all.push_back(outcome(event, Command::succeed));
    return all;
  }
  SettleStatus settle(const Settlement& settlement) { return worker->settle({&settlement, 1}).at(0); }

  static Names names(const std::vector<Event>& events) {
    Names all;
    for (const Event& event : events) all.push_back(event.event_no);
    return all;
  }
  /// Delivers all that it gets until nothing is left to claim.
  static Names deliver_all(IEventRepository& relay, const ClaimRequest& request = up_to(100)) {
    Names all;
    ClaimResult claimed = relay.claim(request);
    for (int round = 0; !claimed.events.empty() || claimed.more; ++round) {
      REQUIRE(round < 100);
      for (const Event& event : claimed.events) all.push_back(event.event_no);
      claimed = relay.exchange(successes(claimed.events), request).claimed;
    }
    return all;
  }
  Status status_of(const std::string& number) { return get(number).publish_status; }

  Meddling meddling;
  std::map<std::string, WriteOnce> relays;
  Connection worker;
};

}  // namespace waybill::test
