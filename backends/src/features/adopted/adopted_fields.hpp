#pragma once
// The part of an existing table's mapping that two readers must agree on: the SQL that polls the table, and the code
// that builds events from the rows in a database's log.

#include <set>
#include <string>

#include "core/internal/table_mapping.hpp"
#include "waybill/table_model.hpp"

namespace waybill::backends {

/// Returns the model's fields that are one header each, in the order in which an event has them.
[[nodiscard]] inline std::set<std::string> header_fields(const TableModel& model) {
  std::set<std::string> fields;
  for (const auto* given : {&model.columns, &model.paths, &model.constants})
    for (const auto& [field, unused] : *given)
      if (field.starts_with(detail::kHeaderField)) fields.insert(field);
  return fields;
}

}  // namespace waybill::backends
