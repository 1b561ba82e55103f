#pragma once
// Decides whether a saved position is valid in a server's log. Comparing LSNs is not enough: after a failover or a
// restore, the log may have other transactions at the LSNs that were already read. So this also compares timelines, and
// after a restart it checks that the slot still sends the last transaction with the same LSN and commit time.

#include <functional>

#include "features/log/postgres/pgoutput.hpp"
#include "features/log/postgres/replication_slot.hpp"

namespace waybill::postgres {

struct ServerIdentity {
  std::string system_identifier;
  std::uint64_t timeline;
  Lsn flushed_lsn;                    ///< The end of the log that is flushed.
  std::string postmaster_start_time;  ///< The time at which the server was started.

  [[nodiscard]] static ServerIdentity of(ReplicationConnection& connection);
  /// Returns the text of LogPosition::server_identity.
  [[nodiscard]] std::string text() const { return system_identifier + " timeline " + std::to_string(timeline); }
};

/// The query returns ServerIdentity::postmaster_start_time.
inline constexpr const char* kServerStartTimeSql = "SELECT extract(epoch FROM pg_postmaster_start_time())::text";

/// What a server's log has in common with the one that was read.
struct SharedHistory {
  Lsn fully_read_lsn{0};     ///< Up to this place, the server's log has no row that was not read.
  Lsn safe_resume_lsn{0};    ///< It is safe to go on from here, or from the slot if that is further.
  bool has_diverged{false};  ///< Rows were read that this log does not have.
};

/// The facts that the comparison fetches only if it needs them, because each costs a query or a connection.
struct WalServerQueries {
  std::function<std::string()> timeline_history;  ///< Returns the history file of the server's timeline.
  std::function<ReplicationSlot::State()> slot_state;
  /// Returns the first transaction that the slot sends from this place on, or nullopt if it passes the place without
  /// sending one.
  std::function<std::optional<BeginMessage>(Lsn)> first_transaction;
};

/// The result refers to its arguments, and its functions throw StorageError.
[[nodiscard]] WalServerQueries wal_queries_for(const PostgresOptions& login, const ServerIdentity& server,
                                               ReplicationSlot& slot);
/// Compares a position of this cluster with its log.
[[nodiscard]] SharedHistory shared_history(const logs::LogPosition& position, const ServerIdentity& server,
                                           const WalServerQueries& ask);
/// Returns whether the slot may advance to the position `safe`, whose events are stored or delivered. `current` is the
/// reader's position, and `first` is where the slot was when the reader started.
[[nodiscard]] bool may_advance_slot(const logs::LogPosition& safe, const logs::LogPosition& current, Lsn first);
[[nodiscard]] std::uint64_t timeline_of(const logs::LogPosition& position);

}  // namespace waybill::postgres
