#include "manual_change.hpp"

#include <algorithm>

#include "waybill/wait.hpp"

namespace waybill::cli {
namespace {

constexpr std::size_t kQueryRows = 500;

/// As find(), but reads the payload only of an event in the archive, where query() doesn't look.
std::optional<Event> state_of(IEventQueries& store, const std::string& event_no) {
  EventFilter filter;
  filter.event_no = event_no;
  std::vector<Event> found = store.query(filter, {.limit = 1, .after_id = {}, .payloads = false});
  return found.empty() ? store.find(event_no) : std::move(found.front());
}

}  // namespace

std::size_t ManualChange::apply_once(const EventFilter& filter, std::size_t limit) {
  return options_.command == Command::requeue ? store_.requeue(filter, limit)
                                              : store_.cancel(filter, options_.reason, limit);
}

// An event that was leased in the future. Its owner may be alive, so the lease has to run its length first.
std::string ManualChange::take_back(Event event) {
  if (!options_.dry_run) {
    (void)store_.expired(1);  // starts that lease again
    event = state_of(store_, event.event_no).value_or(event);
  }
  const Timestamp now = store_.now();
  const Duration left = length_if_ahead(event, now).value_or(event.lock_until.value_or(now) - now);
  if (left > Duration{0})
    return "it is in_progress, and the clock was set back: try again in " +
           format_duration(std::chrono::ceil<std::chrono::seconds>(left)) + ", when its lease has run out";
  const Settlement expiry{token_of(event), Command::expire, now, "lease expired"};
  if (!options_.dry_run) (void)store_.settle({&expiry, 1});  // when it is fenced, the change that follows tells
  return {};
}

std::string ManualChange::one(const std::string& event_no) {
  EventFilter filter;
  filter.event_no = event_no;
  const auto event = state_of(store_, event_no);
  if (!event) return "there is no such event";
  if (event->archived) return "it is in the archive";
  if (event->publish_status == Status::in_progress && is_ahead(event->last_publish_time, store_.now())) {
    if (std::string why = take_back(*event); !why.empty()) return why;
  } else if (!from().contains(event->publish_status)) {
    return "it is " + std::string{to_string(event->publish_status)};
  }
  if (options_.dry_run || apply_once(filter, 1) == 1) return {};
  // A row of an adopted table that is still unfit stays dead.
  if (const auto still = state_of(store_, event_no); still && is_dead(*still) && still->fail_reason)
    return "it stays dead: " + *still->fail_reason;
  return "it changed meanwhile, try again";
}

std::size_t ManualChange::matching(const EventFilter& filter, std::size_t limit,
                                   const std::function<void(std::size_t changed)>& progress) {
  if (options_.dry_run) return count(filter, limit);
  std::size_t changed = 0;
  while (changed < limit) {
    const std::size_t now = apply_once(filter, std::min(options_.batch, limit - changed));
    if (now == 0) break;
    changed += now;
    progress(changed);
  }
  return changed;
}

/// How many events the filter would change.
std::size_t ManualChange::count(EventFilter filter, std::size_t limit) {
  std::vector<Status> statuses;
  for (const Status status : kAllStatuses) {
    const auto& asked = filter.statuses;
    const bool wanted = asked.empty() || std::find(asked.begin(), asked.end(), status) != asked.end();
    if (wanted && from().contains(status)) statuses.push_back(status);
  }
  if (statuses.empty()) return 0;
  filter.statuses = statuses;
  Page page;
  page.payloads = false;
  std::size_t total = 0;
  while (total < limit) {
    page.limit = std::min(kQueryRows, limit - total);
    const auto events = store_.query(filter, page);
    total += events.size();
    if (events.size() < page.limit) break;
    page.after_id = events.back().id;
  }
  return total;
}

}  // namespace waybill::cli
