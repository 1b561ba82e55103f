// Implements ISubscriptionTables, which documents the methods, on the maps of MemorySubscriptionRows. A transaction
// simply holds the database's mutex.
//
// Each new event is checked against the subscriptions' filters once. Its "mark" records that, and `takers` encodes
// which subscriptions got it. Each of those gets an entry in its queue. A delivery that fails or has to wait moves from
// there to the subscription's "held" deliveries. A held one is due at Held::kNever if it is dead, or waits for an
// earlier one of its aggregate. The "head" is a header record for all subscriptions, and is empty if there are none.

#include "memory_subscriptions.hpp"

#include <limits>

#include "memory/memory_filter.hpp"

namespace waybill {
namespace {

class MemorySubscriptionTables final : public ISubscriptionTables {
 public:
  MemorySubscriptionTables(MemoryDatabase& database, bool& woken)
      : db_(database), rows_(database.subscriptions), woken_(woken) {}

  void create() override {}
  void read(const Task& task) override {
    const std::lock_guard lock(db_.mutex);
    task();
  }
  void write(const Task& task) override { read(task); }
  void wait(Duration timeout) override {
    std::unique_lock lock(db_.mutex);
    db_.changed.wait_for(lock, std::min<Duration>(timeout, std::chrono::hours{24}),
                         [&] { return woken_ || db_.changes != seen_change_count_; });
    woken_ = false;
    seen_change_count_ = db_.changes;
  }

  std::optional<std::int64_t> commits() override {
    const std::lock_guard lock(db_.mutex);
    return static_cast<std::int64_t>(db_.changes);
  }

  std::string head() override {
    const auto found = db_.notes.find(kSubscriptionsNote);
    return found == db_.notes.end() ? std::string{} : found->second;
  }
  void set_head(const std::string& head) override {
    db_.notes.insert_or_assign(std::string(kSubscriptionsNote), head);
    db_.announce();
  }
  std::optional<Timestamp> now() override { return db_.options.clock->now(); }

  std::vector<Event> events(const EventFilter& filter, const Page& page) override {
    return in_memory::page_of(db_.table, filter, page, db_.options.clock->now());
  }
  Ids event_ids(const Walk& walk) override {
    return walk_map<Id>(db_.table.ids(), walk, [](Id id) { return id; });
  }
  Ids unmarked(Id first, Id last, std::size_t limit) override {
    Ids ids;
    const auto& events = db_.table.ids();
    for (auto one = events.lower_bound(first); one != events.end() && *one <= last && ids.size() < limit; ++one)
      if (!rows_.fan_out_records.contains(*one)) ids.push_back(*one);
    return ids;
  }
  std::vector<Timed> timed_after(const PendingPlace& place, std::size_t limit) override {
    std::vector<Timed> found;
    const auto& timed = db_.table.scheduled();
    const std::pair from{place.due.value_or(Timestamp::min()), place.after.value_or(std::numeric_limits<Id>::max())};
    for (auto one = timed.upper_bound(from); one != timed.end() && found.size() < limit; ++one) {
      const Event& event = db_.table.at((*one).second);
      const auto mark = rows_.fan_out_records.find(event.id);
      found.push_back({event.id, (*one).first,
                       mark != rows_.fan_out_records.end() && is_offered(mark->second, event, false),
                       is_scheduled(event)});
    }
    return found;
  }

