#pragma once
// What a power cut leaves on a disk.

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "crash/chance.hpp"

namespace waybill::test {

/// The write cache of a disk. What is written to a file can be read at once, but is safe only when the file is synced:
/// until then a power cut may take it, all or in parts, in any order. The same holds for files that were made or
/// removed, until their folder is synced. FaultVfs tells it what SQLite does.
class WriteCache {
 public:
  using Files = std::map<std::string, std::string>;  ///< path -> content

  /// Syncs of `never_synced`, if there is such a file, do nothing: as if the store forgot them.
  explicit WriteCache(std::string never_synced = {}) : never_synced_(std::move(never_synced)) {}
  void opened(const std::string& path, bool is_new);
  void written(const std::string& path, std::size_t offset, std::string_view bytes);
  void truncated(const std::string& path, std::size_t size);
  void removed(const std::string& path, bool sync_folder);
  void synced(const std::string& path, bool sync_folder);
  /// The system then takes what was written for clean: it can still be read, but no later sync writes it.
  void sync_failed(const std::string& path) { folder_.at(path)->unsynced.clear(); }

  /// The files as a power cut in this moment may leave them. A sector (512 bytes) is written whole or not at all.
  [[nodiscard]] Files after_power_cut(Chance& chance) const;
  /// The files as they are: what there is when only the program ends.
  [[nodiscard]] Files now() const;

 private:
  struct Change {
    std::size_t offset{0};
    std::string bytes;
    bool truncates{false};  ///< to `offset`
  };
  struct File {
    std::string synced;
    std::vector<Change> unsynced;
  };
  using Folder = std::map<std::string, std::shared_ptr<File>>;

  static void apply(const Change& change, std::string& content);
  static std::string content_after_cut(const File& file, Chance& chance);

  std::string never_synced_;
  Folder folder_;
  Folder synced_folder_;
};

}  // namespace waybill::test
