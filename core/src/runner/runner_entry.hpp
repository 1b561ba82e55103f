#pragma once
// The entry of a RelayRunner in the store's list of running relays.

#include "control/relay_registration.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill {

/// Keeps a RelayRunner in the store's list of relays for as long as this object lives, so that write-once relays know
/// of it. It is for a runner that is no part of a RelayService, since a service lists itself. Errors of the store are
/// logged, and the runner delivers all the same. Thread-compatible.
class RunnerEntry {
 public:
  /// The `store` must outlive the entry.
  RunnerEntry(IEventRepository& store, const RunnerOptions& options, std::span<const Route> routes, LogSink log);
  ~RunnerEntry();
  RunnerEntry(const RunnerEntry&) = delete;
  RunnerEntry& operator=(const RunnerEntry&) = delete;

  /// Writes or renews the entry.
  void sign();
  [[nodiscard]] const RelayRegistration& registration() const noexcept { return registration_; }
  /// Returns whether the runner must call follow_write_once_relays() before its first claim.
  [[nodiscard]] bool follows_write_once() const noexcept { return follows_write_once_; }

 private:
  /// Sets the function by which a write-once store asks whether a conflicting relay runs.
  void set_conflicting_relay_search(std::function<bool(IEventRepository&)> search);

  IEventRepository& store_;
  LogSink log_;
  RelayRegistration registration_;
  std::string last_warning_;
  bool follows_write_once_{false};
};

}  // namespace waybill
