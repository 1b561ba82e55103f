#pragma once
// What a server counts: requests answered, events taken in or refused by the store.

#include <chrono>
#include <memory>
#include <mutex>
#include <optional>

#include "metrics/prometheus.hpp"
#include "server/sparse_log.hpp"
#include "waybill/error.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::server {

/// Thread-safe.
class Traffic {
 public:
  explicit Traffic(LogSink log = {});
  void answered(unsigned status) noexcept;
  void taken(std::span<const AppendResult> results) noexcept;
  /// The store took none of some events. Is told in the log.
  void refused(const StorageError& error);
  /// Why the store takes no events though it can be read. It holds until one is inserted, and 30 seconds at most: a
  /// server that is not ready may be sent none.
  [[nodiscard]] std::optional<ErrorCode> refusal() const;
  void write(MetricsPage& page) const;

 private:
  Counter requests_;
  Counter events_;
  SparseLog log_;
  mutable std::mutex mutex_;
  std::optional<ErrorCode> refusal_;
  std::chrono::steady_clock::time_point refused_at_;
};

/// The same store, with each event appended to it counted. `traffic` must outlive it.
[[nodiscard]] std::unique_ptr<IEventRepository> count_events(std::unique_ptr<IEventRepository> store, Traffic& traffic);

}  // namespace waybill::server
