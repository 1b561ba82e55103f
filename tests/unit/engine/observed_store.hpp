#pragma once
// A connection that counts its calls, and lets a test act between two of them as another program could.

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "core/internal/store_services.hpp"
#include "support/forwarding_services.hpp"
#include "support/forwarding_tables.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {

/// What the connections of a test have done, and what they are to meet. Calls have the names of their methods.
struct Observation {
  /// Counts the call, and runs what waits for it, once.
  void reach(const std::string& call) {
    ++calls[call];
    if (const auto waiting = next.extract(call)) waiting.mapped()();
  }
  void fail(const std::string& call, ErrorCode code = ErrorCode::unavailable) {
    next[call] = [code] { throw StorageError(code, "the store has failed"); };
  }

  std::map<std::string, int> calls;  ///< "event" and "payload" count the rows that subscriptions have read.
  std::map<std::string, std::function<void()>> next;
  std::set<std::int64_t> hidden;     ///< These events are marked as deleted, or are not committed yet.
  std::set<std::int64_t> cancelled;  ///< Plain SQL has cancelled these events, and may restore them.
  std::optional<std::int64_t> gone;  ///< This subscription is removed just after the definitions are read.
  bool has_tables{true};
};

class ObservedTables final : public ForwardingTables {
 public:
  ObservedTables(ISubscriptionTables& inner, Observation& seen) : ForwardingTables(inner), seen_(seen) {}

  void read(const Task& task) override { at("read").read(task); }
  void write(const Task& task) override { at("write").write(task); }
  void wait(Duration timeout) override { at("wait").wait(timeout); }
  /// Scans must not wait for a commit, since a test changes `hidden` and `cancelled` without one.
  std::optional<std::int64_t> commits() override { return std::nullopt; }
  void set_head(const std::string& head) override { at("set_head").set_head(head); }

  std::vector<Event> events(const EventFilter& filter, const Page& page) override {
    std::vector<Event> found = inner_.events(filter, page);
    std::erase_if(found, [&](const Event& event) { return seen_.hidden.contains(event.id); });
    for (Event& event : found) {
      seen_.reach("event");
      page.payloads ? seen_.reach("payload") : event.event_payload.clear();
      if (seen_.cancelled.contains(event.id)) event.publish_status = Status::cancelled;
    }
    return found;
  }
  Ids unoffered_before(std::span<const Event* const> events, std::size_t limit) override {
    return inner_.unmarked(0, events.back()->id, limit);
  }

  std::vector<Row> rows() override { return at("rows").rows(); }
  std::optional<std::string> state(Id id) override { return id == seen_.gone ? std::nullopt : at("state").state(id); }
  void set_state(Id id, const std::string& state, bool catching_up) override {
    at("set_state").set_state(id, state, catching_up);
  }
  BySubscription<std::string> states(IdList ids) override {
    BySubscription<std::string> found = at("states").states(ids);
    std::erase_if(found, [&](const auto& one) { return one.first == seen_.gone; });
    for (std::size_t row = 0; row < found.size(); ++row) seen_.reach("state row");
    return found;
  }
  std::vector<Front> fronts(const BySubscription<std::size_t>& limits) override {
    return (limits.empty() ? inner_ : at("fronts")).fronts(limits);
  }
  void dequeue(Id id, IdList events) override { (id == kChanged ? inner_ : at("dequeue", events)).dequeue(id, events); }
  void enqueue(Id id, IdList events, Timestamp now) override { at("enqueue", events).enqueue(id, events, now); }
  Counts count(Id id) override { return at("count").count(id); }
  Ids queued_before(Id id, Timestamp time, std::size_t limit) override {
    return at("queued_before").queued_before(id, time, limit);
  }
  std::vector<std::pair<Id, Timestamp>> next_times() override { return at("next_times").next_times(); }
  BySubscription<Timestamp> oldest_times() override { return at("oldest_times").oldest_times(); }

  Ids marked(const Walk& walk) override { return at("marked").marked(walk); }

  std::vector<Queued> queued(Id id, const Walk& walk) override {
    return (id == kChanged ? inner_ : at("queued")).queued(id, walk);
  }
  Ids queued_among(Id id, IdList events) override { return at("queued_among", events).queued_among(id, events); }

  std::vector<Held> held(Id id, const Walk& walk) override { return at("held").held(id, walk); }
  std::vector<Held> held_by_time(Id id, Timestamp until, std::size_t limit) override {
    return at("held_by_time").held_by_time(id, until, limit);
  }
  std::vector<Held> held_of(Id id, Id aggregate, DeadHead dead, std::size_t limit) override {
    return at("held_of").held_of(id, aggregate, dead, limit);
  }
  Ids held_aggregates(Id id, IdList aggregates) override {
    return at("held_aggregates", aggregates).held_aggregates(id, aggregates);
  }
  void free_held(Id id, Timestamp now) override { at("free_held").free_held(id, now); }

  std::size_t restart_held(Id id, Timestamp ahead, Timestamp now) override {
    return at("restart_held").restart_held(id, ahead, now);
  }

  std::vector<HistoryPage> history_pages(Id id, IdList numbers) override {
    return at("history_pages").history_pages(id, numbers);
  }
  void put_history_pages(Id id, std::span<const HistoryPage> pages) override {
    at("put_history_pages").put_history_pages(id, pages);
  }

 private:
  ISubscriptionTables& at(const char* call) {
    seen_.reach(call);
    return inner_;
  }
  /// An empty list is not counted, because the SQL stores run no statement for it.
  ISubscriptionTables& at(const char* call, IdList ids) { return ids.empty() ? inner_ : at(call); }

  Observation& seen_;
};

class ObservedStore final : public ForwardingServices {
 public:
  ObservedStore(std::unique_ptr<IEventRepository> inner, Observation& seen)
      : ForwardingServices(std::move(inner)), seen_(seen) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override { return at("append").append(events); }
  ClaimResult claim(const ClaimRequest& request) override { return at("claim").claim(request); }
  std::vector<SettleStatus> settle(std::span<const Settlement> all) override { return at("settle").settle(all); }
  ExchangeResult exchange(std::span<const Settlement> all, const ClaimRequest& request) override {
    return at("exchange").exchange(all, request);
  }
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override {
    return at("extend").extend(tokens, lease);
  }
  std::vector<ExpiredLease> expired(std::size_t limit) override { return at("expired").expired(limit); }
  Timestamp now() override { return at("now").now(); }
  std::optional<Event> find(std::string_view number) override { return at("find").find(number); }
  std::optional<std::string> note(std::string_view name) override { return at("note").note(name); }
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override {
    return at("replace_note").replace_note(name, expected, value);
  }
  ISubscriptionTables* subscription_tables() override { return seen_.has_tables ? &tables_ : nullptr; }
  IWriteOnceTable* write_once_table() override {
    return seen_.has_tables ? inner_->services().write_once_table() : nullptr;
  }

 private:
  IEventRepository& at(const char* call) {
    seen_.reach(call);
    return *inner_;
  }

  Observation& seen_;
  ObservedTables tables_{*inner_->subscription_tables(), seen_};
};

}  // namespace waybill::test
