#include "metrics/prometheus.hpp"

#include <algorithm>
#include <charconv>

#include "waybill/limits.hpp"
#include "waybill/quoting.hpp"

namespace waybill::server {
namespace {

constexpr std::size_t kMostTypes = 100;
constexpr std::string_view kOtherTypes = "other";
constexpr const char* kPrefix = "waybill_";

struct Description {
  std::string_view name;
  std::string_view help;
  bool labelled{false};  ///< by route: nothing is said before the first event
};

/// All that the engine counts. What is not here is not shown.
constexpr auto kCounters = std::to_array<Description>({
    {"events_delivered_total", "Events that a destination has taken.", true},
    {"events_failed_total", "Deliveries that failed and count as an attempt.", true},
    {"events_rejected_total", "Events that a destination refused for good.", true},
    {"events_dead_total", "Events that became dead: refused, or their budget is used up.", true},
    {"events_fenced_total", "Outcomes that came after the lease was lost; such an event is delivered again.", true},
    {"events_unwanted_total", "New events that no subscription wanted.", true},
    {"destination_unavailable_total", "Times a destination was found to be down.", true},
    {"leases_recovered_total", "Expired leases of relays that died or stood still.", true},
    {"leases_extended_total", "Leases extended by heartbeats."},
    {"relay_steps_total", "Rounds of recover, settle, claim and deliver."},
    {"store_errors_total", "Rounds that ended with an error of the store."},
});
constexpr auto kHistograms = std::to_array<Description>({
    {"delivery_seconds", "How long a batch took to deliver."},
    {"event_age_at_delivery_seconds", "From an event's create_time to its delivery."},
});

std::string escaped(std::string_view value) {
  if (!utf8_length(value)) return escaped(printable_line(value));  // one stray byte fails the whole scrape
  std::string text;
  for (const char c : value) {
    if (c == '\\' || c == '"') text += '\\';
    text += c == '\n' ? std::string{"\\n"} : std::string{c};
  }
  return text;
}

std::string number(double value) {
  std::array<char, 40> text{};
  return {text.data(), std::to_chars(text.data(), text.data() + text.size(), value).ptr};
}

}  // namespace

MetricsPage& MetricsPage::metric(std::string_view name, Type type, std::string_view help) {
  families_.push_back({std::string{name}, type, std::string{help}, {}});
  return *this;
}

MetricsPage& MetricsPage::sample(double value, const LabelList& labels, std::string_view suffix) {
  Sample added{value, {}, std::string{suffix}};
  for (const auto& [name, label] : labels)
    if (!label.empty()) added.labels.emplace_back(name, label);
  families_.back().samples.push_back(std::move(added));
  return *this;
}

void MetricsPage::merge(Family family) {
  for (Family& known : families_) {
    if (known.name != family.name) continue;
    for (Sample& one : family.samples) known.samples.push_back(std::move(one));
    return;
  }
  families_.push_back(std::move(family));
}

std::string MetricsPage::text() const {
  constexpr std::array<std::string_view, 3> kTypes{"counter", "gauge", "histogram"};
  std::string out;
  for (const Family& family : families_) {
    out.append("# HELP ").append(family.name).append(" ").append(family.help);
    out.append("\n# TYPE ").append(family.name).append(" ").append(kTypes[static_cast<std::size_t>(family.type)]);
    out.append("\n");
    for (const Sample& one : family.samples) {
      out.append(family.name).append(one.suffix);
      char before = '{';
      for (const auto& [name, label] : one.labels)
        out.append(1, std::exchange(before, ',')).append(name).append("=\"").append(escaped(label)).append("\"");
      out.append(one.labels.empty() ? " " : "} ").append(number(one.value)).append("\n");
    }
  }
  return out;
}

void Counter::write(MetricsPage& page) const {
  page.metric(description_.name, MetricsPage::Type::counter, description_.help);
  for (std::size_t at = 0; at < counts_.size(); ++at)
    page.sample(static_cast<double>(counts_[at].load()), {{description_.label, description_.values[at]}});
}

template <class Value>
Value& Metrics::place(Series<Value>& series, std::string_view name, const Labels& labels) {
  Labels kept = labels;
  if (!kept.event_type.empty() && types_.find(kept.event_type) == types_.end()) {
    if (types_.size() < kMostTypes)
      types_.emplace(kept.event_type);
    else
      kept.event_type = kOtherTypes;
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
  place(counters_, name, labels) += by;
}

void Metrics::observe(std::string_view name, const Labels& labels, std::span<const Duration> values) noexcept {
  const std::lock_guard lock(mutex_);
  Histogram& histogram = place(histograms_, name, labels);
  for (const Duration value : values) {
    const double seconds = std::max(0.0, std::chrono::duration<double>(value).count());
    const auto bucket = std::lower_bound(kBounds.begin(), kBounds.end(), seconds) - kBounds.begin();
    ++histogram.buckets[static_cast<std::size_t>(bucket)];
    histogram.sum += seconds;
  }
}

void Metrics::write(MetricsPage& page) const {
  const std::lock_guard lock(mutex_);
  for (const Description& description : kCounters) {
    const auto series = counters_.find(description.name);
    page.metric(kPrefix + std::string{description.name}, MetricsPage::Type::counter, description.help);
    if (series == counters_.end() && !description.labelled) page.sample(0);
    if (series == counters_.end()) continue;
    for (const auto& [key, value] : series->second)
      page.sample(static_cast<double>(value), {{"route", key.first}, {"event_type", key.second}});
  }
  for (const Description& description : kHistograms) {
    const auto series = histograms_.find(description.name);
    page.metric(kPrefix + std::string{description.name}, MetricsPage::Type::histogram, description.help);
    if (series == histograms_.end()) continue;
    for (const auto& [key, histogram] : series->second) {
      std::uint64_t sum = 0;
      for (std::size_t at = 0; at < histogram.buckets.size(); ++at) {
        sum += histogram.buckets[at];
        page.sample(static_cast<double>(sum),
                    {{"route", key.first}, {"le", at < kBounds.size() ? number(kBounds[at]) : "+Inf"}}, "_bucket");
      }
      page.sample(histogram.sum, {{"route", key.first}}, "_sum");
      page.sample(static_cast<double>(sum), {{"route", key.first}}, "_count");
    }
  }
}

}  // namespace waybill::server
