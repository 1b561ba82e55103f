// Implements Janitor. A pass purges and archives old events (the two kinds of "removal"),
// returns unused space, and updates the daily counts.
//
// It works in steps, each followed by a pause in which other writers get the database. No fixed step size would suit
// both a small device and a busy server, so steps adapt to the time that they take. That alone would let a busy store
// grow without end. So a removal also owes two events for each one that is written while it runs, and while it owes
// any, its steps are as large as the debt and its pauses as short as can be.
//
// Janitors with the same retention elect one of them through a lease in a note. The lease only avoids
// duplicate work. Nothing depends on it for safety.

#include "waybill/janitor.hpp"

#include <algorithm>
#include <utility>

#include "core/internal/notes.hpp"
#include "core/internal/removal_rules.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/wait.hpp"
#include "features/retention/late_retention.hpp"

namespace waybill {
namespace {

/// A step covers at least this many events or pages. Smaller steps save nothing, as the commit then dominates.
constexpr std::size_t kMinItemsPerStep = 32;
constexpr std::size_t kMaxItemsPerStep = 1000;
/// The shortest pause is longer than SQLite's busy handler sleeps after waiting for one step, so a waiting writer gets
/// in.
constexpr Duration kMinPauseBetweenSteps = std::chrono::milliseconds{12};
constexpr Duration kMaxPauseBetweenSteps = std::chrono::seconds{1};
constexpr Duration kMaxJanitorLeaseDuration = std::chrono::minutes{20};

std::string janitor_lease_note_name(const Retention& retention) {
  const auto text_of = [](std::optional<Duration> age) { return age ? format_duration(*age) : "-"; };
  return notes::named(notes::kUpkeep, text_of(retention.archive_after) + " " + text_of(retention.purge_after));
}

std::optional<Duration> retention_age_for(Removal removal, const Retention& retention) {
  return removal == Removal::purge ? retention.purge_after : retention.archive_after;
}

/// Returns when a lease ends. Its stored text is `END OWNER`.
Timestamp janitor_lease_end(const std::string& text) {
  return parse_time(text.substr(0, text.find(' '))).value_or(Timestamp{});
}

/// Without a debt the janitor works a quarter of the time, because above a third all of Waybill's SQLite writers pause.
Duration pause_after_step(Duration took) { return std::clamp(3 * took, kMinPauseBetweenSteps, kMaxPauseBetweenSteps); }

/// Counts the events that a removal owes. It tells new events by their ids, so it sees those of every writer.
class RemovalDebt {
 public:
  explicit RemovalDebt(IEventRepository& store) : store_(store), newest_id_(read_newest_id()) {}

  /// Returns the debt after a step that has removed so many events.
  std::size_t after_step(std::size_t removed) {
    std::size_t written = 0;
    store_.scan({}, {kMaxDebt / kRemovalsPerNewEvent, false, newest_id_, false}, [&](const EventSummary& event) {
      newest_id_ = event.id;
      ++written;
      return true;
    });
    if (written * kRemovalsPerNewEvent == kMaxDebt) newest_id_ = read_newest_id();
    owed_ = std::min(owed_ + written * kRemovalsPerNewEvent, kMaxDebt);
    return owed_ -= std::min(owed_, removed);
  }

 private:
  /// With two, a pass takes no longer than the pause before it, and so no event stays beyond two such pauses.
  static constexpr std::size_t kRemovalsPerNewEvent = 2;
  /// After a burst, the janitor soon goes back to its own pace.
  static constexpr std::size_t kMaxDebt = 10 * kMaxItemsPerStep;

  std::optional<std::int64_t> read_newest_id() {
    const std::vector<Event> newest = store_.query({}, {1, true, std::nullopt, false});
    return newest.empty() ? std::nullopt : std::optional(newest.front().id);
  }

