#pragma once
// Backlog, deliveries and latency of each route over time. All relays add to it, in a fixed number of the store's
// notes.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "routes.hpp"
#include "server/store_figures.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::cli {

/// What happened on one route in a stretch of time.
struct RouteSample {
  std::optional<std::uint64_t> backlog{};  ///< the last count
  std::uint64_t peak{0};                   ///< the highest count
  std::uint64_t failed{0};                 ///< attempts
  std::uint64_t slowest_us{0};
  /// Deliveries by their latency, in four classes for each doubling: unlike percentiles, these can be added up.
  std::map<std::uint64_t, std::uint64_t> latencies{};

  void add(const RouteSample& later);
  [[nodiscard]] std::uint64_t delivered() const;
  /// In seconds, right to an eighth; the slowest exactly. nullopt: nothing was delivered.
  [[nodiscard]] std::optional<double> latency(unsigned percentile) const;
};
using RouteSamples = std::map<std::string, RouteSample>;  ///< by pattern

struct HistoryScale {
  std::string_view name;
  Duration step;
  std::size_t steps;  ///< that are kept
};
inline constexpr HistoryScale kByMinute{"minute", std::chrono::minutes{1}, 360};
inline constexpr HistoryScale kByHour{"hour", std::chrono::hours{1}, 48};

void add_to_history(IEventQueries& store, Timestamp now, const RouteSamples& samples);
/// The last `count` steps, the one of `now` last. A backlog holds until it is counted again.
[[nodiscard]] std::vector<RouteSamples> read_history(IEventQueries& store, Timestamp now, const HistoryScale& scale,
                                                     std::size_t count);

/// `counts` as count_by_route() gives them.
[[nodiscard]] RouteSamples backlog_samples(const std::vector<RouteState>& routes,
                                           const std::vector<std::uint64_t>& counts);
/// As StoreFigures::Keep: a backlog grows most while no relay is there to note it.
void note_backlog(IEventRepository& store, const server::Figures& figures);

/// Collects a relay's samples from its telemetry, and hands that on. Thread-safe.
class RouteTally final : public ITelemetry {
 public:
  RouteTally(const std::vector<RouteState>& routes, ITelemetry& next);

  void count(std::string_view name, const Labels& labels, std::uint64_t by) noexcept override;
  void observe(std::string_view name, const Labels& labels, std::span<const Duration> values) noexcept override;
  /// What came since the last time.
  [[nodiscard]] RouteSamples take();

 private:
  ITelemetry& next_;
  std::map<std::string, std::string, std::less<>> patterns_;  ///< by the route's name
  std::mutex mutex_;
  RouteSamples samples_;
};

}  // namespace waybill::cli
