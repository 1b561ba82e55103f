#pragma once
// Appends events to the outbox on a database server, so that each event number is stored once even if several writers
// insert it at the same time.

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

#include "sql/remote/remote_connection.hpp"
#include "sql/table.hpp"

namespace waybill::remote {

/// Appends one batch within a transaction.
///
/// The server assigns the missing ids, in the order of the batch. So ids follow the order of the transactions that
/// touch one aggregate, on whichever machine they run. Ids made from clocks would not, since two transactions fit into
/// one millisecond.
///
/// The batch is inserted optimistically. If the INSERT meets an event number that exists, the batch is compared with
/// the stored events, and the missing ones are inserted. A server may also skip a row whose id is taken, and insert the
/// rows after it. Those are deleted and inserted again, so that their ids come after that row's.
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
  using Rows = std::vector<std::size_t>;                  ///< Indexes into the batch.
  using Stored = std::unordered_map<std::string, Event>;  ///< Stored events by their event numbers.
  /// Reads the stored events that have the numbers of these rows. `find` is the name of the query to use.
  [[nodiscard]] Stored look_up(Statements& statements, const Rows& rows, std::string_view find) const;
  [[nodiscard]] Rows resolve_already_stored(Statements& statements, const Rows& rows, std::string_view find);
  void note_inserted(std::size_t index, std::int64_t id);

  std::span<const NewEvent> events_;
  bool archive_in_use_{false};  ///< Whether the archive had rows at the last INSERT.

 private:
  /// Returns those of the rows for which an INSERT is tried. Any other must have got its result.
  [[nodiscard]] virtual Rows rows_to_insert(Statements& /*statements*/, const Rows& rows) { return rows; }
  /// Runs the INSERT of these rows, notes those that went in, and sets archive_in_use_. Returns whether all went in.
  [[nodiscard]] virtual bool run_insert(Statements& statements, Statement& insert,
                                        std::span<const std::size_t> rows) = 0;

  [[nodiscard]] bool insert(Statements& statements, const Rows& rows);
  [[nodiscard]] bool insert_rows(Statements& statements, std::span<const std::size_t> rows);
  void set_result_from_stored(const Event& stored, std::size_t index);
  void resolve_in_batch_duplicates(Statements& statements);
  void delete_out_of_order_rows(Statements& statements, Rows& missing);
  void delete_archived_duplicates(Statements& statements, const std::vector<std::int64_t>& earlier_ids);

  std::size_t max_statement_bytes_;
  Rows first_occurrences_;              ///< For each event number, the first event of the batch that has it.
  Rows repeated_occurrences_;           ///< The events whose number occurs earlier in the batch.
  Rows inserted_rows_;                  ///< The rows that this run has inserted.
  std::size_t max_rows_per_insert_{0};  ///< The size of one INSERT.
  std::vector<AppendResult> results_;
  std::vector<std::int64_t>& given_ids_;  ///< Refers to Batch::given_ids.
};

}  // namespace waybill::remote
