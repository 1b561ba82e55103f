// Decides whether a saved position is valid in a PostgreSQL server's log. After a failover or a restore, the log may
// have other transactions at the places (LSNs) that were already read, so timelines are compared too.

#include "features/log/postgres/wal_history.hpp"

#include "postgres/postgres_binary.hpp"

namespace waybill::postgres {
namespace {

/// Returns where the server's history has left that timeline, or 0 if it has never been on it.
Lsn end_of_timeline(std::uint64_t timeline, const std::string& history) {
  for (std::string_view line : detail::split_at('\n', history))
    if (detail::cut_word(line, '\t') == std::to_string(timeline)) return parse_lsn(detail::cut_word(line, '\t'));
  return 0;
}

/// Streams the slot from `commit` without confirming anything, and returns the Begin message of the first transaction.
/// Returns nullopt if a keepalive ('k') shows that the server has passed that place before it sends any data ('w').
std::optional<BeginMessage> first_transaction(Lsn commit, const PostgresOptions& login, const ReplicationSlot& slot) {
  ReplicationConnection connection(login);
  connection.stream(slot.name(), slot.publication(), commit);
  for (;;) {
    const std::optional<std::string_view> bytes = connection.next(std::chrono::milliseconds{200});
    if (!bytes) {
      connection.send_status(0, 0, true);
      continue;
    }
    logs::ByteReader message(*bytes);
    const std::uint8_t kind = message.byte();
    if (message.big_endian(8) > commit && kind == 'k') return std::nullopt;
    if (kind != 'w') continue;
    message.bytes(16);
    return message.byte() == 'B' ? std::optional(read_begin(message)) : std::nullopt;
  }
}

}  // namespace

ServerIdentity ServerIdentity::of(ReplicationConnection& connection) {
  const std::vector<std::string> system = connection.run("IDENTIFY_SYSTEM");
  return {system.at(0), detail::parse_number<std::uint64_t>(system.at(1)).value_or(0), parse_lsn(system.at(2)),
          connection.run(kServerStartTimeSql).at(0)};
}

std::uint64_t timeline_of(const logs::LogPosition& position) {
  return detail::parse_number<std::uint64_t>(position.server_identity.substr(position.server_identity.rfind(' ') + 1))
      .value_or(0);
}

WalServerQueries wal_queries_for(const PostgresOptions& login, const ServerIdentity& server, ReplicationSlot& slot) {
  return {[&] { return ReplicationConnection(login).run("TIMELINE_HISTORY " + std::to_string(server.timeline)).at(1); },
          [&] { return slot.state(); }, [&](Lsn commit) { return first_transaction(commit, login, slot); }};
}

// `at` is the place up to which the log was read, and `last` is the commit of the last transaction that had events. The
// result has the place up to which this log has no unread row, the place from which it is safe to go on (0 for wherever
// the slot is), and whether rows were read that this log lacks. There are three cases:
// - On another timeline, the two logs are the same up to the fork.
// - If the server has not restarted since the position, the log is the same.
// - After a restart, the slot is asked for the transaction `last` again, if it still has it. The log is the same if
//   that comes with the same LSN and commit time.
SharedHistory shared_history(const logs::LogPosition& position, const ServerIdentity& server,
                             const WalServerQueries& ask) {
  const Lsn at = parse_lsn(position.log_coordinate);
  const Lsn last = parse_lsn(position.last_transaction);
  if (const std::uint64_t timeline = timeline_of(position); timeline != server.timeline) {
    const Lsn fork = timeline > server.timeline ? 0 : end_of_timeline(timeline, ask.timeline_history());
    return {std::min(at, fork), std::min(at, fork), last != 0 && fork <= last};
  }
  // A position of version 0.2 does not say since when its server had run.
  const bool has_run_since =
      position.server_instance == server.postmaster_start_time || position.server_instance.empty();
  if (has_run_since && at <= server.flushed_lsn) return {at, at};
  // A server that was restored from a copy of its disk has the same timeline, and its log may have grown past the
  // position again.
  if (last >= server.flushed_lsn) return {0, 0, true};
  const ReplicationSlot::State state = ask.slot_state();
  if (!state.has_slot || state.is_invalidated || last < state.confirmed_flush_lsn ||
      position.last_commit_time == Timestamp{})
    return {at, 0};
  const std::optional<BeginMessage> begin = ask.first_transaction(last);
  const bool is_same = begin && begin->commit_lsn == last &&
                       kServerEpoch + Duration{begin->commit_time_micros} == position.last_commit_time;
  return is_same ? SharedHistory{at, last} : SharedHistory{0, 0, true};
}

// The slot stays where it is while the table is being read. A position from before a restart of the server, or from
// before the slot's place at this reader's start (`first`), says nothing of the slot as it is now.
bool may_advance_slot(const logs::LogPosition& safe, const logs::LogPosition& current, Lsn first) {
  return !safe.reads_existing_rows && !current.reads_existing_rows && safe.server_instance == current.server_instance &&
         parse_lsn(safe.log_coordinate) >= first;
}

}  // namespace waybill::postgres
