#pragma once
// Tunes the memory use of the `waybill` command: the allocator's settings and the size of thread stacks. These apply to
// the whole process, so Waybill's libraries leave them to the program.

#include <csignal>

namespace waybill::cli {

/// Tunes the allocator to keep memory between batches, and makes thread stacks small. Call it once, before any thread
/// starts.
void set_up_memory();

/// Keeps the peak low in a process whose many threads each need much memory for a moment. It costs page faults, which
/// would slow a relay down. Call it before any thread starts.
void return_freed_memory_at_once();

/// Returns the next of these blocked signals, or 0 if the wait ends without one. For one thread only. While it waits, a
/// device build gives back what work has left behind: free heap, and the pages of program and libraries. The kernel
/// keeps those in its cache while it has room, and maps each again when it is used.
[[nodiscard]] int await_signal_and_release_memory(const sigset_t& signals);

}  // namespace waybill::cli
