// The reference model of all stores: each method says what the port means, in the plainest way that is still fast.

#include "memory_repository.hpp"

#include <algorithm>
#include <functional>

#include "common/requests.hpp"
#include "memory_append.hpp"
#include "memory_counts.hpp"
#include "memory_database.hpp"
#include "memory_filter.hpp"
#include "memory_selection.hpp"
#include "memory_subscriptions.hpp"
#include "memory_waits.hpp"
#include "memory_write_once.hpp"
#include "waybill/byte_budget.hpp"
#include "waybill/detail/notes.hpp"
#include "waybill/detail/rule_values.hpp"
#include "waybill/detail/text.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/write_once.hpp"

namespace waybill {
namespace {

using in_memory::is_old;
using in_memory::matches;
using in_memory::old_ids;

/// The condition variable can't add much more than this to its clock; the caller just looks again.
constexpr Duration kLongestWait = std::chrono::hours{24};

class MemoryRepository final : public IEventRepository {
 public:
  MemoryRepository(std::shared_ptr<MemoryDatabase> database, LogSink log)
      : db_(std::move(database)), log_(std::move(log)) {
    wrong_times_.learn(db_->latest_change());
  }

  std::vector<AppendResult> append(std::span<const NewEvent> events) override { return add(events, true); }
  std::vector<AppendResult> append_if_room(std::span<const NewEvent> events) override { return add(events, false); }
  ClaimResult claim(const ClaimRequest& request) override;
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override;
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override;
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override;
  std::vector<ExpiredLease> expired(std::size_t limit) override;
  Timestamp now() override { return db_->options.clock->now(); }
  [[nodiscard]] StoreTraits store_traits() const override {
    return {.limits = db_->options.limits,
            .is_in_memory = true,
            .holds_retries = true,
            .default_attempts = {NewEvent{}.max_retry_count}};
  }
  bool wait_for_work(Duration timeout) override;
  void wake() noexcept override;

  std::optional<Event> find(std::string_view event_no) override;
  std::vector<Event> query(const EventFilter& filter, const Page& page) override;
  Stats stats(const StatsRequest& request) override;
  std::vector<DailyCount> daily_stats(const DailyStatsRequest& request) override;
  Backlog backlog() override;
  std::vector<ChannelBacklog> backlog_by_channel() override;
  std::vector<Event> sample_backlog(std::size_t limit) override;
  std::vector<Attempt> attempts(std::int64_t event_id) override;
  std::vector<AttemptOfEvent> recent_attempts(std::size_t limit) override;
  PublishedPage published(const PublishedRequest& request) override;
  std::vector<Finding> diagnose() override;
  std::size_t waits_ahead() override;
  std::optional<std::string> note(std::string_view name) override;
  void set_note(std::string_view name, std::string_view value) override;
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override;

  std::size_t requeue(const EventFilter& filter, std::size_t limit) override;
  std::size_t cancel(const EventFilter& filter, std::string_view reason, std::size_t limit) override;
  std::size_t make_due(const EventFilter& filter, std::size_t limit) override {
    return make_pending(backends::narrowed(filter, backends::kReschedulable), std::nullopt, limit);
  }
  std::size_t set_due_time(const EventFilter& filter, Timestamp due, std::size_t limit) override {
    return make_pending(backends::narrowed(filter, {Status::pending}), due, limit);
  }
  std::size_t archive(Timestamp before, std::size_t limit) override;
  std::size_t purge(Timestamp before, std::size_t limit) override;
  RollupResult rollup(std::size_t limit) override;
#ifndef WAYBILL_WITHOUT_SUBSCRIPTIONS
  ISubscriptionTables* subscription_tables() override { return subscription_tables_.get(); }
#endif
  IWriteOnceTable* write_once_table() override { return write_once_table_.get(); }

 private:
  std::vector<AppendResult> add(std::span<const NewEvent> events, bool may_drop);
  bool settle_one(const Settlement& settlement, CommandInput& input);
  std::size_t make_pending(const std::optional<EventFilter>& allowed, std::optional<Timestamp> due, std::size_t limit);
  std::size_t run_on(const EventFilter& filter, CommandInput command, std::size_t limit);
  void write_note(std::string_view name, std::string_view value);
  void start_ages() { wrong_times_.start_ages(now(), std::bind_front(&MemoryDatabase::redate, db_.get())); }
  std::shared_ptr<MemoryDatabase> db_;
  LogSink log_;
  backends::WrongTimesLog wrong_times_{*this};
  backends::ClockWatch clock_watch_{db_->options.clock.get()};
  std::uint64_t turn_{0};  ///< claims made
  std::uint64_t seen_{0};  ///< the database's `changes` as of the last claim
  bool woken_{false};      ///< guarded by the database's mutex
  std::unique_ptr<IWriteOnceTable> write_once_table_{write_once_table_of(*db_, seen_, wrong_times_)};
#ifndef WAYBILL_WITHOUT_SUBSCRIPTIONS
  std::unique_ptr<ISubscriptionTables> subscription_tables_{subscription_tables_of(*db_, woken_)};
#endif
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
  backends::require_sensible(request);
  const std::lock_guard lock(db_->mutex);
  const Timestamp at = now();
  MemoryTable& table = db_->table;
  const bool is_allowed = db_->allows(request);
  Selection selection(table, request, at);
  if (is_allowed) selection.take_all(claim_shares(request.limit, request.retry_percent, turn_++));

