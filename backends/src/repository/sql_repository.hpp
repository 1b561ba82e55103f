#pragma once
// The repository of every SQL store: it validates each request and calls the dialect's function for it. This folder
// wires the features to the shared SQL, which includes none of them.

#include "common/requests.hpp"
#include "core/internal/clock_watch.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/store_services.hpp"
#include "features/reconcile/erasure.hpp"
#include "features/reconcile/event_walk.hpp"
#include "features/retention/block_rollup.hpp"
#include "features/retention/removable_row_finder.hpp"
#include "features/retention/rollup.hpp"
#include "features/subscriptions/sql_subscriptions.hpp"
#include "sql/claim/refused_rows.hpp"
#include "sql/claim/repetitions.hpp"
#include "sql/claim/saved_cursor.hpp"
#include "sql/claim/write_once_rows.hpp"
#include "sql/consuming.hpp"
#include "sql/counters.hpp"
#include "sql/findings.hpp"
#include "sql/positions.hpp"
#include "sql/queries.hpp"
#include "sql/schema/first_notes.hpp"
#include "sql/times/stored_ages.hpp"
#include "sql/times/time_zone.hpp"
#include "sql/times/zone_watch.hpp"
#include "waybill/limits.hpp"
#include "waybill/registry.hpp"
#include "waybill/rules.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::backends {

/// Implements IEventRepository once for SQLite, MySQL and PostgreSQL. Use one repository per thread.
///
/// `Store` is the database's OpenStore. Calls such as claim_events(store_, ...) are found by argument-dependent lookup
/// in its namespace (see sqlite_operations.hpp and remote_operations.hpp). The functions that write open their own
/// transactions, since a full disk or a lost COMMIT may take several.
///
/// Those functions get valid requests, limits above 0, and filters that match only what the command may change. Queries
/// run within read(), findings_of() within guarded(). scan_events() advances its page with each event, so that repeated
/// work visits none twice. times_of() gets the mode in which the store was opened.
template <class Store>
class SqlRepository final : public IEventRepository, public detail::StoreServices {
  /// Is true for MySQL and PostgreSQL, whose stores alone have has_news().
  static constexpr bool kIsOnServer = requires(Store & store) { store.has_news(); };

 public:
  explicit SqlRepository(const typename Store::Options& options)
      : StoreServices(static_cast<IEventRepository&>(*this)), store_(options), times_(times_of(store_, options.mode)) {
    const auto read_note = [&] {
      return store_.guarded("note", [&] { return store_.table().note(notes::kFormerAttempts); });
    };
    former_default_attempts_ = former_default_attempts(
        options.table, tolerating({ErrorCode::denied, ErrorCode::schema, ErrorCode::corrupt}, read_note));
  }

