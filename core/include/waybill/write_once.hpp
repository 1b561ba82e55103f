#pragma once
// Write-once delivery: a new event is read without a claim, and its row is written once, from pending to succeeded
// (docs/concepts/write-once.md). ServiceOptions::write_once turns it on; WriteOnce is for those who run a Relay
// themselves.
//
// Without claims, two other things keep relays apart and record their progress. The aggregates are divided into
// "partitions", and a relay reads only the events of the partitions that it has leased. During a burst, it lists the
// delivered events in a "delivery record" in the store's metadata, and updates their rows later. Until then such an
// event is "unwritten": it has arrived, but its row still says pending.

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
  /// How many delivered events may wait in delivery records for their rows to be written. By default it is 500,000, and
  /// 0 for a store in a file, where writing the rows costs little more than writing a record.
  std::optional<std::size_t> most_unwritten{};
  bool purge{false};  ///< A delivered event is purged at once, unless a subscription may need it.
  LogSink log{};
  /// With the gates of all routes, each route has partitions of its own, which the relay leaves to others while it
  /// can't deliver there. Each Relay must then have a transport for one route only.
  std::vector<std::shared_ptr<Gate>> gates{};
  /// Returns the time since any moment. Without it, a step of the clock forward ends the other relays' leases.
  std::function<Duration()> stopwatch{};
};

/// What the connections of one relay share: its partitions, the events in flight, and the rows still to be written.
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

/// The events that are delivered and recorded, but whose rows still say pending.
struct Unwritten {
  std::uint64_t events{0};
  std::optional<Timestamp> oldest{};  ///< When the first of them was sent.
};

// These four work on any connection, and throw StorageError.
[[nodiscard]] Unwritten count_unwritten(IEventRepository& store);
/// Returns when the event was delivered, if only a delivery record says so.
[[nodiscard]] std::optional<Timestamp> recorded_delivery(IEventRepository& store, const Event& event);
/// Returns whether the event was cancelled when its delivery had begun, so that it may have arrived. The store knows
/// that of the last 10,000 such events.
[[nodiscard]] bool is_cancelled_too_late(IEventRepository& store, const Event& event);
/// Writes the rows of all delivery records, except those that others have locked. It ends early when `go_on` is given
/// and returns false. Returns how many records it has left.
std::size_t write_recorded(IEventRepository& store, const std::function<bool()>& go_on = {});

}  // namespace waybill
