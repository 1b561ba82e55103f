#pragma once
// SQLite's implementation of backends::Dialect, which generates the SQL fragments that differ between databases.

#include "sql/dialect.hpp"

namespace waybill::sqlite {

[[nodiscard]] const backends::Dialect& dialect();

}  // namespace waybill::sqlite
