#pragma once
// The verdict on a store's health, which `waybill check`, `doctor --strict`, the dashboard, the metrics and the status
// of handlers all show. It answers two questions: can this process work, and do events arrive? A readiness probe should
// use only the first. The second answer is the same for all processes of a store, so a probe that used it would take
// them all out of service at once.

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/health.hpp"
#include "waybill/service_status.hpp"

namespace waybill {

/// The numbers are the exit statuses of `waybill check`. The level is `unknown` if the store could not be read.
enum class HealthLevel { ok = 0, warning = 1, critical = 2, unknown = 3 };
/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(HealthLevel level) noexcept;

/// A value at or above a threshold has its level. Zero switches a threshold off.
template <class Value>
struct HealthThreshold {
  Value warn{};
  Value crit{};

  [[nodiscard]] HealthLevel level_of(Value value) const {
    if (crit > Value{} && value >= crit) return HealthLevel::critical;
    return warn > Value{} && value >= warn ? HealthLevel::warning : HealthLevel::ok;
  }
};

/// The defaults are those of `waybill check`, whose flags have the same names (docs/operating/monitoring.md).
struct HealthOptions {
  HealthThreshold<std::size_t> backlog{10000, 100000};
  HealthThreshold<Duration> age{std::chrono::minutes{5}, std::chrono::minutes{30}};
  HealthThreshold<std::size_t> dead{1, 100};
  /// For HealthFacts::waits_ahead, which shows that the clock was set back. A `clock_doubt` counts as 1.
  HealthThreshold<std::size_t> ahead{1, 0};
  /// For the time that a destination has been down or failing. Here a `warn` of zero means at once, and not never.
  HealthThreshold<Duration> down{Duration{0}, std::chrono::minutes{10}};
  /// For the number of StoreCounts::findings. Only the errors among them count towards `crit`.
  HealthThreshold<std::size_t> table{1, 1};
  Duration lost_within{std::chrono::hours{24}};  ///< A loss of events is a warning for this long.
  /// A route of the process's own service that is down or failing warns even if the store does not show it yet.
  bool warns_of_own_routes{false};
};

/// Holds all that the verdict needs to know of a store, so that a caller may read less often than it judges.
struct HealthFacts : StoreCounts {
  StoreHealth health{};
  Timestamp read_at{};                 ///< `health` was read at this time of the store's clock.
  std::vector<Problem> past_losses{};  ///< These are the recent_losses() of any age.
  std::size_t waits_ahead{0};          ///< The number of leases and retry delays that began in the future.
  std::string clock_doubt{};           ///< Why the backlog's age can't be trusted, if it can't.
  std::string unwatched{};             ///< What the account may not read, if anything.
};

/// Counts what is unfinished, and reads the rest. `sources` has the names of the sources that should be read, because
/// a store knows nothing of one that never was. Throws StorageError.
[[nodiscard]] HealthFacts read_health_facts(IEventRepository& store, std::span<const std::string> sources);
/// Does the same for a caller that has the counts and their findings.
[[nodiscard]] HealthFacts read_health_facts(IEventRepository& store, std::span<const std::string> sources,
                                            StoreCounts counts);

/// Describes one thing that was judged: a figure of the store, or all problems of one kind.
struct HealthMeasure {
  std::string name{};  ///< The name is that of a Problem::Kind, or one such as `backlog` or `oldest`.
  std::string text{};  ///< The text says in English what was seen.
  HealthLevel level{HealthLevel::ok};
  std::uint64_t value{0};
  std::uint64_t warn{0};
  std::uint64_t crit{0};
  bool is_in_seconds{false};  ///< Otherwise the three numbers are counts.
  bool is_private{false};     ///< The text may quote errors or event numbers.
  std::vector<Problem> problems{};
  std::optional<std::size_t> worst{};  ///< If it is set, the text is the detail of this one of the problems.
};

struct HealthVerdict {
  /// Why this process can't work; empty if it can. No event and no destination is ever the reason.
  std::string obstacle{};
  /// Says whether events arrive. It is the worst level of the measures.
  HealthLevel delivery{HealthLevel::ok};
  std::vector<HealthMeasure> measures{};

  [[nodiscard]] bool is_ready() const noexcept { return obstacle.empty(); }
  /// Joins the texts of the measures that are not ok.
  [[nodiscard]] std::string summary() const;
};

/// Judges without touching the store. `own` is RelayService::status() if this process runs a service on that store.
[[nodiscard]] HealthVerdict judge_health(const HealthFacts& facts, const StoreStatus& own = {},
                                         const HealthOptions& options = {});
/// Reads the facts and judges them. A StorageError gives the level `unknown`, and is not thrown.
[[nodiscard]] HealthVerdict judge_health(IEventRepository& store, std::span<const std::string> sources,
                                         const StoreStatus& own = {}, const HealthOptions& options = {});
/// Returns the verdict on a store whose facts could not be read.
[[nodiscard]] HealthVerdict unknown_health(std::string why, const StoreStatus& own = {});

}  // namespace waybill
