#pragma once
// Lets reconcile() check delivered events against a consumer's inbox table, to find those that never arrived. The build
// must have WAYBILL_WITH_RECONCILE.

#include <memory>
#include <string>

#include "waybill/reconcile.hpp"
#include "waybill/url.hpp"

namespace waybill {

/// Connects to a SQLite, MySQL, MariaDB or PostgreSQL database, given as a store's URL. It needs only the table
/// `biz_event_inbox`, and the right to SELECT from it. Throws ConfigError if there is no such table or it has no row of
/// this consumer. This function and the result's methods throw StorageError.
[[nodiscard]] std::unique_ptr<IArrivals> open_inbox_arrivals(const Url& database, std::string consumer);

}  // namespace waybill
