// Lets several repositories share a few connections to a database server, and limits how long their transactions last.
// Both do nothing for a store that has no server.

#include "waybill/detail/connection_pool.hpp"

#include "waybill/store_care.hpp"

namespace waybill::detail {
namespace {

// A decorator forwards care(), so this finds the store behind any number of them.
IServerConnection* server_connection_of(IEventRepository& store) {
  return dynamic_cast<IServerConnection*>(store.care());
}

}  // namespace

std::unique_ptr<IEventRepository> with_limited_transactions(std::unique_ptr<IEventRepository> store, Duration lease) {
  if (IServerConnection* const server = server_connection_of(*store)) server->limit_transactions(lease);
  return store;
}

std::unique_ptr<IEventRepository> ConnectionPool::open(const Store::Connect& connect) {
  const std::lock_guard lock(mutex_);
  std::unique_ptr<IEventRepository> store = connect();
  if (IServerConnection* const server = server_connection_of(*store)) {
    std::weak_ptr<void>& connection = connections_[repositories_opened_++ % connections_.size()];
    connection = server->share_connection(connection.lock());
  }
  return store;
}

}  // namespace waybill::detail
