// Registers the rows of an existing (adopted) table, and removes them from the delivery table when they are done.
//
// An existing table lacks the columns for leases and retries. So before a row can be claimed, it is "registered": it
// gets a row in Waybill's delivery table, which holds that state. A full search for unregistered rows reads all pending
// rows, so it is paced. Between full searches, a table whose key is the event id is searched only above the highest
// known key.
//
// The statements named adopted_… are in adopted.sql. The "highest known key" is highest_registered_key_. A delivery row
// is "replaced" if its key now belongs to another row, or if its row was set to pending again after its success. It is
// deleted then, so that the row is registered as a new event.

#include <limits>

#include "features/adopted/adopted_filters.hpp"
#include "features/adopted/adopted_key_reuse.hpp"
#include "features/adopted/adopted_store.hpp"
#include "sql/counters.hpp"
#include "sql/event_row.hpp"
#include "sql/owed_events.hpp"
#include "features/subscriptions/subscription_tables.hpp"

namespace waybill::backends {
namespace {

constexpr std::size_t kMinRegistrationChunk = 1000;
constexpr std::size_t kMaxRegistrationChunk = 10000;
/// A delivered event keeps its delivery row this long, so that a relay can still look up the outcome of a COMMIT whose
/// answer was lost, or find the next event of its aggregate.
constexpr std::chrono::seconds kDeliveredRowRetention{5};
constexpr std::size_t kMaxRowsPerCleanup = 5000;

}  // namespace

// Registers new rows before a claim, by a full search if one is due or a backlog is left, and otherwise by a search
// above the highest known key. Returns true if unregistered rows may remain. If another connection is registering rows,
// it waits for that only if `waits` is set.
bool AdoptedStore::register_before_claim(const ClaimRequest& request, bool waits) {
  was_registration_locked_ = false;
  const bool is_resting = !full_scan_pacer_.is_due();
  // A backlog is registered further only when claims run short, since each search walks the registered rows.
  if (!is_backlog_registered_ && is_resting && was_last_claim_full_) return true;
  if (!is_backlog_registered_ || !is_resting) return lock_registration(waits) && scan_all_and_register(request);
  if (!table_.key_is_id()) return false;
  const std::int64_t newest = newest_key();
  // An unsigned key of 2^63 or more is negative here, so a change of sign counts as a new key too.
  if ((newest <= highest_registered_key_ && (newest < 0) == (highest_registered_key_ < 0)) || !lock_registration(waits))
    return false;
  // A row with a lower key that was committed late may have to go before the new one, and only a full search finds it.
  if (request.ordering == Ordering::aggregate) return scan_all_and_register(request);
  is_backlog_registered_ = register_rows(request.lease, registration_chunk_rows_,
                                         {.after_key = highest_registered_key_}) < registration_chunk_rows_;
  if (is_backlog_registered_) highest_registered_key_ = newest;
  return !is_backlog_registered_;
}

// Registers rows without claiming them, and returns true if it should be called again. The caller paces itself, so this
// always does a full search. After a result of false the caller may sleep until the next commit. So the check for
// replaced rows may be put off only while a backlog is being registered, and the result is then true.
bool AdoptedStore::discover_new_rows(bool waits) {
  if (waits || is_backlog_registered_) replaced_row_check_pacer_.make_due();
  const bool compares = replaced_row_check_pacer_.is_due();
  registration_chunk_rows_ = kMaxRegistrationChunk;
  const bool more = lock_registration(waits) && (scan_all_and_register({}) || !compares);
  // Claims report dead events, but a connection that serves subscriptions or `retry` makes none.
  for (const Event& event : std::exchange(unreported_dead_events_, {}))
    if (log_) log_(LogLevel::warning, event.event_no + " is dead: " + event.fail_reason.value_or(""));
  return more;
}

// Takes the lock for registering rows, if one is needed, and returns false if another connection holds it. Only one
// connection at a time may register rows where the delivery table assigns the ids (they must follow the order of the
// rows), where KeyReuseDetector tracks the keys, or where rows are copied (each must be copied once).
bool AdoptedStore::lock_registration(bool waits) {
  if (table_.key_is_id() && !table_.is_numbered_by_key() && !copies_) return true;
  was_registration_locked_ =
      !lock_metadata_entry(source_table_entry(rows_.driver(), table_.model().delivery_table).name, waits);
  return !was_registration_locked_;
}

// Does a full search, and registers one chunk of rows. Returns true if unregistered rows may remain.
bool AdoptedStore::scan_all_and_register(const ClaimRequest& request) {
  full_scan_pacer_.begin();
  const std::size_t usual_chunk = std::max(kMinRegistrationChunk, 4 * request.limit);
  if (registration_chunk_rows_ == 0) registration_chunk_rows_ = usual_chunk;
  if (copies_) copies_->copy_rows_unless_triggered();
  delete_obsolete_deliveries();
  // Read before the search, so that rows committed during the search count as new afterwards.
  const std::int64_t newest = table_.key_is_id() ? newest_key() : 0;
  const KeyRange range{.last = is_backlog_registered_ ? std::nullopt : last_key_of_next_chunk()};
  const bool compares = replaced_row_check_pacer_.is_due();
  if (compares) delete_replaced_deliveries(range);
  is_backlog_registered_ =
      register_rows(request.lease, registration_chunk_rows_, range) < registration_chunk_rows_ && !range.last;
  full_scan_pacer_.end();
  if (!is_backlog_registered_) {
    registration_chunk_rows_ = std::min(kMaxRegistrationChunk, 2 * registration_chunk_rows_);
    return true;
  }
  may_have_missed_rows_ = may_have_missed_rows_ && !compares;
  highest_registered_key_ = newest;
  registration_chunk_rows_ = usual_chunk;
  return false;
}

// Without an upper bound, each search would read and sort the whole backlog to get one chunk of it.
std::optional<std::int64_t> AdoptedStore::last_key_of_next_chunk() {
  if (!table_.key_is_id()) return std::nullopt;
  const std::int64_t lowest = traits().signed_ids ? std::numeric_limits<std::int64_t>::min() : 0;
  const std::int64_t registered = first_integer(named_statement("adopted_highest_id")).value_or(lowest);
  return first_integer(add_key(named_statement("adopted_pending_key"), registered).add(registration_chunk_rows_ - 1));
}

Statement& AdoptedStore::bind_upper_key_bound(Statement& statement, const KeyRange& range) const {
  if (!table_.key_is_id()) return statement;
  // For unsigned keys, -1 is the highest value.
  return add_key(statement, range.last.value_or(traits().signed_ids ? std::numeric_limits<std::int64_t>::max() : -1));
}

std::size_t AdoptedStore::register_rows(Duration lease, std::size_t most, KeyRange range) {
  std::optional<KeyReuseDetector> reuse;
  if (table_.is_numbered_by_key())
    reuse.emplace(rows_, table_, [this](std::string_view name) -> Statement& { return named_statement(name); });
  const bool is_reused = reuse && reuse->detect_reused_keys(now());
  if (is_reused) {
    // Rows with lower keys are new, too, and come first.
    delete_replaced_deliveries(range);
    range.after_key.reset();
  }
  Statement& insert =
      named_statement(range.after_key ? "adopted_register_behind" : "adopted_register").add_now().add(lease.count());
  const std::size_t found =
      (range.after_key ? add_key(insert, *range.after_key) : bind_upper_key_bound(insert, range)).add(most).run();
  if (reuse && (is_reused || found != 0)) reuse->record_highest_row();
  if (found == 0) return 0;
  for (Event& event : mark_invalid_rows_dead()) unreported_dead_events_.push_back(std::move(event));
  return found;
}

// This search reads every unfinished row, so it has its own pause, which ordered claims do not shorten. An event in
// progress is kept until it is settled, because its holder's token could match the event that replaces it.
void AdoptedStore::delete_replaced_deliveries(const KeyRange& range) {
  replaced_row_check_pacer_.begin();
  const std::vector<std::int64_t> ids = lock_and_delete_deliveries([&] {
    return integers(bind_upper_key_bound(named_statement("adopted_replaced"), range).add(kMaxRegistrationChunk));
  });
  note_changed(*this, ids);
  if (ids.size() != kMaxRegistrationChunk) replaced_row_check_pacer_.end();
}

// Marks the rows that are not valid events as dead, and returns them. The statement that registered or refreshed them
// has given them a special status, by which adopted_flawed finds them.
std::vector<Event> AdoptedStore::mark_invalid_rows_dead() {
  if (!table_.may_have_invalid_rows()) return {};
  std::vector<Event> dead = rows_of(named_statement("adopted_flawed"), read_dead_event);
  if (dead.empty()) return dead;
  const std::vector<std::int64_t> ids = ids_of(dead);
  in_parts(ids, [&](auto part) {
    rows_.get_list(query_text("adopted_give_up"), part.size()).add_now().add_list(part).run();
  });
  const std::size_t told = unreported_dead_events_.size();
  show(ids);
  unreported_dead_events_.resize(told);  // If the table also refuses the row, the event is still reported once.
  return dead;
}

/// Removes the delivery rows that are no longer needed:
/// - adopted_done finds the events that were delivered a while ago.
/// - adopted_stale finds waiting, dead and cancelled events whose row is gone or was finished by hand, and dead and
///   cancelled ones whose row was set to pending again.
/// - adopted_given_back finds the rows that another sender had in progress and has let go of.
void AdoptedStore::delete_obsolete_deliveries() {
  // Where the key is not the id, an event's id exists only in its delivery row. Subscriptions refer to that id, so the
  // row must stay while one of them still needs the event.
  const bool is_needed = !table_.key_is_id() && has_subscriptions(rows_, traits().name);
  const auto tidied = [&](std::string_view name, std::string_view id) -> Statement& {
    return get_with_unneeded_condition(rows_, query_text(name),
                                       is_needed ? table_.render(not_needed_condition(*this, id)) : "");
  };
  const Timestamp done_before = now() - kDeliveredRowRetention;
  const auto search = [&] {
    std::vector<std::int64_t> ids =
        integers(tidied("adopted_done", "{delivery}.id").add(done_before, kMaxRowsPerCleanup));
    for (const std::int64_t id : integers(tidied("adopted_stale", "d.id").add(kMaxRowsPerCleanup))) ids.push_back(id);
    return ids;
  };
  if (!table_.model().status.in_progress.empty())
    lock_and_delete_deliveries([&] { return integers(named_statement("adopted_given_back")); });
  // While the subscriptions' note is locked, no replay can queue an event that is about to be forgotten.
  if (!is_needed || (!search().empty() && lock_metadata_entry(note_name(*this, kSubscriptionsNote), false)))
    lock_and_delete_deliveries(search);
}

// On a server, another relay may have replaced or claimed a delivery row since the search saw it. So the rows are
// locked, without waiting, and searched for again.
std::vector<std::int64_t> AdoptedStore::lock_and_delete_deliveries(
    const std::function<std::vector<std::int64_t>()>& search) {
  std::vector<std::int64_t> ids = search();
  if (const std::string_view lockable = rows_.driver().text("lockable_rows"); !lockable.empty() && !ids.empty()) {
    std::set<std::int64_t> locked;
    in_parts(ids, [&](auto part) {
      for (const std::int64_t id : integers(rows_.get_list(lockable, part.size()).add_list(part))) locked.insert(id);
    });
    ids = search();
    std::erase_if(ids, [&](std::int64_t id) { return !locked.contains(id); });
  }
  delete_delivery_rows(ids);
  return ids;
}

}  // namespace waybill::backends
