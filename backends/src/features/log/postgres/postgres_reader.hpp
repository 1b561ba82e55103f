#pragma once
// Declares PostgresReader, which finds new outbox rows by logical replication (docs/concepts/log.md). It follows one
// table, or all tables that match a name pattern; the tables being followed are its "members".

#include <deque>

#include "features/log/postgres/attached_partitions.hpp"
#include "features/log/postgres/logged_relations.hpp"
#include "features/log/postgres/wal_history.hpp"

namespace waybill::postgres {

/// Reads a replication slot with the plugin pgoutput. Thread-compatible. Throws StorageError.
///
/// The slot alone does not guarantee that no row is missed. A failover or a restore can remove it or give it another
/// history, and it silently omits the rows that were inserted while the table was not in the publication. So the reader
/// compares the slot with its position at each start, and checks the publication every few seconds.
///
/// To fill such gaps exactly, it maintains a "horizon" (LogPosition::transaction_id_horizon): a transaction id below
/// which everything has been read. The rows of a gap are then the table's rows whose xmin is not below the horizon.
class PostgresReader final : public logs::LogReader {
 public:
  /// `locked` is a connection that already holds the reader's lock, which reopen() passes on.
  PostgresReader(PostgresOptions login, const logs::LogOptions& options, PositionKeeper keeper,
                 const std::shared_ptr<remote::Connection>& locked = nullptr);

  std::unique_ptr<ILogReader> reopen() override {
    stream_.reset();  // The server may have no second connection for replication.
    return std::make_unique<PostgresReader>(login_, options_, position_keeper_, connection_);
  }

 private:
  /// A candidate for the horizon. Once the stream has reached `end_lsn`, it has had all transactions below
  /// `transaction_id_horizon`.
  struct HorizonCandidate {
    std::uint64_t transaction_id_horizon;
    Lsn end_lsn;
  };

  /// A table that matches the pattern, and is not among LogPosition::followed_tables yet.
  struct JoiningTable {
    std::uint64_t oid{0};
    std::string obstacle{};                             ///< Says why it can't be followed, or is empty.
    std::optional<std::int64_t> first_published_xid{};  ///< The log has all inserts of transactions from this id on.
    bool has_warned{false};  ///< The source has warned that the table waits for open transactions.
  };

  void require_tables(bool has_record);
  void warn_of_unlogged_rows(const std::vector<Finding>& findings);
  void locate_start_position() override;
  /// The next four return why rows may be missing between the position and what the slot will send, or an empty text.
  [[nodiscard]] std::string resume_from_position(const ReplicationSlot::State& state);
  [[nodiscard]] std::string resume_in_other_cluster(const ReplicationSlot::State& state);
  [[nodiscard]] std::string gap_before_slot(const ReplicationSlot::State& state, const SharedHistory& history) const;
  [[nodiscard]] std::string begin_without_position(const ReplicationSlot::State& state);
  void seek(const ReplicationSlot::State& state);
  void register_or_create_marker(const ReplicationSlot::State& state);
  [[nodiscard]] bool publish_and_detect_gap();
  [[nodiscard]] std::string create_slot();
  [[nodiscard]] logs::TableRead::Snapshot begin_snapshot(const std::string& name);
  void open_snapshot(const std::string& name);
  void await_open_transactions();
  void leave_logged_rows_to_log();
  [[nodiscard]] bool leave_change_to_log(logs::ByteReader& message, Lsn& reached);

  void choose_member_tables(bool goes_on);
  [[nodiscard]] std::map<std::string, std::uint64_t> matching_relations();
  void discover_new_tables();
  [[nodiscard]] bool may_follow_new_table(const std::string& name, std::uint64_t oid);
  void publish_joining_table(const std::string& name, JoiningTable& joining);
  void notice_table_in_log(const std::string& name, std::uint64_t oid);
  void record_row_of_renamed_table(std::uint64_t oid);
  [[nodiscard]] bool has_joining_tables() const;
  [[nodiscard]] bool waits_for_table(const std::string& name) const;
  [[nodiscard]] bool accept_or_defer_change(const std::string& name);
  void continue_joining();
  void add_ready_member_tables();
  [[nodiscard]] bool has_writers_older_than(const std::string& name, std::int64_t before);
  [[nodiscard]] bool replay_deferred_rows();
  void discard_deferred_rows();
  void advance_read_position(Lsn place);
  void add_member_table(const std::string& name);
  void forget_dropped_members();
  [[nodiscard]] bool has_gap_ahead() const override { return has_publication_gap_; }

