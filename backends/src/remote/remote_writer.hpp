#pragma once
// Inserting events once, whoever else inserts them too.

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/table.hpp"
#include "remote/remote_connection.hpp"

namespace waybill::remote {

/// Appends one batch within a transaction.
///
/// The server gives the missing ids, in the order of the batch: so they follow the order in which transactions that
/// touch one aggregate come one after the other, on whichever machine. (Ids from clocks would not: two transactions fit
/// into one millisecond.) If an INSERT meets a number that is there, the batch is compared with what is there, and what
/// is missing goes in. A server may also leave out a row whose id is taken, and insert those behind it. They are then
/// deleted, so that they get their ids after that row.
class BatchWriter {
 public:
  /// No INSERT of several rows has more than `statement_bytes`.
  BatchWriter(backends::Batch& batch, std::size_t statement_bytes);
  virtual ~BatchWriter() = default;

  /// Returns the most bytes that the event needs in a statement.
  [[nodiscard]] static std::size_t bytes_of(const NewEvent& event);

  /// Throws InvalidEvent when the server refuses a row. The batch may be run again after the transaction failed, or
  /// after its COMMIT went without an answer: then rows that carry an id given by an earlier call count as inserted by
  /// it. Throws StorageError `schema` if a row keeps colliding with one that has another number.
  [[nodiscard]] std::vector<AppendResult> run(Statements& statements);

 protected:
  using Rows = std::vector<std::size_t>;                  ///< places in the batch
  using Stored = std::unordered_map<std::string, Event>;  ///< by number
  /// `find` is the name of a query.
  [[nodiscard]] Stored look_up(Statements& statements, const Rows& rows, std::string_view find) const;
  void note_inserted(std::size_t index, std::int64_t id);

  std::span<const NewEvent> events_;
  bool archive_in_use_{false};  ///< as of the last INSERT

 private:
  /// Runs the INSERT of these rows, notes those that went in, and sets archive_in_use_. Returns whether all went in.
  [[nodiscard]] virtual bool run_insert(Statements& statements, Statement& insert,
                                        std::span<const std::size_t> rows) = 0;

  [[nodiscard]] Rows compare(Statements& statements, const Rows& rows, std::string_view find);
  [[nodiscard]] bool insert(Statements& statements, const Rows& rows);
  [[nodiscard]] bool insert_rows(Statements& statements, std::span<const std::size_t> rows);
  void judge(const Event& stored, std::size_t index);
  void judge_repeated(Statements& statements);
  void withdraw_overtakers(Statements& statements, Rows& missing);
  void withdraw_archived(Statements& statements, const std::vector<std::int64_t>& earlier_ids);

  std::size_t statement_bytes_;
  Rows firsts_;               ///< of each number the first that carries it
  Rows repeated_;             ///< the others
  Rows written_;              ///< The rows that this run has inserted.
  std::size_t most_rows_{0};  ///< The size of one INSERT.
  std::vector<AppendResult> results_;
  std::vector<std::int64_t>& given_ids_;  ///< the batch's
};

}  // namespace waybill::remote
