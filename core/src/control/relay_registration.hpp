#pragma once
// A relay's entry in the list of waybill/detail/relay_list.hpp.
//
// A relay on SQLite shows that it lives by a lock on one byte of the file's directory. That writes nothing, is seen
// from other containers, and ends with the process. On any other store a relay renews its entry.
//
// A write-once relay must know of every relay that claims the same events. One that is not listed, to spare the disk,
// locks a further byte instead.
//
// Listed or not, a relay on SQLite also locks a byte for each of its routes, and one for the subscriptions. So `check`
// knows that they are served, even while nothing can be delivered.

#include <cstdint>
#include <string>
#include <vector>

#include "waybill/detail/relay_list.hpp"
#include "waybill/store_traits.hpp"
#include "waybill/telemetry.hpp"

namespace waybill {

/// Returns whether a relay that runs holds the lock for the route with this pattern, or for "" that for the
/// subscriptions. It is false for a store without a file.
[[nodiscard]] bool is_locked_as_served(const StoreTraits& store, const std::string& pattern);

/// Thread-compatible.
class RelayRegistration {
 public:
  static constexpr Duration kRenewEvery = std::chrono::seconds{15};

  /// Of `relay`, the members from `id` to `is_dead` are not used. A relay may have rivals if it has routes on a table
  /// that can be written once.
  RelayRegistration(ListedRelay relay, const StoreTraits& store, bool may_have_rivals);
  ~RelayRegistration();
  RelayRegistration(const RelayRegistration&) = delete;
  RelayRegistration& operator=(const RelayRegistration&) = delete;

  /// Writes or renews the entry. Returns true when it was not listed before.
  bool sign(IEventRepository& store, std::vector<ListedSource> sources, std::string store_error = {});
  [[nodiscard]] bool must_renew() const noexcept { return directory_ < 0; }
  /// Returns whether the relay must sign before its first claim, even for a short drain.
  [[nodiscard]] bool must_be_listed() const noexcept { return may_have_rivals_ && (relay_.write_once || must_renew()); }
  /// Returns the running relays that are its rivals. Unlike the other methods, it is thread-safe.
  [[nodiscard]] std::vector<ListedRelay> rivals(IEventRepository& store) const;
  /// Serves as WriteOnceOptions::has_rival, and logs each new rival. One thread may call it beside the other methods.
  [[nodiscard]] bool yields_to_rival(IEventRepository& store, const LogSink& log);
  void leave(IEventRepository& store) const;
  /// Returns 0 until the first sign().
  [[nodiscard]] std::uint64_t id() const noexcept { return relay_.running ? relay_.id : 0; }
  /// Returns the ids of the other relays that run.
  [[nodiscard]] std::vector<std::uint64_t> others(IEventRepository& store);
  /// Returns its conflicts with the relays that sign() or others() has last read, once for each of them.
  [[nodiscard]] std::vector<std::string> new_conflicts();
  [[nodiscard]] bool writes_once() const noexcept { return relay_.write_once; }

 private:
  void lock_as_unlisted(short type) const;
  void lock_served(short type) const;

  ListedRelay relay_;
  ListedRelay self_;  ///< The relay as it began, which other threads may read.
  std::string file_;
  std::string name_in_file_;
  std::string rival_;  ///< The relay that it last yielded to.
  Duration made_{steady_time()};
  int directory_{-1};  ///< The descriptor that holds the lock.
  bool may_have_rivals_;
  std::vector<ListedRelay> others_;  ///< The list as last read, until new_conflicts() has looked at it.
  std::vector<std::uint64_t> told_;  ///< The ids of the relays whose conflicts have been returned.
};

}  // namespace waybill
