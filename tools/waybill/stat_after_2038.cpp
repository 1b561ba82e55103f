// Keeps stat() working after January 2038 for shared libraries on 32-bit ARM that were built with a 32-bit time_t, as
// Debian 12's SQLite and libstdc++ are. glibc fails their stat() of any file with a later time, so no store would open.
// These replacements make the system calls directly, which fill the same struct and truncate the times instead.
// Waybill's own code calls the functions with 64-bit times.

#include <sys/syscall.h>
#include <unistd.h>

#if defined(__arm__) && defined(__GLIBC__)
namespace waybill::cli {

[[gnu::visibility("default")]] int narrow_stat(const char* path, void* info) __asm__("stat64");
[[gnu::visibility("default")]] int narrow_lstat(const char* path, void* info) __asm__("lstat64");
[[gnu::visibility("default")]] int narrow_fstat(int file, void* info) __asm__("fstat64");

int narrow_stat(const char* path, void* info) { return ::syscall(SYS_stat64, path, info); }
int narrow_lstat(const char* path, void* info) { return ::syscall(SYS_lstat64, path, info); }
int narrow_fstat(int file, void* info) { return ::syscall(SYS_fstat64, file, info); }

}  // namespace waybill::cli
#endif
