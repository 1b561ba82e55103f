#pragma once
// Declares MysqlReader, which finds new outbox rows in the binary log of MySQL or MariaDB (docs/concepts/log.md).

#include "features/log/mysql/binlog_history.hpp"
#include "features/log/mysql/binlog_stream.hpp"
#include "features/log/mysql/stored_programs.hpp"

namespace waybill::mysql {

[[nodiscard]] const logs::LogReader::ServerTraits& log_server();

/// Turns the texts of one column into UTF-8. The server does that, since it alone knows its character sets exactly.
class Utf8Converter {
 public:
  Utf8Converter(Statements& statements, const logs::Column& column);
  /// The result is valid until the next call.
  std::string_view utf8(std::string_view text);

 private:
  Statements* statements_;
  std::string charset_;  ///< The name is empty if the texts need no change.
  bool is_ascii_compatible_{true};
  std::string text_;
};

/// Reads the binary log as a replica does, and turns the inserts that BinlogParser finds into events.
/// Thread-compatible. Throws StorageError.
///
/// Unlike PostgreSQL with its slots, the server keeps nothing for a reader: it purges its log on its own schedule, and
/// lets any number of readers connect. So this class takes a named lock to keep other readers out, and fills the gap
/// from the table when the log at its position is gone.
class MysqlReader final : public logs::LogReader, BinlogParser::Handler {
 public:
  /// The login must have one host, so that all connections go to one server. `locked` is a connection that already
  /// holds the reader's lock, which reopen() passes on.
  MysqlReader(MysqlOptions login, const logs::LogOptions& options, PositionKeeper keeper,
              const std::shared_ptr<remote::Connection>& locked = nullptr);

  void renew() override;
  std::unique_ptr<ILogReader> reopen() override {
    return std::make_unique<MysqlReader>(login_, options_, position_keeper_, connection_);
  }

 private:
  /// Decodes the rows of one table, for as long as its table map stays the same.
  struct RowDecoder {
    std::string name{};             ///< The table's name in LogTables.
    std::string table_map_bytes{};  ///< The table map that the members below are made for.
    std::vector<ColumnLayout> column_layouts{};
    std::vector<ColumnValueFormatter> formatters{};
    std::vector<Utf8Converter> utf8_converters{};

    /// Returns whether the rows have all columns that the table needs.
    [[nodiscard]] bool has_needed_columns(const logs::LogTable& table, const RowImages& rows) const;
    /// Turns the values that the table needs into those that SELECT shows.
    void decode(const logs::LogTable& table, std::vector<logs::Value>& values);
  };

  void locate_start_position() override;
  void resume_from_position();
  void recover_from_foreign_position(const BinlogHistory::PositionMatch& fit);
  void begin_at_end();
  void invalidate_column_order();
  void record_member_tables();
  void require_no_reader_on_other_node();
  void renew_position_record();
  void open_snapshot(std::unique_ptr<Connection> rows = nullptr);
  void check_replication_problem();
  void check_server() override;

  void open_stream() override;
  bool process_next_message(Duration wait) override;
  std::optional<std::string_view> next_event(Duration wait) override { return stream_->next(wait); }
  void on_table_map(const TableMapName& name, std::string_view body) override;
  void on_inserted_rows(EventType type, std::string_view body, const std::string& transaction, Timestamp time) override;
  [[nodiscard]] std::string name_of(const TableMapName& logged) const;
  void update_decoder(const TableMapName& logged, std::string_view body, RowDecoder& decoder);
  [[nodiscard]] RowDecoder decoder_for(logs::LogTable& table, std::string_view body, TableMap map,
                                       std::vector<logs::Column> columns);
  void require_table();
  [[nodiscard]] bool may_have_rows(const std::string& table, const std::string& partition);
  void on_table_statement(const EffectOnTables& effect, const std::string& transaction, Timestamp time) override;
  void on_opaque_write(const std::set<WriteOrCall>& actions, const std::string& transaction) override;
  void on_other_statement() override { stored_programs_.clear_cache(); }
  void on_table_name_change(const FollowedTable::NameChange& change) override;

  void on_deleted_rows(EventType type, std::string_view body, Timestamp time) override;
  void record_cancelling_deletes(logs::LogTable& table, RowDecoder& decoder, RowImages rows, Timestamp time,
                                 bool is_ahead);
  /// Takes the rows of one statement, and returns whether to read on.
  using RowsAhead = std::function<bool(logs::LogTable&, RowDecoder&, RowImages, Timestamp)>;
  enum class Change { insertion, deletion };
  std::optional<BinlogPosition> read_ahead(const BinlogStartPosition& from, Change change, const RowsAhead& take);
  [[nodiscard]] BinlogPosition scan_log(const BinlogStartPosition& from, Change change, const RowsAhead& take);
  void leave_logged_rows_to_log();
  [[nodiscard]] std::vector<bool> were_deleted(std::span<const logs::RowLookupResult> missing, bool has_new) override;
  void trim_deletion_times();
  [[nodiscard]] bool can_look_up() const override { return !is_replica_behind_position_; }

  [[nodiscard]] Timestamp server_now() override { return server_.now(); }
  [[nodiscard]] bool is_in_transaction() const override { return parser_->is_in_transaction(); }
  bool update_position() override;
  bool target_end_of_log() override;
  Timestamp query_end_of_log() override;
  [[nodiscard]] LogLag lag() const override;
  [[nodiscard]] Timestamp last_commit_time() const override { return parser_ ? parser_->last_commit() : Timestamp{}; }
  /// Returns the place that the parser has reached.
  [[nodiscard]] BinlogStartPosition reached_position() const;
  [[nodiscard]] FollowedTable followed_table();

  const MysqlOptions login_;
  BinlogServer server_;
  BinlogHistory history_{login_, server_};
  StoredPrograms stored_programs_{connection_->statements()};
  const bool was_read_only_at_start_;
  bool is_replica_behind_position_{false};  ///< The server is a replica that lacks some of what was read.
  bool has_warned_of_statement_format_{false};
  BinlogStartPosition start_;
  std::optional<BinlogStream> stream_;
  std::optional<BinlogParser> parser_;
  /// The files that were not read to their end at the last query_end_of_log().
  std::vector<BinlogServer::File> unread_files_;
  std::map<std::string, RowDecoder> decoders_;
  std::map<std::uint64_t, RowDecoder*> decoders_by_table_id_;  ///< By the ids of the last table maps.
  std::vector<logs::Value> values_;
  /// When delayed rows were deleted, by the hashes of their tables and keys.
  std::unordered_map<std::uint64_t, Timestamp> deletion_times_;
  /// How far the log has been read ahead. deletion_times_ has the deletions from the parser's place up to here.
  std::optional<BinlogPosition> deletes_scanned_up_to_;
  std::unordered_set<std::uint64_t> missing_row_hashes_;  ///< The rows for which the log is being read ahead.
  Duration record_renewed_at_{steady_time()};
};

}  // namespace waybill::mysql
