#pragma once
// Checks the addresses of a service's destinations against the tables that its events come from.

#include "service/store_plan.hpp"

namespace waybill {

/// Throws ConfigError if events of the store, which has these fixed fields, or those of a source that reads a table,
/// go to a route or a configured subscription whose address needs a field that they never have.
void require_url_fields_present(const StorePlan& plan, const FixedFields& of_store);

}  // namespace waybill
