#pragma once
// PostgreSQL's implementation of backends::Dialect, which generates the SQL fragments that differ between databases.

#include "sql/dialect.hpp"

namespace waybill::postgres {

[[nodiscard]] const backends::Dialect& dialect();

}  // namespace waybill::postgres
