#pragma once
// Two safeguards that keep a relay from harming a database server: a pool that bounds its connections, and a timeout
// that rolls back a transaction which the relay leaves open for longer than a lease.

#include <cstddef>
#include <memory>
#include <mutex>
#include <vector>

#include "waybill/store.hpp"

namespace waybill::detail {

/// Calls StoreServices::limit_transactions(), and returns the store. Without that limit, a relay that
/// freezes in a transaction would keep its locks, and no other could take over when its lease has run out.
[[nodiscard]] std::unique_ptr<IEventRepository> with_limited_transactions(std::unique_ptr<IEventRepository> store,
                                                                          Duration lease);

/// Opens any number of repositories of one store, which together keep a bounded number of connections to its server.
/// Each is given one connection for good, in turn. A connection is closed with its last repository. Thread-safe.
class ConnectionPool {
 public:
  explicit ConnectionPool(std::size_t size) : connections_(size) {}

  /// There is one connection more while `connect` runs. Throws what that throws.
  [[nodiscard]] std::unique_ptr<IEventRepository> open(const Store::Connect& connect);

 private:
  std::mutex mutex_;
  std::vector<std::weak_ptr<void>> connections_;
  std::size_t repositories_opened_{0};
};

}  // namespace waybill::detail
