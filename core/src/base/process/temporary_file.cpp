// Temporary files that are unlinked as soon as they are open, so that they vanish with the process.

#include "core/internal/temporary_file.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

namespace waybill::detail {

std::string temporary_folder() {
  const char* folder = std::getenv("TMPDIR");
  return folder != nullptr && *folder != '\0' ? folder : "/tmp";
}

// Avoids O_TMPFILE, which the overlay file system of containers lacks on many kernels.
int open_temporary_file() {
  std::string path = temporary_folder() + "/waybill.XXXXXX";
  const int file = ::mkostemp(path.data(), O_CLOEXEC);
  if (file >= 0) ::unlink(path.c_str());
  return file;
}

std::FILE* open_temporary_stream() {
  const int file = open_temporary_file();
  if (file < 0) return nullptr;
  if (std::FILE* stream = ::fdopen(file, "w+")) return stream;
  const int cause = errno;
  ::close(file);
  errno = cause;
  return nullptr;
}

}  // namespace waybill::detail
