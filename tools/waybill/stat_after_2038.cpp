// For shared libraries on 32-bit ARM that were built with a time_t of 32 bits, as Debian 12's SQLite and libstdc++ are.
// glibc fails their stat() of any file that was touched after January 2038, so that no store would open. These take its
// place with the kernel's calls of the same layout, which cut the times instead. Our own code calls the 64-bit ones.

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
