// The reference model of all stores: each method says what the port means, in the plainest way that is still fast.

#include "memory_repository.hpp"

#include <algorithm>
#include <functional>

#include "common/requests.hpp"
#include "core/internal/aggregate_order.hpp"
#include "core/internal/claim_selection.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/rule_values.hpp"
#include "core/internal/text.hpp"
#include "features/subscriptions/memory_subscriptions.hpp"
#include "memory_append.hpp"
#include "memory_counts.hpp"
#include "memory_database.hpp"
#include "memory_filter.hpp"
#include "memory_waits.hpp"
#include "memory_write_once.hpp"
#include "waybill/detail/byte_budget.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill {
namespace {

using in_memory::old_ids;

/// The condition variable can't add much more than this to its clock; the caller just looks again.
constexpr Duration kLongestWait = std::chrono::hours{24};

class MemoryRepository final : public IEventRepository, public detail::StoreServices {
 public:
  MemoryRepository(std::shared_ptr<MemoryDatabase> database, LogSink log)
      : StoreServices(static_cast<IEventRepository&>(*this)), db_(std::move(database)), log_(std::move(log)) {
    wrong_times_.learn(db_->latest_change());
  }

  std::vector<AppendResult> append(std::span<const NewEvent> events) override { return add(events, true); }
  std::vector<AppendResult> append_if_room(std::span<const NewEvent> events) override { return add(events, false); }
  ClaimResult claim(const ClaimRequest& request) override;
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override;
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override;
  std::vector<ExpiredLease> expired(std::size_t limit) override;
  Timestamp now() override { return db_->options.clock->now(); }
  [[nodiscard]] StoreTraits store_traits() const override {
    return {.limits = db_->options.limits, .is_in_memory = true};
  }
  bool wait_for_work(Duration timeout) override;
  void wake() noexcept override;

  std::optional<Event> find(std::string_view event_no) override;
  std::vector<Event> query(const EventFilter& filter, const Page& page) override;
  Stats stats(const StatsRequest& request) override;
  std::vector<DailyCount> daily_stats(const DailyStatsRequest& request) override;
  Backlog backlog() override;
  detail::CountsByChannel count_scheduled(const StatsRequest& request) override;
  std::vector<Event> sample_backlog(std::size_t limit) override;
  std::vector<Attempt> attempts(std::int64_t event_id) override;
  std::vector<AttemptOfEvent> recent_attempts(std::size_t limit) override;
  PublishedPage published(const PublishedRequest& request) override;
  std::vector<Finding> diagnose() override;
  std::size_t waits_ahead() override;
  std::optional<std::string> note(std::string_view name) override;
  void set_note(std::string_view name, std::string_view value) override;
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override;

  std::size_t change(const EventFilter& filter, const EventChange& change, std::size_t limit) override;
  std::size_t archive(Timestamp before, std::size_t limit) override;
  std::size_t remove(const PurgeRequest& request) override;
  std::size_t erase(IEventRepository& outer, std::span<const Event> events, Timestamp before) override;
  bool overwrite_deleted() override { return true; }
  std::size_t count_due(Removal removal, Timestamp before, std::size_t most) override;
  /// Retention is not judged, since the events end with the process anyway.
  std::size_t sample_overdue(Removal /*removal*/, Timestamp /*before*/, std::size_t /*rows*/) override { return 0; }
  bool has_undated() override { return !wrong_times_.ended_ranges(now()).empty(); }
  void read_counters(Stats& stats) override;
  void walk(const EventFilter& filter, const EventsVisitor& visit, bool and_deleted) override;
  std::optional<Timestamp> oldest_archived() override;
  detail::StoreServices& services() override { return *this; }
  RollupResult rollup(std::size_t limit) override;
  ISubscriptionTables* subscription_tables() override { return subscription_tables_.get(); }
  IWriteOnceTable* write_once_table() override { return write_once_table_.get(); }

