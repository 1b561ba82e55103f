#pragma once
// The temporary folder that holds all files of a run.

#include <cstdint>
#include <filesystem>
#include <string>

namespace waybill::bench {

/// Creates a folder beside the store's file, and removes it with all its contents at the end.
class Workspace {
 public:
  /// `store_path` is a folder, or a file in one that need not exist. Throws ConfigError if the folder is not writable.
  explicit Workspace(const std::filesystem::path& store_path);
  ~Workspace();
  Workspace(const Workspace&) = delete;
  Workspace& operator=(const Workspace&) = delete;

  [[nodiscard]] const std::filesystem::path& folder() const noexcept { return folder_; }
  /// Returns a path that this run has not used yet.
  [[nodiscard]] std::filesystem::path unique_path(const std::string& stem);
  /// Throws std::runtime_error when the disk has less room than that.
  void require_free_space(std::uint64_t bytes) const;
  /// Describes the file system from the mount table, such as `ext4 on /dev/vda`.
  [[nodiscard]] std::string file_system() const;
  /// Returns the median milliseconds of a 4 KiB append with fdatasync.
  [[nodiscard]] double sync_milliseconds();

 private:
  std::filesystem::path folder_;
  unsigned next_file_number_{0};
};

/// Removes a database file with its -wal and -shm.
void remove_database(const std::filesystem::path& file) noexcept;
/// Copies a closed database file and makes the copy durable, so that its write-back disturbs nobody later.
void copy_database(const std::filesystem::path& from, const std::filesystem::path& to);
void sync_file(const std::filesystem::path& file);

}  // namespace waybill::bench
