// Finds the path and the properties of a SQLite store's file from its URL, without opening it.

#include "store/store_file.hpp"

#ifdef WAYBILL_WITH_SQLITE
#include "waybill/backends/sqlite.hpp"
#include "waybill/backends/sqlite_syncs.hpp"
#endif

namespace waybill::cli {

server::SqliteFileInfo store_file(const Url& store) {
#ifdef WAYBILL_WITH_SQLITE
  if (store.scheme == "sqlite") {
    // The table says nothing about the file, and its name may be known to a [table] section alone.
    Url file = store;
    std::erase_if(file.query, [](const auto& option) { return option.first == "table" || option.first == "layout"; });
    const SqliteOptions options = sqlite_options(file, {});
    return {options.path, options.max_events, options.max_bytes, sqlite_syncs};
  }
#endif
  return {};
}

}  // namespace waybill::cli
