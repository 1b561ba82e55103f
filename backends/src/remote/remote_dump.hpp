#pragma once
// The backup of a store on a server is a text file: a title with its time, lines of SQL, and a checksum.

#include "common/backups.hpp"

namespace waybill::remote {

/// An FNV-1a checksum, which detects accidental damage only.
class DumpSum {
 public:
  void add(std::string_view line) {
    for (const char c : line) sum_ = (sum_ ^ static_cast<unsigned char>(c)) * 0x100000001B3;
  }
  [[nodiscard]] std::string last_line() const { return "-- end, checksum " + std::to_string(sum_); }

 private:
  std::uint64_t sum_{0xCBF29CE484222325};
};

class DumpWriter {
 public:
  DumpWriter(backends::DraftFile& draft, std::string_view title, const std::string& taken) : draft_(draft) {
    write(std::string(title) + taken);
  }
  void write(std::string line) {
    sum_.add(line);
    draft_.write(line += '\n');
  }
  void publish() {
    write(sum_.last_line());
    draft_.publish();
  }

 private:
  backends::DraftFile& draft_;
  DumpSum sum_;
};

/// Returns waybill's data tables and the adopted one. A table of copies comes after its original, so that the dumped
/// copies replace those that the trigger makes during the restore.
[[nodiscard]] std::vector<std::string> dumped_tables(backends::Statements& statements,
                                                     const std::optional<TableModel>& chosen);
/// Passes each line but the first and the last to `use`, verifies the checksum, and returns the backup's time.
std::string read_dump(const std::string& path, std::string_view title, const std::string& server,
                      const std::function<void(const std::string&)>& use);
/// Throws StorageError `invalid` if the quoted table has rows. Even an unused store has notes and counters, so those
/// may.
void require_empty(backends::Statements& statements, const std::string& table);

}  // namespace waybill::remote