  std::vector<Row> rows() override {
    return walk_map<Row>(rows_.subscriptions_by_id, {kNoLimit}, [](const auto& one) { return one.second.row; });
  }
  Id insert(const Row& row) override {
    const Id id = ++rows_.last_id;
    rows_.subscriptions_by_id[id].row = {id, row.name, row.definition};
    return id;
  }
  void define(Id subscription, const std::string& definition) override {
    rows_.subscriptions_by_id.at(subscription).row.definition = definition;
  }
  std::optional<std::string> state(Id subscription) override {
    const auto found = rows_.subscriptions_by_id.find(subscription);
    return found == rows_.subscriptions_by_id.end() ? std::nullopt : std::optional(found->second.state);
  }
  void set_state(Id subscription, const std::string& state, bool catching_up) override {
    const auto found = rows_.subscriptions_by_id.find(subscription);
    if (found == rows_.subscriptions_by_id.end()) return;
    found->second.state = state;
    found->second.catching_up = catching_up;
  }
  void erase(Id subscription) override { rows_.subscriptions_by_id.erase(subscription); }
  std::vector<std::pair<Id, Timestamp>> next_times() override {
    std::vector<std::pair<Id, Timestamp>> times;
    for (const auto& [id, own] : rows_.deliveries) {
      if (!own.queued.empty()) times.emplace_back(id, Timestamp{});
      if (!own.held_by_due_time.empty()) times.emplace_back(id, own.held_by_due_time.begin()->first);
    }
    return times;
  }
  BySubscription<Timestamp> oldest_times() override {
    BySubscription<Timestamp> times;
    for (const auto& [id, own] : rows_.deliveries) {
      Timestamp oldest = Timestamp::max();
      for (const auto& [event, since] : own.queued) oldest = std::min(oldest, since);
      for (const auto& [event, row] : own.held) oldest = std::min(oldest, row.queued);
      if (!own.queued.empty() || !own.held.empty()) times.emplace_back(id, oldest);
    }
    return times;
  }
  Counts count(Id subscription) override {
    Counts counts;
    const auto add = [&](std::uint64_t& count, Timestamp since) {
      ++count;
      counts.oldest = std::min(since, counts.oldest.value_or(since));
    };
    for (const auto& [event, since] : deliveries_of(subscription).queued) add(counts.waiting, since);
    for (const auto& [event, row] : deliveries_of(subscription).held)
      if (row.dead)
        ++counts.dead;
      else
        add(row.attempts > 0 ? counts.retrying : counts.waiting, row.queued);
    return counts;
  }

  std::vector<Mark> marks(IdList events) override {
    return find_keys<Mark>(rows_.fan_out_records, events, [](const auto& one) { return Mark{one.first, one.second}; });
  }
  Ids marked(const Walk& walk) override {
    return walk_map<Id>(rows_.fan_out_records, walk, [](const auto& one) { return one.first; });
  }
  void put_marks(std::span<const Mark> marks) override {
    for (const Mark& mark : marks) rows_.fan_out_records[mark.event] = mark.takers;
  }
  void erase_marks(IdList events) override {
    for (const Id event : events) rows_.fan_out_records.erase(event);
  }

  bool keeps_history() override { return db_.options.attempts != 0; }
  std::vector<HistoryPage> history_pages(Id subscription, IdList numbers) override {
    const auto pages = rows_.history_pages.find(subscription);
    if (pages == rows_.history_pages.end()) return {};
    return find_keys<HistoryPage>(pages->second, numbers, [](const auto& one) {
      return HistoryPage{one.first, one.second};
    });
  }
  void put_history_pages(Id subscription, std::span<const HistoryPage> pages) override {
    for (const HistoryPage& page : pages) rows_.history_pages[subscription][page.number] = page.text;
  }
  void erase_history_pages(Id subscription, IdList numbers) override {
    std::map<Id, std::string>& pages = rows_.history_pages[subscription];
    for (const Id number : numbers) pages.erase(number);
    if (pages.empty()) rows_.history_pages.erase(subscription);
  }

  std::vector<Queued> queued(Id subscription, const Walk& walk) override {
    return walk_map<Queued>(deliveries_of(subscription).queued, walk, [](const auto& one) {
      return Queued{one.first, one.second};
    });
  }
  Ids queued_among(Id subscription, IdList events) override {
    return find_keys<Id>(deliveries_of(subscription).queued, events, [](const auto& one) { return one.first; });
  }
  Ids queued_before(Id subscription, Timestamp time, std::size_t limit) override {
    Ids ids;
    for (const auto& [event, since] : deliveries_of(subscription).queued)
      if (since < time && ids.size() < limit) ids.push_back(event);
    return ids;
  }
  void enqueue(Id subscription, IdList events, Timestamp now) override {
    for (const Id event : events) deliveries_of(subscription).queued.emplace(event, now);
  }
  void dequeue(Id subscription, IdList events) override {
    for (const Id event : events) deliveries_of(subscription).queued.erase(event);
  }

