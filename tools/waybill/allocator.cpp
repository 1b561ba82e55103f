// Chooses the allocator of the process, by glibc's rules for replacing malloc().
//
// Events are made on one thread and freed on another, which costs glibc's allocator a quarter of a relay's time. So the
// command takes mimalloc. But mimalloc maps 32 MiB for each thread, which count against `ulimit -d` and `ulimit -v`
// whether they are used or not. Under such a limit the command keeps glibc's. tcmalloc and glibc's tunables gain
// little, and jemalloc hangs under libfaketime, which the tests of clocks use.

#include <dlfcn.h>
#include <malloc.h>
#include <mimalloc.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>

namespace {

bool is_unlimited(int resource) noexcept {
  rlimit limit{};
  return ::getrlimit(resource, &limit) == 0 && limit.rlim_cur == RLIM_INFINITY;
}

/// The first allocation decides for good, since only its own allocator can free a block.
bool uses_mimalloc() noexcept {
  static const bool kUses = is_unlimited(RLIMIT_DATA) && is_unlimited(RLIMIT_AS);
  return kUses;
}

}  // namespace

// NOLINTBEGIN: glibc has chosen these names and their parameters.
#pragma GCC visibility push(default)
extern "C" {

void* __libc_malloc(size_t size);
void* __libc_calloc(size_t count, size_t size);
void* __libc_realloc(void* block, size_t size);
void* __libc_memalign(size_t alignment, size_t size);
void* __libc_pvalloc(size_t size);
void __libc_free(void* block);

void* malloc(size_t size) noexcept { return uses_mimalloc() ? mi_malloc(size) : __libc_malloc(size); }

void free(void* block) noexcept { uses_mimalloc() ? mi_free(block) : __libc_free(block); }

void* calloc(size_t count, size_t size) noexcept {
  return uses_mimalloc() ? mi_calloc(count, size) : __libc_calloc(count, size);
}

void* realloc(void* block, size_t size) noexcept {
  return uses_mimalloc() ? mi_realloc(block, size) : __libc_realloc(block, size);
}

void* memalign(size_t alignment, size_t size) noexcept {
  return uses_mimalloc() ? mi_memalign(alignment, size) : __libc_memalign(alignment, size);
}

void* aligned_alloc(size_t alignment, size_t size) noexcept { return memalign(alignment, size); }

int posix_memalign(void** result, size_t alignment, size_t size) noexcept {
  if (alignment < sizeof(void*) || (alignment & (alignment - 1)) != 0) return EINVAL;
  void* const block = memalign(alignment, size);
  if (block == nullptr) return ENOMEM;
  *result = block;
  return 0;
}

void* valloc(size_t size) noexcept { return memalign(static_cast<size_t>(::getpagesize()), size); }

void* pvalloc(size_t size) noexcept { return uses_mimalloc() ? mi_pvalloc(size) : __libc_pvalloc(size); }

size_t malloc_usable_size(void* block) noexcept {
  if (uses_mimalloc()) return mi_usable_size(block);
  // glibc has no second name for this one.
  static const auto of_glibc = reinterpret_cast<size_t (*)(void*)>(::dlsym(RTLD_NEXT, "malloc_usable_size"));
  return of_glibc(block);
}
}
#pragma GCC visibility pop
// NOLINTEND
