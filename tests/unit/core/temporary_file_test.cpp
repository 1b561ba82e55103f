#include "core/internal/temporary_file.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "support/catch.hpp"

namespace waybill::test {
namespace {

TEST_CASE("a temporary file has no name, is private, and is not inherited") {
  const int file = detail::open_temporary_file();
  struct stat status {};
  REQUIRE(::fstat(file, &status) == 0);
  CHECK(status.st_nlink == 0);
  CHECK((status.st_mode & 077) == 0);
  CHECK(::fcntl(file, F_GETFD) == FD_CLOEXEC);
  ::close(file);
}

}  // namespace
}  // namespace waybill::test
