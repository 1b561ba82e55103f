#pragma once
// SQLite's forms of the SQL that is built at run time.

#include "common/dialect.hpp"

namespace waybill::sqlite {

[[nodiscard]] const backends::Dialect& dialect();

}  // namespace waybill::sqlite
