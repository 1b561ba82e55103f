#pragma once
// The parts of backup and restore that all stores share.

#include <array>
#include <string>
#include <vector>

#include "sql/open_store.hpp"
#include "waybill/backends/backup.hpp"

namespace waybill::backends {

inline constexpr std::array<std::string_view, 4> kEventTableNames{"biz_outbox_event", "biz_outbox_event_archive",
                                                                  "biz_message_event", "biz_message_event_archive"};

/// A temporary file that commit() renames to its target and that is otherwise removed. Only its owner can read it.
class AtomicFileWriter {
 public:
  /// Throws StorageError `invalid` if the target exists and may not be replaced.
  explicit AtomicFileWriter(const BackupFile& target);
  ~AtomicFileWriter();
  AtomicFileWriter(const AtomicFileWriter&) = delete;
  AtomicFileWriter& operator=(const AtomicFileWriter&) = delete;

  [[nodiscard]] const std::string& path() const noexcept { return path_; }
  void write(std::string_view bytes);
  /// Throws `invalid` if a target that may not be replaced has appeared meanwhile.
  void commit();

 private:
  std::string target_;
  std::string path_;
  bool replaces_existing_;
  int file_{-1};
};

/// Throws the StorageError that matches errno.
[[noreturn]] void throw_file_error(const std::string& doing, const std::string& path);
/// `path` names the file in an error.
void write_all(int file, std::string_view bytes, const std::string& path);
/// Syncs the folder that contains `path`, so that the file's name survives a power cut.
void sync_folder_of(const std::string& path);
/// Returns the tables that belong to an existing table's mapping: the delivery tables of all its filters, the user's
/// table, and the tables of copies if it needs them. The last name is the table from which events are read.
[[nodiscard]] std::vector<std::string> tables_of_mapping(Statements& statements, const TableModel& model);
/// Gives new event numbers to the keys that the backup lacks, since they may have been used after it was taken. This
/// affects numbers that are made of keys. Call it in the transaction of a restore.
void renumber_keys_after_restore(Statements& statements, Timestamp now);
[[nodiscard]] std::uint64_t count_stored_events(Statements& statements, const std::optional<TableModel>& chosen);
/// Records the restore for `doctor`, and returns a description of it. Call it in a transaction.
std::string record_restore(Statements& statements, Timestamp now, const std::string& taken,
                           const std::string& more = {});
/// Splits a note of the form `TIME: TEXT`. One without that separator is returned as both parts.
[[nodiscard]] std::pair<std::string_view, std::string_view> split_time_and_text(std::string_view note);
/// Returns the note `name`, of the form `TIME: TEXT`, if its time is within the last 30 days.
[[nodiscard]] std::optional<std::string> recent_note(Statements& statements, std::string_view name, Timestamp now);
/// Adds a finding if the store was restored within the last 30 days.
void add_restore_finding(Statements& statements, Timestamp now, std::vector<Finding>& findings);

}  // namespace waybill::backends
