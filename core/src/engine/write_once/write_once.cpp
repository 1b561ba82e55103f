// Implements the public class WriteOnce. It wraps a store's connections so that a relay updates each new event's row
// only once, after the delivery, instead of also at the claim.

#include "waybill/write_once.hpp"

#include "core/internal/owner.hpp"
#include "core/internal/store_services.hpp"
#include "engine/write_once/connection.hpp"

namespace waybill {

WriteOnce::WriteOnce(WriteOnceOptions options) {
  if (options.lease <= Duration{0}) throw ConfigError("the lease must be longer than 0");
  if (options.owner.empty()) options.owner = unique_owner();
  shared_ = std::make_shared<Shared>(std::move(options));
}

std::unique_ptr<IEventRepository> WriteOnce::wrap(std::unique_ptr<IEventRepository> store) const {
  if (store->services().write_once_table() == nullptr) return store;
  return std::make_unique<write_once::Connection>(std::move(store), *this);
}

void WriteOnce::yield_to(std::function<bool(IEventRepository&)> has_rival) const {
  const std::lock_guard lock(shared_->mutex);
  shared_->finds_conflicting_relay = std::move(has_rival);
}

void WriteOnce::resign(IEventRepository& store) const {
  const std::lock_guard lock(shared_->mutex);
  shared_->resign(store);
}

}  // namespace waybill
