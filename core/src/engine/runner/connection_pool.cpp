// Lets several repositories share a few connections to a database server, and limits how long their transactions last.
// Both do nothing for a store that has no server.

#include "core/internal/connection_pool.hpp"

#include "core/internal/store_services.hpp"

namespace waybill::detail {

std::unique_ptr<IEventRepository> with_limited_transactions(std::unique_ptr<IEventRepository> store, Duration lease) {
  store->services().limit_transactions(lease);
  return store;
}

std::unique_ptr<IEventRepository> ConnectionPool::open(const Store::Connect& connect) {
  const std::lock_guard lock(mutex_);
  std::unique_ptr<IEventRepository> store = connect();
  std::weak_ptr<void>& connection = connections_[repositories_opened_++ % connections_.size()];
  connection = store->services().share_connection(connection.lock());
  return store;
}

}  // namespace waybill::detail
