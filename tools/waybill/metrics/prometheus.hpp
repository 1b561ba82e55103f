#pragma once
// Numbers as Prometheus reads them (text format 0.0.4).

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

/// Puts a page together, metric by metric. Thread-confined.
class MetricsPage {
 public:
  using LabelList = std::vector<std::pair<std::string_view, std::string_view>>;
  enum class Type { counter, gauge, histogram };
  struct Sample {
    double value{0};
    std::vector<std::pair<std::string, std::string>> labels{};  ///< none with an empty value
    std::string suffix{};  ///< a histogram has _bucket for each bound, then _sum, then _count
  };
  struct Family {
    std::string name{};
    Type type{};
    std::string help{};
    std::vector<Sample> samples{};
  };

  /// The samples that follow belong to it.
  MetricsPage& metric(std::string_view name, Type type, std::string_view help);
  MetricsPage& sample(double value, const LabelList& labels = {}, std::string_view suffix = {});
  /// Its samples join those of the metric of that name, if there is one.
  void merge(Family family);
  [[nodiscard]] const std::vector<Family>& families() const noexcept { return families_; }
  [[nodiscard]] std::string text() const;

 private:
  std::vector<Family> families_;
};

/// One counter with one label of few values. Thread-safe.
class Counter {
 public:
  struct Description {  // of static lifetime
    std::string_view name;
    std::string_view help;
    std::string_view label;
    std::span<const std::string_view> values;
  };
  explicit Counter(const Description& description) : description_(description), counts_(description.values.size()) {}

  /// One more of the value with this number.
  void add(std::size_t value) noexcept { ++counts_[value]; }
  void write(MetricsPage& page) const;

 private:
  const Description description_;
  std::vector<std::atomic<std::uint64_t>> counts_;
};

/// Counts what the engine does. Thread-safe. Of the event types that it meets, the first hundred have numbers of their
/// own; the rest go as "other".
class Metrics final : public ITelemetry {
 public:
  void count(std::string_view name, const Labels& labels, std::uint64_t by) noexcept override;
  void observe(std::string_view name, const Labels& labels, std::span<const Duration> values) noexcept override;
  void write(MetricsPage& page) const;

 private:
  static constexpr std::array<double, 18> kBounds{0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5,
                                                  1,     2.5,    5,     10,   30,    60,   300, 3600, 86400};  // s
  struct Histogram {
    std::array<std::uint64_t, kBounds.size() + 1> buckets{};
    double sum{0};
  };
  using Key = std::pair<std::string, std::string>;  ///< route, event type
  struct Less {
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
  using Series = std::map<std::string, std::map<Key, Value, Less>, std::less<>>;

  /// Under the mutex.
  template <class Value>
  [[nodiscard]] Value& place(Series<Value>& series, std::string_view name, const Labels& labels);

  mutable std::mutex mutex_;
  Series<std::uint64_t> counters_;
  Series<Histogram> histograms_;
  std::set<std::string, std::less<>> types_;  ///< that have numbers of their own
};

}  // namespace waybill::server
