#pragma once
// Corrects times that an application has written into Waybill's tables in the wrong unit.
//
// The tables count microseconds since 1970, but programs often write seconds, milliseconds or nanoseconds. The
// magnitude alone does not prove that, because a device whose clock is not set writes equally small numbers and really
// means 1970. The row's other times tell the two cases apart.

#include "sql/statements.hpp"
#include "waybill/event.hpp"

namespace waybill::sqlite {

/// Corrects create_time, update_time and next_retry_time where the unit is clearly wrong. Returns true if it did.
bool put_in_units(Event& event, Timestamp now);
/// Writes these three times to the event's row. Call it in a write transaction.
void write_times(backends::Statements& statements, const Event& event);
/// Corrects the rows that would be claimed too early or never. Call it in the transaction of a claim. Returns true if
/// there were none, so that it need not run again until somebody writes, even if this transaction fails.
[[nodiscard]] bool put_due_times_in_units(backends::Statements& statements, Timestamp now);

}  // namespace waybill::sqlite
