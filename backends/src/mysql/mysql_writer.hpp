#pragma once
// Inserting events into MySQL, which limits the size of a statement and tells only the first id of an INSERT.

#include "mysql/mysql_statement.hpp"
#include "sql/table.hpp"

namespace waybill::mysql {

/// What a connection says once about inserting.
struct InsertFacts {
  explicit InsertFacts(Statements& statements);
  explicit InsertFacts(std::size_t packet) noexcept : max_packet(packet) {}
  /// Throws InvalidEvent for one that no statement can carry.
  void require_room(const NewEvent& event) const;
  std::size_t max_packet;  ///< bytes a statement with its values may have
};

/// Appends one batch within a transaction, as remote::BatchWriter describes.
[[nodiscard]] std::vector<AppendResult> insert_batch(Statements& statements, backends::Batch& batch,
                                                     const InsertFacts& facts);
/// Does the same in a transaction of the application's, in which a repeated event must lock nothing.
[[nodiscard]] std::vector<AppendResult> look_and_insert_batch(Statements& statements, backends::Batch& batch,
                                                              const InsertFacts& facts);

}  // namespace waybill::mysql
