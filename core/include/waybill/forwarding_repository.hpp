#pragma once
// A repository that hands every call on.

#include <memory>

#include "waybill/event_repository.hpp"

namespace waybill {

/// For those that add something to a few calls: counts, faults.
class ForwardingRepository : public IEventRepository {
 public:
  explicit ForwardingRepository(std::unique_ptr<IEventRepository> inner) : inner_(std::move(inner)) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override { return inner_->append(events); }
  std::vector<AppendResult> append_if_room(std::span<const NewEvent> events) override {
    return inner_->append_if_room(events);
  }
  ClaimResult claim(const ClaimRequest& request) override { return inner_->claim(request); }
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    return inner_->settle(settlements);
  }
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    return inner_->exchange(settlements, request);
  }
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override {
    return inner_->extend(tokens, lease);
  }
  std::vector<ExpiredLease> expired(std::size_t limit) override { return inner_->expired(limit); }
  bool write_deferred() override { return inner_->write_deferred(); }
  Timestamp now() override { return inner_->now(); }
  void refresh_clock() override { inner_->refresh_clock(); }
  bool wait_for_work(Duration timeout) override { return inner_->wait_for_work(timeout); }
  void wake() noexcept override { inner_->wake(); }
  std::optional<Event> find(std::string_view event_no) override { return inner_->find(event_no); }
  std::vector<Event> query(const EventFilter& filter, const Page& page) override { return inner_->query(filter, page); }
  void scan(const EventFilter& filter, Page page, const SummaryVisitor& visit) override {
    inner_->scan(filter, page, visit);
  }
  Stats stats(const StatsRequest& request) override { return inner_->stats(request); }
  std::vector<DailyCount> daily_stats(const DailyStatsRequest& request) override {
    return inner_->daily_stats(request);
  }
  Backlog backlog() override { return inner_->backlog(); }
  std::vector<ChannelBacklog> backlog_by_channel() override { return inner_->backlog_by_channel(); }
  EventCounts count_all() override { return inner_->count_all(); }
  std::vector<Event> sample_backlog(std::size_t limit) override { return inner_->sample_backlog(limit); }
  std::vector<AttemptOfEvent> recent_attempts(std::size_t limit) override { return inner_->recent_attempts(limit); }
  std::vector<Attempt> attempts(std::int64_t event_id) override { return inner_->attempts(event_id); }
  PublishedPage published(const PublishedRequest& request) override { return inner_->published(request); }
  std::vector<Finding> diagnose() override { return inner_->diagnose(); }
  std::size_t waits_ahead() override { return inner_->waits_ahead(); }
  std::optional<std::string> note(std::string_view name) override { return inner_->note(name); }
  void set_note(std::string_view name, std::string_view value) override { inner_->set_note(name, value); }
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override {
    return inner_->replace_note(name, expected, value);
  }
  [[nodiscard]] StoreTraits store_traits() const override { return inner_->store_traits(); }
  std::size_t requeue(const EventFilter& filter, std::size_t limit) override { return inner_->requeue(filter, limit); }
  std::size_t cancel(const EventFilter& filter, std::string_view reason, std::size_t limit) override {
    return inner_->cancel(filter, reason, limit);
  }
  std::size_t make_due(const EventFilter& filter, std::size_t limit) override {
    return inner_->make_due(filter, limit);
  }
  std::size_t set_due_time(const EventFilter& filter, Timestamp due, std::size_t limit) override {
    return inner_->set_due_time(filter, due, limit);
  }
  std::size_t archive(Timestamp before, std::size_t limit) override { return inner_->archive(before, limit); }
  std::size_t purge(Timestamp before, std::size_t limit) override { return inner_->purge(before, limit); }
  RollupResult rollup(std::size_t limit) override { return inner_->rollup(limit); }
  IStoreCare* care() override { return inner_->care(); }
  IConsumingStore* consuming() override {
    IConsumingStore* const own = IEventUpkeep::consuming();
    return own != nullptr ? own : inner_->consuming();
  }
  ISubscriptionTables* subscription_tables() override { return inner_->subscription_tables(); }
  IWriteOnceTable* write_once_table() override { return inner_->write_once_table(); }
  [[nodiscard]] const WriteOnce* write_once() const override { return inner_->write_once(); }

 protected:
  std::unique_ptr<IEventRepository> inner_;
};

}  // namespace waybill
