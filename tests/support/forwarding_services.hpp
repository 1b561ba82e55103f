#pragma once
// The base of a test's decorator that also watches or changes the services of a store.

#include "core/internal/store_services.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {

class ForwardingServices : public ForwardingRepository, public detail::StoreServices {
 public:
  explicit ForwardingServices(std::unique_ptr<IEventRepository> inner)
      : ForwardingRepository(std::move(inner)), StoreServices(*inner_) {}

  detail::StoreServices& services() override { return *this; }

  void scan(const EventFilter& filter, Page page, const SummaryVisitor& visit) override {
    inner_services_.scan(filter, page, visit);
  }
  Stats stats(const StatsRequest& request) override { return inner_services_.stats(request); }
  Backlog backlog() override { return inner_services_.backlog(); }
  detail::CountsByChannel count_scheduled(const StatsRequest& request) override {
    return inner_services_.count_scheduled(request);
  }
  void require_time_zone() override { inner_services_.require_time_zone(); }
  std::vector<ChannelBacklog> backlog_by_channel() override { return inner_services_.backlog_by_channel(); }
  EventCounts count_all() override { return inner_services_.count_all(); }
  std::vector<Event> sample_backlog(std::size_t limit) override { return inner_services_.sample_backlog(limit); }
  std::vector<DailyCount> daily_stats(const DailyStatsRequest& request) override {
    return inner_services_.daily_stats(request);
  }
  RollupResult rollup(std::size_t limit) override { return inner_services_.rollup(limit); }
  std::vector<Attempt> attempts(std::int64_t event_id) override { return inner_services_.attempts(event_id); }
  std::vector<AttemptOfEvent> recent_attempts(std::size_t limit) override {
    return inner_services_.recent_attempts(limit);
  }
  std::vector<Finding> diagnose() override { return inner_services_.diagnose(); }
  std::size_t waits_ahead() override { return inner_services_.waits_ahead(); }
  void refresh_clock() override { inner_services_.refresh_clock(); }
  void set_note(std::string_view name, std::string_view value) override { inner_services_.set_note(name, value); }
  std::size_t archive(Timestamp before, std::size_t limit) override { return inner_services_.archive(before, limit); }
  std::size_t purge_through(IEventRepository& outer, PurgeRequest request) override {
    return inner_services_.purge_through(outer, request);
  }
  std::vector<Event> find_all(std::span<const std::string> numbers) override {
    return inner_services_.find_all(numbers);
  }
  void walk(const EventFilter& filter, const EventsVisitor& visit, bool and_deleted) override {
    inner_services_.walk(filter, visit, and_deleted);
  }
  std::size_t erase(IEventRepository& outer, std::span<const Event> events, Timestamp before) override {
    return inner_services_.erase(outer, events, before);
  }
  bool overwrite_deleted() override { return inner_services_.overwrite_deleted(); }
  std::optional<Timestamp> oldest_archived() override { return inner_services_.oldest_archived(); }
  void read_counters(Stats& stats) override { inner_services_.read_counters(stats); }
  std::size_t count_due(Removal removal, Timestamp before, std::size_t most) override {
    return inner_services_.count_due(removal, before, most);
  }
  std::size_t sample_overdue(Removal removal, Timestamp before, std::size_t rows) override {
    return inner_services_.sample_overdue(removal, before, rows);
  }
  bool has_undated() override { return inner_services_.has_undated(); }
  void work_in_background() override { inner_services_.work_in_background(); }
  std::size_t return_space(std::size_t pages) override { return inner_services_.return_space(pages); }
  std::vector<Finding> writer_findings() override { return inner_services_.writer_findings(); }
  void tend_file() override { inner_services_.tend_file(); }
  std::shared_ptr<void> watch_file() override { return inner_services_.watch_file(); }
  bool is_on_server() const noexcept override { return inner_services_.is_on_server(); }
  void doze(Duration timeout) override { inner_services_.doze(timeout); }
  bool has_news() override { return inner_services_.has_news(); }
  void limit_transactions(Duration lease) override { inner_services_.limit_transactions(lease); }
  std::shared_ptr<void> share_connection(std::shared_ptr<void> other) override {
    return inner_services_.share_connection(std::move(other));
  }
  bool is_durable() const noexcept override { return inner_services_.is_durable(); }
  void append_dead(std::span<const NewEvent> events, std::span<const std::string> reasons) override {
    inner_services_.append_dead(events, reasons);
  }
  void replace_dead(std::span<const NewEvent> events) override { inner_services_.replace_dead(events); }
  bool is_consumed(std::string_view consumer, std::string_view event_no) override {
    return inner_services_.is_consumed(consumer, event_no);
  }
  void mark_consumed(std::string_view consumer, std::span<const std::string> numbers) override {
    inner_services_.mark_consumed(consumer, numbers);
  }
  std::size_t room(std::size_t payload_bytes) override { return inner_services_.room(payload_bytes); }
  IWriteOnceTable* write_once_table() override { return inner_services_.write_once_table(); }
  Timestamp position_time(Timestamp now) override { return inner_services_.position_time(now); }

 protected:
  detail::StoreServices& inner_services_{inner_->services()};
};

}  // namespace waybill::test
