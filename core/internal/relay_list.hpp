#pragma once
// Reads which relays run on a store and who holds leases, as `waybill who` shows it, and detects relays whose
// configurations conflict.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/source_state.hpp"

namespace waybill {

struct ListedRoute {
  std::string name;
  std::string pattern;
  std::uint64_t workers{0};
  std::set<std::string> event_types{};  ///< See RouteOptions::event_types.
  bool stands_by{false};       ///< The relay takes none of its events, because another one sends them elsewhere.
  bool has_one_sender{false};  ///< Its subscribers connect to one relay, so it shares its events with no other route.
  bool republishes{false};     ///< While it stands by, it publishes what the other relay has delivered.
  std::uint16_t path_hash{0};  ///< See hash_of_path().
};

/// The state of a source as its service last recorded it, a few seconds ago at most. See SourceStatus.
struct ListedSource {
  std::string name{};
  std::string trouble{};
  std::optional<std::uint64_t> lag{};
  std::optional<Timestamp> behind_since{};  ///< The time is not set while the source keeps up.
  std::optional<std::uint64_t> lag_bytes{};
  std::optional<std::uint64_t> held_bytes{};
};

[[nodiscard]] SourceState state_of(const ListedSource& source);

/// One RelayService or RelayRunner. One without routes only takes events in.
struct ListedRelay {
  std::string owner{};
  Duration lease{0};
  std::vector<ListedRoute> routes{};
  std::vector<ListedSource> sources{};
  bool serves_subscriptions{true};  ///< A HandlerRelay serves no subscriptions, nor does a build without them.
  bool write_once{false};           ///< The relay delivers new events without claiming them.
  std::uint64_t id{0};
  std::string host{};
  std::uint64_t pid{0};
  std::string version{};
  Timestamp started{};
  std::optional<Timestamp> seen{};  ///< A SQLite store has no time for a relay that is lost or stalled.
  bool running{false};  ///< False if it ended without deregistering. It stays listed until another one starts.
  bool is_dead{false};  ///< Its process is known to have ended, and not merely silent.
  /// Where and under which name it would hold partitions.
  std::string partition_group{};
  std::string partition_owner{};
  std::optional<Ordering> ordering{};  ///< An entry that an earlier release has left may lack it.
  std::string store_error{};           ///< The store keeps answering its rounds of delivery with this error.
  bool is_stalled{false};  ///< It seems to run, but leaves due events untouched. Only read_relay_list() sets this.

  [[nodiscard]] std::uint64_t workers() const;
  /// Returns whether it runs and has routes. A process that only consumes is listed too, but delivers nothing.
  [[nodiscard]] bool delivers() const noexcept { return running && !routes.empty(); }
};

/// Returns `running`, `stalled` or `lost`.
[[nodiscard]] const char* state_of(const ListedRelay& relay) noexcept;

/// The events in progress that have the same `locked_by`, and the deliveries to subscriptions that it has taken.
struct LeaseHolder {
  std::string owner{};
  std::uint64_t events{0};
  std::uint64_t expired{0};
  std::optional<Timestamp> since{};  ///< The earliest claim.
  std::optional<Timestamp> until{};  ///< The first end of a lease.
};

struct RelayList {
  Timestamp now{};
  std::vector<ListedRelay> relays{};
  std::vector<LeaseHolder> leases{};
  bool more_leases{false};  ///< There were too many leases to count them all.

  [[nodiscard]] std::uint64_t leases_of(const ListedRelay& relay) const;
};

[[nodiscard]] std::vector<ListedRelay> listed_relays(IEventRepository& store);
[[nodiscard]] RelayList read_relay_list(IEventRepository& store);
/// Returns whether the relays conflict ("are rivals"): they take the same events, and one would do so without claims
/// that the other could see, so both might deliver an event.
[[nodiscard]] bool are_rivals(const ListedRelay& one, const ListedRelay& other);
/// Returns for which route one of the relays stands by, or why they may split or reorder events when they run side by
/// side. Returns an empty text if there is neither. Rivals need no warning, since the write-once one claims as usual.
[[nodiscard]] std::string conflict_between(const ListedRelay& one, const ListedRelay& other);
/// Says what to do about the conflict between these two.
[[nodiscard]] const char* cure_for_conflict(const ListedRelay& one, const ListedRelay& other);

}  // namespace waybill
