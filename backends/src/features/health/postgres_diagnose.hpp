#pragma once
// Runs those checks of `waybill doctor` that are written entirely in SQL, so that the server returns the finding's
// text.

#include "sql/statements.hpp"
#include "waybill/finding.hpp"

namespace waybill::postgres {

/// Runs the statement `check_NAME`, about that table if it asks for one.
[[nodiscard]] Finding run_server_side_check(backends::Statements& statements, const char* name,
                                            const std::string& table = {});

}  // namespace waybill::postgres
