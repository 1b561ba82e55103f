#pragma once
// A relay's entry in the list of waybill/detail/relay_list.hpp.
//
// A relay on SQLite shows that it lives by a lock on one byte of the file's directory. That writes nothing, is seen
// from other containers, and ends with the process. On any other store a relay renews its entry.

#include <cstdint>
#include <string>
#include <vector>

#include "waybill/detail/relay_list.hpp"

namespace waybill {

/// Thread-compatible.
class RelayRegistration {
 public:
  static constexpr Duration kRenewEvery = std::chrono::seconds{15};

  /// Of `relay`, only the members before `id` are used. `file` is StoreTraits::file.
  RelayRegistration(ListedRelay relay, std::string file);
  ~RelayRegistration();
  RelayRegistration(const RelayRegistration&) = delete;
  RelayRegistration& operator=(const RelayRegistration&) = delete;

  /// Writes or renews the entry. Returns true when it was not listed before.
  bool sign(IEventRepository& store, std::vector<ListedSource> sources);
  [[nodiscard]] bool must_renew() const noexcept { return directory_ < 0; }
  void leave(IEventRepository& store) const;
  /// Returns 0 until the first sign().
  [[nodiscard]] std::uint64_t id() const noexcept { return relay_.running ? relay_.id : 0; }
  /// Returns the ids of the other relays that run.
  [[nodiscard]] std::vector<std::uint64_t> others(IEventRepository& store);
  /// Returns its conflicts with the relays that sign() or others() has last read, once for each of them.
  [[nodiscard]] std::vector<std::string> new_conflicts();
  [[nodiscard]] bool writes_once() const noexcept { return relay_.write_once; }

 private:
  ListedRelay relay_;
  std::string file_;
  int directory_{-1};                ///< The descriptor that holds the lock.
  std::vector<ListedRelay> others_;  ///< The list as last read, until new_conflicts() has looked at it.
  std::vector<std::uint64_t> told_;  ///< The ids of the relays whose conflicts have been returned.
};

}  // namespace waybill
