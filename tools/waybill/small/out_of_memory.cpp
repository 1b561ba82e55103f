// In the small build for devices, a failed allocation ends the process instead of throwing std::bad_alloc. That is as
// safe as the kernel's OOM killer, since the store survives a crash. The optimiser then sees that building a string or
// a container throws nothing, and drops the cleanup code, which makes the program smaller.

#include <cstdio>
#include <cstdlib>
#include <new>

namespace {

[[noreturn, gnu::noinline]] void exit_out_of_memory(const char* reason = "out of memory") noexcept {
  std::fprintf(stderr, "waybill: %s\n", reason);
  std::_Exit(EXIT_FAILURE);
}

}  // namespace

// The standard library's operator delete calls free().
[[gnu::noinline]] void* operator new(std::size_t size) {
  void* const memory = std::malloc(size == 0 ? 1 : size);
  if (memory == nullptr) exit_out_of_memory();
  return memory;
}

#ifdef __GLIBCXX__
// Containers call these for a size that no memory could hold, and a string calls the last for a null pointer.
namespace std {
void __throw_bad_alloc() { exit_out_of_memory(); }
void __throw_bad_array_new_length() { exit_out_of_memory(); }
void __throw_length_error(const char* /*where*/) { exit_out_of_memory(); }
void __throw_logic_error(const char* what) { exit_out_of_memory(what); }
}  // namespace std
#endif
