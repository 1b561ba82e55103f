#pragma once
// Decides whether a source keeps up with its broker, and notices when its thread hangs.

#include <array>
#include <chrono>
#include <mutex>
#include <optional>
#include <span>
#include <string>

#include "waybill/change_log.hpp"
#include "waybill/error.hpp"
#include "waybill/source.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::input {

/// The source's database has refused its login or a privilege, which waiting alone will not fix.
class SourceAccessDenied : public TransportError {
 public:
  using TransportError::TransportError;
};

/// Holds the status of one source. status() may be called from any thread, and the rest from the source's.
class SourceHealth {
 public:
  SourceHealth(std::string name, std::size_t in_flight, Duration longest_call);

  /// Notes that the source begins a call that may hang. `what` is a literal such as "its store".
  void note_call_started(const char* what);
  /// Notes what the call to the broker that began with the last note_call_started() has brought.
  void note_received(std::span<const brokers::Message> messages);
  void note_received(std::span<const LogEvent> rows) { note_batch(rows.size()); }
  /// Updates the status after a batch or an error. Returns whether `trouble` differs from the previous one.
  bool update_status(const std::string& trouble, std::optional<std::uint64_t> lag,
                     const std::optional<LogLag>& measured = {});
  /// Notes whether the latest error was a SourceAccessDenied. A report without trouble ends that.
  void set_denied(bool is_denied);
  /// Updates the lag of a log that has returned no rows so far. An earlier error stays, since this does not prove it
  /// over.
  void note_lag_without_rows(const LogLag& measured);
  /// Copies the counters `taken`, `repeated`, `dead`, `lost` and `uncounted_losses`.
  void update_counters(const SourceStatus& counts);
  /// Notes that the source has ended, so that it is neither behind nor hanging from now on.
  void note_ended();

  [[nodiscard]] SourceStatus status() const;

 private:
  using Clock = std::chrono::steady_clock;

  void note_batch(std::size_t size);
  [[nodiscard]] bool is_keeping_up(std::optional<std::uint64_t> lag) const;

  const std::size_t max_batch_messages_;
  const Duration hang_threshold_;
  std::array<std::size_t, 3> recent_batch_sizes_{};  ///< The sizes of the last batches, the latest first.
  bool had_to_wait_for_batch_{false};  ///< The latest batch was not there yet when the source asked for it.
  mutable std::mutex mutex_;           ///< The mutex guards the members below.
  SourceStatus status_;
  Clock::time_point caught_up_at_{Clock::now()};  ///< All that came before this time has been read.
  bool has_caught_up_{false};                     ///< Until then, caught_up_at_ may only be the source's start.
  Clock::time_point call_started_at_{Clock::now()};
  const char* awaited_peer_{"its store"};  ///< What the current call waits for. It is null after note_ended().
};

}  // namespace waybill::input
