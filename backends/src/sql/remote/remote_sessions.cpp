// Asks a database server about the other sessions that block ours, so that an error message can name them.

#include "sql/remote/remote_sessions.hpp"

#include "common/text_lists.hpp"

namespace waybill::remote {
namespace {

/// Returns the sessions that the query of that name lists, or "" if the dialect lacks it or the server refuses it.
template <class... Values>
std::string list_sessions_by_query(Connection& connection, std::string_view name, const Values&... values) {
  const std::string_view text = connection.statements().driver().text(name);
  if (text.empty()) return {};
  try {
    const std::unique_ptr<Statement> query = connection.statements().prepare(text);
    (query->add(values), ...);
    return backends::list_of(texts_of(*query));
  } catch (const ServerError& error) {
    if (error.traits().leaves_outcome_open) throw;  // The connection is lost.
    return {};
  }
}

std::string describe_lock_holders(Connection& connection, std::string_view user_table) {
  constexpr const char* kAdvice = "; run `waybill init` again when that has ended";
  if (const std::string holders = list_sessions_by_query(connection, "lock_holders", user_table); !holders.empty())
    return "; the tables are in use by " + holders + kAdvice;
  if (const std::string oldest = list_sessions_by_query(connection, "open_transactions"); !oldest.empty())
    return "; the oldest open transactions are those of " + oldest + kAdvice;
  return "; the holder has ended since, or this user may not see other users' sessions";
}

}  // namespace

void migrate_reporting_lock_holders(const std::function<void()>& migrate,
                                    const std::function<std::unique_ptr<Connection>()>& connect,
                                    std::string_view user_table) {
  try {
    migrate();
  } catch (const ServerError& error) {
    if (error.code() != ErrorCode::busy) throw;
    std::string holders;
    try {
      holders = describe_lock_holders(*connect(), user_table);
    } catch (const StorageError&) {
      // The lock is still the cause to report.
    }
    throw ServerError(error.code(), error.what() + holders, error.traits());
  }
}

void require_no_stuck_commit(Connection& connection, Duration timeout) {
  if (!connection.can_time_commits()) return;
  const std::string stuck = list_sessions_by_query(connection, "stuck_commits", timeout.count());
  if (stuck.empty()) return;
  throw StorageError(ErrorCode::unavailable, "an earlier commit still waits in " + stuck +
                                                 ", as it does while a synchronous standby is away; nothing is written "
                                                 "until it ends, so bring the standby back or stop requiring it");
}

}  // namespace waybill::remote
