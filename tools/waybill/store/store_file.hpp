#pragma once
// What the store's URL says about its file.

#include "metrics/store_figures.hpp"
#include "waybill/url.hpp"

namespace waybill::cli {

/// Empty when it is no SQLite store.
[[nodiscard]] server::StoreFile store_file(const Url& store);

}  // namespace waybill::cli
