// Registers the rows of an existing (adopted) table, and removes them from the delivery table when they are done.
//
// An existing table lacks the columns for leases and retries. So before a row can be claimed, it is "registered": it
// gets a row in Waybill's delivery table, which holds that state. A full search for unregistered rows reads all pending
// rows, so it is paced. Between full searches, a table whose key is the event id is searched only above the highest
// known key.

#include <limits>

#include "common/adopted/adopted_filters.hpp"
#include "common/adopted/adopted_key_reuse.hpp"
#include "common/adopted/adopted_store.hpp"
#include "common/counters.hpp"
#include "common/event_row.hpp"
#include "common/subscription_changes.hpp"
#include "common/subscription_tables.hpp"

namespace waybill::backends {
namespace {

constexpr std::size_t kFewest = 1000;
constexpr std::size_t kMost = 10000;
constexpr std::chrono::seconds kKeepDone{5};  ///< A lost COMMIT may be looked up, or a hint followed, for so long.
constexpr std::size_t kMostTidied = 5000;

}  // namespace

// Registers new rows before a claim. Returns true if unregistered rows may remain.
bool AdoptedStore::bring_in(const ClaimRequest& request, bool waits) {
  was_locked_out_ = false;
  const bool is_resting = !searches_.is_due();
  // A backlog is registered further only when claims run short, since each search walks the registered rows.
  if (!complete_ && is_resting && has_enough_) return true;
  if (!complete_ || !is_resting) return lock_registration(waits) && look_at_all(request);
  if (!table_.key_is_id()) return false;
  const std::int64_t newest = newest_key();
  // A key of 2^63 or more is negative here.
  if ((newest <= newest_ && (newest < 0) == (newest_ < 0)) || !lock_registration(waits)) return false;
  if (request.ordering == Ordering::aggregate) return look_at_all(request);
  complete_ = register_rows(request.lease, chunk_, {.behind = newest_}) < chunk_;
  if (complete_) newest_ = newest;
  return !complete_;
}

// The caller pauses by itself, and after a full search it may wait for the next commit. So only a search that continues
// a backlog may skip the check for replaced rows.
bool AdoptedStore::discover(bool waits) {
  if (waits || complete_) comparisons_.make_due();
  const bool compares = comparisons_.is_due();
  chunk_ = kMost;
  const bool more = lock_registration(waits) && (look_at_all({}) || !compares);
  // Claims report dead events, but a connection that serves subscriptions or `retry` makes none.
  for (const Event& event : std::exchange(dead_, {}))
    if (log_) log_(LogLevel::warning, event.event_no + " is dead: " + event.fail_reason.value_or(""));
  return more;
}

// Only one connection at a time may register rows where the delivery table assigns the ids (they must follow the order
// of the rows), where notes track the keys, or where rows are copied (each must be copied once).
bool AdoptedStore::lock_registration(bool waits) {
  if (table_.key_is_id() && !table_.is_numbered_by_key() && !copies_) return true;
  was_locked_out_ = !lock_note(served_table_note(rows_.driver(), table_.model().delivery_table).name, waits);
  return !was_locked_out_;
}

// Does a full search, and registers one chunk of rows. Returns true if unregistered rows may remain.
bool AdoptedStore::look_at_all(const ClaimRequest& request) {
  searches_.begin();
  const std::size_t usual_chunk = std::max(kFewest, 4 * request.limit);
  if (chunk_ == 0) chunk_ = usual_chunk;
  if (copies_) copies_->catch_up();
  tidy();
  // Read before the search, so that rows committed during the search count as new afterwards.
  const std::int64_t newest = table_.key_is_id() ? newest_key() : 0;
  const KeyRange range{.last = complete_ ? std::nullopt : end_of_next_part()};
  const bool compares = comparisons_.is_due();
  if (compares) forget_replaced(range);
  complete_ = register_rows(request.lease, chunk_, range) < chunk_ && !range.last;
  searches_.end();
  if (!complete_) {
    chunk_ = std::min(kMost, 2 * chunk_);
    return true;
  }
  may_have_missed_ = may_have_missed_ && !compares;
  newest_ = newest;
  chunk_ = usual_chunk;
  return false;
}

// Without an upper bound, each search would read and sort the whole backlog to get one chunk of it.
std::optional<std::int64_t> AdoptedStore::end_of_next_part() {
  if (!table_.key_is_id()) return std::nullopt;
  const std::int64_t lowest = traits().signed_ids ? std::numeric_limits<std::int64_t>::min() : 0;
  const std::int64_t registered = first_integer(named("adopted_highest_id")).value_or(lowest);
  return first_integer(add_key(named("adopted_pending_key"), registered).add(chunk_ - 1));
}

Statement& AdoptedStore::add_last_key(Statement& statement, const KeyRange& range) const {
  if (!table_.key_is_id()) return statement;
  // For unsigned keys, -1 is the highest value.
  return add_key(statement, range.last.value_or(traits().signed_ids ? std::numeric_limits<std::int64_t>::max() : -1));
}

std::size_t AdoptedStore::register_rows(Duration lease, std::size_t most, KeyRange range) {
  std::optional<KeyReuse> reuse;
  if (table_.is_numbered_by_key())
    reuse.emplace(rows_, table_, [this](std::string_view name) -> Statement& { return named(name); });
  const bool is_reused = reuse && reuse->notice(now());
  if (is_reused) {
    // Rows with lower keys are new, too, and come first.
    forget_replaced(range);
    range.behind.reset();
  }
  Statement& insert = named(range.behind ? "adopted_register_behind" : "adopted_register").add_now().add(lease.count());
  const std::size_t found =
      (range.behind ? add_key(insert, *range.behind) : add_last_key(insert, range)).add(most).run();
  if (reuse && (is_reused || found != 0)) reuse->remember();
  if (found == 0) return 0;
  for (Event& event : give_up_flawed()) dead_.push_back(std::move(event));
  return found;
}

// This search reads every unfinished row, so it has its own pause, which ordered claims do not shorten. An event in
// progress is kept until it is settled, because its holder's token could match the event that replaces it.
void AdoptedStore::forget_replaced(const KeyRange& range) {
  comparisons_.begin();
  const std::vector<std::int64_t> ids =
      forget_found([&] { return integers(add_last_key(named("adopted_replaced"), range).add(kMost)); });
  note_changed(*this, ids);
  if (ids.size() != kMost) comparisons_.end();
}

// Marks the newly registered rows that are not valid events as dead, and returns them.
std::vector<Event> AdoptedStore::give_up_flawed() {
  if (!table_.may_have_flaws()) return {};
  std::vector<Event> dead = rows_of(named("adopted_flawed"), read_dead);
  if (dead.empty()) return dead;
  const std::vector<std::int64_t> ids = ids_of(dead);
  in_parts(ids,
           [&](auto part) { rows_.get_list(text("adopted_give_up"), part.size()).add_now().add_list(part).run(); });
  const std::size_t told = dead_.size();
  show(ids);
  dead_.resize(told);  // If the table also refuses the row, the event is still reported once.
  return dead;
}

/// Removes the delivery rows of events that were delivered a while ago, or that died and were then changed manually.
void AdoptedStore::tidy() {
  // Where the key is not the id, subscriptions know an event by its row here.
  const bool is_needed = !table_.key_is_id() && has_subscriptions(rows_, traits().name);
  const auto tidied = [&](std::string_view name, std::string_view id) -> Statement& {
    return unless_owed(rows_, text(name), is_needed ? table_.render(unowed(*this, id)) : "");
  };
  const Timestamp done_before = now() - kKeepDone;
  const auto search = [&] {
    std::vector<std::int64_t> ids = integers(tidied("adopted_done", "{delivery}.id").add(done_before, kMostTidied));
    for (const std::int64_t id : integers(tidied("adopted_stale", "d.id").add(kMostTidied))) ids.push_back(id);
    return ids;
  };
  if (!table_.model().status.in_progress.empty()) forget_found([&] { return integers(named("adopted_given_back")); });
  // While the subscriptions' note is locked, no replay can queue an event that is about to be forgotten.
  if (!is_needed || (!search().empty() && lock_note(note_name(*this, kSubscriptionsNote), false))) forget_found(search);
}

// On a server, another relay may have replaced or claimed a delivery row since the search saw it. So the rows are
// locked, without waiting, and searched for again.
std::vector<std::int64_t> AdoptedStore::forget_found(const std::function<std::vector<std::int64_t>()>& search) {
  std::vector<std::int64_t> ids = search();
  if (const std::string_view lockable = rows_.driver().text("lockable_rows"); !lockable.empty() && !ids.empty()) {
    std::set<std::int64_t> locked;
    in_parts(ids, [&](auto part) {
      for (const std::int64_t id : integers(rows_.get_list(lockable, part.size()).add_list(part))) locked.insert(id);
    });
    ids = search();
    std::erase_if(ids, [&](std::int64_t id) { return !locked.contains(id); });
  }
  forget(ids);
  return ids;
}

}  // namespace waybill::backends
