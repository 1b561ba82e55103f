#pragma once
// A relay's own entry in the store's list of relays (core/internal/relay_list.hpp).
//
// An entry alone can't show that its relay still runs, since a relay that crashes leaves it behind. A relay on SQLite
// therefore holds a lock on one byte of the directory of the database file. That writes nothing, is visible from other
// containers, and ends with the process. On any other store, a relay renews its entry regularly.
//
// A write-once relay must know of every relay that may take the same events without sharing its partitions. Such a
// conflicting relay is called a rival (see are_rivals()). Until a relay is listed, which a full disk can prevent, it
// locks a further byte in order to be seen.
//
// Listed or not, a relay on SQLite also locks a byte for each of its routes, and one for the subscriptions. So `check`
// knows that they are served, even while nothing can be delivered.

#include <cstdint>
#include <string>
#include <vector>

#include "core/internal/relay_list.hpp"
#include "engine/control/standby.hpp"
#include "waybill/store_traits.hpp"
#include "waybill/telemetry.hpp"

namespace waybill {

/// Returns whether a running relay holds the lock for the route with this pattern. The pattern "" stands for the
/// subscriptions. It returns false for a store without a file.
[[nodiscard]] bool is_route_lock_held(const StoreTraits& store, const std::string& pattern);

/// Writes, renews and removes the entry, and holds the locks described above. Thread-compatible.
class RelayRegistration {
 public:
  static constexpr Duration kEntryRenewalInterval = std::chrono::seconds{15};

  /// Of `relay`, the members from `id` to `is_dead` are not used. A relay may have rivals if it has routes on a table
  /// that can be written once.
  RelayRegistration(ListedRelay relay, const StoreTraits& store, bool may_have_rivals, Standby standby);
  ~RelayRegistration();
  RelayRegistration(const RelayRegistration&) = delete;
  RelayRegistration& operator=(const RelayRegistration&) = delete;

  /// Closes the gates of the routes whose events a running relay sends elsewhere, and writes nothing. Call it before
  /// the first claim. Throws as require_no_holder() for a drain, and StorageError if the store is away.
  void look_for_holders(IEventRepository& store, bool is_drain);
  /// Throws ConfigError if such a relay ran when the list was last read.
  void require_no_holder() const;
  [[nodiscard]] bool stands_by() const { return standby_.stands_by(); }
  /// Returns whether a route that stands by has become free, so that register_or_renew() would take it over.
  [[nodiscard]] bool may_take_over(IEventRepository& store);
  /// Registers the relay or renews its entry, and decides anew which routes stand by. Returns true if it was not listed
  /// before.
  bool register_or_renew(IEventRepository& store, std::vector<ListedSource> sources, std::string store_error = {});
  [[nodiscard]] bool must_renew_entry() const noexcept { return lock_directory_fd_ < 0; }
  /// Returns the running relays that are its rivals. Unlike the other methods, it is thread-safe.
  [[nodiscard]] std::vector<ListedRelay> conflicting_relays(IEventRepository& store) const;
  /// Returns whether a conflicting relay runs, so that this one must claim as usual, and logs each new one. It
  /// implements the function of WriteOnce::yield_to(). One thread may call it concurrently with the other methods.
  [[nodiscard]] bool yields_to_conflicting_relay(IEventRepository& store, const LogSink& log);
  /// Removes the entry, and releases the locks of the routes.
  void unregister(IEventRepository& store) const;
  /// Returns 0 until the first register_or_renew().
  [[nodiscard]] std::uint64_t id() const noexcept { return relay_.running ? relay_.id : 0; }
  /// Returns the ids of the other relays that run.
  [[nodiscard]] std::vector<std::uint64_t> other_relay_ids(IEventRepository& store);
  /// Returns its conflicts of order with the relays that register_or_renew() or other_relay_ids() has last read, once
  /// for each of them.
  [[nodiscard]] std::vector<std::string> new_conflicts();

 private:
  void set_unlisted_relay_lock(short type) const;
  void set_served_route_locks(short type) const;

  ListedRelay relay_;
  Standby standby_;
  ListedRelay initial_entry_;  ///< A copy from the start that never changes, so other threads may read it.
  std::string database_file_;
  std::string name_in_file_;
  std::string last_conflicting_relay_;  ///< The conflicting relay that was found last, or "".
  Duration constructed_at_{steady_time()};
  int lock_directory_fd_{-1};  ///< The descriptor that holds the lock.
  bool locks_until_listed_;
  std::vector<ListedRelay> other_relays_;          ///< The list as last read, until new_conflicts() has looked at it.
  std::vector<std::uint64_t> reported_conflicts_;  ///< The ids of the relays whose conflicts have been returned.
};

}  // namespace waybill
