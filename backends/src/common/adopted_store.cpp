#include "common/adopted_store.hpp"

#include <algorithm>
#include <iterator>
#include <limits>

#include "common/findings.hpp"

namespace waybill::backends {
namespace {

using std::chrono::steady_clock;

constexpr std::size_t kFewest = 1000;
constexpr std::size_t kMost = 10000;
constexpr int kRestFactor = 10;
constexpr std::chrono::milliseconds kShortestRest{200};
constexpr std::chrono::seconds kLongestRest{5};
constexpr std::chrono::seconds kKeepDone{5};  ///< while a lost COMMIT may be looked up, and hints followed
constexpr std::size_t kMostTidied = 5000;

std::vector<std::int64_t> delivery_ids(const std::vector<Event>& events) {
  std::vector<std::int64_t> ids;
  ids.reserve(events.size());
  for (const Event& event : events) ids.push_back(event.id);
  return ids;
}

}  // namespace

void AdoptedStore::check_at_start(const LogSink& log) {
  if (const auto status = unknown_status()) table_.refuse_status(*status);
  if (!log) return;
  for (const Finding& finding : table_.findings())
    if (finding.level == Finding::Level::warning)
      log(LogLevel::warning, finding.detail + "; better: " + finding.advice);
  if (const Finding rows = row_finding(kFewest); rows.level != Finding::Level::ok)
    log(LogLevel::warning, rows.detail + "; " + rows.advice);
}

std::vector<Finding> AdoptedStore::findings() {
  std::vector<Finding> findings = table_.findings();
  findings.push_back(checked("rows", [&]() -> Finding {
    if (const auto status = unknown_status())
      return {Finding::Level::warning, "rows",
              table_.name() + " has rows with status '" + *status + "': no relay will start",
              "mend them, or say in [table.status] what it means"};
    return row_finding(std::numeric_limits<std::int64_t>::max());
  }));
  return findings;
}

Finding AdoptedStore::row_finding(std::int64_t among) {
  std::string told;
  for (const std::string& one : bad_rows(among)) told.append(told.empty() ? "" : "; ").append(one);
  if (told.empty()) return {Finding::Level::ok, "rows", "each unfinished row can be an event", {}};
  return {Finding::Level::warning, "rows", table_.name() + " has rows that can't be delivered: " + told,
          "mend them, then `waybill retry` those that are dead"};
}

std::vector<AppendResult> AdoptedStore::append(std::span<const NewEvent> events, Timestamp now) {
  std::vector<AppendResult> results;
  for (const NewEvent& event : events) {
    bool inserted = insert(event, now);
    std::optional<Event> stored = find(event.event_no);
    // Only now: an event may move to the archive until its number can be inserted.
    if (std::optional<Event> archived; inserted && stored && (archived = find_archived(event.event_no))) {
      remove(std::vector{std::to_string(static_cast<std::uint64_t>(stored->id))});
      stored = std::move(archived);
      inserted = false;
    }
    results.push_back(table_.judged(inserted, stored, event));
  }
  return results;
}

std::optional<Event> AdoptedStore::find(std::string_view event_no) {
  for (const auto& [view, parameter] : table_.places_of(event_no))
    if (std::optional<Event> event = look(view, parameter)) return event;
  return find_archived(event_no);
}

std::optional<Event> AdoptedStore::find_archived(std::string_view event_no) {
  if (!table_.has_archive()) return std::nullopt;
  std::optional<Event> event = look(View::archived, event_no);
  if (event) event->archived = true;
  return event;
}

bool AdoptedStore::bring_in(std::size_t most, bool ordered) {
  if (chunk_ == 0) chunk_ = std::max(kFewest, 4 * most);
  if (!complete_ || steady_clock::now() >= rest_until_) return look_at_all(most);
  if (!table_.key_is_id()) return false;
  const std::int64_t newest = newest_key();
  // A key of 2^63 or more is negative here.
  if (newest <= newest_ && (newest < 0) == (newest_ < 0)) return false;
  if (ordered) return look_at_all(most);
  const std::size_t found = register_behind(newest_, chunk_);
  registered_ = found != 0;
  if (found == chunk_) {
    complete_ = false;
    return true;
  }
  newest_ = newest;
  return false;
}

bool AdoptedStore::look_at_all(std::size_t most) {
  const auto begun = steady_clock::now();
  tidy();
  // Before the search: what is committed while it runs is behind this.
  const std::int64_t newest = table_.key_is_id() ? newest_key() : 0;
  const std::size_t found = register_all(chunk_);
  registered_ = found != 0;
  complete_ = found < chunk_;
  if (!complete_) {
    // A search walks all that is registered already: the more there is, the more it should bring.
    chunk_ = std::min(kMost, 2 * chunk_);
    return true;
  }
  newest_ = newest;
  chunk_ = std::max(kFewest, 4 * most);
  const auto took = steady_clock::now() - begun;
  rest_until_ =
      steady_clock::now() + std::clamp<steady_clock::duration>(took * kRestFactor, kShortestRest, kLongestRest);
  return false;
}

std::vector<Event> AdoptedStore::to_change(EventFilter filter, Command command, std::size_t limit, const Ask& ask) {
  tidy();
  if (register_all(kMost) != 0) give_up_flawed();
  // A number that is NULL or bytes in its row is found by find() only.
  std::optional<Event> named;
  if (filter.event_no && ask(filter, Page{1, false, std::nullopt}).empty()) {
    named = find(*std::exchange(filter.event_no, std::nullopt));
    if (!named) return {};
    filter.aggregate_id = filter.aggregate_id.value_or(named->aggregate_id);
  }
  std::vector<Event> chosen;
  Page page;
  page.payloads = false;
  for (bool more = true; more && chosen.size() < limit;) {
    page.limit = named ? kFewest : limit - chosen.size();
    std::vector<Event> events = ask(filter, page);
    more = events.size() == page.limit;
    if (more) page.after_id = events.back().id;
    if (named) std::erase_if(events, [&](const Event& event) { return event.id != named->id; });
    if (command == Command::requeue) {
      refresh(delivery_ids(events));
      for (const Event& unfit : give_up_flawed())
        std::erase_if(events, [&](const Event& event) { return event.id == unfit.id; });
    }
    std::move(events.begin(), events.end(), std::back_inserter(chosen));
  }
  return chosen;
}

std::vector<Event> AdoptedStore::give_up_flawed() {
  if (!table_.may_have_flaws()) return {};
  std::vector<Event> dead = flawed();
  if (dead.empty()) return dead;
  const std::vector<std::int64_t> ids = delivery_ids(dead);
  give_up(ids);
  show(ids);
  return dead;
}

void AdoptedStore::tidy() {
  forget(done(kKeepDone, kMostTidied));
  forget(stale(kMostTidied));
}

/// A claimed event without a payload has no row that may be delivered: it is forgotten.
ClaimResult AdoptedStore::finished(ClaimResult claimed, bool more) {
  std::vector<std::int64_t> withdrawn;
  std::vector<std::int64_t> held;
  for (const Event& event : claimed.events) (event.event_payload.empty() ? withdrawn : held).push_back(event.id);
  if (!withdrawn.empty()) {
    forget(withdrawn);
    claimed.events.erase(std::remove_if(claimed.events.begin(), claimed.events.end(),
                                        [](const Event& event) { return event.event_payload.empty(); }),
                         claimed.events.end());
  }
  if (table_.shows_claims()) show(held);
  claimed.more = claimed.more || more || !withdrawn.empty();
  return claimed;
}

void AdoptedStore::show_settled(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses) {
  std::vector<std::int64_t> ids;
  for (std::size_t at = 0; at < settlements.size(); ++at)
    if (statuses[at] == SettleStatus::applied) ids.push_back(settlements[at].token.id);
  show(ids);
}

std::size_t AdoptedStore::purge(Timestamp before, std::size_t limit) {
  table_.require_finished_time();
  return remove_finished(before, limit);
}

}  // namespace waybill::backends
