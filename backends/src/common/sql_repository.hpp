#pragma once
// The front door of every SQL store: it checks a request and calls one function over the open store.

#include "common/books.hpp"
#include "common/clock_watch.hpp"
#include "common/questions.hpp"
#include "common/requests.hpp"
#include "waybill/limits.hpp"
#include "waybill/origin.hpp"
#include "waybill/registry.hpp"

namespace waybill::backends {

/// `Store` is a dialect's OpenStore; the functions that take it are found in its namespace. Those that write open their
/// transactions themselves: a full disk or a lost COMMIT may take several. Thread-compatible: one per thread.
template <class Store>
class SqlRepository final : public IEventRepository, public IOriginStore {
 public:
  explicit SqlRepository(const typename Store::Options& options) : store_(options) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    require_valid(events, store_.options().limits);
    return events.empty() ? std::vector<AppendResult>{} : append_events(store_, Batch{events});
  }
  ClaimResult claim(const ClaimRequest& request) override {
    require_sensible(request);
    return claim_events(store_, request);
  }
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    require_sensible(settlements);
    return settle_events(store_, settlements);
  }
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    require_sensible(settlements);
    require_sensible(request);
    return exchange_events(store_, settlements, request);
  }
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override {
    return extend_leases(store_, tokens, lease);
  }
  std::vector<ExpiredLease> expired(std::size_t limit) override {
    return store_.options().mode == OpenMode::read_only ? waits_->run_out(limit) : clock_watch_.expired(*waits_, limit);
  }
  Timestamp now() override { return store_.now(); }
  bool wait_for_work(Duration timeout) override { return store_.wait_for_work(timeout); }
  void wake() noexcept override { store_.wake(); }

  std::optional<Event> find(std::string_view event_no) override {
    return store_.read("find", [&] { return store_.table().find(event_no); });
  }
  std::vector<Event> find_all(std::span<const std::string> numbers) override {
    return store_.read("find", [&] { return find_numbers(store_.table(), numbers); });
  }
  std::vector<Event> query(const EventFilter& filter, const Page& page) override {
    return store_.read("list", [&] { return list_events(store_, filter, page); });
  }
  Stats stats(const StatsRequest& request) override {
    return store_.read("stats", [&] { return with_gone(store_.table(), count_events(store_, request)); });
  }
  std::vector<DailyCount> daily_stats(const DailyStatsRequest& request) override {
    return store_.read("daily stats", [&] { return daily_counts(store_, request); });
  }
  Backlog backlog() override {
    return store_.read("backlog", [&] { return count_backlog(store_); });
  }
  std::vector<ChannelBacklog> backlog_by_channel() override {
    return store_.read("backlog", [&] { return count_by_channel(store_.table()); });
  }
  std::vector<Attempt> attempts(std::int64_t event_id) override {
    return store_.read("attempts", [&] { return attempts_of(store_.table(), event_id); });
  }
  PublishedPage published(const PublishedRequest& request) override {
    require_sensible(request);
    return replay(store_, request);
  }
  std::vector<Finding> diagnose() override {
    return store_.guarded("doctor", [&] { return findings_of(store_); });
  }
  std::size_t waits_ahead() override { return ClockWatch::count_ahead(*waits_); }
  std::optional<std::string> note(std::string_view name) override { return read_note(store_, name); }
  void set_note(std::string_view name, std::string_view value) override { write_note(store_, name, value); }
  void add_note(std::string_view name, std::string_view value) override {
    write_note(store_, name, value, NoteChange::add);
  }

  std::size_t requeue(const EventFilter& filter, std::size_t limit) override {
    return change(filter, Command::requeue, {}, limit);
  }
  std::size_t cancel(const EventFilter& filter, std::string_view reason, std::size_t limit) override {
    return change(filter, Command::cancel, reason, limit);
  }
  std::size_t archive(Timestamp before, std::size_t limit) override {
    return limit == 0 ? 0 : archive_events(store_, before, limit);
  }
  std::size_t purge(Timestamp before, std::size_t limit) override {
    return limit == 0 ? 0 : purge_events(store_, before, limit);
  }
  RollupResult rollup(std::size_t limit) override { return limit == 0 ? RollupResult{} : roll_up(store_, limit); }

 private:
  std::size_t change(const EventFilter& filter, Command command, std::string_view reason, std::size_t limit) {
    const std::optional<EventFilter> allowed = narrowed(filter, command);
    const std::size_t changed = allowed && limit != 0 ? change_events(store_, *allowed, command, reason, limit) : 0;
    if (changed != 0) store_.start_over();
    return changed;
  }

  Store store_;
  std::unique_ptr<WaitRows> waits_{waits_of(store_)};
  ClockWatch clock_watch_{store_.options().clock.get(), store_.options().log};
};

}  // namespace waybill::backends
