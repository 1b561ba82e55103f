#pragma once

#include "control/relay_registration.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill {

/// Shows a RelayRunner that is no part of a RelayService to the store's other relays, for as long as the entry lives.
/// Errors of the store are logged: the runner delivers all the same. Thread-compatible.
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
  void set_rival_search(std::function<bool(IEventRepository&)> search);

  IEventRepository& store_;
  LogSink log_;
  RelayRegistration registration_;
  std::string last_warning_;
  bool follows_write_once_{false};
};

}  // namespace waybill
