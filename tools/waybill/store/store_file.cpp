#include "store/store_file.hpp"

#ifdef WAYBILL_WITH_SQLITE
#include "waybill/backends/sqlite.hpp"
#include "waybill/backends/sqlite_syncs.hpp"
#endif

namespace waybill::cli {

server::StoreFile store_file(const Url& store) {
#ifdef WAYBILL_WITH_SQLITE
  if (store.scheme == "sqlite") {
    const SqliteOptions options = sqlite_options(store, {});
    return {options.path, options.max_events, options.max_bytes, sqlite_syncs};
  }
#endif
  return {};
}

}  // namespace waybill::cli
