#pragma once
// PostgreSQL's forms of the SQL that is built at run time.

#include "common/dialect.hpp"

namespace waybill::postgres {

[[nodiscard]] const backends::Dialect& dialect();

}  // namespace waybill::postgres
