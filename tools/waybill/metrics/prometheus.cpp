// Collects the relay's counters and histograms, and writes metrics in Prometheus' text format.

#include "metrics/prometheus.hpp"

#include <algorithm>
#include <charconv>

#include "core/internal/quoting.hpp"
#include "waybill/limits.hpp"

namespace waybill::server {
namespace {

constexpr std::size_t kMaxEventTypeLabels = 100;
constexpr std::string_view kOverflowTypeLabel = "other";
constexpr const char* kMetricNamePrefix = "waybill_";

/// Says which series of a counter are written as 0 before anything has been counted. Prometheus' increase() does not
/// see the first value of a series, so without the 0 it would miss the first failure.
enum class ZeroInitialization {
  at_start,            ///< The metric has no labels.
  per_route,           ///< Each known route has a series without an event type.
  per_route_and_type,  ///< As per_route, and also a series for each event type that the route has delivered.
  never
};

struct MetricDescription {
  std::string_view name;
  std::string_view help;
  ZeroInitialization zero_initialization{ZeroInitialization::at_start};
  /// If it is set, the counter is also added to waybill_route_failures_total, with this value of the label `kind`.
  std::string_view failure_kind{};
};

constexpr std::string_view kDeliveredCounterName = "events_delivered_total";
/// A counter of the engine that is not listed here is not exposed.
constexpr auto kCounters = std::to_array<MetricDescription>({
    {kDeliveredCounterName, "A destination has accepted this many events.", ZeroInitialization::never},
    {"events_failed_total", "This many deliveries failed and used up an attempt.",
     ZeroInitialization::per_route_and_type, "failed"},
    {"events_rejected_total", "A destination has rejected this many events for good.",
     ZeroInitialization::per_route_and_type, "rejected"},
    {"events_dead_total", "This many events became dead, because they were rejected or had no attempts left.",
     ZeroInitialization::per_route_and_type, "dead"},
    {"events_expired_total", "This many events were cancelled because they were older than their route's max_age.",
     ZeroInitialization::per_route},
    {"events_fenced_total",
     "This many delivery results were not recorded because the relay had lost its lease, so the events may be "
     "delivered again.",
     ZeroInitialization::per_route},
    {"events_unwanted_total", "This many new events matched no subscription."},
    {"destination_unavailable_total", "A destination was found to be down this many times.",
     ZeroInitialization::per_route},
    {"leases_recovered_total", "This many expired leases were taken back from relays that crashed or stalled.",
     ZeroInitialization::per_route},
    {"leases_extended_total", "The relay has extended this many leases during long deliveries."},
    {"relay_steps_total", "The workers have run this many rounds of claiming, delivering and recording."},
    {"store_errors_total", "This many rounds ended with an error of the store."},
});
constexpr MetricDescription kRouteFailuresCounter{
    "route_failures_total",
    "A route has had this many failures of this kind (failed, rejected or dead), summed over all event types."};
constexpr auto kHistograms = std::to_array<MetricDescription>({
    {"delivery_seconds", "Delivering an event took this long, or a batch where the destination takes whole batches."},
    {"event_age_at_delivery_seconds", "This much time passed between an event's create_time and its delivery."},
});

MetricsPage& begin_counter(MetricsPage& page, const MetricDescription& description) {
  return page.metric(kMetricNamePrefix + std::string{description.name}, MetricsPage::Type::counter, description.help);
}

/// Returns a sample's line up to its value.
std::string series_text(const std::string& name, const MetricsPage::Sample& sample) {
  std::string text = name + sample.suffix;
  char before = '{';
  for (const auto& [label, value] : sample.labels) {
    text.append(1, std::exchange(before, ',')).append(label).append("=\"");
    for (const char c : value) {
      if (c == '\\' || c == '"' || c == '\n') text += '\\';
      text += c == '\n' ? 'n' : c;
    }
    text += '"';
  }
  return sample.labels.empty() ? text : text + '}';
}

std::string format_number(double value) {
  std::array<char, 40> text{};
  return {text.data(), std::to_chars(text.data(), text.data() + text.size(), value).ptr};
}

}  // namespace

// Makes the metric the one that sample() adds to, and creates it if the page does not have it yet.
MetricsPage& MetricsPage::metric(std::string_view name, Type type, std::string_view help, Combine merge_policy) {
  for (current_family_index_ = 0; current_family_index_ < families_.size(); ++current_family_index_)
    if (families_[current_family_index_].name == name) return *this;
  families_.push_back({std::string{name}, type, std::string{help}, merge_policy, {}});
  return *this;
}

MetricsPage& MetricsPage::sample(double value, const LabelList& labels, std::string_view suffix) {
  Sample added{value, {}, std::string{suffix}};
  for (const auto& [name, label] : labels)  // One byte that is not UTF-8 would fail the whole scrape.
    if (!label.empty())
      added.labels.emplace_back(name, utf8_length(label) ? std::string{label} : printable_line(label));
  Family& family = families_[current_family_index_];
  const auto [position, is_new] =
      sample_index_by_series_.try_emplace(series_text(family.name, added), family.samples.size());
  if (is_new) {
    family.samples.push_back(std::move(added));
  } else if (double& known = family.samples[position->second].value; family.merge_policy == Combine::sum) {
    known += value;
  } else {
    known = family.merge_policy == Combine::least ? std::min(known, value) : std::max(known, value);
  }
  return *this;
}

void MetricsPage::merge(const Family& family) {
  metric(family.name, family.type, family.help, family.merge_policy);
  for (const Sample& one : family.samples) sample(one.value, {one.labels.begin(), one.labels.end()}, one.suffix);
}

std::string MetricsPage::text() const {
  constexpr std::array<std::string_view, 3> kTypes{"counter", "gauge", "histogram"};
  std::string out;
  for (const Family& family : families_) {
    out.append("# HELP ").append(family.name).append(" ").append(family.help);
    out.append("\n# TYPE ").append(family.name).append(" ").append(kTypes[static_cast<std::size_t>(family.type)]);
    out.append("\n");
    for (const Sample& one : family.samples)
      out.append(series_text(family.name, one)).append(" ").append(format_number(one.value)).append("\n");
  }
  return out;
}

void Counter::write(MetricsPage& page) const {
  page.metric(description_.name, MetricsPage::Type::counter, description_.help);
  for (std::size_t at = 0; at < counts_.size(); ++at)
    page.sample(static_cast<double>(counts_[at].load()), {{description_.label_name, description_.label_values[at]}});
}

template <class Value>
Value& Metrics::find_or_add_series(Series<Value>& series, std::string_view name, const Labels& labels) {
  Labels kept = labels;
  if (!kept.event_type.empty() && tracked_event_types_.find(kept.event_type) == tracked_event_types_.end()) {
    if (tracked_event_types_.size() < kMaxEventTypeLabels)
      tracked_event_types_.emplace(kept.event_type);
    else
      kept.event_type = kOverflowTypeLabel;
  }
  auto metric = series.find(name);
  if (metric == series.end()) metric = series.try_emplace(std::string{name}).first;
  auto value = metric->second.find(kept);
  if (value == metric->second.end())
    value = metric->second.try_emplace(Key{std::string{kept.route}, std::string{kept.event_type}}).first;
  return value->second;
}

void Metrics::count(std::string_view name, const Labels& labels, std::uint64_t by) noexcept {
  const std::lock_guard lock(mutex_);
  find_or_add_series(counters_, name, labels) += by;
}

void Metrics::observe(std::string_view name, const Labels& labels, std::span<const Duration> values) noexcept {
  const std::lock_guard lock(mutex_);
  Histogram& histogram = find_or_add_series(histograms_, name, labels);
  for (const Duration value : values) {
    const double seconds = std::max(0.0, in_seconds(value));
    const auto bucket = std::lower_bound(kBucketBoundsSeconds.begin(), kBucketBoundsSeconds.end(), seconds) -
                        kBucketBoundsSeconds.begin();
    ++histogram.buckets[static_cast<std::size_t>(bucket)];
    histogram.sum += seconds;
  }
}

// The page adds up samples with equal labels. So a 0 can be written first and the real count after it, and leaving out
// the label event_type sums over all types, as route_failures_total and the histograms do.
void Metrics::write(MetricsPage& page) const {
  const std::lock_guard lock(mutex_);
  const auto delivered = counters_.find(kDeliveredCounterName);
  for (const MetricDescription& description : kCounters) {
    begin_counter(page, description);
    if (description.zero_initialization == ZeroInitialization::at_start) page.sample(0);
    if (description.zero_initialization == ZeroInitialization::per_route_and_type && delivered != counters_.end())
      for (const auto& [key, value] : delivered->second)
        page.sample(0, {{"route", key.first}, {"event_type", key.second}});
    const auto series = counters_.find(description.name);
    if (series == counters_.end()) continue;
    for (const auto& [key, count] : series->second) {
      const auto value = static_cast<double>(count);
      begin_counter(page, description).sample(value, {{"route", key.first}, {"event_type", key.second}});
      if (description.failure_kind.empty()) continue;
      begin_counter(page, kRouteFailuresCounter)
          .sample(value, {{"route", key.first}, {"kind", description.failure_kind}});
    }
  }
  for (const MetricDescription& description : kHistograms) {
    const auto series = histograms_.find(description.name);
    page.metric(kMetricNamePrefix + std::string{description.name}, MetricsPage::Type::histogram, description.help);
    if (series == histograms_.end()) continue;
    for (const auto& [key, histogram] : series->second) {
      std::uint64_t sum = 0;
      for (std::size_t at = 0; at < histogram.buckets.size(); ++at) {
        sum += histogram.buckets[at];
        page.sample(static_cast<double>(sum),
                    {{"route", key.first},
                     {"le", at < kBucketBoundsSeconds.size() ? format_number(kBucketBoundsSeconds[at]) : "+Inf"}},
                    "_bucket");
      }
      page.sample(histogram.sum, {{"route", key.first}}, "_sum");
      page.sample(static_cast<double>(sum), {{"route", key.first}}, "_count");
    }
  }
}

void Metrics::write_initial_zero_counters(MetricsPage& page, std::string_view route) {
  for (const MetricDescription& description : kCounters) {
    if (description.zero_initialization == ZeroInitialization::at_start ||
        description.zero_initialization == ZeroInitialization::never)
      continue;
    begin_counter(page, description).sample(0, {{"route", route}});
    if (!description.failure_kind.empty())
      begin_counter(page, kRouteFailuresCounter).sample(0, {{"route", route}, {"kind", description.failure_kind}});
  }
}

}  // namespace waybill::server
