#pragma once
// Opens a store from its URL in one call: `sqlite:PATH`, `mysql://…`, `postgres://…` or `memory:`. With `memory:`,
// each call creates a new database, whatever its name, and all connections of the returned Store share it.

#include <string_view>

#include "waybill/registry.hpp"
#include "waybill/store.hpp"

namespace waybill {

/// Creates the tables or brings them up to date, as `waybill init` does, and returns the store. Throws ConfigError for
/// an invalid URL, and StorageError if the database can't be reached or changed.
[[nodiscard]] Store init_store(std::string_view url, const OpenContext& context = {});

/// Returns an existing store, after connecting once to check it. Throws ConfigError for an invalid URL, and
/// StorageError if the database can't be reached or its tables are missing or out of date.
[[nodiscard]] Store open_store(std::string_view url, const OpenContext& context = {});

}  // namespace waybill
