// Creates and reads a store's origin: the random id by which receivers tell its events from those of other stores.
//
// The origin is kept in a note, which is a row of the store's table of metadata.

#include "common/store_origin.hpp"

#include <mutex>
#include <optional>

#include "core/internal/hash.hpp"
#include "core/internal/notes.hpp"
#include "waybill/origin.hpp"
#include "waybill/transports/store_origin.hpp"

namespace waybill {

std::string store_origin(IEventRepository& store) {
  if (!notes::kOrigin.exists(store)) notes::kOrigin.add(store, detail::random_hex(16));
  const std::string name = notes::kOrigin.read(store);
  return is_origin(name) ? name : "";
}

namespace transports {

// Returns a function that reads the store's identity at its first call, and remembers it. The identity is the origin,
// and whether the store is refilled from a log at each start. If `open_store` is a relay's TransportStore, all of that
// relay's transports share the remembered value, so that only one of them has to read it.
std::function<StoreIdentity()> store_identity_reader(const OpenContext& context) {
  if (!context.open_store) return {};
  const auto* const of_relay = context.open_store.target<detail::TransportStore>();
  return [open = of_relay != nullptr ? *of_relay : detail::TransportStore{context.open_store}, log = context.log] {
    const std::lock_guard lock(open.shared->mutex);
    std::optional<StoreIdentity>& known = open.shared->identity;
    try {
      if (known) return *known;
      const std::unique_ptr<IEventRepository> store = open();
      known = {store_origin(*store), notes::kRefilled.exists(*store)};
    } catch (const StorageError& error) {
      const std::string why = std::string{"the store's origin can't be read or created: "} + error.what();
      // Waiting helps neither against a denial nor against a full store, where only delivery makes room.
      if (error.code() != ErrorCode::full && error.code() != ErrorCode::denied) throw TransportError(why);
      if (log) log(LogLevel::warning, why + "; events go out without it");
      known.emplace();
    }
    return *known;
  };
}

}  // namespace transports
}  // namespace waybill
