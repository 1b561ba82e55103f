#pragma once
// What the command tells the C library about memory. The libraries leave that to the program that links them.

namespace waybill::cli {

/// Call it once, before any thread starts.
void set_up_memory();

}  // namespace waybill::cli