  std::vector<Held> held(Id subscription, const Walk& walk) override {
    return walk_map<Held>(deliveries_of(subscription).held, walk, [](const auto& one) { return one.second; });
  }
  std::vector<Held> held_among(Id subscription, IdList events) override {
    return find_keys<Held>(deliveries_of(subscription).held, events, [](const auto& one) { return one.second; });
  }
  std::vector<Held> held_before(Id subscription, Timestamp time, std::size_t limit) override {
    std::vector<Held> found;
    for (const auto& [event, row] : deliveries_of(subscription).held)
      if (row.queued < time && found.size() < limit) found.push_back(row);
    return found;
  }
  std::vector<Held> held_by_time(Id subscription, Timestamp until, std::size_t limit) override {
    std::vector<Held> found;
    const auto& own = deliveries_of(subscription);
    for (auto one = own.held_by_due_time.begin();
         one != own.held_by_due_time.end() && one->first <= until && found.size() < limit; ++one)
      found.push_back(own.held.at(one->second));
    return found;
  }
  std::vector<Held> held_of(Id subscription, Id aggregate, DeadHead dead, std::size_t limit) override {
    std::vector<Held> found;
    const auto& own = deliveries_of(subscription);
    for (auto one = own.held_by_aggregate.lower_bound({aggregate, std::numeric_limits<Id>::min()});
         one != own.held_by_aggregate.end() && one->first == aggregate && found.size() < limit; ++one)
      if (const Held& row = own.held.at(one->second); !row.dead || dead == DeadHead::block) found.push_back(row);
    return found;
  }
  Ids held_aggregates(Id subscription, IdList aggregates) override {
    Ids found;
    for (const Id aggregate : aggregates)
      if (!held_of(subscription, aggregate, DeadHead::block, 1).empty()) found.push_back(aggregate);
    return found;
  }
  void put_held(Id subscription, std::span<const Held> rows) override {
    auto& own = deliveries_of(subscription);
    for (const Held& row : rows) {
      erase_held(subscription, std::span(&row.event, 1));
      own.held.emplace(row.event, row);
      own.held_by_aggregate.emplace(row.aggregate, row.event);
      if (row.due != Held::kNever) own.held_by_due_time.emplace(row.due, row.event);
    }
  }
  void erase_held(Id subscription, IdList events) override {
    auto& own = deliveries_of(subscription);
    for (const Id event : events) {
      const auto found = own.held.find(event);
      if (found == own.held.end()) continue;
      own.held_by_aggregate.erase({found->second.aggregate, event});
      own.held_by_due_time.erase({found->second.due, event});
      own.held.erase(found);
    }
  }
  void free_held(Id subscription, Timestamp now) override {
    std::vector<Held> rows = held(subscription, {kNoLimit});
    std::erase_if(rows, [&](const Held& row) {
      return row.dead || (row.due != Held::kNever && (row.due != row.queued || row.due <= now || row.aggregate < 0));
    });
    for (Held& row : rows) row.due = now;
    put_held(subscription, rows);
  }
  // A wait that began after `ahead` shows that the clock was set back. It begins again now, and keeps its length.
  std::size_t restart_held(Id subscription, Timestamp ahead, Timestamp now) override {
    std::vector<Held> rows = held_by_time(subscription, Held::kNever, kNoLimit);
    std::erase_if(rows, [&](const Held& row) { return row.changed <= ahead; });
    for (Held& row : rows) row.due -= std::exchange(row.changed, now) - now;
    put_held(subscription, rows);
    return rows.size();
  }

 private:
  static constexpr std::size_t kNoLimit = std::numeric_limits<std::size_t>::max();

  [[nodiscard]] MemorySubscriptionRows::Deliveries& deliveries_of(Id subscription) {
    return rows_.deliveries[subscription];
  }

  /// Returns `get` of the entries that `walk` selects: up to its limit, after its key, in its direction.
  template <class Value, class Map, class Get>
  static std::vector<Value> walk_map(const Map& map, const Walk& walk, Get get) {
    std::vector<Value> found;
    const auto collect = [&](auto one, auto end) {
      for (; one != end && found.size() < walk.limit; ++one) found.push_back(get(*one));
    };
    if (walk.backwards)
      collect(std::make_reverse_iterator(walk.after ? map.lower_bound(*walk.after) : map.end()), map.rend());
    else
      collect(walk.after ? map.upper_bound(*walk.after) : map.begin(), map.end());
    return found;
  }

  template <class Value, class Map, class Get>
  static std::vector<Value> find_keys(const Map& map, IdList keys, Get get) {
    std::vector<Value> found;
    for (const Id key : keys)
      if (const auto one = map.find(key); one != map.end()) found.push_back(get(*one));
    return found;
  }

  MemoryDatabase& db_;
  MemorySubscriptionRows& rows_;
  bool& woken_;
  std::uint64_t seen_change_count_{0};
};

}  // namespace

std::unique_ptr<ISubscriptionTables> subscription_tables_of(MemoryDatabase& database, bool& woken) {
  return std::make_unique<MemorySubscriptionTables>(database, woken);
}

}  // namespace waybill
