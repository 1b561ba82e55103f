#pragma once
// Reads from a store's URL what is known about its file before it is opened.

#include "metrics/store_figures.hpp"
#include "waybill/url.hpp"

namespace waybill::cli {

/// The result is empty unless it is an SQLite store.
[[nodiscard]] server::SqliteFileInfo store_file(const Url& store);

}  // namespace waybill::cli
