#pragma once
// How many bytes of events may wait in one place.

#include <cstddef>

namespace waybill {

/// `wanted`, or for 0 an eighth of the memory that this process may have: the least of the machine's, its control
/// group's (version 2), and its limits of data and address space. Reads files; ask once for each queue.
[[nodiscard]] std::size_t queue_budget(std::size_t wanted = 0);

}  // namespace waybill
