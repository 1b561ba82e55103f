#include "common/adopted_store.hpp"

#include <algorithm>
#include <iterator>
#include <limits>

#include "common/adopted_columns.hpp"
#include "common/event_row.hpp"
#include "common/findings.hpp"
#include "common/subscription_tables.hpp"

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

/// A row of adopted_flawed.
Event read_flawed(const Statement& row) {
  Event event;
  event.id = row.integer(0);
  event.event_no = row.text(1);
  event.event_type = row.text(2);
  event.publish_channel = row.text(3);
  event.topic = row.optional_text(4);
  event.fail_reason = row.optional_text(5);
  event.publish_status = Status::failed;
  return event;
}
/// A row of adopted_bad_rows, in words.
std::string read_bad_rows(const Statement& row) {
  const std::string which = row.integer(1) == 1 ? "the row" : std::to_string(row.integer(1)) + " rows, as that";
  return std::string(row.text(0)) + " in " + which + " with key " + row.optional_text(2).value_or("NULL");
}

}  // namespace

AdoptedStore::AdoptedStore(const Driver& driver, AdoptedTable table, bool writable)
    : Table({.name = table.model().table,
             .archive = table.has_archive(),
             .bounded = false,  // the rows are the user's
             .other_writers = false,
             .search_writes = true,
             .signed_ids = table.has_signed_ids()}),
      table_(std::move(table)),
      rows_(driver, table_.delivery_texts()),
      upkeep_(driver, table_.upkeep_texts()) {
  // Prepared once, so that a column that can't be written is told now.
  if (writable) (void)rows_.get_list(text("adopted_show"), 1);
}

Statements& AdoptedStore::view(View which) {
  if (!views_.contains(which)) views_.try_emplace(which, rows_.driver(), table_.view_texts(which));
  return views_.at(which);
}

Statements& AdoptedStore::require(Use use) {
  table_.require(use);
  return upkeep_;
}

std::string_view AdoptedStore::text(std::string_view name) {
  std::string& kept = texts_[name];
  if (kept.empty()) kept = table_.render(rows_.text(name));
  return kept;
}

Statement& AdoptedStore::finished_rows(std::string_view name) {
  std::string free = unowed(*this, table_.key_is_id() ? "{kept_key}" : "d.id");
  if (!free.empty() && !table_.key_is_id())
    free = "(SELECT 1 FROM {delivery} AS d WHERE {link} AND NOT (" + free + ")) IS NULL";
  // Without AUTOINCREMENT SQLite would give the highest key again, and its mark would hide the new event.
  if (!free.empty() && table_.key_is_id() && rows_.driver().dialect == Dialect::sqlite)
    free += " AND {key} < (SELECT max({key_name}) FROM {source})";
  return unless_owed(rows_, text(name), table_.render(free));
}

std::optional<std::vector<std::int64_t>> AdoptedStore::unmarked_rows() {
  if (!table_.key_is_id()) return std::nullopt;
  return integers(named("adopted_unmarked").add(traits().name, kMost));
}

std::optional<Timestamp> AdoptedStore::latest_change() {
  constexpr std::chrono::hours kFarthestZone{14};  // its writers may use their local time
  const std::optional<Timestamp> time = first_time(named("adopted_latest_change"));
  return time && *time > Timestamp{} ? std::optional(*time - kFarthestZone) : std::nullopt;
}

std::size_t AdoptedStore::count_finished(Timestamp before, std::size_t most) {
  table_.require_finished_time();
  return static_cast<std::size_t>(first_integer(finished_rows("adopted_count_finished").add(before, most)).value_or(0));
}

std::size_t AdoptedStore::redate(const WrongTimes& wrong, Timestamp time, std::size_t most) {
  if (table_.render("{redated}").empty()) return 0;
  // The column may keep less than microseconds, and a row must not fall among the wrong ones again.
  const Timestamp until = std::min<Timestamp>(wrong.until, time - std::chrono::seconds{1});
  return named("adopted_redate").add(time, wrong.from, until, most).run();
}

void AdoptedStore::run_on(std::string_view name, std::span<const std::int64_t> ids) {
  in_parts(ids, [&](auto part) { rows_.get_list(text(name), part.size()).add_list(part).run(); });
}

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
  for (const std::string& one : rows_of(named("adopted_bad_rows").add(among), read_bad_rows))
    told.append(told.empty() ? "" : "; ").append(one);
  if (told.empty()) return {Finding::Level::ok, "rows", "each unfinished row can be an event", {}};
  return {Finding::Level::warning, "rows", table_.name() + " has rows that can't be delivered: " + told,
          "mend them, then `waybill retry` those that are dead"};
}

std::vector<AppendResult> AdoptedStore::append(Batch& batch) {
  if (append_text_.empty()) append_text_ = table_.append_text();
  const Timestamp time = now();
  std::vector<AppendResult> results;
  for (const NewEvent& event : batch.events) {
    Statement& row = rows_.get(append_text_);
    for (const AdoptedTable::Value& value : table_.appended(event, time))
      std::visit([&](const auto& one) { row.add(one); }, value);
    bool inserted = insert(row, event);
    std::optional<Event> stored = find(event.event_no);
    // Only now: an event may move to the archive until its number can be inserted.
    if (std::optional<Event> archived; inserted && stored && (archived = find_archived(event.event_no))) {
      rows_.remove(text("adopted_delete"), std::vector{std::to_string(static_cast<std::uint64_t>(stored->id))});
      stored = std::move(archived);
      inserted = false;
    }
    results.push_back(table_.judged(inserted, stored, event));
  }
  return results;
}

