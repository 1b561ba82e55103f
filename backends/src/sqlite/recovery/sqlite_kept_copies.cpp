// Limits the disk space taken by the copies of damaged SQLite files that are kept after a repair. The file
// `PATH-copies` lists them, and only a file that still matches its line there is ever deleted.

#include "sqlite/recovery/sqlite_kept_copies.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include "common/text_lists.hpp"
#include "sqlite/recovery/sqlite_mark.hpp"
#include "sqlite/sqlite_connection.hpp"

namespace waybill::sqlite {
namespace {

constexpr const char* kCopiesSuffix = "-copies";

/// Returns a copy's line in the list, `SUFFIX SIZE MTIME`, or an empty text if the file is gone. The suffix is what
/// follows the store's path in the copy's name, such as `.corrupt-2`.
std::string list_entry_for_copy(const std::string& store, const std::string& suffix) {
  struct stat info {};
  if (::stat((store + suffix).c_str(), &info) != 0) return {};
  return suffix + " " + std::to_string(info.st_size) + " " + std::to_string(info.st_mtime);
}

/// Returns the suffixes of the listed copies that are still unchanged, the oldest first.
std::vector<std::string> listed_copies(const std::string& store) {
  std::vector<std::string> suffixes;
  for (const std::string& line : backends::split_at(read_small_file(store + kCopiesSuffix), "\n"))
    if (std::string suffix = line.substr(0, line.find(' '));
        !suffix.empty() && line == list_entry_for_copy(store, suffix))
      suffixes.push_back(std::move(suffix));
  return suffixes;
}

std::int64_t bytes_of_copy(const std::string& copy) { return length_of(copy) + length_of(copy + "-wal"); }

/// Deletes the first `count` copies, and rewrites the list with the others.
void delete_oldest_copies(const std::string& store, const std::vector<std::string>& suffixes, std::size_t count) {
  std::string list;
  for (std::size_t at = 0; at < suffixes.size(); ++at) {
    if (at >= count)
      list += list_entry_for_copy(store, suffixes[at]) + "\n";
    else
      for (const char* part : {"-wal", "-shm", ""}) ::unlink((store + suffixes[at] + part).c_str());
  }
  replace_sidecar_file(store, kCopiesSuffix, list);
}

}  // namespace

void record_damaged_file_copy(const std::string& store, const std::string& copy) {
  std::vector<std::string> suffixes = listed_copies(store);
  std::erase(suffixes, copy.substr(store.size()));
  suffixes.push_back(copy.substr(store.size()));
  delete_oldest_copies(store, suffixes, suffixes.size() - std::min(suffixes.size(), kMaxDamagedFileCopies));
}

// Deletes as few of the oldest copies as free `bytes`, and none if even all of them would not be enough.
void delete_copies_to_free_bytes(const std::string& store, std::int64_t bytes) {
  const std::vector<std::string> suffixes = listed_copies(store);
  std::size_t count = 0;
  while (bytes > 0 && count < suffixes.size()) bytes -= bytes_of_copy(store + suffixes[count++]);
  if (bytes <= 0 && count != 0) delete_oldest_copies(store, suffixes, count);
}

}  // namespace waybill::sqlite