  IEventRepository& store_;
  std::optional<std::int64_t> newest_id_;
  std::size_t owed_{0};
};

/// Repeats `step` until it does nothing or `rest` returns false, and adds its results to `total`. Steps grow while they
/// are quick, and shrink otherwise.
void run_in_steps(IEventRepository& store, std::optional<RemovalDebt> debt, std::size_t& total,
                  const Janitor::Rest& rest, const std::function<std::size_t(std::size_t)>& step) {
  // A step holds up all writers of a file. On a server it locks only finished rows, and the subscriptions.
  const Duration target = std::chrono::milliseconds{store.store_traits().file.empty() ? 50 : 2};
  for (std::size_t most = kMinItemsPerStep, owed = 0;;) {
    const Timestamp begun = store.now();
    const std::size_t done = step(std::clamp(owed, most, kMaxItemsPerStep));
    const Duration took = store.now() - begun;
    total += done;
    if (done == 0) return;
    if (debt) owed = debt->after_step(done);
    if (!rest(owed != 0 ? kMinPauseBetweenSteps : pause_after_step(took))) return;
    const std::size_t more = took < target / 4 ? most : most / 4;
    most = std::clamp(took < target ? most + more : most - most / 4, kMinItemsPerStep, kMaxItemsPerStep);
  }
}

}  // namespace

Janitor::Janitor(IEventRepository& store, JanitorOptions options, Rest rest)
    : store_(store),
      options_(std::move(options)),
      pause_between_steps_(std::move(rest)),
      lease_note_name_(janitor_lease_note_name(options_.retention)) {
  store_.services().work_in_background();
}

JanitorReport Janitor::pass() {
  JanitorReport report;
  is_pass_ended_ = false;
  const auto attempt = [&](const auto& work) {
    try {
      if (!is_pass_ended_) work();
    } catch (const StorageError& error) {
      report.errors.push_back(error);
    }
  };
  attempt([&] { is_pass_ended_ = is_leased_by_other(notes::kUpkeep.with_name(lease_note_name_).read(store_)); });
  if (!report.errors.empty()) return report;
  // Purge first: events that are old enough for that need not be archived, and a full disk gets room.
  attempt([&] { remove(Removal::purge, report.purged); });
  attempt([&] { remove(Removal::archive, report.archived); });
  const Rest rest = [this](Duration pause) { return pause_and_renew_lease(pause); };
  const auto shrink = [this](std::size_t most) { return store_.services().return_space(most); };
  attempt([&] { run_in_steps(store_, std::nullopt, report.pages, rest, shrink); });
  attempt([&] { roll_up_daily_counts(report.days); });  // Last, because only this knows when its step is the last one.
  if (report.errors.empty()) return report;
  admin::record_maintenance_failure(store_, options_.retention, report.errors.front().what());
  try {
    resign();  // Another process may have the rights, or the release, that this one lacks.
  } catch (const StorageError&) {
    // The lease then ends by itself.
  }
  return report;
}

void Janitor::resign() {
  if (!own_lease_text_.empty()) (void)store_.replace_note(lease_note_name_, std::exchange(own_lease_text_, {}), "");
}

// Returns whether another janitor holds the lease. One that ends later than any lease can last was written under a
// wrong clock, and is ignored.
bool Janitor::is_leased_by_other(const std::string& text) {
  const Timestamp now = store_.now();
  return text != own_lease_text_ && janitor_lease_end(text) > now &&
         !is_ahead(janitor_lease_end(text), now + kMaxJanitorLeaseDuration);
}

// Takes or renews the lease. Returns false if another janitor has it.
bool Janitor::acquire_or_renew_lease() {
  const Duration length = std::min(2 * options_.every + kClockTolerance, kMaxJanitorLeaseDuration);
  const Timestamp end = store_.now() + length;
  // To save writes, the lease is renewed only when a quarter of it has passed.
  if (!own_lease_text_.empty() && std::chrono::abs(end - janitor_lease_end(own_lease_text_)) < length / 4) return true;
  const std::string seen = notes::kUpkeep.with_name(lease_note_name_).read(store_);
  std::string next = format_time(end) + " " + options_.owner;
  try {
    if (is_leased_by_other(seen) || !store_.replace_note(lease_note_name_, seen, next)) return false;
    own_lease_text_ = std::move(next);
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::full) throw;  // a purge is what makes room
  }
  return true;
}

// Pauses, and renews the lease. Returns false, and ends the pass, if the janitor is to stop or has lost it.
bool Janitor::pause_and_renew_lease(Duration pause) {
  is_pass_ended_ = !pause_between_steps_(pause) || !acquire_or_renew_lease();
  return !is_pass_ended_;
}

// Returns the age at which events are removed under the store's present rules. It is never shorter than the janitor's
// own setting.
std::optional<Duration> Janitor::current_retention_age(Removal removal) {
  const std::optional<Duration> own = retention_age_for(removal, options_.retention);
  if (!own) return std::nullopt;
  const StoreRules rules = read_removal_rules(store_);
  const std::optional<Duration> ruled =
      retention_age_for(removal, options_.retention_by_rules ? options_.retention_by_rules(rules)
                                                             : retention_by(rules, options_.retention, {}, {}));
  return ruled ? std::max(own, ruled) : std::nullopt;
}

void Janitor::remove(Removal removal, std::size_t& total) {
  const std::optional<Duration> first_age = current_retention_age(removal);
  if (!first_age) return;
  const Timestamp before = store_.now() - *first_age;
  // A read comes first, so that a pass with nothing to remove does not write the lease for it.
  if (!store_.services().has_undated() && store_.services().count_due(removal, before, 1) == 0) return;
  is_pass_ended_ = !acquire_or_renew_lease();
  if (is_pass_ended_) return;
  const Rest rest = [this](Duration pause) { return pause_and_renew_lease(pause); };
  // The search above and each pause may take long. Meanwhile the rules may change, and the clock may be set back.
  run_in_steps(store_, RemovalDebt(store_), total, rest, [&](std::size_t most) -> std::size_t {
    const std::optional<Duration> age = current_retention_age(removal);
    if (!age) return 0;
    const Timestamp still_before = std::min(before, store_.now() - *age);
    return removal == Removal::purge ? store_.purge(still_before, most) : store_.archive(still_before, most);
  });
}

void Janitor::roll_up_daily_counts(std::size_t& total) {
  constexpr std::size_t kDaysAtOnce = 4;
  constexpr int kMostSteps = 100;  // days may change as fast as they are counted
  for (int step = 0; step < kMostSteps; ++step) {
    const Timestamp begun = store_.now();
    const RollupResult result = store_.rollup(kDaysAtOnce);
    const Duration took = store_.now() - begun;
    total += result.days;
    if (result.more && pause_and_renew_lease(pause_after_step(took))) continue;
    // A drain waits for the end of its pass, so no pause follows the last step.
    if (!result.more && result.days != 0) (void)acquire_or_renew_lease();
    return;
  }
}

}  // namespace waybill
