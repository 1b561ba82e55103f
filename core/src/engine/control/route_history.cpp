// Stores each route's backlog, failures and latencies over time, for the dashboard's charts.
//
// The history is kept in notes, so it needs no table. A scale (by minute or by hour) divides time into
// steps, and one entry, called a sheet, holds ten steps. So a write stays small. The sheets of a scale are reused in a
// ring, so nothing has to be deleted. Latencies are kept as histograms, because those of several relays can be added
// up, which percentiles can't.

#include "core/internal/route_history.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <utility>

#include "engine/store/json_note.hpp"

namespace waybill {
namespace {

// A sheet is {"sheet": N, "0": {PATTERN: SAMPLE}, … "9": …}. N tells it from the sheet that had its place before.
constexpr std::uint64_t kTimeStepsPerEntry = 10;

/// The ring has one sheet more than the scale's steps need, because the newest is only partly filled.
std::uint64_t entry_count_in_ring(const HistoryScale& scale) {
  return (scale.steps + kTimeStepsPerEntry - 1) / kTimeStepsPerEntry + 1;
}

auto history_entry_note(const HistoryScale& scale, std::uint64_t sheet) {
  return json_note(scale.note) + std::to_string(sheet % entry_count_in_ring(scale));
}

std::uint64_t time_step_index(Timestamp time, const HistoryScale& scale) {
  return static_cast<std::uint64_t>(std::max<std::int64_t>(0, time.time_since_epoch() / scale.step));
}

/// Returns the histogram bucket of a latency, which is made of the position of its highest bit and the two bits below.
/// So each doubling has four buckets: 4 to 7 microseconds give the buckets 0 to 3, and 8 to 15 give 4 to 7.
std::uint64_t latency_bucket(std::uint64_t micros) {
  const auto shift = static_cast<unsigned>(std::bit_width(micros | 4U)) - 3;
  return std::uint64_t{shift} * 4 + ((micros >> shift) & 3U);
}

/// Returns the latency in the middle of a bucket, in microseconds.
double middle_of_bucket(std::uint64_t number) {
  return std::ldexp(4.5 + static_cast<double>(number % 4), static_cast<int>(number / 4));
}

RouteSample parse_route_sample(const nlohmann::json& object) {
  RouteSample sample{{}, count_at(object, "peak"), count_at(object, "failed"), count_at(object, "slowest")};
  if (object.contains("backlog")) sample.backlog = count_at(object, "backlog");
  const nlohmann::json& classes = member_at(object, "latencies");
  for (const auto& one : classes.items())
    sample.latencies[std::strtoull(one.key().c_str(), nullptr, 10)] = count_at(classes, one.key());
  return sample;
}

void write_sample(const RouteSample& sample, nlohmann::json& object) {
  set_members(object, {{"backlog", sample.backlog, sample.backlog.has_value()},
                       {"peak", sample.peak, sample.peak > 0},
                       {"failed", sample.failed, sample.failed > 0},
                       {"slowest", sample.slowest_us, sample.slowest_us > 0}});
  for (const auto& [number, events] : sample.latencies) object_at(object, "latencies")[std::to_string(number)] = events;
}

void add_to_history_entry(std::uint64_t step, const RouteSamples& samples, nlohmann::json& sheet) {
  if (member_at(sheet, "sheet") != step / kTimeStepsPerEntry)
    sheet = json_object({{"sheet", step / kTimeStepsPerEntry}});
  for (const auto& [pattern, sample] : samples) {
    nlohmann::json& object = object_at(object_at(sheet, std::to_string(step % kTimeStepsPerEntry)), pattern);
    RouteSample sum = parse_route_sample(object);
    sum.add(sample);
    write_sample(sum, object);
  }
}

/// Reads all steps, because an idle relay's last count may be older than those that are asked for.
std::map<std::uint64_t, RouteSamples> read_stored_steps(IEventRepository& store, const HistoryScale& scale) {
  std::map<std::uint64_t, RouteSamples> steps;
  for (std::uint64_t number = 0; number < entry_count_in_ring(scale); ++number) {
    const nlohmann::json sheet = history_entry_note(scale, number).read(store);
    for (std::uint64_t place = 0; place < kTimeStepsPerEntry; ++place)
      for (const auto& route : member_at(sheet, std::to_string(place)).items())
        steps[count_at(sheet, "sheet") * kTimeStepsPerEntry + place][route.key()] = parse_route_sample(route.value());
  }
  return steps;
}

}  // namespace

void RouteSample::add(const RouteSample& later) {
  if (later.backlog) backlog = later.backlog;
  peak = std::max(peak, later.peak);
  failed += later.failed;
  slowest_us = std::max(slowest_us, later.slowest_us);
  for (const auto& [number, events] : later.latencies) latencies[number] += events;
}

std::uint64_t RouteSample::delivered() const {
  std::uint64_t sum = 0;
  for (const auto& [number, events] : latencies) sum += events;
  return sum;
}

std::optional<double> RouteSample::latency(unsigned percentile) const {
  const std::uint64_t all = delivered();
  const std::uint64_t rank = (all * percentile + 99) / 100;
  const auto slowest = static_cast<double>(slowest_us);
  std::uint64_t seen = 0;
  for (const auto& [number, events] : latencies) {
    seen += events;
    if (seen >= rank) return (rank == all ? slowest : std::min(slowest, middle_of_bucket(number))) / 1e6;
  }
  return std::nullopt;
}

void add_to_history(IEventRepository& store, Timestamp now, const RouteSamples& samples) {
  if (samples.empty()) return;
  for (const HistoryScale& scale : {kByMinute, kByHour}) {
    const std::uint64_t step = time_step_index(now, scale);
    history_entry_note(scale, step / kTimeStepsPerEntry).edit(store, [&](auto& sheet) {
      add_to_history_entry(step, samples, sheet);
    });
  }
}

// Returns the last `count` steps, the oldest first. A backlog holds until it is counted again, so `backlogs` carries
// each route's last count forward into the steps that have none.
std::vector<RouteSamples> read_history(IEventRepository& store, Timestamp now, const HistoryScale& scale,
                                       std::size_t count) {
  const std::map<std::uint64_t, RouteSamples> kept = read_stored_steps(store, scale);
  const std::uint64_t last = time_step_index(now, scale);
  std::vector<RouteSamples> history(count);
  std::map<std::string, std::uint64_t> backlogs;
  auto next = kept.begin();
  for (std::size_t at = 0; at < count; ++at) {
    const std::uint64_t ago = count - 1 - at;
    for (; next != kept.end() && next->first + ago <= last; ++next) {
      if (next->first + ago == last) history[at] = next->second;
      for (const auto& [pattern, sample] : next->second)
        if (sample.backlog) backlogs[pattern] = *sample.backlog;
    }
    for (const auto& [pattern, backlog] : backlogs) history[at][pattern].add({backlog, backlog});
  }
  return history;
}

RouteSamples backlog_samples(const std::vector<RouteState>& routes, const std::vector<std::uint64_t>& counts) {
  RouteSamples samples;
  for (std::size_t at = 0; at < routes.size(); ++at) samples[routes[at].pattern.to_string()] = {counts[at], counts[at]};
  return samples;
}

RouteSampler::RouteSampler(const std::vector<RouteState>& routes, ITelemetry& next) : next_telemetry_(next) {
  for (const RouteState& route : routes) pattern_by_route_name_[route.name] = route.pattern.to_string();
}

void RouteSampler::count(std::string_view name, const Labels& labels, std::uint64_t by) noexcept {
  next_telemetry_.count(name, labels, by);
  const bool is_expiry = name == "events_expired_total";
  if (name != "events_failed_total" && name != "events_rejected_total" && !is_expiry) return;
  const auto route = pattern_by_route_name_.find(labels.route);
  if (route == pattern_by_route_name_.end()) return;
  const std::lock_guard lock(mutex_);
  (is_expiry ? expired_by_route_[route->second] : samples_[route->second].failed) += by;
}

void RouteSampler::observe(std::string_view name, const Labels& labels, std::span<const Duration> values) noexcept {
  next_telemetry_.observe(name, labels, values);
  if (name != "event_age_at_delivery_seconds") return;
  const auto route = pattern_by_route_name_.find(labels.route);
  if (route == pattern_by_route_name_.end()) return;
  const std::lock_guard lock(mutex_);
  RouteSample& sample = samples_[route->second];
  for (const Duration age : values) {
    const auto micros = static_cast<std::uint64_t>(std::max(age, Duration{0}).count());
    ++sample.latencies[latency_bucket(micros)];
    sample.slowest_us = std::max(sample.slowest_us, micros);
  }
}

std::map<std::string, std::uint64_t> RouteSampler::expired() {
  const std::lock_guard lock(mutex_);
  return expired_by_route_;
}

RouteSamples RouteSampler::take() {
  const std::lock_guard lock(mutex_);
  return std::exchange(samples_, {});
}

}  // namespace waybill
