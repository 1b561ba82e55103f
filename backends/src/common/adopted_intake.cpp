// How the rows of an adopted table get into its delivery table, and how they leave it.

#include "common/adopted_filters.hpp"
#include "common/adopted_key_reuse.hpp"
#include "common/adopted_store.hpp"
#include "common/books.hpp"
#include "common/event_row.hpp"
#include "common/subscription_changes.hpp"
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

steady_clock::time_point end_of_rest(steady_clock::time_point begun, steady_clock::duration shortest) {
  const auto now = steady_clock::now();
  return now + std::clamp<steady_clock::duration>((now - begun) * kRestFactor, shortest, kLongestRest);
}

}  // namespace

bool AdoptedStore::bring_in(const ClaimRequest& request, bool waits) {
  was_locked_out_ = false;
  if (!complete_ || steady_clock::now() >= rest_until_) return lock_intake(waits) && look_at_all(request);
  if (!table_.key_is_id()) return false;
  const std::int64_t newest = newest_key();
  // A key of 2^63 or more is negative here.
  if ((newest <= newest_ && (newest < 0) == (newest_ < 0)) || !lock_intake(waits)) return false;
  if (request.ordering == Ordering::aggregate) return look_at_all(request);
  complete_ = register_rows(request.lease, chunk_, newest_) < chunk_;
  if (complete_) newest_ = newest;
  return !complete_;
}

bool AdoptedStore::discover(bool waits) {
  if (waits) compare_again_ = {};
  chunk_ = kMost;
  const bool more = lock_intake(waits) && look_at_all({});
  // No claim may follow on this connection.
  for (const Event& event : std::exchange(dead_, {}))
    if (log_) log_(LogLevel::warning, event.event_no + " is dead: " + event.fail_reason.value_or(""));
  return more;
}

// Ids that the delivery table gives must follow the order of the rows, notes about keys must follow the registrations,
// and a row must be copied once. So there only one connection at a time registers rows.
bool AdoptedStore::lock_intake(bool waits) {
  if (table_.key_is_id() && !table_.is_numbered_by_key() && !copies_) return true;
  was_locked_out_ = !lock_note(served_note(rows_.driver(), table_.model().delivery_table), waits);
  return !was_locked_out_;
}

bool AdoptedStore::look_at_all(const ClaimRequest& request) {
  const auto begun = steady_clock::now();
  const std::size_t usual_chunk = std::max(kFewest, 4 * request.limit);
  if (chunk_ == 0) chunk_ = usual_chunk;
  if (copies_) copies_->catch_up();
  tidy();
  // Before the search: what is committed while it runs is behind this.
  const std::int64_t newest = table_.key_is_id() ? newest_key() : 0;
  const bool compares = begun >= compare_again_;
  if (compares) forget_replaced();
  complete_ = register_rows(request.lease, chunk_) < chunk_;
  if (!complete_) {
    // A search walks all that is registered already: the more there is, the more it should bring.
    chunk_ = std::min(kMost, 2 * chunk_);
    return true;
  }
  may_have_missed_ = may_have_missed_ && !compares;
  newest_ = newest;
  chunk_ = usual_chunk;
  rest_until_ = end_of_rest(begun, kShortestRest);
  return false;
}

std::size_t AdoptedStore::register_rows(Duration lease, std::size_t most, std::optional<std::int64_t> behind) {
  std::optional<KeyReuse> reuse;
  if (table_.is_numbered_by_key())
    reuse.emplace(rows_, table_, [this](std::string_view name) -> Statement& { return named(name); });
  const bool is_reused = reuse && reuse->notice(now());
  if (is_reused) {
    // Rows with lower keys are new, too, and come first.
    forget_replaced();
    behind.reset();
  }
  Statement& insert = named(behind ? "adopted_register_behind" : "adopted_register").add_now().add(lease.count());
  if (behind) traits().signed_ids ? insert.add(*behind) : insert.add_id(*behind);
  const std::size_t found = insert.add(most).run();
  if (reuse && (is_reused || found != 0)) reuse->remember();
  if (found == 0) return 0;
  for (Event& event : give_up_flawed()) dead_.push_back(std::move(event));
  return found;
}

// It reads every unfinished row, so it rests longer than the other searches have to. An event that is in progress
// stays until it is settled, or its holder's token could fit the new one.
void AdoptedStore::forget_replaced() {
  const auto begun = steady_clock::now();
  const std::vector<std::int64_t> ids = integers(named("adopted_replaced").add(kMost));
  forget(ids);
  note_changed(*this, ids);
  compare_again_ = ids.size() == kMost ? begun : end_of_rest(begun, {});
}

std::vector<Event> AdoptedStore::give_up_flawed() {
  if (!table_.may_have_flaws()) return {};
  std::vector<Event> dead = rows_of(named("adopted_flawed"), read_dead);
  if (dead.empty()) return dead;
  const std::vector<std::int64_t> ids = ids_of(dead);
  in_parts(ids,
           [&](auto part) { rows_.get_list(text("adopted_give_up"), part.size()).add_now().add_list(part).run(); });
  const std::size_t told = dead_.size();
  show(ids);
  dead_.resize(told);  // A row may be refused, too, but it dies once.
  return dead;
}

/// Forgets what was delivered a while ago, and what was given up and changed by hand since.
void AdoptedStore::tidy() {
  // Where the key is not the id, subscriptions know an event by its row here.
  const bool is_needed = !table_.key_is_id() && has_subscriptions(rows_, traits().name);
  const auto tidied = [&](std::string_view name, std::string_view id) -> Statement& {
    return unless_owed(rows_, text(name), is_needed ? table_.render(unowed(*this, id)) : "");
  };
  const auto search = [&] {
    std::vector<std::int64_t> ids =
        integers(tidied("adopted_done", "{delivery}.id").add(now() - kKeepDone, kMostTidied));
    for (const std::int64_t id : integers(tidied("adopted_stale", "d.id").add(kMostTidied))) ids.push_back(id);
    return ids;
  };
  if (!table_.model().status.in_progress.empty()) forget(integers(named("adopted_given_back")));
  const std::vector<std::int64_t> ids = search();
  if (!is_needed) return forget(ids);
  // A replay may have queued one of them since. It can't while its note is locked.
  if (!ids.empty() && lock_note(note_name(*this, kSubscriptionsNote), false)) forget(search());
}

}  // namespace waybill::backends
