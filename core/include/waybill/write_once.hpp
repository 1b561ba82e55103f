#pragma once
// Write-once delivery: a new event is read without a claim, and its row is written once, from pending to succeeded
// (docs/concepts/write-once.md). ServiceOptions::write_once turns it on; WriteOnce is for those who run a Relay
// themselves.
//
// Without claims, something else must keep relays apart. The aggregates are divided into "partitions", and a relay
// reads only the events of the partitions that it has leased.

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/gate.hpp"
#include "waybill/telemetry.hpp"

namespace waybill {

struct WriteOnceOptions {
  std::string group{};  ///< Relays of one group share the partitions, and must have the same routes.
  std::string owner{};  ///< The owner must differ among the relays of a group; by default it is a unique name.
  Duration lease{std::chrono::seconds{30}};  ///< How long a crashed relay holds its partitions.
  bool purge{false};  ///< A delivered event is purged at once, unless a subscription may need it.
  LogSink log{};
  /// With the gates of all routes, each route has partitions of its own, which the relay leaves to others while it
  /// can't deliver there. Each Relay must then have a transport for one route only.
  std::vector<std::shared_ptr<Gate>> gates{};
  /// Returns the time since any moment. Without it, a step of the clock forward ends the other relays' leases.
  std::function<Duration()> stopwatch{};
};

/// What the connections of one relay share: its partitions and the events in flight.
/// Thread-safe. It has no thread or clock of its own.
class WriteOnce {
 public:
  explicit WriteOnce(WriteOnceOptions options);

  /// Returns a connection whose claims, settlements and heartbeats work in this way. Give one to each Relay of the
  /// process, to its heartbeat, and to a transport that replays. A store that does not support it is returned as it
  /// is. The result may outlive this object.
  [[nodiscard]] std::unique_ptr<IEventRepository> wrap(std::unique_ptr<IEventRepository> store) const;
  /// Lets other relays take the partitions at once. Call it after the last settlement. Throws StorageError.
  void resign(IEventRepository& store) const;
  /// `has_rival` returns whether a conflicting relay runs: one that takes the same events and is not of the group.
  /// While one does, events are claimed as usual. It is asked after each renewal of the lease, may throw StorageError,
  /// and may be empty. Runners and services give one that goes by the store's list of relays.
  void yield_to(std::function<bool(IEventRepository&)> has_rival) const;

  class Shared;
  [[nodiscard]] Shared& shared() const noexcept { return *shared_; }

 private:
  std::shared_ptr<Shared> shared_;
};

/// Returns whether the event was cancelled when its delivery had begun, so that it may have arrived. The store knows
/// that of the last 10,000 such events. It works on any connection, and throws StorageError.
[[nodiscard]] bool is_cancelled_too_late(IEventRepository& store, const Event& event);

}  // namespace waybill
