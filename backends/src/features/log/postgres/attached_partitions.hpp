#pragma once
// Finds the rows that came into a followed table with ATTACH PARTITION or INHERIT. They were written to a table that
// was no part of the outbox then, so the log does not bring them.
//
// They may be new events from a bulk load. But they may as well have been sent before, as when pg_partman moves rows
// out of a default partition, or a partition is detached and attached again. So the operator decides: `own_tables` has
// them read from the table, and `other_tables` leaves them out. Later rows of that child are in the log, and go on.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "features/log/table_read.hpp"

namespace waybill::postgres {

/// Keeps LogPosition::searched_attachments and LogPosition::children_with_unsent_rows up to date. Confined to the
/// thread of its connection. Throws StorageError.
class AttachedPartitions {
 public:
  AttachedPartitions(backends::Statements& statements, const logs::LogOptions& options, logs::LogTables& tables,
                     logs::LogPosition& position)
      : statements_(statements), options_(options), tables_(tables), position_(position) {}

  /// Searches each child that was attached since the position's horizon, once. So a horizon must not be used unless
  /// this was called after it was taken.
  void refresh();
  /// Notes the attachments up to now as searched, because their rows are read from the table or skipped on purpose.
  void pass_over_present();

  /// Returns what the operator must be asked since the last refresh(), a text for each child.
  [[nodiscard]] const std::vector<std::string>& questions() const noexcept { return questions_; }
  /// Returns the rows of a child that the operator wants sent, and that have not been read yet.
  [[nodiscard]] std::optional<logs::TableRead::Part> wanted_rows() const;

 private:
  struct Attachment {
    logs::TableRead::Part earlier_rows;  ///< The rows that the child had when it was attached.
    std::string name;                    ///< The child, as SCHEMA.TABLE.
    std::uint64_t xid;
  };

  [[nodiscard]] std::vector<Attachment> recent_or_waiting();
  [[nodiscard]] bool may_have_earlier_rows(const Attachment& attachment);

  backends::Statements& statements_;
  const logs::LogOptions& options_;
  logs::LogTables& tables_;
  logs::LogPosition& position_;
  std::vector<std::string> questions_;
  std::vector<logs::TableRead::Part> wanted_;
};

}  // namespace waybill::postgres
