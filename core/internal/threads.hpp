#pragma once
// All of Waybill's threads start here.
//
// The kernel gives a signal for the process to any thread that has not blocked it. A program that blocks SIGTERM in
// order to wait for it, as StopOnSignals does, can do so only for its own threads and those that start later. One of
// ours that had started earlier would take the signal, and its default action would end the process. So our threads
// block signals from their first instruction on, which they can only do by inheriting the mask.

#include <csignal>
#include <future>
#include <thread>
#include <utility>

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail {

/// Calls `start`, and returns its result. The threads that it starts have the signals for the process blocked.
template <class Start>
[[nodiscard]] auto with_signals_blocked(const Start& start) {
  struct Mask {
    Mask() {
      sigset_t blocked;
      sigfillset(&blocked);
      // Crash handlers and profilers need the first ones in each thread, and a terminal the last two.
      for (const int own : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT, SIGPROF, SIGTTIN, SIGTTOU})
        sigdelset(&blocked, own);
      pthread_sigmask(SIG_BLOCK, &blocked, &before);
    }
    ~Mask() { pthread_sigmask(SIG_SETMASK, &before, nullptr); }
    Mask(const Mask&) = delete;
    Mask& operator=(const Mask&) = delete;
    sigset_t before{};
  };
  const Mask mask;
  return start();
}

/// Throws std::system_error if the system has no thread to spare.
template <class Thread = std::thread, class Work>
[[nodiscard]] Thread start_thread(Work work) {
  return with_signals_blocked([&] { return Thread(std::move(work)); });
}

/// Does the same as std::async.
template <class Work>
[[nodiscard]] auto start_async(std::launch how, Work work) {
  return with_signals_blocked([&] { return std::async(how, std::move(work)); });
}

}  // namespace waybill::detail
