#pragma once
// Finds the committed inserts into the followed tables among the events of a binary log. It has no connection of its
// own.
//
// A transaction in the log has nearly always been committed whole. The exceptions are a prepared XA transaction, and
// ROLLBACK TO after a change that the server can't undo, so rows are held back until their transaction ends. Only a
// large one that is neither of these is passed on as it comes.
//
// Rows are passed over only if the log says that they are another table's. What can't be placed is refused.

#include <list>
#include <map>

#include "mysql/log/binlog_events.hpp"
#include "mysql/log/binlog_place.hpp"
#include "mysql/log/binlog_statements.hpp"
#include "mysql/log/held_events.hpp"
#include "waybill/time.hpp"

namespace waybill::mysql {

/// Throws StorageError.
class BinlogParser {
 public:
  class Handler {
   public:
    virtual ~Handler() = default;
    /// Returns the server's next event, which is valid until the next call, or nullopt after `wait`.
    virtual std::optional<std::string_view> next_event(Duration wait) = 0;
    /// Takes what read_table_map() reads, before each statement's rows.
    virtual void take_table_map(const TableName& name, std::string_view body) = 0;
    virtual void take_rows(EventType type, std::string_view body, const std::string& transaction, Timestamp time) = 0;
    virtual void take_statement(const Effect& effect, const std::string& transaction, Timestamp time) = 0;
    /// A write to another table is logged as a statement, which does not show what its triggers have inserted.
    virtual void take_opaque_write(const std::set<Action>& /*actions*/, const std::string& /*transaction*/) {}
    /// Any other statement may have changed a trigger, a routine, a view or a privilege.
    virtual void take_other_statement() {}
    virtual void take_name_change(const FollowedTable::Change& /*change*/) {}
    /// It is called only if FollowedTable::wants_deletes.
    virtual void take_deletes(EventType /*type*/, std::string_view /*body*/, Timestamp /*time*/) {}
  };

  /// The server was asked for the events from `start` on. `end` is where its log ended then.
  BinlogParser(Handler& handler, FollowedTable table, BinlogPlace start, BinlogPlace end);

  /// Moves the end that has_caught_up() is about.
  void aim_at(BinlogPlace end);
  /// Handles one event. Returns false if none has come within `wait`.
  bool advance(Duration wait);
  [[nodiscard]] const FollowedTable& table() const noexcept { return table_; }
  [[nodiscard]] bool is_in_transaction() const noexcept { return open_.has_value(); }
  [[nodiscard]] bool has_caught_up() const noexcept { return has_reached_end_ && !open_; }
  /// Returns where to start again, so that no row is missed that the handler has not had.
  [[nodiscard]] const BinlogPlace& place() const { return prepared_.empty() ? place_ : prepared_.front().before; }
  /// Returns the file and the offset up to which the server's events have come or were not needed.
  [[nodiscard]] std::pair<std::string_view, std::uint32_t> received() const;
  /// Returns the time of the last transaction that has begun to come, whichever tables it changes.
  [[nodiscard]] Timestamp last_commit() const noexcept { return open_ ? open_->time : last_commit_; }

 private:
  struct Transaction {
    Gtid gtid{};
    Timestamp time{};
    bool has_begin{false};  ///< The transaction does not end with its first statement.
    bool is_xa{false};
    bool has_ended{false};
    std::string xid{};
    HeldEvents rows{};
    std::vector<std::pair<std::uint64_t, std::uint64_t>> savepoints{};  ///< The hash of a name, and rows.size() then.
  };
  struct Mapped {
    bool is_followed{false};
    std::string vacant{};  ///< The name that it had in the pattern, if it is a shard that has left it.
  };
  struct Prepared {
    std::string xid;
    HeldEvents rows;
    BinlogPlace before;
  };

  [[nodiscard]] bool is_at_end() const;
  void take_from_server(std::string_view event);
  void take(std::string_view event);
  void begin(const EventHeader& header, ByteReader body);
  void take_query(EventType type, ByteReader body);
  void take_map(std::string_view event, const TableName& name);
  void take_insert(std::string_view event, std::uint64_t table_id);
  void take_xa(std::string_view sql);
  void hold(std::string_view event);
  void end_transaction();
  void release_next();
  [[nodiscard]] std::string transaction_name() const;

  Handler& handler_;
  FollowedTable table_;
  BinlogPlace place_;  ///< The place is behind the last transaction that has ended.
  BinlogPlace end_;
  std::uint32_t offset_{0};  ///< The end of the last event in place_.file.
  Timestamp last_commit_{};
  bool has_wrapped_{false};  ///< The file has grown past the 4 GiB that an offset can name.
  bool has_checksums_{false};
  bool has_reached_end_{false};
  bool is_releasing_{false};
  std::map<std::uint64_t, Mapped> mapped_;  ///< By the ids of the tables that the open transaction has mapped.
  std::optional<TransactionPayload> payload_;
  std::optional<Transaction> open_;
  std::list<Prepared> prepared_;  ///< The oldest is first. Only those with rows of the table are here.
  std::list<Prepared>::iterator committed_{prepared_.end()};  ///< The one whose rows open_ has taken over.
};

}  // namespace waybill::mysql
