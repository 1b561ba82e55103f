#pragma once
// Tells the operator of the events that a relay has given up.

#include <map>
#include <optional>
#include <string>
#include <utility>

#include "base/utf8.hpp"
#include "core/internal/wording.hpp"
#include "engine/relay/pending_settlements.hpp"
#include "waybill/telemetry.hpp"
#include "waybill/time.hpp"

namespace waybill {

/// Logs the events that have died or expired, once the store has recorded that. A line for each event would fill the
/// log when a whole backlog is rejected or stale. So the first is logged at once, and those that follow within
/// kSummaryInterval are summed up in one line for each destination. Thread-compatible.
class UndeliveredLog {
 public:
  static constexpr Duration kSummaryInterval = std::chrono::seconds{10};

  /// `event_no` is empty if the relay has not read the event, as when its lease has run out.
  /// The route is nullptr if the event has none.
  void add_dead(const Route* route, std::string_view event_no, std::string_view reason) {
    UnloggedSummary& unlogged = unlogged_[std::string(name_of(route))];
    if (route != nullptr) unlogged.advice = route->advice;
    ++unlogged.dead_count;
    unlogged.last_event_no = event_no;
    unlogged.last_reason = reason;
  }

  void add_expired(std::string_view destination, Duration max_age) {
    UnloggedSummary& unlogged = unlogged_[std::string(destination)];
    ++unlogged.expired_count;
    unlogged.max_age = max_age;
  }

  void flush_if_due(Timestamp now, const LogSink& log) {
    if (unlogged_.empty() || (logged_at_ && std::chrono::abs(now - *logged_at_) < kSummaryInterval)) return;
    logged_at_ = now;
    flush(log);
  }

  /// The sink may be empty.
  void flush(const LogSink& log) {
    for (const auto& [destination, one] : std::exchange(unlogged_, {})) {
      if (log && one.dead_count > 0) log(LogLevel::warning, destination + ": " + dead_events_message(one));
      if (log && one.expired_count > 0)
        log(LogLevel::warning, destination + ": " + counted(one.expired_count, "event") +
                                   " expired undelivered after its max_age of " + format_duration(one.max_age));
    }
  }

 private:
  struct UnloggedSummary {
    std::uint64_t dead_count{0};
    std::string last_event_no{};
    std::string last_reason{};
    std::string advice{};
    std::uint64_t expired_count{0};
    Duration max_age{0};
  };

  [[nodiscard]] static std::string dead_events_message(const UnloggedSummary& one) {
    constexpr std::size_t kLongestReason = 300;
    const std::string event = one.last_event_no.empty() ? "an event" : utf8::for_message(one.last_event_no);
    return event +
           (one.dead_count == 1 ? " is dead: " : " and " + std::to_string(one.dead_count - 1) + " more are dead: ") +
           utf8::for_message(one.last_reason, kLongestReason) +
           (one.dead_count == 1 || one.advice.empty() ? "" : "; " + one.advice);
  }

  std::map<std::string, UnloggedSummary> unlogged_;
  std::optional<Timestamp> logged_at_;
};

}  // namespace waybill
