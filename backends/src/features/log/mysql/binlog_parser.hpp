#pragma once
// Finds the committed inserts into the followed tables among the events of a binary log. The parser has no connection
// of its own, and gets the events from its Handler.

#include <list>
#include <map>

#include "features/log/mysql/binlog_events.hpp"
#include "features/log/mysql/binlog_position.hpp"
#include "features/log/mysql/binlog_statements.hpp"
#include "features/log/mysql/transaction_event_buffer.hpp"
#include "waybill/time.hpp"

namespace waybill::mysql {

/// A state machine over a binary log's events, which calls its Handler for each committed change. Throws StorageError.
///
/// A transaction in the log has nearly always been committed whole, but there are two exceptions. A prepared XA
/// transaction may still be rolled back, and ROLLBACK TO is logged after a change that the server can't undo. So rows
/// are held back until their transaction ends. Only a large transaction without XA or savepoints is passed on as it
/// arrives.
///
/// Rows are skipped only if the log says that they belong to another table. An unknown event that might hold rows is an
/// error, so that no row is lost silently.
class BinlogParser {
 public:
  class Handler {
   public:
    virtual ~Handler() = default;
    /// Returns the server's next event, which is valid until the next call, or nullopt after `wait`.
    virtual std::optional<std::string_view> next_event(Duration wait) = 0;
    /// Takes the body for read_table_map(). A table map comes before each statement's rows.
    virtual void on_table_map(const TableMapName& name, std::string_view body) = 0;
    virtual void on_inserted_rows(EventType type, std::string_view body, const std::string& transaction,
                                  Timestamp time) = 0;
    virtual void on_table_statement(const EffectOnTables& effect, const std::string& transaction, Timestamp time) = 0;
    /// Takes a write to another table that is logged as a statement, and so does not show what its triggers inserted.
    virtual void on_opaque_write(const std::set<WriteOrCall>& /*actions*/, const std::string& /*transaction*/) {}
    /// Is called for the other statements, any of which may have changed a trigger, a routine, a view or a privilege.
    virtual void on_other_statement() {}
    virtual void on_table_name_change(const FollowedTable::NameChange& /*change*/) {}
    /// It is called only if FollowedTable::wants_deletes.
    virtual void on_deleted_rows(EventType /*type*/, std::string_view /*body*/, Timestamp /*time*/) {}
  };

  /// The server was asked for the events from `start` on. `end` is where its log ended then.
  BinlogParser(Handler& handler, FollowedTable table, BinlogPosition start, BinlogPosition end);

  /// Sets the place at which has_caught_up() becomes true.
  void set_target_end(BinlogPosition end);
  /// Handles one event. Returns false if none has come within `wait`.
  bool advance(Duration wait);
  [[nodiscard]] const FollowedTable& table() const noexcept { return table_; }
  [[nodiscard]] bool is_in_transaction() const noexcept { return open_transaction_.has_value(); }
  [[nodiscard]] bool has_caught_up() const noexcept { return has_reached_end_ && !open_transaction_; }
  /// Returns the place from which a new stream misses no row. It stays before a prepared XA transaction with rows.
  [[nodiscard]] const BinlogPosition& resume_position() const {
    return prepared_xa_transactions_.empty() ? committed_position_ : prepared_xa_transactions_.front().start_position;
  }
  /// Returns the file and the offset up to which the server's events have come or were not needed.
  [[nodiscard]] std::pair<std::string_view, std::uint32_t> received_file_and_offset() const;
  /// Returns the time of the last transaction that has begun to come, whichever tables it changes.
  [[nodiscard]] Timestamp last_commit() const noexcept {
    return open_transaction_ ? open_transaction_->time : last_commit_time_;
  }

 private:
  struct Transaction {
    Gtid gtid{};
    Timestamp time{};
    bool has_begin{false};  ///< The transaction does not end with its first statement.
    bool is_xa{false};
    bool has_ended{false};
    std::string xid{};
    TransactionEventBuffer rows{};
    std::vector<std::pair<std::uint64_t, std::uint64_t>> savepoints{};  ///< The hash of a name, and rows.size() then.
  };
  struct MappedTable {
    bool is_followed{false};
    /// For a table that was renamed out of the pattern of followed tables, the name that it had in the pattern.
    std::string former_name_in_pattern{};
  };
  struct PreparedXaTransaction {
    std::string xid;
    TransactionEventBuffer rows;
    BinlogPosition start_position;
  };

  [[nodiscard]] bool is_at_end() const;
  void handle_event_from_server(std::string_view event);
  void handle_event(std::string_view event);
  void begin_transaction(const EventHeader& header, ByteReader body);
  void handle_query_event(EventType type, ByteReader body);
  void handle_table_map_event(std::string_view event, const TableMapName& name);
  void handle_insert_event(std::string_view event, std::uint64_t table_id);
  void handle_xa_statement(std::string_view sql);
  void buffer_until_commit(std::string_view event);
  void end_transaction();
  void emit_next_held_event();
  [[nodiscard]] std::string transaction_name() const;

  Handler& handler_;
  FollowedTable table_;
  BinlogPosition committed_position_;  ///< The place is behind the last transaction that has ended.
  BinlogPosition target_end_;
  std::uint32_t last_event_end_offset_{0};  ///< The end of the last event in committed_position_.file.
  Timestamp last_commit_time_{};
  bool has_offset_overflowed_{false};  ///< The file has grown past the 4 GiB that an offset can name.
  bool has_checksums_{false};
  bool has_reached_end_{false};
  bool is_emitting_held_events_{false};  ///< advance() is passing the held events of open_transaction_ to the handler.
  /// The tables for which the open transaction has had a table map, by their ids in the log.
  std::map<std::uint64_t, MappedTable> mapped_tables_;
  std::optional<TransactionPayload> compressed_transaction_;
  std::optional<Transaction> open_transaction_;
  /// The prepared XA transactions that have rows of a followed table, the oldest first.
  std::list<PreparedXaTransaction> prepared_xa_transactions_;
  /// The prepared transaction that open_transaction_ commits or rolls back.
  std::list<PreparedXaTransaction>::iterator ending_xa_transaction_{prepared_xa_transactions_.end()};
};

}  // namespace waybill::mysql
