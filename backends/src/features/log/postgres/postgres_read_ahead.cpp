// The part of PostgresReader that finds the rows which are both in a snapshot and in the unread log, so that the table
// read leaves them out. A row's xmin can't tell that: an UPDATE gives an old row a new one, and the log has no insert
// of such a row. So the slot is read to its end without confirming anything, and the stream then begins again.

#include "features/log/postgres/postgres_reader.hpp"
#include "postgres/postgres_binary.hpp"

namespace waybill::postgres {

// Call it between two transactions of the stream, once the snapshot is taken.
void PostgresReader::leave_logged_rows_to_log() {
  const bool was_streaming = stream_->is_streaming();
  const auto reconnect = [&] {
    relations_.clear();
    received_lsn_ = 0;
    open_replication_connection(stream_, login_, session().is_pooled());
    if (ServerIdentity::of(*stream_).postmaster_start_time != server_.postmaster_start_time)
      throw StorageError(ErrorCode::unavailable, "the URL has led to two servers, as during a failover");
    await_inactive_slot(session(), slot_.name());
  };
  Lsn reached = read_up_to_lsn_;
  for (const auto* lagging : {&position_.deferred_table_lsns, &position_.resumed_table_lsns})
    for (const auto& [name, from] : *lagging) reached = std::min(reached, from);
  const Lsn end = end_of_log(session());
  if (reached >= end) return;
  if (was_streaming) reconnect();
  // What the relations tell of the tables must enter the position only when the stream gets there.
  const auto before = std::tuple(last_begin_, position_.table_oid, position_.last_bulk_removal);
  try {
    stream_->stream(slot_.name(), slot_.publication(), reached);
    for (Duration asked_at{}; reached < end || is_in_transaction_;) {
      if (steady_time() - asked_at >= std::min<Duration>(options_.settings.timeout, logs::kLockIdleLimit) / 8) {
        stream_->send_status(0, 0, true);
        (void)end_of_log(session());  // The server ends the connection that has the lock if it is idle for long.
        asked_at = steady_time();
      }
      const std::optional<std::string_view> bytes = stream_->next(options_.settings.timeout / 8);
      if (logs::ByteReader message(bytes.value_or("")); bytes && !leave_change_to_log(message, reached)) break;
    }
  } catch (const ServerError& error) {
    // The slot can't decode what was written without a publication. The stream reports that gap when it gets there.
    if (!error.traits().is_object_missing) throw;
  }
  std::tie(last_begin_, position_.table_oid, position_.last_bulk_removal) = before;
  is_in_transaction_ = false;
  reconnect();
  if (was_streaming) open_stream();
}

/// Handles a message of the kinds that handle_stream_message() describes. Returns whether to read on.
bool PostgresReader::leave_change_to_log(logs::ByteReader& message, Lsn& reached) {
  const bool is_keepalive = message.byte() == 'k';
  const Lsn sent = message.big_endian(8);
  message.bytes(8);
  if (is_keepalive) {
    if (!is_in_transaction_) reached = std::max(reached, sent);
    if (message.byte() != 0) stream_->send_status(sent, 0, false);
    return true;
  }
  message.bytes(8);
  const std::uint8_t kind = message.byte();
  if (kind == 'B') last_begin_ = read_begin(message);
  if (kind == 'B' || kind == 'C') is_in_transaction_ = kind == 'B';
  if (kind == 'C') reached = std::max(reached, sent);
  if (kind == 'R') relations_.handle_relation_message(read_relation(message), single_table_.name);
  if (kind != 'I') return true;
  const LoggedRelations::FollowedRelation* followed = relations_.followed_relation_of(message.big_endian(4));
  // The stream may not take the rows of a relation that has not always been a part of the table.
  if (followed == nullptr || followed->has_unknown_parent || !followed->flaw.empty() ||
      (followed->attach_xid != 0 && static_cast<std::int32_t>(last_begin_.xid - followed->attach_xid) < 0))
    return true;
  Lsn unread = read_up_to_lsn_;
  for (const auto* lagging : {&position_.deferred_table_lsns, &position_.resumed_table_lsns})
    if (const auto from = lagging->find(followed->name); from != lagging->end())
      unread = std::min(unread, from->second);
  read_new_tuple(message, values_);
  if (last_begin_.commit_lsn < unread || values_.size() != followed->columns.size()) return true;
  return leave_row_to_log(decode_values(*followed), values_, kServerEpoch + Duration{last_begin_.commit_time_micros});
}

}  // namespace waybill::postgres
