#pragma once
// A destination that stays down is paused, and events of Waybill's own say so and say when it is back. One rule serves
// routes and subscriptions: see docs/retries.md.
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

// The types of Waybill's own events, which are also their topics.
inline constexpr std::string_view kPausedEventType = "waybill.destination.paused";
inline constexpr std::string_view kResumedEventType = "waybill.destination.resumed";

/// The longest time between two probes of a destination that is paused for being down.
inline constexpr Duration kLongestProbeInterval = std::chrono::minutes{5};

/// A time in which a destination has failed and nothing was delivered to it.
struct Outage {
  std::string key{};          ///< key_of_route() or key_of_subscription()
  std::string destination{};  ///< Its name in logs and metrics.
  Timestamp since{};
  std::optional<Timestamp> paused{};  ///< When it was paused for that.
  Duration probe_interval{0};         ///< While it is paused.
  std::string error{};                ///< The last one before the pause.

  [[nodiscard]] static std::string key_of_route(const RoutePattern& pattern) { return "route:" + pattern.to_string(); }
  [[nodiscard]] static std::string key_of_subscription(const std::string& name) { return "subscription:" + name; }
  bool operator==(const Outage&) const = default;
};

/// The destinations of a store that are paused for being down. Throws StorageError.
[[nodiscard]] std::vector<Outage> paused_destinations(IEventQueries& store);
/// Lifts that pause in the name of `by`, and appends the event that says so; one that finds no room is left to the
/// relays. The time until the next pause starts anew. Returns whether it was paused. Throws StorageError.
bool resume_destination(IEventRepository& store, const std::string& key, std::string_view by);
/// Forgets the outage of a destination that is gone, without an event. Throws StorageError.
void forget_destination(IEventQueries& store, const std::string& key);

/// Pauses and resumes the destinations of one relay, in agreement with all other relays of the store. It has no thread
/// and no clock. Thread-safe.
///
/// A SubscriptionRelay has one of its own. For routes, call look() from RunnerOptions::steer and return its result.
class OutageWatch {
 public:
  struct Destination {
    std::string key;   ///< As Outage::key.
    std::string name;  ///< As Outage::destination.
    std::shared_ptr<Gate> gate;
    /// Not set: this relay never pauses it, but follows the pause of another relay and ends it with a delivery.
    std::optional<Duration> pause_after{};
  };

  explicit OutageWatch(std::vector<Destination> destinations = {}, LogSink log = {});
  ~OutageWatch();
  OutageWatch(const OutageWatch&) = delete;
  OutageWatch& operator=(const OutageWatch&) = delete;

  /// Watches these from now on, and no others.
  void follow(std::vector<Destination> destinations);
  /// Writes down what the gates have seen, sets them as the store says, and appends the events that are owed.
  /// `stopwatch` is the time since any moment. The store is asked at once for news that matter, else once a second at
  /// most, and not at all while nothing happens. An error of the store is logged, and delays no pause. Returns whether
  /// there may be new work.
  bool look(IEventRepository& store, Duration stopwatch);
  /// As look(), however short a time ago the last one was. It is meant for the end of a run.
  void last_look(IEventRepository& store);
  /// When look() has something to do although no gate has news, by the stopwatch.
  [[nodiscard]] std::optional<Duration> next_look() const;

 private:
  class Impl;
  mutable std::mutex mutex_;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill
