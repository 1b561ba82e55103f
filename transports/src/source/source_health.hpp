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

/// A source's database refuses the login or a privilege, which waiting alone does not mend.
class SourceDenied : public TransportError {
 public:
  using TransportError::TransportError;
};

/// Holds the status of one source. status() may be called from any thread, and the rest from the source's.
class SourceHealth {
 public:
  SourceHealth(std::string name, std::size_t in_flight, Duration longest_call);

  /// Notes that the source begins a call that may hang. `what` is a literal such as "its store".
  void wait_for(const char* what);
  /// Notes what the call to the broker that began with the last wait_for() has brought.
  void received(std::span<const brokers::Message> messages);
  void received(std::span<const LogEvent> rows) { note_batch(rows.size()); }
  /// Takes the state after a batch or an error. Returns whether the trouble is another one than before.
  bool report(const std::string& trouble, std::optional<std::uint64_t> lag, const std::optional<LogLag>& measured = {});
  /// Notes whether the latest error was a SourceDenied. A report without trouble ends that.
  void set_denied(bool is_denied);
  /// Takes the lag of a log that has brought nothing so far. That does not yet show that an error is over.
  void catch_up(const LogLag& measured);
  /// Takes the five counters of `counts`.
  void count(const SourceStatus& counts);
  /// Notes that the source has ended, so that it is neither behind nor hanging from now on.
  void end();

  [[nodiscard]] SourceStatus status() const;

 private:
  using Clock = std::chrono::steady_clock;

  void note_batch(std::size_t size);
  [[nodiscard]] bool keeps_up(std::optional<std::uint64_t> lag) const;

  const std::size_t in_flight_;
  const Duration longest_call_;
  std::array<std::size_t, 3> batches_{};  ///< The sizes of the last batches, the latest first.
  bool waited_{false};                    ///< The latest batch was not there yet when the source asked for it.
  mutable std::mutex mutex_;              ///< The mutex guards the members below.
  SourceStatus status_;
  Clock::time_point caught_up_{Clock::now()};  ///< All that came before this time has been read.
  bool has_caught_up_{false};                  ///< Until then, caught_up_ may only be the source's start.
  Clock::time_point call_begun_{Clock::now()};
  const char* waits_for_{"its store"};  ///< The text is null after the end.
};

}  // namespace waybill::input
