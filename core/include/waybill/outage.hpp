#pragma once
// Pauses a destination automatically when it has been down for its setting `pause_after`, and resumes it when it is
// back. Waybill appends an event at both moments. Routes and subscriptions follow the same rule; see
// docs/concepts/retries.md.
//
// This pause is kept apart from an operator's, so neither lifts the other.

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/gate.hpp"
#include "waybill/telemetry.hpp"

namespace waybill {

// These are the types of those two events, and also their topics.
inline constexpr std::string_view kPausedEventType = "waybill.destination.paused";
inline constexpr std::string_view kResumedEventType = "waybill.destination.resumed";

/// A destination that is paused for being down is probed at least this often.
inline constexpr Duration kLongestProbeInterval = std::chrono::minutes{5};

/// Says who has paused a destination, and why.
struct PauseReason {
  Timestamp since{};
  std::string by{};
  std::string reason{};
  bool operator==(const PauseReason&) const = default;
};

/// Describes a period in which a destination has failed and nothing was delivered to it.
struct Outage {
  std::string key{};          ///< The key is the result of key_of_route() or key_of_subscription().
  std::string destination{};  ///< The destination has this name in logs and metrics.
  Timestamp since{};
  std::optional<Timestamp> paused{};  ///< The time is set once the outage has paused the destination.
  Duration probe_interval{0};         ///< A paused destination is probed this often.
  std::string error{};                ///< The last error before the pause.

  [[nodiscard]] static std::string key_of_route(const RoutePattern& pattern) { return "route:" + pattern.to_string(); }
  [[nodiscard]] static std::string key_of_subscription(const std::string& name) { return "subscription:" + name; }
  bool operator==(const Outage&) const = default;
};

/// Returns the destinations of a store that are paused for being down. Throws StorageError.
[[nodiscard]] std::vector<Outage> paused_destinations(IEventRepository& store);
/// Lifts that pause in the name of `by` and appends the event that says so; if the store is full, a relay appends it
/// later. The time until the next pause starts anew. Returns whether it was paused. Throws StorageError.
bool resume_destination(IEventRepository& store, const std::string& key, std::string_view by);
/// Forgets the outage of a destination that is gone, without an event. Throws StorageError.
void forget_destination(IEventRepository& store, const std::string& key);

/// Keeps the failure streaks and automatic pauses of one relay's destinations in step with those of all other relays,
/// by way of the store. It has no thread and no clock. Thread-safe.
///
/// Every relay and runner has one of its own.
class OutageWatch {
 public:
  struct Destination {
    std::string key;   ///< The key has the form of Outage::key.
    std::string name;  ///< The name becomes Outage::destination.
    std::shared_ptr<Gate> gate;
    /// If unset, this relay never pauses it, but obeys another relay's pause and ends that with a delivery.
    std::optional<Duration> pause_after{};
    /// Returns whether an event that has failed there is left. Dead ones count if the last argument is true. Without
    /// this function, only a delivery ends a run of failures.
    std::function<bool(IEventRepository&, const FailureUnit&, bool)> has_failed_events{};
  };

  explicit OutageWatch(std::vector<Destination> destinations = {}, LogSink log = {});
  ~OutageWatch();
  OutageWatch(const OutageWatch&) = delete;
  OutageWatch& operator=(const OutageWatch&) = delete;

  /// Replaces the list of destinations that are watched.
  void follow(std::vector<Destination> destinations);
  /// Synchronizes with the store: records what the gates have seen, pauses or resumes them as the store says, and
  /// appends any `paused` or `resumed` event that is still outstanding. `stopwatch` is any monotonic time. The store is
  /// asked at once when an outage begins or ends, otherwise at most once a second, and never while nothing happens. A
  /// StorageError is logged and delays no pause. Returns whether there may be new work.
  bool look(IEventRepository& store, Duration stopwatch);
  /// Makes look() read what other relays have recorded, once the second has passed. Call it when events are claimed.
  void expect_news() noexcept { should_reread_store_ = true; }
  /// Works like look(), but does not wait for the second to pass. Call it at the end of a run.
  void last_look(IEventRepository& store);
  /// Returns the stopwatch time at which look() has work even if no gate changes, or nullopt if it has none.
  [[nodiscard]] std::optional<Duration> next_look() const;

 private:
  class Impl;
  std::atomic<bool> should_reread_store_{false};
  mutable std::mutex mutex_;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill
