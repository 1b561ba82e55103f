#pragma once
// Waybill's tables count microseconds, and other programs write seconds, milliseconds or nanoseconds into them. A
// device whose clock is not set writes numbers of the same size, and means 1970: the row's other times tell which.

#include "common/statements.hpp"
#include "waybill/event.hpp"

namespace waybill::sqlite {

/// Corrects create_time, update_time and next_retry_time where another unit is plain. True: one of them has changed.
bool put_in_units(Event& event, Timestamp now);
/// Within a write transaction: the event's row gets these three times.
void write_times(backends::Statements& statements, const Event& event);
/// Within a write transaction, before a claim: both, for the events that would be claimed too early, or never.
/// True: there was none, so there is no need to look again until somebody writes, even if this transaction fails.
[[nodiscard]] bool put_due_times_in_units(backends::Statements& statements, Timestamp now);

}  // namespace waybill::sqlite