  std::vector<AppendResult> append(std::span<const NewEvent> events) override { return append_batch({events}); }
  std::vector<AppendResult> append_if_room(std::span<const NewEvent> events) override {
    return append_batch({.events = events, .may_drop = false});
  }
  ClaimResult claim(const ClaimRequest& request) override {
    require_sensible(request);
    require_time_zone();
    age_corrector_.before_claim("claim");
    saved_cursor_.before_claim(request);
    ClaimResult result = refused_rows_.claim(request);
    saved_cursor_.after_claim(result);
    return result;
  }
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    require_sensible(settlements);
    if (!settlements.empty()) age_corrector_.before_settling("settle", settlements);
    return refused_rows_.settle(settlements);
  }
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    require_sensible(settlements);
    require_sensible(request);
    require_time_zone();
    age_corrector_.before_settling("exchange", settlements);
    saved_cursor_.before_claim(request);
    ExchangeResult result = refused_rows_.exchange(settlements, request);
    saved_cursor_.after_claim(result.claimed);
    return result;
  }
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override {
    return refused_rows_.extend(tokens,
                                [&](std::span<const Token> part) { return extend_leases(store_, part, lease); });
  }
  std::vector<ExpiredLease> expired(std::size_t limit) override {
    if (store_.options().mode == OpenMode::read_only) return waits_->list_expired_leases(limit);
    zone_watch_.check_new_events();
    return refused_rows_.list_expired_leases(limit,
                                             [&](std::size_t most) { return clock_watch_.expired(*waits_, most); });
  }
  Timestamp now() override { return store_.now(); }
  void refresh_clock() override { (void)waits_->now(); }
  bool wait_for_work(Duration timeout) override { return store_.wait_for_work(timeout); }
  void wake() noexcept override { store_.wake(); }

  std::optional<Event> find(std::string_view event_no) override {
    std::optional<Event> found = store_.read("find", [&] {
      std::optional<Event> event = store_.table().find(event_no);
      if (event) times_->correct_time_units({&*event, 1});
      return event;
    });
    if (found) date_if_undated(*found);
    return found;
  }
  std::vector<Event> find_all(std::span<const std::string> numbers) override {
    if (store_.options().table) return StoreServices::find_all(numbers);  // Its numbers are in the user's own columns.
    return store_.read("find",
                       [&] { return with_corrected_time_units(find_by_event_numbers(store_.table(), numbers)); });
  }
  std::vector<Event> query(const EventFilter& filter, const Page& page) override {
    return dated(store_.read("list", [&] { return with_corrected_time_units(list_events(store_, filter, page)); }));
  }
  void scan(const EventFilter& filter, Page page, const SummaryVisitor& visit) override {
    store_.read("search", [&] { scan_events(store_, filter, page, visit); });
  }
  Stats stats(const StatsRequest& request) override {
    const auto count = [&] { return with_removed_event_counts(store_.table(), count_events(store_, request)); };
    return with_true_oldest(store_.read("stats", count), request, *this, create_time_corrector());
  }
  std::vector<DailyCount> daily_stats(const DailyStatsRequest& request) override {
    return store_.read("daily stats", [&] { return daily_counts(store_, request); });
  }
  Backlog backlog() override {
    return with_true_oldest(store_.read("backlog", [&] { return count_backlog(store_); }), *this,
                            create_time_corrector());
  }
  std::vector<ChannelBacklog> backlog_by_channel() override {
    return store_.read("backlog", [&] { return count_by_channel(store_.table()); });
  }
  EventCounts count_all() override {
    EventCounts counts = store_.read("stats", [&] {
      Statements& all = store_.table().view(View::all);
      return counts_of(store_.table(), all.named(counts_by_indexes(store_) ? "count_by_indexes" : "count_in_one_pass"));
    });
    counts.stats = with_true_oldest(counts.stats, {}, *this, create_time_corrector());
    counts.backlog = with_true_oldest(counts.backlog, *this, create_time_corrector());
    return counts;
  }
  detail::CountsByChannel count_scheduled(const StatsRequest& request) override {
    const Timestamp time = now();
    return store_.read("backlog", [&] { return count_scheduled_events(store_.table(), request, time); });
  }
  std::vector<Event> sample_backlog(std::size_t limit) override {
    const auto sample = [&]() -> std::optional<std::vector<Event>> {
      Statements& view = store_.table().view(View::listed_unfinished);
      if (!view.texts().has_indexes) return std::nullopt;
      return with_corrected_time_units(sample_backlog_by_indexes(view, limit));
    };
    std::optional<std::vector<Event>> events = store_.read("backlog", sample);
    if (events) return *std::move(events);
    const std::vector<Event> front = query(unfinished_events(), {limit, false, std::nullopt, false});
    const Timestamp time = this->now();
    return dated(store_.read("backlog", [&] {
      return with_corrected_time_units(extend_backlog_sample(store_.table(), front, limit, time));
    }));
  }
  std::vector<AttemptOfEvent> recent_attempts(std::size_t limit) override {
    return store_.read("attempts", [&] { return recent_attempts_of(store_.table(), limit); });
  }
  std::vector<Attempt> attempts(std::int64_t event_id) override {
    return store_.read("attempts", [&] { return attempts_of(store_.table(), event_id); });
  }
  PublishedPage published(const PublishedRequest& request) override {
    require_sensible(request);
    PublishedPage page = replay(store_, request);
    if (!has_marked_replayed_ && store_.options().mode != OpenMode::read_only) mark_replayed(store_);
    has_marked_replayed_ = true;
    return page;
  }
  std::vector<Finding> diagnose() override {
    std::vector<Finding> findings = store_.guarded("doctor", [&] { return findings_of(store_); });
    try {
      for (Finding& finding : writer_findings()) findings.push_back(std::move(finding));
      require_time_zone();
    } catch (const ConfigError& question) {
      findings.push_back({Finding::Level::error, "time-zone", "no relay starts without a time zone", question.what()});
    } catch (const StorageError& error) {
      // If the store can't even answer this, an error among the other findings explains more.
      if (!has_error(findings))
        findings.push_back(
            {Finding::Level::error, "writers", error.what(), "fix that, then run `waybill doctor` again"});
    }
    return findings;
  }
  void require_time_zone() override {
    if constexpr (kIsOnServer) {
      if (may_need_zone_) store_.guarded("time zone", [&] { times_->require_zone(); });
      may_need_zone_ = false;
    }
  }
  std::size_t waits_ahead() override {
    const auto reached = store_.read("read waits", [&] { return last_position_time(store_.rows()); });
    return ClockWatch::count_ahead(*waits_, is_ahead(reached, now()));
  }
  std::optional<std::string> note(std::string_view name) override { return store_.note(name); }
  void set_note(std::string_view name, std::string_view value) override { store_.set_note(name, value); }
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override {
    // With an unknown zone nobody could open the store, not even to correct the rule.
    if (name == notes::kRules) (void)TimeZone::find_or_throw(notes::kRules.parse(value).value("time_zone"));
    return store_.replace_note(name, expected, value);
  }
  [[nodiscard]] StoreTraits store_traits() const override {
    StoreTraits traits = store_.traits();
    traits.former_default_attempts = former_default_attempts_;
    traits.may_have_local_times = may_have_local_times_;
    return traits;
  }

  std::size_t change(const EventFilter& filter, const EventChange& change, std::size_t limit) override {
    using Kind = EventChange::Kind;
    if (change.kind == Kind::correct_times)
      throw StorageError(ErrorCode::invalid, "an SQL store corrects the times of its events by itself");
    const std::optional<EventFilter> allowed = narrowed(filter, statuses_before(change.kind));
    if (allowed && store_.options().table && std::any_of(allowed->statuses.begin(), allowed->statuses.end(), is_final))
      throw StorageError(ErrorCode::invalid,
                         "a finished event of an existing table can't be sent again from here; set its row's status "
                         "back to pending, or insert it anew");
    if (change.kind == Kind::cancel) age_corrector_.before_cancel();
    const std::size_t changed = allowed && limit != 0 ? change_events(store_, *allowed, change, limit) : 0;
    if (changed != 0) store_.reset_claim_cursors();  // A changed event may lie before them.
    return changed;
  }
  std::size_t archive(Timestamp before, std::size_t limit) override {
    return remove_old(Removal::archive, before, limit, [&](const RemovalScope& scope, std::size_t most) {
      return archive_events(store_, scope.keys.value(), before, most, maintenance_priority_);
    });
  }
  std::size_t remove(const PurgeRequest& request) override {
    if (request.ids) throw StorageError(ErrorCode::invalid, "an SQL store purges by age, and takes no list of ids");
    const Timestamp before = request.before;
    return remove_old(Removal::purge, before, request.limit, [&](const RemovalScope& scope, std::size_t most) {
      const std::size_t purged = purge_events(store_, scope, before, most, maintenance_priority_);
      if (scope.rest && purged < most) purge_history(before);
      return purged;
    });
  }
  /// Updates the daily counts. In the background, a rollup that has finished is followed by a pause that grows with the
  /// number of rows that each rollup has to read again.
  RollupResult rollup(std::size_t limit) override {
    const bool is_throttled = maintenance_priority_ == Priority::background;
    if (limit == 0 || (is_throttled && rollup_throttle_.is_paused_at(now()))) return {};
    // Maintenance asks every table, and an existing one has no daily counts.
    if (is_throttled && !store_.guarded("rollup", [&] { return store_.table().traits().archive; })) return {};
    times_->before_rollup();
    const RollupAudit in_foreground = rollup_has_more_ ? RollupAudit::resume : RollupAudit::begin;
    const RollupResult result = roll_up(store_, limit, is_throttled ? RollupAudit::when_due : in_foreground);
    rollup_has_more_ = result.more;
    if (is_throttled && !result.more) {
      const Timestamp time = now();
      rollup_throttle_.start_pause(time, rows_reread_per_rollup(notes::kCountBlocks.read(*this), time),
                                   std::chrono::hours{1});
    }
    return result;
  }

  detail::StoreServices& services() override { return *this; }
  ISubscriptionTables* subscription_tables() override { return subscription_tables_.get(); }
  IWriteOnceTable* write_once_table() override { return store_.options().table ? nullptr : &write_once_table_; }
  std::size_t count_due(Removal removal, Timestamp before, std::size_t most) override {
    if (maintenance_priority_ == Priority::background && most == 1 && !age_corrector_.has_pending_corrections())
      return removable_rows_.has_any(removal, before) ? 1 : 0;
    return age_corrector_.count_removable(removal, before, most);
  }
  void work_in_background() override { maintenance_priority_ = Priority::background; }
  std::size_t return_space(std::size_t pages) override { return return_unused(store_, pages); }
  void read_counters(Stats& stats) override {
    store_.read("stats", [&] { add_counters(store_.table(), stats); });
  }
  void tend_file() override {
    if constexpr (requires { tend_shared_file(store_); }) tend_shared_file(store_);
  }
  std::shared_ptr<void> watch_file() override {
    if constexpr (requires { watch_shared_file(store_); })
      return watch_shared_file(store_);
    else
      return nullptr;
  }
  bool is_on_server() const noexcept override { return kIsOnServer; }
  void doze([[maybe_unused]] Duration timeout) override {
    if constexpr (kIsOnServer) store_.doze(timeout);
  }
  bool has_news() override {
    if constexpr (kIsOnServer)
      return store_.has_news();
    else
      return true;
  }
  void limit_transactions([[maybe_unused]] Duration lease) override {
    if constexpr (kIsOnServer) store_.limit_transactions(lease);
  }
  std::shared_ptr<void> share_connection([[maybe_unused]] std::shared_ptr<void> other) override {
    if constexpr (kIsOnServer)
      return store_.share_connection(std::move(other));
    else
      return nullptr;
  }
  std::size_t sample_overdue(Removal removal, Timestamp before, std::size_t rows) override {
    return age_corrector_.has_pending_corrections()
               ? 0
               : RemovableRowFinder(store_, *this).sample_overdue(removal, before, rows);
  }
  bool has_undated() override { return age_corrector_.has_pending_corrections(); }
  std::vector<Finding> writer_findings() override {
    std::vector<Finding> findings = store_.guarded("doctor", [&] { return store_.table().writer_findings(); });
    try {
      for (Finding& finding : refused_rows_.findings()) findings.push_back(std::move(finding));
      for (Finding& finding : zone_watch_.findings()) findings.push_back(std::move(finding));
    } catch (const StorageError&) {
      // Drift may be what makes the events unreadable, and then the drift is what has to be reported.
      if (findings.empty()) throw;
    }
    return findings;
  }

  bool is_durable() const noexcept override { return true; }
  void append_dead(std::span<const NewEvent> events, std::span<const std::string> reasons) override {
    Limits limits = store_.options().limits;
    limits.max_payload_bytes = SIZE_MAX;  // Its size may be why the event is dead.
    require_valid(events, limits);
    const auto ask = [&](const EventFilter& filter, const Page& page) { return list_events(store_, filter, page); };
    static_cast<void>(settle(append_claimed(store_, events, reasons, now(), ask)));
  }
  void replace_dead(std::span<const NewEvent> events) override {
    require_valid(events, store_.options().limits);
    replace_dead_events(store_, events, now());
    store_.reset_claim_cursors();  // The events lie before them.
  }
  bool is_consumed(std::string_view consumer, std::string_view event_no) override {
    return is_in_inbox(store_, consumer, event_no);
  }
  void mark_consumed(std::string_view consumer, std::span<const std::string> numbers) override {
    add_to_inbox(store_, consumer, numbers);
  }
  std::size_t room(std::size_t payload_bytes) override {
    if constexpr (requires { room_for_events(store_, payload_bytes); })
      return room_for_events(store_, payload_bytes);
    else
      return StoreServices::room(payload_bytes);
  }

