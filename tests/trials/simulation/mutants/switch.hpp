#pragma once
// Which deliberate fault is at work; part of the copies that mutants.py makes, never of the product.

#include <string>
#include <string_view>

/// 0: none.
inline int waybill_mutant_at_work = 0;

[[nodiscard]] inline bool waybill_mutant(int number) { return waybill_mutant_at_work == number; }
/// A statement of SQLite as the fault at work has it.
[[nodiscard]] std::string waybill_mutated_sql(std::string_view text);
