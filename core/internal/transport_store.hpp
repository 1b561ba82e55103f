#pragma once
// Lets all transports of a relay share one connection to the store, and one cached copy of the store's identity.

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "core/internal/connection_pool.hpp"

namespace waybill::detail {

struct StoreIdentity {
  std::string origin{};
  bool is_ephemeral{false};  ///< The store is ephemeral: each start refills it from a log, under the same origin.
};

/// Serves as OpenContext::open_store in a RelayService, which may have thousands of transports. The repositories that
/// it opens share one connection. A transport that finds this type in that function also shares the store's identity
/// with the others, so that only the first of them has to read it. Thread-safe.
struct TransportStore {
  struct Shared {
    ConnectionPool pool{1};
    std::mutex mutex;  ///< It guards the identity.
    std::optional<StoreIdentity> identity;
  };

  [[nodiscard]] std::unique_ptr<IEventRepository> operator()() const { return shared->pool.open(connect); }

  Store::Connect connect;
  std::shared_ptr<Shared> shared{std::make_shared<Shared>()};
  /// For a route that one relay sends at a time. Returns nullopt if that is this relay. Otherwise it returns the other
  /// relay's owner, or "" while none has taken over. It reads the store, and may be called from any thread.
  std::function<std::optional<std::string>(IEventRepository&)> other_sender{};
};

}  // namespace waybill::detail
