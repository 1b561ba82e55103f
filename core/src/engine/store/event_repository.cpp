// The members of IEventRepository that a store need not implement. They hand their work to change() or to the services.

#include "waybill/event_repository.hpp"

#include <algorithm>

#include "core/internal/store_requests.hpp"
#include "core/internal/store_services.hpp"
#include "engine/store/default_services.hpp"

namespace waybill {

IEventRepository::IEventRepository() : defaults_(std::make_unique<detail::DefaultServices>(*this)) {}
IEventRepository::~IEventRepository() = default;

std::vector<AppendResult> IEventRepository::append_if_room(std::span<const NewEvent> events) { return append(events); }

ExchangeResult IEventRepository::exchange(std::span<const Settlement> settlements, const ClaimRequest& request) {
  require_sensible(request);  // A wrong request settles nothing.
  ExchangeResult result;
  result.settled = settle(settlements);
  result.claimed = claim(request);
  return result;
}

std::vector<ExpiredLease> IEventRepository::expired(std::size_t limit) { return defaults_->expired(limit); }
bool IEventRepository::wait_for_work(Duration timeout) { return defaults_->wait_for_work(timeout); }
void IEventRepository::wake() noexcept { defaults_->wake(); }
PublishedPage IEventRepository::published(const PublishedRequest& request) { return defaults_->published(request); }
detail::StoreServices& IEventRepository::services() { return *defaults_; }

std::size_t IEventRepository::requeue(const EventFilter& filter, std::size_t limit) {
  return change(filter, {EventChange::Kind::requeue}, limit);
}

std::size_t IEventRepository::cancel(const EventFilter& filter, std::string_view reason, std::size_t limit) {
  return change(filter, {EventChange::Kind::cancel, std::string(reason)}, limit);
}

std::size_t IEventRepository::make_due(const EventFilter& filter, std::size_t limit) {
  return change(filter, {EventChange::Kind::reschedule}, limit);
}

std::size_t IEventRepository::set_due_time(const EventFilter& filter, Timestamp due, std::size_t limit) {
  return change(filter, {.kind = EventChange::Kind::set_due_time, .due = due}, limit);
}

std::size_t IEventRepository::archive(Timestamp before, std::size_t limit) { return services().archive(before, limit); }

std::size_t IEventRepository::purge(Timestamp before, std::size_t limit) {
  return services().purge_through(*this, {before, limit});
}

RollupResult IEventRepository::rollup(std::size_t limit) { return services().rollup(limit); }
void IEventRepository::set_note(std::string_view name, std::string_view value) { services().set_note(name, value); }

void IEventRepository::scan(const EventFilter& filter, Page page, const SummaryVisitor& visit) {
  services().scan(filter, page, visit);
}

namespace {

/// Completes a store's own counts, in which scheduled events are pending like any other. Those are counted last, so
/// that a flood of new ones does not show as a backlog for a moment. So there may be more of them than were pending.
void set_scheduled_apart(EventCounts& counts, detail::StoreServices& services, const StatsRequest& request = {}) {
  Stats& stats = counts.stats;
  Backlog& backlog = counts.backlog;
  if (stats.of(Status::pending) + backlog.pending + counts.by_channel.size() == 0) return;
  detail::CountsByChannel found = services.count_scheduled(request);
  std::uint64_t scheduled = 0;
  for (const auto& [place, events] : found) scheduled += events;
  for (ChannelBacklog& line : counts.by_channel) {
    line.scheduled = std::min(found[{line.publish_channel, line.topic}], line.depth);
    line.depth -= line.scheduled;
  }
  stats.scheduled = std::min(scheduled, stats.of(Status::pending));
  backlog.scheduled = std::min(scheduled, backlog.pending);
  if (stats.scheduled == stats.of(Status::pending)) stats.oldest_pending.reset();
  if (backlog.depth() == 0) backlog.oldest.reset();
}

}  // namespace

Stats IEventRepository::stats(const StatsRequest& request) {
  EventCounts counts{.stats = services().stats(request)};
  set_scheduled_apart(counts, services(), request);
  return std::move(counts.stats);
}

Backlog IEventRepository::backlog() {
  EventCounts counts{.backlog = services().backlog()};
  set_scheduled_apart(counts, services());
  return counts.backlog;
}

std::vector<ChannelBacklog> IEventRepository::backlog_by_channel() {
  EventCounts counts{.by_channel = services().backlog_by_channel()};
  set_scheduled_apart(counts, services());
  return std::move(counts.by_channel);
}

EventCounts IEventRepository::count_all() {
  EventCounts counts = services().count_all();
  set_scheduled_apart(counts, services());
  return counts;
}

std::vector<DailyCount> IEventRepository::daily_stats(const DailyStatsRequest& request) {
  return services().daily_stats(request);
}

std::vector<Event> IEventRepository::sample_backlog(std::size_t limit) { return services().sample_backlog(limit); }
std::vector<Attempt> IEventRepository::attempts(std::int64_t event_id) { return services().attempts(event_id); }

std::vector<AttemptOfEvent> IEventRepository::recent_attempts(std::size_t limit) {
  return services().recent_attempts(limit);
}

std::vector<Finding> IEventRepository::diagnose() { return services().diagnose(); }
std::size_t IEventRepository::waits_ahead() { return services().waits_ahead(); }
void IEventRepository::refresh_clock() { services().refresh_clock(); }

ClaimShares claim_shares(std::size_t limit, unsigned retry_percent, std::uint64_t turn) noexcept {
  if (limit < 3) {
    switch (turn % 3) {
      case 0:
        return {limit, 0};
      case 1:
        return {0, limit};
      default:
        return {0, 0};
    }
  }
  const std::size_t share = std::max<std::size_t>(1, limit * std::min(retry_percent, 33U) / 100);
  return {share, share};
}

}  // namespace waybill
