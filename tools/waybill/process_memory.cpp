#include "process_memory.hpp"

#include <malloc.h>
#include <pthread.h>

#include <cstddef>

namespace waybill::cli {
namespace {

constexpr std::size_t kThreadStackBytes = 512U << 10U;

/// Each batch takes memory and gives it back. By default glibc hands it to the kernel every time, which was a quarter
/// of a relay's CPU time; now it keeps up to so much.
void keep_memory_between_batches() {
#ifdef __GLIBC__
  mallopt(M_TRIM_THRESHOLD, 8 << 20);
#endif
}

/// The stack of each thread. The usual 8 MiB count in full against `ulimit -d` and without overcommit, used or not.
[[maybe_unused]] void use_small_stacks() {
  pthread_attr_t attributes;
  if (::pthread_attr_init(&attributes) != 0) return;
  if (::pthread_attr_setstacksize(&attributes, kThreadStackBytes) == 0) ::pthread_setattr_default_np(&attributes);
  ::pthread_attr_destroy(&attributes);
}

}  // namespace

void set_up_memory() {
  keep_memory_between_batches();
#ifndef WAYBILL_SANITIZED  // their frames and thread-local storage are many times as large
  use_small_stacks();
#endif
}

}  // namespace waybill::cli