#ifndef WAYBILL_WITHOUT_RECONCILE
  void walk(const EventFilter& filter, const EventsVisitor& visit, bool and_deleted) override {
    walk_events(store_, filter, and_deleted, [&](std::span<Event> events) {
      times_->correct_time_units(events);
      visit(events);
    });
  }
  std::optional<Timestamp> oldest_archived() override { return oldest_in_archive(store_); }
  std::size_t erase(IEventRepository& /*outer*/, std::span<const Event> events, Timestamp before) override {
    tolerating({ErrorCode::schema}, [&] { store_.write("purge", [&] { forget_attempts(store_.table(), events); }); });
    std::size_t purged = 0;
    for (const RemovalScope& scope : store_.guarded("purge", [&] { return scopes_of(store_.table(), events); }))
      purged += purge_events(store_, scope, before, events.size(), Priority::foreground);
    return purged;
  }
  bool overwrite_deleted() override {
    if constexpr (kIsOnServer)
      return false;
    else
      return rewrite_file(store_);
  }
#endif

 private:
  std::vector<Event> with_corrected_time_units(std::vector<Event> events) {
    times_->correct_time_units(events);
    return events;
  }
  /// A row of an existing table may have no time, which reads as 1970. It gets one when a relay registers it, and until
  /// then it is new.
  void date_if_undated(Event& event) {
    if (event.create_time != Timestamp{} || !store_.options().table || is_final(event.publish_status)) return;
    event.create_time = now();
    if (event.update_time == Timestamp{}) event.update_time = event.create_time;
  }
  std::vector<Event> dated(std::vector<Event> events) {
    for (Event& event : events) date_if_undated(event);
    return events;
  }
  CreateTimeCorrector create_time_corrector() {
    return [this](std::optional<Timestamp> created) { return zone_watch_.corrected_create_time(created); };
  }

  std::vector<AppendResult> append_batch(Batch batch) {
    require_valid(batch.events, store_.options().limits);
    return batch.events.empty() ? std::vector<AppendResult>{} : append_events(store_, std::move(batch));
  }

  /// Archives or purges through `some`, which removes the old events within a scope. A user's command searches the
  /// whole table. Background maintenance searches only the ranges of keys in which RemovableRowFinder expects old
  /// events.
  std::size_t remove_old(Removal removal, Timestamp before, std::size_t limit,
                         const RemovableRowFinder::RemoveBatch& some) {
    if (limit == 0) return 0;
    age_corrector_.start_ages();
    return maintenance_priority_ == Priority::background
               ? removable_rows_.remove_next_batch(removal, before, limit, some)
               : some({}, limit);
  }

  void purge_history(Timestamp before) {
    try {
      Subscriptions(*this).forget_history(before);
    } catch (const StorageError&) {
      // The events are purged, and the caller must learn how many. The next purge forgets the rest of the history.
    }
  }

  class StoreSubscriptionDialect final : public SubscriptionDialect {
   public:
    StoreSubscriptionDialect(Store& store, StoreTimeFormat& times, const FormerDefaultAttempts& former)
        : store_(store), times_(times), former_(former) {}
    void create() override { create_subscription_tables(store_); }
    std::optional<Timestamp> now() override { return store_.now_in_transaction(); }
    std::optional<std::int64_t> commits() override { return store_.commits(); }
    bool keeps_history() override { return store_.keeps_attempts(); }
    void wait(Duration timeout) override { store_.wait_for_commit(timeout); }
    std::vector<Event> events(const EventFilter& filter, const Page& page) override {
      std::vector<Event> events = list_events(store_, filter, page);
      times_.correct_time_units(events);
      for (Event& event : events) event.max_retry_count = former_.limit_of(event.id, event.max_retry_count);
      return with_duplicates_cancelled(store_.table(), std::move(events));
    }

   private:
    Store& store_;
    StoreTimeFormat& times_;
    const FormerDefaultAttempts& former_;
  };

  /// Supplies the parts of write-once delivery that depend on the database.
  class StoreWriteOnceTable final : public SqlWriteOnceTable {
   public:
    StoreWriteOnceTable(Store& store, EventAgeCorrector& ages, RefusedRowHandler& refused)
        : SqlWriteOnceTable(store), store_(store), age_corrector_(ages), refused_rows_(refused) {}
    bool is_index_deferred() override {
      if constexpr (requires { is_order_index_deferred(store_); }) return is_order_index_deferred(store_);
      return false;
    }
    NewEvents list_new(const NewEventsRequest& request) override {
      NewEvents found = list_new_events(store_, request);
      found.incomplete = found.incomplete || refused_rows_.has_refused_rows();
      return found;
    }
    UnclaimedEvents read_unclaimed(std::span<const std::int64_t> ids, std::size_t max_bytes) override {
      UnclaimedEvents read = read_unclaimed_events(store_, ids, max_bytes);
      read.needs_claim =
          read.needs_claim || refused_rows_.has_refused_rows();  // Another worker may have made the list.
      return read;
    }
    std::vector<SettleStatus> complete(std::span<const Completion> events, bool purge) override {
      if (events.empty()) return {};
      const Settlement success{{events.front().id, 0, {}}, Command::succeed, std::nullopt, {}};
      age_corrector_.before_settling("settle", {&success, 1});
      return refused_rows_.complete(
          events, [&](std::span<const Completion> part) { return complete_events(store_, part, purge); });
    }

   private:
    Store& store_;
    EventAgeCorrector& age_corrector_;
    RefusedRowHandler& refused_rows_;
  };

  RefusedRowHandler::WriteOperations write_operations() {
    return {.claim = [this](const ClaimRequest& request) { return claim_events(store_, request); },
            .exchange = [this](std::span<const Settlement> settlements,
                               const ClaimRequest& request) { return exchange_events(store_, settlements, request); },
            .settle = [this](std::span<const Settlement> settlements) { return settle_events(store_, settlements); }};
  }

  Store store_;
  std::unique_ptr<StoreTimeFormat> times_;
  bool may_have_local_times_{!times_->has_only_epoch_times() &&
                             !store_.guarded("time zone", [this] { return times_->is_zone_configured(); })};
  bool may_need_zone_{may_have_local_times_};
  FormerDefaultAttempts former_default_attempts_;
  StoreSubscriptionDialect subscription_dialect_{store_, *times_, former_default_attempts_};
  std::unique_ptr<ISubscriptionTables> subscription_tables_{subscription_tables_of(store_, subscription_dialect_)};
  std::unique_ptr<WaitRows> waits_{waits_of(store_)};
  ClockWatch clock_watch_{store_.options().clock.get(), store_.options().log};
  ZoneWatch zone_watch_{store_, *this, *times_, store_.options().clock.get(), store_.options().log};
  EventAgeCorrector age_corrector_{store_, *this};
  RefusedRowHandler refused_rows_{store_, store_.options().table.has_value(), store_.options().log, write_operations()};
  StoreWriteOnceTable write_once_table_{store_, age_corrector_, refused_rows_};
  SavedCursor saved_cursor_{store_, [this]() -> NewEventCursor& { return store_.scanner().cursor(); }};
  RemovableRowFinder removable_rows_{store_, *this};
  RereadThrottle rollup_throttle_;
  Priority maintenance_priority_{Priority::foreground};
  bool rollup_has_more_{false};  ///< The last rollup left work, so the next continues it without another audit.
  bool has_marked_replayed_{false};
};

}  // namespace waybill::backends
