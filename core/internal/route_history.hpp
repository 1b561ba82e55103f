#pragma once
// Time series of each route's backlog, deliveries and latency. All relays add to them. They are kept in a fixed number
// of the store's notes, so they never grow.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/internal/notes.hpp"
#include "waybill/route_state.hpp"

namespace waybill {

/// What happened on one route in a stretch of time.
struct RouteSample {
  std::optional<std::uint64_t> backlog{};  ///< The last count of the backlog.
  std::uint64_t peak{0};                   ///< Its highest count.
  std::uint64_t failed{0};                 ///< The attempts that failed.
  std::uint64_t slowest_us{0};
  /// Deliveries by their latency, in four buckets for each doubling. Unlike percentiles, these can be added up.
  std::map<std::uint64_t, std::uint64_t> latencies{};

  void add(const RouteSample& later);
  [[nodiscard]] std::uint64_t delivered() const;
  /// Returns that percentile of the latency in seconds, or nullopt when nothing was delivered. It is accurate to an
  /// eighth of its value, and exact for the slowest delivery.
  [[nodiscard]] std::optional<double> latency(unsigned percentile) const;
};
using RouteSamples = std::map<std::string, RouteSample>;  ///< The key is the route's pattern.

/// The resolution of a time series: the length of one step, and the prefix of the notes that hold it.
struct HistoryScale {
  std::string_view name;
  Duration step;
  std::size_t steps;  ///< The number of steps that are kept.
  std::string_view note;
};
inline constexpr HistoryScale kByMinute{"minute", std::chrono::minutes{1}, 360, notes::kMinutes};
inline constexpr HistoryScale kByHour{"hour", std::chrono::hours{1}, 48, notes::kHours};

void add_to_history(IEventRepository& store, Timestamp now, const RouteSamples& samples);
/// Returns the last `count` steps, ending with that of `now`. A backlog holds until it is counted again.
[[nodiscard]] std::vector<RouteSamples> read_history(IEventRepository& store, Timestamp now, const HistoryScale& scale,
                                                     std::size_t count);

/// Takes `counts` as count_by_route() gives them.
[[nodiscard]] RouteSamples backlog_samples(const std::vector<RouteState>& routes,
                                           const std::vector<std::uint64_t>& counts);

/// Collects a relay's samples from its telemetry, and passes the telemetry on. Thread-safe.
class RouteSampler final : public ITelemetry {
 public:
  RouteSampler(const std::vector<RouteState>& routes, ITelemetry& next);

  void count(std::string_view name, const Labels& labels, std::uint64_t by) noexcept override;
  void observe(std::string_view name, const Labels& labels, std::span<const Duration> values) noexcept override;
  /// Returns what has come since the last call.
  [[nodiscard]] RouteSamples take();
  /// Returns how many events of each route have expired since the relay's start. The key is the route's pattern.
  [[nodiscard]] std::map<std::string, std::uint64_t> expired();

 private:
  ITelemetry& next_telemetry_;
  std::map<std::string, std::string, std::less<>> pattern_by_route_name_;  ///< The key is the route's name.
  std::mutex mutex_;
  RouteSamples samples_;
  std::map<std::string, std::uint64_t> expired_by_route_;
};

}  // namespace waybill
