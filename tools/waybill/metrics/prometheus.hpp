#pragma once
// These classes collect metrics and write them in Prometheus' text format 0.0.4.

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "waybill/telemetry.hpp"

namespace waybill::server {

[[nodiscard]] inline double in_seconds(Duration duration) { return std::chrono::duration<double>(duration).count(); }

/// Collects the samples of one scrape or export. Label values become valid UTF-8, and samples whose labels are then
/// equal become one, because Prometheus and collectors reject a series that comes twice. Thread-confined.
class MetricsPage {
 public:
  using LabelList = std::vector<std::pair<std::string_view, std::string_view>>;
  enum class Type { counter, gauge, histogram };
  /// Says how two samples of one series become one.
  enum class Combine { sum, least, max };
  struct Sample {
    double value{0};
    std::vector<std::pair<std::string, std::string>> labels{};  ///< Labels with an empty value are left out.
    std::string suffix{};  ///< A histogram has _bucket for each bound, then _sum, then _count.
  };
  struct Family {
    std::string name{};
    Type type{};
    std::string help{};
    Combine merge_policy{};
    std::vector<Sample> samples{};
  };

  /// Adds the metric unless the page has it. The samples that follow belong to it.
  MetricsPage& metric(std::string_view name, Type type, std::string_view help, Combine merge_policy = Combine::sum);
  MetricsPage& sample(double value, const LabelList& labels = {}, std::string_view suffix = {});
  /// Adds a metric of another page with its samples.
  void merge(const Family& family);
  [[nodiscard]] const std::vector<Family>& families() const noexcept { return families_; }
  [[nodiscard]] std::string text() const;

 private:
  std::vector<Family> families_;
  std::size_t current_family_index_{0};  ///< The metric at this position takes the next sample.
  /// Maps a series, written as `name{labels}`, to its index in its metric's samples.
  std::map<std::string, std::size_t> sample_index_by_series_;
};

/// A counter with one label, whose values are known in advance. Thread-safe.
class Counter {
 public:
  /// The texts must outlive the counter.
  struct Description {
    std::string_view name;
    std::string_view help;
    std::string_view label_name;
    std::span<const std::string_view> label_values;
  };
  explicit Counter(const Description& description)
      : description_(description), counts_(description.label_values.size()) {}

  /// `value` is a position in Description::label_values.
  void add(std::size_t value) noexcept { ++counts_[value]; }
  void write(MetricsPage& page) const;

 private:
  const Description description_;
  std::vector<std::atomic<std::uint64_t>> counts_;
};

/// Counts what the engine does. The first hundred event types get series of their own, and later ones are counted as
/// "other". Thread-safe.
class Metrics final : public ITelemetry {
 public:
  void count(std::string_view name, const Labels& labels, std::uint64_t by) noexcept override;
  void observe(std::string_view name, const Labels& labels, std::span<const Duration> values) noexcept override;
  void write(MetricsPage& page) const;
  /// Adds the failure counters of a route at 0, because increase() does not see the first value of a series.
  static void write_initial_zero_counters(MetricsPage& page, std::string_view route);

 private:
  /// The buckets' upper bounds are in seconds.
  static constexpr std::array<double, 18> kBucketBoundsSeconds{
      0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 3600, 86400};
  struct Histogram {
    std::array<std::uint64_t, kBucketBoundsSeconds.size() + 1> buckets{};
    double sum{0};
  };
  using Key = std::pair<std::string, std::string>;  ///< A key holds the route and the event type.
  struct LabelsLess {
    using is_transparent = void;
    static Labels view(const Key& key) { return {key.first, key.second}; }
    static const Labels& view(const Labels& labels) { return labels; }
    template <class A, class B>
    bool operator()(const A& a, const B& b) const {
      const Labels left = view(a);
      const Labels right = view(b);
      return std::tie(left.route, left.event_type) < std::tie(right.route, right.event_type);
    }
  };
  template <class Value>
  using Series = std::map<std::string, std::map<Key, Value, LabelsLess>, std::less<>>;

  /// The caller holds the mutex.
  template <class Value>
  [[nodiscard]] Value& find_or_add_series(Series<Value>& series, std::string_view name, const Labels& labels);

  mutable std::mutex mutex_;
  Series<std::uint64_t> counters_;
  Series<Histogram> histograms_;
  std::set<std::string, std::less<>> tracked_event_types_;  ///< These event types have series of their own.
};

}  // namespace waybill::server