 private:
  std::size_t purge_rows(const PurgeRequest& request);
  std::vector<AppendResult> add(std::span<const NewEvent> events, bool may_drop);
  bool settle_one(const Settlement& settlement, Timestamp now);
  void add_counters(Stats& stats) const;
  void write_note(std::string_view name, std::string_view value);
  void start_ages() { wrong_times_.start_ages(now(), std::bind_front(&MemoryDatabase::redate, db_.get())); }
  std::shared_ptr<MemoryDatabase> db_;
  LogSink log_;
  WrongTimesLog wrong_times_{*this};
  ClockWatch clock_watch_{db_->options.clock.get()};
  std::uint64_t seen_{0};  ///< the database's `changes` as of the last claim
  bool woken_{false};      ///< guarded by the database's mutex
  std::unique_ptr<IWriteOnceTable> write_once_table_{write_once_table_of(*db_, seen_, wrong_times_)};
  std::unique_ptr<ISubscriptionTables> subscription_tables_{subscription_tables_of(*db_, woken_)};
};

std::vector<AppendResult> MemoryRepository::add(std::span<const NewEvent> events, bool may_drop) {
  waybill::require_valid(events, db_->options.limits);
  std::unique_lock lock(db_->mutex);
  const Timestamp at = now();
  wrong_times_.learn(at);
  const std::uint64_t dropped_before = db_->dropped;
  std::vector<AppendResult> results = in_memory::append(*db_, events, at, may_drop);
  const backends::Drops drops{db_->dropped - dropped_before};
  lock.unlock();
  drops.report(log_);
  return results;
}

ClaimResult MemoryRepository::claim(const ClaimRequest& request) {
  require_sensible(request);
  const std::lock_guard lock(db_->mutex);
  const Timestamp at = now();
  MemoryTable& table = db_->table;
  const bool is_allowed = db_->allows(request);
  table.order_as_of(at);
  Selection selection(table, request, at);
  if (is_allowed) selection.take_all(claim_shares(request.limit, request.retry_percent, next_claim_turn()));

  ClaimResult result;
  result.events.reserve(selection.taken().size());
  for (const std::int64_t id : selection.taken())
    if (const Event* event = table.update(id, [&](Event& row) { return claim_event(row, request, at); }))
      result.events.push_back(*event);
  // Subscriptions search only the pending events for those that have fallen due.
  for (const Event& event : result.events)
    if (const std::optional<Timestamp> time = scheduled_time_of(event))
      db_->subscriptions.note_changed(event.id, *time);
  if (!result.events.empty()) db_->announce();
  if (!result.events.empty() && db_->position_time(at) != at)
    for (Event& event : result.events) table.set_claim_time(event.id, event.last_publish_time.emplace(db_->last_claim));
  seen_ = db_->changes;
  result.more = selection.full() || !is_allowed;
  if (!result.more) result.next_due = table.first_due_after(at);
  return result;
}

std::vector<SettleStatus> MemoryRepository::settle(std::span<const Settlement> settlements) {
  require_sensible(settlements);
  wrong_times_.note(now());
  const std::lock_guard lock(db_->mutex);
  const Timestamp at = now();
  std::vector<SettleStatus> statuses;
  for (const Settlement& settlement : settlements)
    statuses.push_back(settle_one(settlement, at) ? SettleStatus::applied : SettleStatus::fenced);
  if (std::count(statuses.begin(), statuses.end(), SettleStatus::applied) != 0) db_->announce();
  return statuses;
}

bool MemoryRepository::settle_one(const Settlement& settlement, Timestamp now) {
  const std::int64_t id = settlement.token.id;
  const Event* settled = db_->table.update(id, [&](Event& event) { return apply(event, settlement, now); });
  if (settled == nullptr) return false;
  if (settlement.command != Command::succeed && db_->replayed && settled->last_publish_time > now)
    db_->table.set_claim_time(id, now);
  if (is_failure(settlement.command)) {
    db_->attempts.emplace_back(
        id, Attempt{now, settlement.command, settlement.route, settlement.took, clip_reason(settlement.reason)});
    if (db_->attempts.size() > db_->options.attempts) db_->attempts.pop_front();
  }
  return true;
}

std::vector<Attempt> MemoryRepository::attempts(std::int64_t event_id) {
  const std::lock_guard lock(db_->mutex);
  std::vector<Attempt> found;
  for (const auto& [id, attempt] : db_->attempts)
    if (id == event_id) found.push_back(attempt);
  return found;
}

std::vector<AttemptOfEvent> MemoryRepository::recent_attempts(std::size_t limit) {
  const std::lock_guard lock(db_->mutex);
  std::vector<AttemptOfEvent> found;
  for (auto one = db_->attempts.rbegin(); one != db_->attempts.rend() && found.size() < limit; ++one)
    found.push_back({one->first, one->second});
  return found;
}

std::vector<SettleStatus> MemoryRepository::extend(std::span<const Token> tokens, Duration lease) {
  const std::lock_guard lock(db_->mutex);
  const Timestamp at = now();
  std::vector<SettleStatus> statuses;
  for (const Token& token : tokens) {
    const Event* held =
        db_->table.update(token.id, [&](Event& event) { return extend_lease(event, token, lease, at); });
    statuses.push_back(held != nullptr ? SettleStatus::applied : SettleStatus::fenced);
  }
  return statuses;
}

std::vector<ExpiredLease> MemoryRepository::expired(std::size_t limit) {
  MemoryWaits waits(*db_);
  return clock_watch_.expired(waits, limit);
}

std::size_t MemoryRepository::waits_ahead() {
  MemoryWaits waits(*db_);
  return ClockWatch::count_ahead(waits, db_->replayed && is_ahead(db_->last_claim, now()));
}

bool MemoryRepository::wait_for_work(Duration timeout) {
  std::unique_lock lock(db_->mutex);
  const bool look =
      db_->changed.wait_for(lock, std::min(timeout, kLongestWait), [this] { return woken_ || db_->changes != seen_; });
  woken_ = false;
  return look;
}

void MemoryRepository::wake() noexcept {
  const std::lock_guard lock(db_->mutex);
  woken_ = true;
  db_->changed.notify_all();
}

std::optional<Event> MemoryRepository::find(std::string_view event_no) {
  const std::lock_guard lock(db_->mutex);
  const Event* event = db_->find(event_no);
  if (event == nullptr) return std::nullopt;
  return *event;
}

std::vector<Event> MemoryRepository::query(const EventFilter& filter, const Page& page) {
  const std::lock_guard lock(db_->mutex);
  return in_memory::page_of(db_->table, filter, page, now());
}

Stats MemoryRepository::stats(const StatsRequest& request) {
  std::unique_lock lock(db_->mutex);
  Stats stats = in_memory::stats_of(db_->table, request, now());
  add_counters(stats);
  lock.unlock();
  return with_true_oldest(stats, request, *this);
}

void MemoryRepository::read_counters(Stats& stats) {
  const std::lock_guard lock(db_->mutex);
  add_counters(stats);
}

/// The caller holds the lock.
void MemoryRepository::add_counters(Stats& stats) const {
  stats.archived = db_->archive.ids().size();
  stats.purged = db_->purged;
  stats.dropped = db_->dropped;
  for (const auto& [pattern, events] : db_->dropped_by_class) stats.dropped_by_class.push_back({pattern, events});
  stats.last_drop = db_->last_drop;
}

void MemoryRepository::walk(const EventFilter& filter, const EventsVisitor& visit, bool and_deleted) {
  StoreServices::walk(filter, visit, and_deleted);
  const std::lock_guard lock(db_->mutex);
  for (const std::int64_t id : db_->archive.ids())
    if (Event event = db_->archive.at(id).event; matches(filter, event, now())) visit({&event, 1});
}

std::optional<Timestamp> MemoryRepository::oldest_archived() {
  const std::lock_guard lock(db_->mutex);
  const IdsByTime archived = in_memory::old_in_archive(*db_, {Timestamp::max()});
  return archived.empty() ? std::nullopt : std::optional((*archived.begin()).first);
}

std::vector<DailyCount> MemoryRepository::daily_stats(const DailyStatsRequest& request) {
  const std::lock_guard lock(db_->mutex);
  return db_->stats.ask(request);
}

Backlog MemoryRepository::backlog() {
  std::unique_lock lock(db_->mutex);
  const Backlog backlog = in_memory::backlog_of(db_->table);
  lock.unlock();
  return with_true_oldest(backlog, *this);
}

detail::CountsByChannel MemoryRepository::count_scheduled(const StatsRequest& request) {
  const Timestamp time = now();
  const std::lock_guard lock(db_->mutex);
  return in_memory::scheduled_of(db_->table, detail::filter_of(request), time);
}

std::vector<Event> MemoryRepository::sample_backlog(std::size_t limit) {
  const std::lock_guard lock(db_->mutex);
  return in_memory::sample_of(db_->table, limit);
}

PublishedPage MemoryRepository::published(const PublishedRequest& request) {
  require_sensible(request);
  const std::lock_guard lock(db_->mutex);
  db_->replayed = true;
  std::map<Position, const Event*> succeeded;
  PublishedPage page{.seen = request.after};
  for (const std::int64_t id : db_->table.ids()) {
    const Event& event = db_->table.at(id);
    const Position position = position_of(event);
    if (event.publish_status == Status::succeeded) succeeded.emplace(position, &event);
    if (event.publish_status == Status::in_progress && event.locked_by == request.owner)
      note_held(request, event.publish_channel, event.topic, position, page);
  }
  if (!succeeded.empty()) page.oldest = succeeded.begin()->first;
  ByteBudget budget(request.max_bytes);
  std::size_t looked = 0;
  for (auto next = succeeded.upper_bound(request.after); next != succeeded.end(); ++next, ++looked) {
    page.more = looked == request.limit || budget.spent();
    if (page.more) break;
    budget.take(*next->second);
    add_published(request, *next->second, page);
  }
  page.complete = db_->last_gone <= request.after;
  return page;
}

std::vector<Finding> MemoryRepository::diagnose() {
  const std::lock_guard lock(db_->mutex);
  return {{Finding::Level::ok, "store",
           "in memory: " + std::to_string(db_->table.ids().size()) + " events, " +
               std::to_string(db_->archive.ids().size()) + " archived; nothing outlives the process",
           ""}};
}

std::optional<std::string> MemoryRepository::note(std::string_view name) {
  const std::lock_guard lock(db_->mutex);
  const auto found = db_->notes.find(name);
  if (found == db_->notes.end()) return std::nullopt;
  return found->second;
}

/// The caller holds the lock.
void MemoryRepository::write_note(std::string_view name, std::string_view value) {
  db_->notes.insert_or_assign(std::string(name), std::string(value));
  if (name != notes::kRules) return;
  const StoreRules rules = StoreRules::from_note(value);
  const MemoryOptions& own = db_->options;
  const std::string most = rules.resolve("max_events", own.max_events == 0 ? "" : std::to_string(own.max_events), {});
  db_->max_events = detail::parse_number<std::size_t>(most).value_or(0);
  db_->drops_oldest = rules.resolve("on_full", own.drop_oldest ? "drop_oldest" : "", {}) == "drop_oldest";
  db_->table.set_drop_order(detail::parse_drop_order(rules.value("drop_order")));
}

void MemoryRepository::set_note(std::string_view name, std::string_view value) {
  const std::lock_guard lock(db_->mutex);
  write_note(name, value);
}

bool MemoryRepository::replace_note(std::string_view name, std::string_view expected, std::string_view value) {
  const std::lock_guard lock(db_->mutex);
  const auto found = db_->notes.find(name);
  if (found == db_->notes.end() ? !expected.empty() : found->second != expected) return false;
  write_note(name, value);
  return true;
}

std::size_t MemoryRepository::change(const EventFilter& filter, const EventChange& change, std::size_t limit) {
  const bool is_requeue = change.kind == EventChange::Kind::requeue;
  if (change.kind == EventChange::Kind::cancel) wrong_times_.note(now());
  const std::optional<EventFilter> allowed = backends::narrowed(filter, statuses_before(change.kind));
  if (!allowed) return 0;
  const std::lock_guard lock(db_->mutex);
  const Timestamp at = now();
  std::size_t count = 0;
  for (const std::int64_t id : in_memory::ids_to_change(db_->table, *allowed, limit, at)) {
    if (db_->table.update(id, [&](Event& event) { return apply(event, change, at); }) == nullptr) continue;
    if (!is_requeue) db_->subscriptions.note_changed(id);
    ++count;
  }
  if (count > 0) db_->announce();
  return count;
}

std::size_t MemoryRepository::count_due(Removal removal, Timestamp before, std::size_t most) {
  start_ages();
  const std::lock_guard lock(db_->mutex);
  const std::size_t archived = removal == Removal::purge ? in_memory::old_in_archive(*db_, {before}).size() : 0;
  return std::min(most, archived + old_ids(*db_, {before, most}).size());
}

std::size_t MemoryRepository::archive(Timestamp before, std::size_t limit) {
  start_ages();
  const std::lock_guard lock(db_->mutex);
  const auto ids = old_ids(*db_, {before, limit});
  for (const std::int64_t id : ids) {
    Event& event = db_->archive.insert(id, db_->table.take(id)).event;
    event.archived = true;
    db_->note_gone(event);
  }
  return ids.size();
}

/// The caller holds the mutex.
std::size_t MemoryRepository::purge_rows(const PurgeRequest& request) {
  // Archived ones first, and of those the ones that rest longest.
  const IdsByTime archived = in_memory::old_in_archive(*db_, request);
  std::size_t count = 0;
  for (auto next = archived.begin(); next != archived.end() && count < request.limit; ++next, ++count) {
    const std::unique_ptr<MemoryTable::Row> row = db_->archive.take((*next).second);
    db_->stats.add_purged(row->event);
    db_->by_number.erase(row->event.event_no);
  }
  for (const std::int64_t id : old_ids(*db_, {request.before, request.limit - count, request.ids})) {
    db_->purge_row(id);
    ++count;
  }
  db_->purged += count;
  return count;
}

std::size_t MemoryRepository::remove(const PurgeRequest& request) {
  const Timestamp before = request.before;
  start_ages();
  std::unique_lock lock(db_->mutex);
  const std::size_t count = purge_rows(request);
  if (count == request.limit) return count;
  std::erase_if(db_->attempts, [&](const auto& attempt) { return attempt.second.time < before; });
  lock.unlock();
  Subscriptions(*this).forget_history(before);
  return count;
}

std::size_t MemoryRepository::erase(IEventRepository& /*outer*/, std::span<const Event> events, Timestamp before) {
  std::vector<std::int64_t> ids;
  for (const Event& event : events) ids.insert(std::ranges::upper_bound(ids, event.id), event.id);
  const std::lock_guard lock(db_->mutex);
  std::erase_if(db_->attempts, [&](const auto& attempt) { return std::ranges::binary_search(ids, attempt.first); });
  return purge_rows({before, ids.size(), ids});
}

RollupResult MemoryRepository::rollup(std::size_t limit) {
  if (limit == 0) return {};
  const std::lock_guard lock(db_->mutex);
  return db_->stats.rollup(db_->by_number, limit);
}

}  // namespace

std::shared_ptr<MemoryDatabase> make_memory_database(MemoryOptions options) {
  return std::make_shared<MemoryDatabase>(std::move(options));
}

std::unique_ptr<IEventRepository> make_memory_repository(std::shared_ptr<MemoryDatabase> database) {
  return in_memory::connect(std::move(database), {});
}

std::unique_ptr<IEventRepository> in_memory::connect(std::shared_ptr<MemoryDatabase> database, LogSink log) {
  return std::make_unique<MemoryRepository>(std::move(database), std::move(log));
}

std::unique_ptr<IEventRepository> make_memory_repository(MemoryOptions options) {
  return make_memory_repository(make_memory_database(std::move(options)));
}

}  // namespace waybill
