#pragma once
// Whether a position holds on a server. After a failover or a restore, the log may have other transactions at the
// places that were read.

#include "postgres/log/replication_slot.hpp"

namespace waybill::postgres {

struct ServerIdentity {
  std::string cluster;
  std::uint64_t timeline;
  Lsn end;              ///< The end of the log that is flushed.
  std::string started;  ///< The time at which the server was started.

  [[nodiscard]] static ServerIdentity of(ReplicationConnection& connection);
  /// Returns the text of LogPosition::server.
  [[nodiscard]] std::string text() const { return cluster + " timeline " + std::to_string(timeline); }
};

/// The query returns ServerIdentity::started.
inline constexpr const char* kServerStart = "SELECT extract(epoch FROM pg_postmaster_start_time())::text";

/// What a server's log has in common with the one that was read.
struct SharedHistory {
  Lsn known{0};              ///< Up to here this log has no row that was not read.
  Lsn resume{0};             ///< It is safe to go on from here, or from the slot if that is further.
  bool has_diverged{false};  ///< Rows were read that this log does not have.
};

/// Compares a position of this cluster with its log. Throws StorageError.
[[nodiscard]] SharedHistory shared_history(const logs::LogPosition& position, const PostgresOptions& login,
                                           const ServerIdentity& server, ReplicationSlot& slot);
[[nodiscard]] std::uint64_t timeline_of(const logs::LogPosition& position);

}  // namespace waybill::postgres