  ClaimResult result;
  CommandInput input;
  input.command = Command::claim;
  input.now = at;
  input.owner = request.owner;
  input.lease = request.lease;
  result.events.reserve(selection.taken().size());
  for (const std::int64_t id : selection.taken())
    if (const Event* event = table.run(id, input)) result.events.push_back(*event);
  if (!result.events.empty()) db_->announce();
  if (!result.events.empty() && db_->position_time(at) != at)
    for (Event& event : result.events) table.set_claim_time(event.id, event.last_publish_time.emplace(db_->last_claim));
  seen_ = db_->changes;
  result.more = selection.full() || !is_allowed;
  if (!result.more) result.next_due = table.first_due_after(at);
  return result;
}

std::vector<SettleStatus> MemoryRepository::settle(std::span<const Settlement> settlements) {
  backends::require_sensible(settlements);
  wrong_times_.note(now());
  const std::lock_guard lock(db_->mutex);
  CommandInput input;  // One serves all, so that its texts keep their memory.
  input.now = now();
  std::vector<SettleStatus> statuses;
  for (const Settlement& settlement : settlements)
    statuses.push_back(settle_one(settlement, input) ? SettleStatus::applied : SettleStatus::fenced);
  if (std::count(statuses.begin(), statuses.end(), SettleStatus::applied) != 0) db_->announce();
  return statuses;
}

bool MemoryRepository::settle_one(const Settlement& settlement, CommandInput& input) {
  const Timestamp now = input.now;
  input.command = settlement.command;
  input.owner = settlement.token.owner;
  input.version = settlement.token.version;
  input.next_retry_time = settlement.next_retry_time;
  input.reason = settlement.reason;
  input.charge = settlement.charge;
  const std::int64_t id = settlement.token.id;
  const Event* settled = db_->table.run(id, input);
  if (settled == nullptr) return false;
  const Event& event = *settled;
  if (settlement.command != Command::succeed && db_->replayed && event.last_publish_time > now)
    db_->table.set_claim_time(id, now);
  if (is_failure(settlement.command)) {
    db_->attempts.emplace_back(
        id, Attempt{now, settlement.command, settlement.route, settlement.took, clip_reason(settlement.reason)});
    if (db_->attempts.size() > db_->options.attempts) db_->attempts.pop_front();
  }
  if (settlement.cancel_if_dead && is_dead(event)) {
    CommandInput cancel;
    cancel.command = Command::cancel;
    cancel.now = now;
    cancel.reason = event.fail_reason.value_or("");
    return db_->table.run(id, cancel) != nullptr;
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

/// The request is looked at first: a wrong one settles nothing.
ExchangeResult MemoryRepository::exchange(std::span<const Settlement> settlements, const ClaimRequest& request) {
  backends::require_sensible(request);
  return IEventRepository::exchange(settlements, request);
}

std::vector<SettleStatus> MemoryRepository::extend(std::span<const Token> tokens, Duration lease) {
  const std::lock_guard lock(db_->mutex);
  const Timestamp at = now();
  std::vector<SettleStatus> statuses;
  for (const Token& token : tokens)
    statuses.push_back(db_->table.extend(token, at, lease) ? SettleStatus::applied : SettleStatus::fenced);
  return statuses;
}

std::vector<ExpiredLease> MemoryRepository::expired(std::size_t limit) {
  MemoryWaits waits(*db_);
  return clock_watch_.expired(waits, limit);
}

std::size_t MemoryRepository::waits_ahead() {
  MemoryWaits waits(*db_);
  return backends::ClockWatch::count_ahead(waits, db_->replayed && is_ahead(db_->last_claim, now()));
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
  stats.archived = db_->archive.ids().size();
  stats.purged = db_->purged;
  stats.dropped = db_->dropped;
  for (const auto& [pattern, events] : db_->dropped_by_class) stats.dropped_by_class.push_back({pattern, events});
  stats.last_drop = db_->last_drop;
  lock.unlock();
  return backends::with_true_oldest(stats, request, *this);
}

std::vector<DailyCount> MemoryRepository::daily_stats(const DailyStatsRequest& request) {
  const std::lock_guard lock(db_->mutex);
  return db_->stats.ask(request);
}

Backlog MemoryRepository::backlog() {
  std::unique_lock lock(db_->mutex);
  const Backlog backlog = in_memory::backlog_of(db_->table);
  lock.unlock();
  return backends::with_true_oldest(backlog, *this);
}

std::vector<ChannelBacklog> MemoryRepository::backlog_by_channel() {
  const std::lock_guard lock(db_->mutex);
  return in_memory::backlog_by_channel(db_->table);
}

std::vector<Event> MemoryRepository::sample_backlog(std::size_t limit) {
  const std::lock_guard lock(db_->mutex);
  return in_memory::sample_of(db_->table, limit);
}

PublishedPage MemoryRepository::published(const PublishedRequest& request) {
  backends::require_sensible(request);
  const std::lock_guard lock(db_->mutex);
  db_->replayed = true;
  std::map<Position, const Event*> succeeded;
  PublishedPage page{.seen = request.after};
  for (const std::int64_t id : db_->table.ids()) {
    const Event& event = db_->table.at(id);
    const Position position = position_of(event);
    if (event.publish_status == Status::succeeded) succeeded.emplace(position, &event);
    if (event.publish_status == Status::in_progress && event.locked_by == request.owner)
      backends::note_held(request, event.publish_channel, event.topic, position, page);
  }
  if (!succeeded.empty()) page.oldest = succeeded.begin()->first;
  ByteBudget budget(request.max_bytes);
  std::size_t looked = 0;
  for (auto next = succeeded.upper_bound(request.after); next != succeeded.end(); ++next, ++looked) {
    page.more = looked == request.limit || budget.spent();
    if (page.more) break;
    budget.take(*next->second);
    backends::add_published(request, *next->second, page);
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

std::size_t MemoryRepository::requeue(const EventFilter& filter, std::size_t limit) {
  CommandInput input;
  input.command = Command::requeue;
  return run_on(filter, input, limit);
}

std::size_t MemoryRepository::cancel(const EventFilter& filter, std::string_view reason, std::size_t limit) {
  CommandInput input;
  input.command = Command::cancel;
  input.reason = std::string(reason);
  write_recorded(*this);  // An event that is delivered must not be cancelled.
  wrong_times_.note(now());
  return run_on(filter, input, limit);
}

std::size_t MemoryRepository::make_pending(const std::optional<EventFilter>& allowed, std::optional<Timestamp> due,
                                           std::size_t limit) {
  if (!allowed) return 0;
  write_recorded(*this);  // Otherwise the record of an earlier delivery would finish the event again.
  const std::lock_guard lock(db_->mutex);
  const Timestamp at = now();
  const std::vector<Event> events = in_memory::page_of(db_->table, *allowed, {limit, false, {}, false}, at);
  for (const Event& event : events) {
    db_->table.make_due(event.id, at, due);
    db_->subscriptions.note_changed(event.id);
  }
  if (!events.empty()) db_->announce();
  return events.size();
}

/// Runs a command of the operator on the first `limit` matching events it is allowed on.
std::size_t MemoryRepository::run_on(const EventFilter& filter, CommandInput command, std::size_t limit) {
  const std::lock_guard lock(db_->mutex);
  command.now = now();
  const IdSet waiting = db_->table.waiting();  // a copy: commands change it
  std::size_t count = 0;
  for (const std::int64_t id : waiting) {
    if (count >= limit) break;
    if (!matches(filter, db_->table.at(id), command.now) || db_->table.run(id, command) == nullptr) continue;
    if (command.command == Command::cancel) db_->subscriptions.note_changed(id);
    ++count;
  }
  if (count > 0) db_->announce();
  return count;
}

std::size_t MemoryRepository::archive(Timestamp before, std::size_t limit) {
  start_ages();
  const std::lock_guard lock(db_->mutex);
  const auto ids = old_ids(*db_, before, limit);
  for (const std::int64_t id : ids) {
    Event& event = db_->archive.insert(id, db_->table.take(id)).event;
    event.archived = true;
    db_->note_gone(event);
  }
  return ids.size();
}

std::size_t MemoryRepository::purge(Timestamp before, std::size_t limit) {
  start_ages();
  std::unique_lock lock(db_->mutex);
  // Archived ones first, and of those the ones that rest longest.
  IdsByTime archived;
  for (const std::int64_t id : db_->archive.ids())
    if (const Event& event = db_->archive.at(id).event; is_old(event, before)) archived.insert({event.update_time, id});
  std::size_t count = 0;
  for (auto next = archived.begin(); next != archived.end() && count < limit; ++next, ++count) {
    const std::unique_ptr<MemoryTable::Row> row = db_->archive.take((*next).second);
    db_->stats.add_purged(row->event);
    db_->by_number.erase(row->event.event_no);
  }
  for (const std::int64_t id : old_ids(*db_, before, limit - count)) {
    db_->purge_row(id);
    ++count;
  }
  db_->purged += count;
  if (count == limit) return count;
  std::erase_if(db_->attempts, [&](const auto& attempt) { return attempt.second.time < before; });
#ifndef WAYBILL_WITHOUT_SUBSCRIPTIONS
  lock.unlock();
  Subscriptions(*this).forget_history(before);
#endif
  return count;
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

bool consume_once(MemoryDatabase& database, std::string_view consumer, std::string_view event_no) {
  const std::lock_guard lock(database.mutex);
  return database.inbox.emplace(consumer, event_no).second;
}

}  // namespace waybill
