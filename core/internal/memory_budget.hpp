#pragma once
// Sizes in-memory queues by the memory that the process may use. This header is internal and not meant for users.

#include <cstddef>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

/// Returns how many bytes of events a queue may hold: `wanted`, or for 0 an eighth of the process's memory, which the
/// machine, cgroup (version 2) and rlimits of data and address space bound. It reads files, so ask once per queue.
[[nodiscard]] std::size_t queue_budget(std::size_t wanted = 0);

}  // namespace waybill
