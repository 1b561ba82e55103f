#pragma once
// Keeps the work on one store going: it begins whenever the store can be opened.

#include <exception>
#include <functional>
#include <memory>
#include <mutex>
#include <string>

#include "service/store_service.hpp"
#include "waybill/detail/periodic_task.hpp"

namespace waybill {

/// A store that can't be opened is tried again until stop(), but not in a drain. Once it is open, its runner waits
/// outages out. Thread-safe. The destructor waits for a delivery that is stuck.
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
  [[nodiscard]] bool try_once(bool drain, bool is_first);
  [[nodiscard]] bool serve(bool drain);
  [[nodiscard]] bool note_failure(const std::string& why, bool drain, bool is_refusal);
  void enter(Phase phase);

  const StorePlan& plan_;
  const std::function<void()> on_change_;
  StopFlag stop_;
  Backoff backoff_;

  mutable std::mutex mutex_;
  State state_;
  std::string failure_;  ///< Why the last try to open the store failed.
  std::unique_ptr<StoreService> service_;
};

}  // namespace waybill
