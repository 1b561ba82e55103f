#include "manual_change.hpp"

#include <algorithm>

#include "subscriptions/built_in.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/wait.hpp"

namespace waybill::cli {
namespace {

constexpr std::size_t kIdsSearchedAtOnce = 100'000;

/// As find(), but reads the payload only of an event in the archive, where query() doesn't look.
std::optional<Event> state_of(IEventQueries& store, const std::string& event_no) {
  EventFilter filter;
  filter.event_no = event_no;
  std::vector<Event> found = store.query(filter, {.limit = 1, .after_id = {}, .payloads = false});
  return found.empty() ? store.find(event_no) : std::move(found.front());
}

}  // namespace

std::size_t ManualChange::apply_once(const Search& search, std::size_t limit) {
  const EventFilter& filter = search.filter;
  if constexpr (kWithSubscriptions) {
    if (const std::string& name = search.subscription; !name.empty())
      return options_.command == Command::requeue ? Subscriptions{store_}.requeue(name, filter)
                                                  : Subscriptions{store_}.cancel(name, filter, options_.reason);
  }
  if (options_.command == Command::requeue) return store_.requeue(filter, limit);
  const std::size_t cancelled = store_.cancel(filter, options_.reason, limit);
  has_cancelled_events_ = has_cancelled_events_ || cancelled != 0;
  return cancelled;
}

void ManualChange::finish() {
  if constexpr (kWithSubscriptions) {
    try {
      if (has_cancelled_events_) Subscriptions{store_}.update();
    } catch (const StorageError&) {
      // The events are cancelled, and the next relay does the rest.
    }
  }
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

std::string ManualChange::one_delivery(const Search& search) {
  const auto found = query_search(store_, search, {.limit = 1, .after_id = {}, .payloads = false});
  if (found.empty()) return search.subscription + " has no delivery of such an event";
  if (const Status status = found.front().publish_status; !from().contains(status))
    return "its delivery for " + search.subscription + " is " + std::string{to_string(status)};
  return options_.dry_run || apply_once(search, 1) > 0 ? "" : "it changed meanwhile, try again";
}

std::string ManualChange::one(const std::string& event_no, const std::string& subscription) {
  Search search{.subscription = subscription};
  search.filter.event_no = event_no;
  if (kWithSubscriptions && !subscription.empty()) return one_delivery(search);
  const auto event = state_of(store_, event_no);
  if (!event) return "there is no such event";
  if (event->archived) return "it is in the archive";
  if (event->publish_status == Status::in_progress && is_ahead(event->last_publish_time, store_.now())) {
    if (std::string why = take_back(*event); !why.empty()) return why;
  } else if (!from().contains(event->publish_status)) {
    return "it is " + std::string{to_string(event->publish_status)};
  }
  if (options_.dry_run || apply_once(search, 1) == 1) return {};
  // A row of an adopted table that is still unfit stays dead.
  if (const auto still = state_of(store_, event_no); still && is_dead(*still) && still->fail_reason)
    return "it stays dead: " + *still->fail_reason;
  return "it changed meanwhile, try again";
}

std::size_t ManualChange::matching(Search search, std::size_t limit,
                                   const std::function<void(std::size_t changed)>& progress) {
  search.keep_only(from());
  if (options_.dry_run || !search.tests.empty() || !search.subscription.empty()) return by_ids(search, limit, progress);
  std::size_t changed = 0;
  while (changed < limit) {
    const std::size_t now = apply_once(search, std::min(options_.batch, limit - changed));
    if (now == 0) break;
    changed += now;
    progress(changed);
  }
  return changed;
}

/// The store checks its own conditions again as it changes them: an event that has moved on meanwhile is left alone.
std::size_t ManualChange::by_ids(const Search& search, std::size_t limit,
                                 const std::function<void(std::size_t changed)>& progress) {
  Search chosen{search.filter, {}, search.subscription};
  std::vector<std::int64_t>& ids = chosen.filter.ids.emplace();
  // New rows of an adopted table may get their ids only with a change, even one of no event.
  if (!options_.dry_run && search.subscription.empty()) (void)apply_once(chosen, 1);
  std::size_t changed = 0;
  Page page;
  while (changed < limit) {
    page.limit = std::min(kIdsSearchedAtOnce, limit - changed);
    const FoundIds found = find_ids(store_, search, page);
    for (std::span rest(found.ids); !rest.empty(); rest = rest.subspan(ids.size())) {
      const auto part = rest.first(std::min(rest.size(), options_.batch));
      ids.assign(part.begin(), part.end());
      changed += options_.dry_run ? part.size() : apply_once(chosen, part.size());
      if (!options_.dry_run) progress(changed);
    }
    if (!found.next && found.ids.empty()) break;
    page.after_id = found.next ? *found.next : found.ids.back();
  }
  return changed;
}

}  // namespace waybill::cli
