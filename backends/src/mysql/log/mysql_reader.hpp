#pragma once
// Declares MysqlReader, which finds new outbox rows in the binary log of MySQL or MariaDB (docs/concepts/log.md). Its
// methods are in three files: mysql_start.cpp finds the position at which to continue, mysql_reader.cpp reads from
// there, and mysql_deletes.cpp finds the deletions that cancel delayed events.

#include "mysql/log/binlog_history.hpp"
#include "mysql/log/binlog_stream.hpp"
#include "mysql/log/stored_programs.hpp"

namespace waybill::mysql {

[[nodiscard]] const logs::LogReader::Server& log_server();

/// Turns the texts of one column into UTF-8. The server does that, since it alone knows its character sets exactly.
class Utf8Converter {
 public:
  Utf8Converter(Statements& statements, const logs::Column& column);
  /// The result is valid until the next call.
  std::string_view utf8(std::string_view text);

 private:
  Statements* statements_;
  std::string charset_;  ///< The name is empty if the texts need no change.
  bool keeps_ascii_{true};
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
  /// The login has one host, so that all connections go to one server.
  MysqlReader(MysqlOptions login, const logs::LogOptions& options, PositionKeeper keeper,
              const std::shared_ptr<remote::Connection>& locked = nullptr);

  void renew() override;
  std::unique_ptr<ILogReader> reopen() override {
    return std::make_unique<MysqlReader>(login_, options_, position_keeper_, connection_);
  }

 private:
  /// Decodes the rows of one table, for as long as its table map stays the same.
  struct Decoder {
    std::string name{};  ///< The table's name in LogTables.
    std::string map{};   ///< The table map that the members below are made for.
    std::vector<ColumnImage> images{};
    std::vector<ValueFormat> formats{};
    std::vector<Utf8Converter> recoders{};

    /// Turns the values that the table needs into those that SELECT shows.
    void decode(const logs::LogTable& table, std::vector<logs::Value>& values);
  };

  void locate() override;
  void follow_position();
  void leave_other_history(const BinlogHistory::Fit& fit);
  void begin_at_end();
  void forget_order_of_columns();
  void record_members();
  void require_no_reader_on_other_node();
  void renew_record();
  void open_snapshot(std::unique_ptr<Connection> rows = nullptr);
  void note_trouble();
  void check_server() override;

  void open_stream() override;
  bool advance(Duration wait) override;
  std::optional<std::string_view> next_event(Duration wait) override { return stream_->next(wait); }
  void take_table_map(const TableName& name, std::string_view body) override;
  void take_rows(EventType type, std::string_view body, const std::string& transaction, Timestamp time) override;
  [[nodiscard]] std::string name_of(const TableName& logged) const;
  void describe(const TableName& logged, std::string_view body, Decoder& decoder);
  [[nodiscard]] Decoder decoder_for(logs::LogTable& table, std::string_view body, TableMap map,
                                    std::vector<logs::Column> columns);
  void require_table();
  void take_statement(const Effect& effect, const std::string& transaction, Timestamp time) override;
  void take_opaque_write(const std::set<Action>& actions, const std::string& transaction) override;
  void take_other_statement() override { programs_.forget(); }
  void take_name_change(const FollowedTable::Change& change) override;

  void take_deletes(EventType type, std::string_view body, Timestamp time) override;
  void note_deletes(logs::LogTable& table, Decoder& decoder, RowImages rows, Timestamp time, bool is_ahead);
  void read_deletes_ahead(const BinlogStart& from);
  [[nodiscard]] std::vector<bool> were_deleted(std::span<const logs::RowLookupResult> missing, bool has_new) override;
  void forget_deletes_if_many();
  [[nodiscard]] bool can_look_up() const override { return !is_replica_behind_position_; }

  [[nodiscard]] Timestamp server_now() override { return server_.now(); }
  [[nodiscard]] bool is_in_transaction() const override { return parser_->is_in_transaction(); }
  bool update_position() override;
  bool target_end_of_log() override;
  Timestamp query_end_of_log() override;
  [[nodiscard]] LogLag lag() const override;
  [[nodiscard]] Timestamp last_commit() const override { return parser_ ? parser_->last_commit() : Timestamp{}; }
  /// Returns the place that the parser has reached.
  [[nodiscard]] BinlogStart reached() const;
  [[nodiscard]] FollowedTable followed();

  const MysqlOptions login_;
  BinlogServer server_;
  BinlogHistory history_{login_, server_};
  StoredPrograms programs_{connection_->statements()};
  const bool was_read_only_;
  bool is_replica_behind_position_{false};  ///< The server is a replica that lacks some of what was read.
  bool has_warned_of_statements_{false};
  BinlogStart start_;
  std::optional<BinlogStream> stream_;
  std::optional<BinlogParser> parser_;
  /// The files that were not read to their end at the last query_end_of_log().
  std::vector<BinlogServer::File> unread_files_;
  std::map<std::string, Decoder> decoders_;
  std::map<std::uint64_t, Decoder*> decoders_by_table_id_;  ///< By the ids of the last table maps.
  std::vector<logs::Value> values_;
  /// When delayed rows were deleted, by the hashes of their tables and keys.
  std::unordered_map<std::uint64_t, Timestamp> deletion_times_;
  std::optional<BinlogPlace>
      deletes_read_to_;  ///< deletion_times_ has the deletions from the parser's place up to here.
  std::unordered_set<std::uint64_t> sought_rows_;  ///< The rows for which the log is being read ahead.
  Duration recorded_at_{steady_time()};
};

}  // namespace waybill::mysql
