#pragma once
// The limit on connections that the destinations of one process may hold open together.

#include <cstddef>

namespace waybill::detail {

/// Returns how many connections the senders that share a poller may have together. They leave half of the process's
/// descriptors to its store and to the application.
[[nodiscard]] std::size_t most_shared_connections() noexcept;

}  // namespace waybill::detail