std::optional<Event> AdoptedStore::find(std::string_view event_no) {
  for (const auto& [which, parameter] : table_.places_of(event_no))
    if (std::optional<Event> event = first_event(view(which).named("adopted_find").add(parameter))) return event;
  return find_archived(event_no);
}

std::optional<Event> AdoptedStore::find_archived(std::string_view event_no) {
  if (!traits().archive) return std::nullopt;
  std::optional<Event> event = first_event(view(View::archived).named("adopted_find").add(event_no));
  if (event) event->archived = true;
  return event;
}

ClaimResult AdoptedStore::claim(const ClaimRequest& request, const Scan& scan) {
  if (std::exchange(full_scan_, request.full_scan) != request.full_scan) rest_until_ = {};
  const bool more = bring_in(request.limit, request.ordering == Ordering::aggregate);
  std::vector<Event> dead = std::exchange(registered_, false) ? give_up_flawed() : std::vector<Event>{};
  ClaimResult result = finished(scan(), more);
  result.dead = std::move(dead);
  if (may_have_missed_) {
    const Duration rest = std::max(Duration{0}, std::chrono::ceil<Duration>(rest_until_ - steady_clock::now()));
    result.rescan_in = std::min(rest, result.rescan_in.value_or(rest));
  }
  return result;
}

bool AdoptedStore::bring_in(std::size_t most, bool ordered) {
  if (chunk_ == 0) chunk_ = std::max(kFewest, 4 * most);
  if (!complete_ || steady_clock::now() >= rest_until_) return look_at_all(most);
  if (!table_.key_is_id()) return false;
  const std::int64_t newest = newest_key();
  // A key of 2^63 or more is negative here.
  if (newest <= newest_ && (newest < 0) == (newest_ < 0)) return false;
  if (ordered) return look_at_all(most);
  Statement& behind = named("adopted_register_behind").add_now();
  const std::size_t found = (traits().signed_ids ? behind.add(newest_) : behind.add_id(newest_)).add(chunk_).run();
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
  may_have_missed_ = false;
  newest_ = newest;
  chunk_ = std::max(kFewest, 4 * most);
  const auto took = steady_clock::now() - begun;
  rest_until_ =
      steady_clock::now() + std::clamp<steady_clock::duration>(took * kRestFactor, kShortestRest, kLongestRest);
  return false;
}

std::vector<std::int64_t> AdoptedStore::to_change(EventFilter filter, Command command, std::size_t limit,
                                                  const Ask& ask) {
  tidy();
  if (register_all(kMost) != 0) give_up_flawed();
  // A number that is NULL or bytes in its row is found by find() only.
  std::optional<Event> numbered;
  if (filter.event_no && ask(filter, Page{1, false, std::nullopt}).empty()) {
    numbered = find(*std::exchange(filter.event_no, std::nullopt));
    if (!numbered) return {};
    filter.aggregate_id = filter.aggregate_id.value_or(numbered->aggregate_id);
  }
  std::vector<Event> chosen;
  Page page;
  page.payloads = false;
  for (bool more = true; more && chosen.size() < limit;) {
    page.limit = numbered ? kFewest : limit - chosen.size();
    std::vector<Event> events = ask(filter, page);
    more = events.size() == page.limit;
    if (more) page.after_id = events.back().id;
    if (numbered) std::erase_if(events, [&](const Event& event) { return event.id != numbered->id; });
    if (command == Command::requeue) {
      run_on("adopted_refresh", ids_of(events));
      for (const Event& unfit : give_up_flawed())
        std::erase_if(events, [&](const Event& event) { return event.id == unfit.id; });
    }
    std::move(events.begin(), events.end(), std::back_inserter(chosen));
  }
  return ids_of(chosen);
}

std::vector<Event> AdoptedStore::give_up_flawed() {
  if (!table_.may_have_flaws()) return {};
  std::vector<Event> dead = rows_of(named("adopted_flawed"), read_flawed);
  if (dead.empty()) return dead;
  const std::vector<std::int64_t> ids = ids_of(dead);
  in_parts(ids,
           [&](auto part) { rows_.get_list(text("adopted_give_up"), part.size()).add_now().add_list(part).run(); });
  show(ids);
  return dead;
}

/// Forgets what was delivered a while ago, and what was given up and changed by hand since.
void AdoptedStore::tidy() {
  // Where the key is not the id, subscriptions know an event by its row here.
  const auto tidied = [&](std::string_view name, std::string_view id) -> Statement& {
    return unless_owed(rows_, text(name), table_.key_is_id() ? "" : table_.render(unowed(*this, id)));
  };
  forget(integers(tidied("adopted_done", "{delivery}.id").add(now() - kKeepDone, kMostTidied)));
  forget(integers(tidied("adopted_stale", "d.id").add(kMostTidied)));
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

std::vector<MissingPart> AdoptedStore::needed(std::vector<MissingPart> parts) const {
  const TableModel& model = table_.model();
  const auto is_beside = [&](const std::string& table) {
    return is_message_table(model) && std::any_of(kMessageTables.begin(), kMessageTables.end(),
                                                  [&](const auto& names) { return names.second == table; });
  };
  std::erase_if(parts, [&](const MissingPart& part) {
    return part.table != model.table && part.table != model.delivery_table && !is_beside(part.table) &&
           !part.table.starts_with("waybill_subscription");
  });
  return parts;
}

}  // namespace waybill::backends
