#pragma once
// Keeps a service running on one store.

#include <exception>
#include <functional>
#include <memory>
#include <mutex>
#include <string>

#include "core/internal/periodic_task.hpp"
#include "service/store_service.hpp"

namespace waybill {

/// Opens a StoreService, runs it, and replaces it when it fails or the store's rules change. Thread-safe. The
/// destructor waits for a delivery that is stuck.
///
/// One store that can't be opened must not keep a service from serving its other stores. So opening is retried with
/// backoff until stop(), except in a drain. Once the store is open, its runner waits out outages by itself.
class StoreSupervisor {
 public:
  enum class Phase { opening, waiting, running, ended };
  struct State {
    Phase phase{Phase::opening};
    StoreReport report{};        ///< The report is complete once the phase is `ended`.
    std::exception_ptr error{};  ///< What must end the whole service: wrong settings, or the failure of a source.
  };

  /// `on_change` is called when the phase has changed. The plan must outlive the supervisor.
  StoreSupervisor(const StorePlan& plan, std::function<void()> on_change)
      : plan_(plan), on_change_(std::move(on_change)) {}

  /// Opens the store before run() does, and throws what that throws.
  void open(bool drain);
  /// Returns when the phase is `ended`.
  void run(bool drain);
  void stop(bool now);
  [[nodiscard]] State state() const;
  [[nodiscard]] StoreStatus status() const;
  /// Implements RelayService::inspect().
  void inspect(const std::function<void(IEventRepository&)>& read) const;

 private:
  /// These return false when the store is to be tried again.
  [[nodiscard]] bool try_to_open_and_serve(bool drain, bool is_first);
  [[nodiscard]] bool serve(bool drain);
  /// `fatal` is the error that ends the whole service, or null.
  [[nodiscard]] bool note_failure(const std::string& why, bool drain, const std::exception_ptr& fatal);
  void enter_phase(Phase phase);

  const StorePlan& plan_;
  const std::function<void()> on_change_;
  StopFlag stop_;
  Backoff backoff_;

  mutable std::mutex mutex_;
  State state_;
  std::string last_open_error_;  ///< Why the last try to open the store failed.
  std::unique_ptr<StoreService> service_;
};

}  // namespace waybill
