#pragma once
// What the backups of all stores share.

#include <array>
#include <string>
#include <vector>

#include "common/open_store.hpp"
#include "waybill/backends/backup.hpp"

namespace waybill::backends {

inline constexpr std::array<std::string_view, 4> kTablesOfEvents{"biz_outbox_event", "biz_outbox_event_archive",
                                                                 "biz_message_event", "biz_message_event_archive"};

/// A file that gets its name when it is complete, and is removed otherwise. Only its owner may read it.
class DraftFile {
 public:
  /// Throws `invalid` when something is in the way.
  explicit DraftFile(const BackupFile& target);
  ~DraftFile();
  DraftFile(const DraftFile&) = delete;
  DraftFile& operator=(const DraftFile&) = delete;

  [[nodiscard]] const std::string& path() const noexcept { return path_; }
  void write(std::string_view bytes);
  void publish();

 private:
  std::string target_;
  std::string path_;
  int file_{-1};
};

/// Throws StorageError for errno.
[[noreturn]] void throw_file_error(const std::string& doing, const std::string& path);
/// For a table of the user's: the names of its delivery table, of the user's table, and of the table of its copies if
/// it has one.
[[nodiscard]] std::vector<std::string> tables_of(Statements& statements, const TableModel& model);
/// Within the transaction of a restore: where event numbers are made of a table's keys, the keys that are not in the
/// backup may have been used since. They get other numbers from now on.
void renumber_lost_keys(Statements& statements, Timestamp now);
/// BackupFacts::events.
[[nodiscard]] std::uint64_t count_stored_events(Statements& statements, const std::optional<TableModel>& chosen);
/// Within a transaction: keeps for `doctor` that the store is a restored one, and returns that in words.
std::string note_restore(Statements& statements, Timestamp now, const std::string& taken, const std::string& more = {});
/// For a month after it.
void add_restore_finding(Statements& statements, Timestamp now, std::vector<Finding>& findings);

}  // namespace waybill::backends
