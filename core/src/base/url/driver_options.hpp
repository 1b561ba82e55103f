#pragma once
// The options that drivers and ORMs have in the URL of a database.

#include "base/url/database_url.hpp"
#include "waybill/url.hpp"

namespace waybill {

/// In a database's URL, gives drivers' options the names that Waybill has for them, and drops those that only tune a
/// driver. Any other option stays, to be refused as unknown.
void translate_driver_options(Url& url, UrlDialect dialect);

}  // namespace waybill
