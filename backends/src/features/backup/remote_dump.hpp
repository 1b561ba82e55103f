#pragma once
// The file format of the backup of a store on a server, shared by MySQL and PostgreSQL. It is a text file with a title
// line that has the backup's time, lines of SQL, and a last line with a checksum.

#include "core/internal/hash.hpp"
#include "features/backup/backups.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::remote {

/// One statement of a backup or a restore may read or write a whole table.
inline constexpr std::chrono::hours kDumpTimeout{1};

/// The checksum is FNV-1a, which detects accidental damage only.
[[nodiscard]] inline std::string checksum_line(std::uint64_t sum) { return "-- end, checksum " + std::to_string(sum); }

/// Writes a backup line by line, and keeps the checksum of all lines.
class DumpWriter {
 public:
  DumpWriter(backends::AtomicFileWriter& draft, std::string_view title, const std::string& taken) : draft_file_(draft) {
    write(std::string(title) + taken);
  }
  void write(std::string line) {
    checksum_ = detail::fnv1a(line, checksum_);
    draft_file_.write(line += '\n');
  }
  void publish() {
    write(checksum_line(checksum_));
    draft_file_.commit();
  }

 private:
  backends::AtomicFileWriter& draft_file_;
  std::uint64_t checksum_{detail::kFnvOffsetBasis};
};

/// Returns waybill's data tables and the adopted one. A table of copies comes after its original, so that the dumped
/// copies replace those that the trigger makes during the restore.
[[nodiscard]] std::vector<std::string> dumped_tables(backends::Statements& statements,
                                                     const std::optional<TableModel>& chosen);
/// Passes each line but the first and the last to `use`, verifies the checksum, and returns the backup's time.
std::string read_dump(const std::string& path, std::string_view title, const std::string& server,
                      const std::function<void(const std::string&)>& use);
/// Throws StorageError `invalid` if the quoted table has rows. Even an unused store has notes and counters, so those
/// may. `locking` ends the SELECT.
void require_empty_table(backends::Statements& statements, const std::string& table, const std::string& locking = {});

/// Opens the store for reading, on the given table or else on the outbox.
using OpenTable = std::function<std::unique_ptr<IEventRepository>(const std::optional<TableModel>&)>;
/// Throws StorageError `busy` if a relay is running on one of the tables of events that a restore replaces.
void require_no_running_relay(const std::optional<TableModel>& chosen, const OpenTable& open);

}  // namespace waybill::remote
