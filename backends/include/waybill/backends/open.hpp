#pragma once
// From a URL to a store in one call: `sqlite:PATH`, `mysql://USER@HOST/DATABASE`, `memory:`. With `memory:` each call
// makes a new database, whatever its name, which all connections of that Store share.

#include <string_view>

#include "waybill/registry.hpp"
#include "waybill/store.hpp"

namespace waybill {

/// Creates the tables or brings them up to date, as `waybill init` does. Throws ConfigError and StorageError.
[[nodiscard]] Store init_store(std::string_view url, const OpenContext& context = {});

/// The tables must be there and current. Connects once to see that: throws ConfigError and StorageError.
[[nodiscard]] Store open_store(std::string_view url, const OpenContext& context = {});

}  // namespace waybill
