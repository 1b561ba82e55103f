#pragma once
// Finds out which user of this machine is at the other end of a TCP connection.

#include <sys/types.h>

#include <optional>

namespace waybill::server {

/// Returns the user who owns the other end of a connected socket. Returns nullopt if that is on another machine or was
/// closed, or if the kernel does not tell.
[[nodiscard]] std::optional<uid_t> peer_user_of(int socket);

}  // namespace waybill::server
