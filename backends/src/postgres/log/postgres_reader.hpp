#pragma once
// Follows the inserts into tables by logical replication. postgres_start.cpp finds the place at which to go on,
// postgres_reader.cpp reads from there, and postgres_shards.cpp takes in the new tables of a pattern.

#include <deque>

#include "postgres/log/logged_relations.hpp"
#include "postgres/log/wal_history.hpp"

namespace waybill::postgres {

class PostgresReader final : public logs::LogReader {
 public:
  PostgresReader(PostgresOptions login, const logs::LogOptions& options, PositionKeeper keeper,
                 const std::shared_ptr<remote::Connection>& locked = nullptr);

  std::unique_ptr<ILogReader> reopen() override {
    stream_.reset();  // The server may have no second connection for replication.
    return std::make_unique<PostgresReader>(login_, options_, keeper_, connection_);
  }

 private:
  /// Once the stream has reached `end`, it has had all transactions below `horizon`.
  struct Sample {
    std::uint64_t horizon;
    Lsn end;
  };

  /// A table that fits the pattern, and is not among LogPosition::members yet.
  struct Newcomer {
    std::uint64_t oid{0};
    std::string obstacle{};                          ///< Says why it can't be followed, or is empty.
    std::optional<std::int64_t> published_before{};  ///< The log has all inserts of transactions from this id on.
    bool is_told{false};                             ///< The source has said that the table waits.
  };

  void require_tables(bool has_record);
  void warn_of_unlogged_rows(const std::vector<Finding>& findings);
  void locate() override;
  /// These return why rows may be missing between the position and what the slot will send, or nothing.
  [[nodiscard]] std::string follow_position(const ReplicationSlot::State& state);
  [[nodiscard]] std::string follow_into_other_cluster(const ReplicationSlot::State& state);
  [[nodiscard]] std::string gap_before_slot(const ReplicationSlot::State& state, const SharedHistory& history) const;
  [[nodiscard]] std::string begin_without_position(const ReplicationSlot::State& state);
  void seek(const ReplicationSlot::State& state);
  void claim_with_marker(const ReplicationSlot::State& state);
  [[nodiscard]] bool publish();
  [[nodiscard]] std::string create_slot();
  void open_snapshot(const std::string& name);
  void await_open_transactions();

  void choose_members(bool goes_on);
  [[nodiscard]] std::map<std::string, std::uint64_t> matching_relations();
  void look_for_newcomers();
  [[nodiscard]] bool may_join(const std::string& name, std::uint64_t oid);
  void publish_newcomer(const std::string& name, Newcomer& newcomer);
  void meet_logged_table(const std::string& name, std::uint64_t oid);
  void meet_other_row(std::uint64_t oid);
  [[nodiscard]] bool is_joining() const;
  [[nodiscard]] bool waits_for_table(const std::string& name) const;
  [[nodiscard]] bool takes_change_of(const std::string& name);
  void continue_joining();
  void admit_ready_newcomers();
  [[nodiscard]] bool has_early_writers(const std::string& name, std::int64_t before);
  [[nodiscard]] bool resume_deferred();
  void forget_deferred();
  void reach(Lsn place);
  void admit(const std::string& name);
  void forget_dropped_members();
  [[nodiscard]] bool has_gap_ahead() const override { return has_unpublished_; }

  void open_stream() override;
  bool advance(Duration wait) override;
  void take_message(std::string_view bytes);
  void take_change(logs::ByteReader& message);
  void take_insert(logs::ByteReader& message);
  [[nodiscard]] bool is_dismissed(std::uint64_t oid, const LoggedRelations::Followed& followed);
  [[nodiscard]] logs::LogTable& decode(const LoggedRelations::Followed& followed);
  void take_truncation(std::uint64_t oid);
  void fill_unpublished(bool skips_log);
  [[nodiscard]] bool is_in_transaction() const override { return is_in_transaction_; }
  bool note_place() override;
  void check() override;
  void take_sample();
  Timestamp look_at_end() override;
  [[nodiscard]] Timestamp server_now() override { return look_at_end(); }
  [[nodiscard]] std::vector<bool> were_deleted(std::span<const logs::Sighting> missing, bool /*has_new*/) override {
    return relations_.were_deleted(missing);
  }
  [[nodiscard]] LogLag lag() const override;
  [[nodiscard]] Timestamp last_commit() const override;
  void release(const logs::LogPosition& safe) override;
  /// Returns the place up to which the record says that the slot was advanced on this server, or 0.
  [[nodiscard]] Lsn recorded_release() const;
  bool aim_at_end() override;
  void await_commits() override;
  void await_own_commit();
  [[nodiscard]] Connection& session() const { return static_cast<Connection&>(*connection_); }

  const PostgresOptions login_;
  ReplicationSlot slot_;
  std::optional<ReplicationConnection> stream_;
  ServerIdentity server_{};
  Relation wanted_;  ///< The single table as it is now, without columns.
  ReplicationSlot::Coverage coverage_;
  /// The table was out of the publication for a while. What lies before that is read first, and then the table.
  bool has_unpublished_{false};
  Begin begun_{};
  LoggedRelations relations_{
      connection_->statements(),
      options_,
      tables_,
      position_,
      {begun_, [this] { await_own_commit(); }, [this](std::string text) { warn(std::move(text)); }}};
  std::map<std::string, Newcomer> newcomers_;
  bool awaits_newcomers_{false};  ///< continue_joining() is due when the stream has reached end_.
  std::vector<logs::Value> values_;
  std::vector<std::string> rooms_;
  std::deque<Sample> samples_;
  std::vector<std::uint32_t> awaited_;  ///< The transactions of delayed rows that may not be visible yet.
  Lsn at_{0};
  Lsn first_{0};     ///< The slot was here when this reader started.
  Lsn end_{0};       ///< The end of the log when the stream began.
  Lsn seen_end_{0};  ///< The end of the log at the last look.
  std::optional<std::uint64_t> held_bytes_;
  Lsn received_{0};
  Duration asked_at_{};
  bool is_in_transaction_{false};
  bool has_marker_{false};
};

/// Returns false if another session keeps the lock that makes it the slot's reader. Waits for a reader that is ending.
[[nodiscard]] bool take_reader_lock(Connection& connection, const std::string& slot);
[[nodiscard]] Lsn end_of_log(Connection& connection);
/// Throws with advice unless the server takes a connection for replication. A pooler may not pass one on.
void connect_for_log(std::optional<ReplicationConnection>& stream, const PostgresOptions& login, bool is_pooled);

}  // namespace waybill::postgres
