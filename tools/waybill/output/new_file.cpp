// Writes a small file, such as a key or a configuration, completely or not at all.

#include "output/new_file.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <stdexcept>
#include <system_error>

namespace waybill::cli {

void write_new_file(const std::string& path, const std::string& text, mode_t mode, bool replaces) {
  // A file that is replaced must not lend its mode to a secret, so the text always goes to a new one.
  const std::string made = replaces ? path + "." + std::to_string(::getpid()) : path;
  const int fd = ::open(made.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  if (fd < 0) throw std::runtime_error("can't make '" + path + "': " + std::generic_category().message(errno));
  const bool whole = ::write(fd, text.data(), text.size()) == static_cast<ssize_t>(text.size()) && ::fsync(fd) == 0;
  if (::close(fd) == 0 && whole && (!replaces || std::rename(made.c_str(), path.c_str()) == 0)) return;
  ::unlink(made.c_str());
  throw std::runtime_error("can't write '" + path + "'");
}

}  // namespace waybill::cli
