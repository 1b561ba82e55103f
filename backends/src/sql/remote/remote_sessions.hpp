#pragma once
// Asks a server about other sessions that block ours, so that an error message can name them. The statements are in
// sql/DIALECT/queries/sessions.sql.

#include <functional>

#include "sql/remote/remote_connection.hpp"

namespace waybill::remote {

/// Runs `migrate`. If that gives up on a lock, its error is extended by who holds locks on Waybill's tables or on
/// `user_table`, as far as a new connection may see that.
void migrate_reporting_lock_holders(const std::function<void()>& migrate,
                                    const std::function<std::unique_ptr<Connection>()>& connect,
                                    std::string_view user_table);

/// Throws StorageError `unavailable` while a commit of a session like this one has been waiting for `timeout`.
///
/// A commit that waits for a synchronous standby outlives its client, so each further try would use up one more of the
/// server's connections. Cancelling the wait is no cure: it would make the commit visible though no standby has it.
void require_no_stuck_commit(Connection& connection, Duration timeout);

}  // namespace waybill::remote