  void open_stream() override;
  bool process_next_message(Duration wait) override;
  void handle_stream_message(std::string_view bytes);
  void handle_pgoutput_message(logs::ByteReader& message);
  void handle_insert_message(logs::ByteReader& message);
  [[nodiscard]] bool proves_unrelated_table(std::uint64_t oid, const LoggedRelations::FollowedRelation& followed);
  [[nodiscard]] logs::LogTable& decode_values(const LoggedRelations::FollowedRelation& followed);
  void handle_truncated_relation(std::uint64_t oid);
  void recover_from_publication_gap(bool skips_log);
  [[nodiscard]] bool is_in_transaction() const override { return is_in_transaction_; }
  bool update_position() override;
  void check_server() override;
  void check_attached_partitions();
  void add_horizon_candidate();
  Timestamp query_end_of_log() override;
  [[nodiscard]] Timestamp server_now() override { return query_end_of_log(); }
  [[nodiscard]] std::vector<bool> were_deleted(std::span<const logs::RowLookupResult> missing,
                                               bool /*has_new*/) override {
    return relations_.were_deleted(missing);
  }
  [[nodiscard]] LogLag lag() const override;
  [[nodiscard]] Timestamp last_commit_time() const override;
  void release_log_before(const logs::LogPosition& safe) override;
  /// Returns the place up to which the record says that the slot was advanced on this server, or 0.
  [[nodiscard]] Lsn recorded_confirmed_lsn() const;
  bool target_end_of_log() override;
  void await_commits_visible() override;
  void await_current_commit();
  [[nodiscard]] Connection& session() const { return static_cast<Connection&>(*connection_); }

  const PostgresOptions login_;
  ReplicationSlot slot_;
  std::optional<ReplicationConnection> stream_;
  ServerIdentity server_{};
  Relation single_table_;  ///< The OID and the name that the single table has now. Its columns are not set.
  ReplicationSlot::PublicationCoverage publication_coverage_;
  /// The table was out of the publication for a while. The log before that time is read first, and then the table.
  bool has_publication_gap_{false};
  BeginMessage last_begin_{};  ///< The Begin message of the current or last transaction.
  LoggedRelations relations_{
      connection_->statements(),
      options_,
      tables_,
      position_,
      {last_begin_, [this] { await_current_commit(); }, [this](std::string text) { warn(std::move(text)); }}};
  AttachedPartitions attached_partitions_{connection_->statements(), options_, tables_, position_};
  std::set<std::string> logged_questions_;  ///< Those of attached_partitions_ of which this reader has warned.
  std::map<std::string, JoiningTable> joining_tables_;
  bool has_pending_join_step_{false};  ///< continue_joining() is due when the stream has reached target_end_lsn_.
  std::vector<logs::Value> values_;
  std::vector<std::string> value_buffers_;  ///< Holds the decoded bytes to which values_ may point.
  std::deque<HorizonCandidate> horizon_candidates_;
  std::vector<std::uint32_t> awaited_xids_;  ///< The transactions of delayed rows that may not be visible yet.
  Lsn read_up_to_lsn_{0};                    ///< All transactions before this place have been read.
  Lsn slot_lsn_at_start_{0};                 ///< The slot was here when this reader started.
  Lsn target_end_lsn_{0};                    ///< The stream has caught up when it reaches this place.
  Lsn queried_end_lsn_{0};                   ///< The end of the log at the last query_end_of_log().
  std::optional<std::uint64_t> retained_wal_bytes_;
  Lsn received_lsn_{0};
  Duration keepalive_requested_at_{};  ///< When the server was last asked for a keepalive message.
  bool is_in_transaction_{false};
  bool has_marker_slot_{false};  ///< The marker slot exists; see replication_slot.hpp.
};

/// Takes the advisory lock that makes this session the slot's only reader, waiting briefly for a reader that is ending.
/// Returns false if another session keeps the lock.
[[nodiscard]] bool take_reader_lock(Connection& connection, const std::string& slot);
/// Waits briefly until the server has noticed that the slot's last stream has ended.
void await_inactive_slot(Connection& connection, const std::string& slot);
[[nodiscard]] Lsn end_of_log(Connection& connection);
/// Opens a replication connection. If that fails behind a pooler, the error advises the server's own address.
void open_replication_connection(std::optional<ReplicationConnection>& stream, const PostgresOptions& login,
                                 bool is_pooled);

}  // namespace waybill::postgres
