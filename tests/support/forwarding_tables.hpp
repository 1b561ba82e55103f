#pragma once

#include "waybill/subscription_tables.hpp"

namespace waybill::test {

/// Hands every call on, as ForwardingRepository does. It is the base of those that count or disturb a few.
class ForwardingTables : public ISubscriptionTables {
 public:
  explicit ForwardingTables(ISubscriptionTables& inner) : inner_(inner) {}

  void read(const Task& task) override { inner_.read(task); }
  void write(const Task& task) override { inner_.write(task); }
  void wait(Duration timeout) override { inner_.wait(timeout); }
  void create() override { inner_.create(); }
  bool discover(bool waits) override { return inner_.discover(waits); }
  std::optional<std::int64_t> commits() override { return inner_.commits(); }
  std::string head() override { return inner_.head(); }
  void set_head(const std::string& head) override { inner_.set_head(head); }
  std::optional<Timestamp> now() override { return inner_.now(); }

  std::vector<Event> events(const EventFilter& filter, const Page& page) override {
    return inner_.events(filter, page);
  }
  Ids event_ids(const Walk& walk) override { return inner_.event_ids(walk); }
  Ids unmarked(Id first, Id last, std::size_t limit) override { return inner_.unmarked(first, last, limit); }
  Ids try_lock_events(IdList events) override { return inner_.try_lock_events(events); }
  bool is_before(Id a, Id b) override { return inner_.is_before(a, b); }
  bool has_fixed_create_time() override { return inner_.has_fixed_create_time(); }
  std::vector<Timed> timed_after(const PendingPlace& place, std::size_t limit) override {
    return inner_.timed_after(place, limit);
  }
  Ids unoffered(std::optional<PendingPlace>& place, std::size_t limit) override {
    return inner_.unoffered(place, limit);
  }
  Ids unoffered_before(std::span<const Event* const> events, std::size_t limit) override {
    return inner_.unoffered_before(events, limit);
  }

  std::vector<Row> rows() override { return inner_.rows(); }
  Id insert(const Row& row) override { return inner_.insert(row); }
  void define(Id id, const std::string& definition) override { inner_.define(id, definition); }
  std::optional<std::string> state(Id id) override { return inner_.state(id); }
  void set_state(Id id, const std::string& state, bool catching_up) override {
    inner_.set_state(id, state, catching_up);
  }
  void erase(Id id) override { inner_.erase(id); }
  std::vector<std::pair<Id, Timestamp>> next_times() override { return inner_.next_times(); }
  Counts count(Id id) override { return inner_.count(id); }

  std::vector<Mark> marks(IdList events) override { return inner_.marks(events); }
  Ids marked(const Walk& walk) override { return inner_.marked(walk); }
  void put_marks(std::span<const Mark> marks) override { inner_.put_marks(marks); }
  void erase_marks(IdList events) override { inner_.erase_marks(events); }

  std::vector<Queued> queued(Id id, const Walk& walk) override { return inner_.queued(id, walk); }
  Ids queued_among(Id id, IdList events) override { return inner_.queued_among(id, events); }
  Ids queued_before(Id id, Timestamp time, std::size_t limit) override { return inner_.queued_before(id, time, limit); }
  void enqueue(Id id, IdList events, Timestamp now) override { inner_.enqueue(id, events, now); }
  void dequeue(Id id, IdList events) override { inner_.dequeue(id, events); }

  std::vector<Held> held(Id id, const Walk& walk) override { return inner_.held(id, walk); }
  std::vector<Held> held_among(Id id, IdList events) override { return inner_.held_among(id, events); }
  std::vector<Held> held_before(Id id, Timestamp time, std::size_t limit) override {
    return inner_.held_before(id, time, limit);
  }
  std::vector<Held> held_by_time(Id id, Timestamp until, std::size_t limit) override {
    return inner_.held_by_time(id, until, limit);
  }
  std::vector<Held> held_of(Id id, Id aggregate, DeadHead dead, std::size_t limit) override {
    return inner_.held_of(id, aggregate, dead, limit);
  }
  Ids held_aggregates(Id id, IdList aggregates) override { return inner_.held_aggregates(id, aggregates); }
  void put_held(Id id, std::span<const Held> rows) override { inner_.put_held(id, rows); }
  void erase_held(Id id, IdList events) override { inner_.erase_held(id, events); }
  void free_held(Id id, Timestamp now) override { inner_.free_held(id, now); }
  std::size_t restart_held(Id id, Timestamp ahead, Timestamp now) override {
    return inner_.restart_held(id, ahead, now);
  }

  bool keeps_history() override { return inner_.keeps_history(); }
  std::vector<HistoryPage> history_pages(Id id, IdList numbers) override { return inner_.history_pages(id, numbers); }
  void put_history_pages(Id id, std::span<const HistoryPage> pages) override { inner_.put_history_pages(id, pages); }
  void erase_history_pages(Id id, IdList numbers) override { inner_.erase_history_pages(id, numbers); }

  BySubscription<std::string> states(IdList ids) override { return inner_.states(ids); }
  void set_states(const BySubscription<std::string>& states) override { inner_.set_states(states); }
  std::vector<Front> fronts(const BySubscription<std::size_t>& limits) override { return inner_.fronts(limits); }
  void enqueue_all(const BySubscription<Queued>& deliveries) override { inner_.enqueue_all(deliveries); }
  void dequeue_all(const BySubscription<Id>& deliveries) override { inner_.dequeue_all(deliveries); }
  BySubscription<Counts> counts() override { return inner_.counts(); }
  BySubscription<std::uint64_t> count_scheduled(Timestamp now) override { return inner_.count_scheduled(now); }
  BySubscription<Timestamp> oldest_times() override { return inner_.oldest_times(); }
  BySubscription<HistoryPage> history_pages_between(IdList ids, Id first, Id last) override {
    return inner_.history_pages_between(ids, first, last);
  }

 protected:
  ISubscriptionTables& inner_;
};

}  // namespace waybill::test
