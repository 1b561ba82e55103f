#pragma once
// The time zone for a store that an application creates with its own URL. This header is internal, not meant for users.

#include <string>
#include <string_view>

#include "waybill/registry.hpp"

namespace waybill::survey {

/// Returns a value for the store's option `time_zone`, or an empty text if the store needs none.
///
/// A value is returned if `driver_url` names the time zone of the application's driver, the MySQL server's NOW() is in
/// that zone too, and the store is new or was never used. If the two zones differ, it is unknown which one the rows
/// will use, and a warning is logged. Changes nothing, and throws as opening the store does.
[[nodiscard]] std::string zone_for_new_store(std::string_view driver_url, const Url& store, const OpenContext& context);

}  // namespace waybill::survey
