#pragma once
// The entry of a RelayRunner in the store's list of running relays.

#include "control/relay_registration.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill {

/// Keeps a RelayRunner in the store's list of relays for as long as this object lives, so that write-once relays know
/// of it. It is for a runner that is no part of a RelayService, since a service lists itself. Errors of the store are
/// logged, and the runner delivers all the same. Thread-compatible.
class RunnerRegistration {
 public:
  /// The `store` must outlive the entry.
  RunnerRegistration(IEventRepository& store, const RunnerOptions& options, std::span<const Route> routes, LogSink log);
  ~RunnerRegistration();
  RunnerRegistration(const RunnerRegistration&) = delete;
  RunnerRegistration& operator=(const RunnerRegistration&) = delete;

  /// Writes or renews the entry.
  void register_or_renew();
  [[nodiscard]] const RelayRegistration& registration() const noexcept { return registration_; }
  /// Returns whether the runner must call await_write_once_handover() before its first claim.
  [[nodiscard]] bool must_await_handover() const noexcept { return must_await_handover_; }

 private:
  /// Sets the function by which a write-once store asks whether a conflicting relay runs.
  void set_conflicting_relay_search(std::function<bool(IEventRepository&)> search);

  IEventRepository& store_;
  LogSink log_;
  RelayRegistration registration_;
  std::string last_warning_;
  bool must_await_handover_{false};
};

}  // namespace waybill
