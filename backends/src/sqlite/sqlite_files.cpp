#include "sqlite/sqlite_files.hpp"

#include <fcntl.h>
#include <sqlite3.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <fstream>
#include <vector>

#include "waybill/error.hpp"

namespace waybill::sqlite {
namespace {

/// Returns a new file without a name beside `path`, or -1 with errno set.
int open_probe(const std::string& path) {
  std::string name = path + "-probe-XXXXXX";
  const int file = ::mkostemp(name.data(), O_CLOEXEC);
  if (file >= 0) ::unlink(name.c_str());
  return file;
}

}  // namespace

std::string real_path_of(const std::string& path) {
  sqlite3_vfs* system = sqlite3_vfs_find(nullptr);
  std::vector<char> real(static_cast<std::size_t>(system->mxPathname) + 1);
  const int code = system->xFullPathname(system, path.c_str(), static_cast<int>(real.size()), real.data());
  return code == SQLITE_OK || code == SQLITE_OK_SYMLINK ? real.data() : path;  // else to open it will say why
}

bool is_on_disk(const std::string& path) {
  struct stat info {};
  return ::stat(path.c_str(), &info) == 0;
}

// The test creates a file, because after an error ext4 refuses writes while its mount flags still allow them.
bool is_mounted_read_only(const std::string& path) {
  const int file = open_probe(path);
  if (file >= 0) ::close(file);
  return file < 0 && errno == EROFS;
}

// proc(5): the third field of a line is the device, and the last has the options of the file system itself.
bool is_on_read_only_disk(const std::string& path) {
  struct stat info {};
  if (::stat(path.c_str(), &info) != 0) return false;
  const std::string device = " " + std::to_string(major(info.st_dev)) + ":" + std::to_string(minor(info.st_dev)) + " /";
  std::ifstream mounts("/proc/self/mountinfo");
  for (std::string line; std::getline(mounts, line);) {
    if (line.find(device) == std::string::npos) continue;
    const std::string options = "," + line.substr(line.rfind(' ') + 1) + ",";
    return options.starts_with(",ro,") || options.find(",emergency_ro,") != std::string::npos;
  }
  return false;
}

std::int64_t length_of(const std::string& path) {
  struct stat info {};
  return ::stat(path.c_str(), &info) == 0 ? info.st_size : 0;
}

void require_shared_memory(const std::string& path, const std::string& doing) {
  const int file = open_probe(path);
  if (file < 0) return;
  void* mapped = ::mmap(nullptr, 1, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  const bool is_refused = mapped == MAP_FAILED && errno != ENOMEM;
  if (mapped != MAP_FAILED) ::munmap(mapped, 1);
  ::close(file);
  if (is_refused)
    throw StorageError(ErrorCode::unavailable,
                       doing +
                           ": the file system can't share memory between programs (mmap), which SQLite's WAL "
                           "needs; nothing was changed. Put the file on one that can, such as ext4, F2FS or UBIFS");
}

void create_private_file(const std::string& path) {
  struct stat folder {};
  if (::stat(path.substr(0, path.rfind('/') + 1).c_str(), &folder) != 0) return;
  if (::mknod(path.c_str(), S_IFREG | 0640, 0) != 0) return;
  if ((folder.st_mode & (S_ISGID | S_IWGRP | S_ISVTX)) == (S_ISGID | S_IWGRP))
    ::fchmodat(AT_FDCWD, path.c_str(), 0660, AT_SYMLINK_NOFOLLOW);
  [[maybe_unused]] const bool is_given =
      ::geteuid() == 0 && folder.st_uid != 0 && ::lchown(path.c_str(), folder.st_uid, folder.st_gid) == 0;
}

}  // namespace waybill::sqlite
