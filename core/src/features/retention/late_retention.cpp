// Detects that retention has stopped working, by looking for finished events that should long have been archived or
// purged. It also stores the error of a failed maintenance pass, to explain such a finding.

#include "features/retention/late_retention.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/utf8.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/removal_rules.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/wording.hpp"
#include "engine/store/json_note.hpp"

namespace waybill::admin {
namespace {

constexpr auto kMaintenanceFailureNote = json_note(notes::kFailedPass);

/// A pass's error is reported for this long. An older one has most likely been fixed, and its process may have other
/// flags by now.
constexpr Duration kMaintenanceErrorLifetime = std::chrono::hours{24};
/// Passes may follow each other within a second, and an error that repeats is not worth a write each time.
constexpr Duration kErrorRewriteInterval = std::chrono::hours{1};
constexpr std::size_t kMaxMaintenanceErrorLength = 500;
/// The number of rows that each verdict reads. After a failed pass it reads more, since unfinished events may stand
/// before the overdue ones.
constexpr std::size_t kOverdueRowsSampled = 100;
constexpr std::size_t kRowsSampledAfterFailure = 5000;

/// Returns how much longer than `age` an event may stay before it counts as overdue. Working maintenance can be late by
/// a tenth of the age between two passes, and by another tenth for rows that were locked. The minimum lets it catch up
/// after a burst or a restart.
Duration retention_grace_period(Duration age) { return std::max<Duration>(age / 4, std::chrono::minutes{10}); }

bool has_failed_within(const nlohmann::json& failure, Duration period, Timestamp now) {
  const std::optional<Timestamp> time = time_at(failure, "time");
  return time && std::chrono::abs(now - *time) < period;
}

}  // namespace

void record_maintenance_failure(IEventRepository& store, const Retention& retention, std::string_view error) try {
  if (!retention.archive_after && !retention.purge_after) return;
  const Timestamp now = store.now();
  const std::string text = utf8::for_message(error, kMaxMaintenanceErrorLength);
  const auto age = [](std::optional<Duration> one) { return one ? format_duration(*one) : std::string{}; };
  kMaintenanceFailureNote.edit(store, [&](nlohmann::json& failure) {
    if (text_at(failure, "error") == text && has_failed_within(failure, kErrorRewriteInterval, now)) return;
    failure = json_object({{"time", now},
                           {"error", text},
                           {"archive_after", age(retention.archive_after)},
                           {"purge_after", age(retention.purge_after)}});
  });
} catch (const StorageError&) {
  // The caller logs the error, and the verdict finds the rows without it.
}

std::optional<Problem> find_overdue_retention(IEventRepository& store, const StoreRules& rules, Timestamp now) {
  nlohmann::json failure = kMaintenanceFailureNote.read(store);
  const bool has_failed = has_failed_within(failure, kMaintenanceErrorLifetime, now);
  if (!has_failed) failure = nullptr;
  // A process may have its ages only as flags. The store learns of those only from the record of a failed pass.
  const Retention retention = retention_by(
      rules, {parse_duration(text_at(failure, "archive_after")), parse_duration(text_at(failure, "purge_after"))}, {},
      {});
  for (const Removal removal : {Removal::purge, Removal::archive}) {
    const bool purges = removal == Removal::purge;
    const std::optional<Duration> age = purges ? retention.purge_after : retention.archive_after;
    if (!age || *age >= now.time_since_epoch()) continue;
    const Duration limit = *age + retention_grace_period(*age);
    const std::size_t overdue = store.services().sample_overdue(
        removal, now - limit, has_failed ? kRowsSampledAfterFailure : kOverdueRowsSampled);
    if (overdue == 0) continue;
    Problem problem{Problem::Kind::retention, purges ? "purge-after" : "archive-after"};
    problem.reason = text_at(failure, "error");
    problem.detail = problem.name + " is " + format_duration(*age) + ", but at least " + counted(overdue, "event") +
                     " finished over " + format_age(limit) + " ago and " + (overdue == 1 ? "is" : "are") + " not " +
                     (purges ? "purged" : "archived");
    if (has_failed) problem.detail += "; maintenance has failed: " + problem.reason;
    return problem;
  }
  return std::nullopt;
}

}  // namespace waybill::admin
