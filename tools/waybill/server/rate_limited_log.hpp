#pragma once
// Rate-limited logging, for what clients can cause as often as they like.

#include <chrono>
#include <mutex>
#include <set>
#include <string>
#include <utility>

#include "waybill/telemetry.hpp"

namespace waybill::server {

/// Logs each distinct line once a minute, and at most 64 lines a minute. Thread-safe.
class RateLimitedLog {
 public:
  /// The sink may be empty.
  explicit RateLimitedLog(LogSink sink) : sink_(std::move(sink)) {}

  void tell(LogLevel level, const std::string& line) {
    if (sink_ && admit_line(line)) sink_(level, line);
  }

 private:
  static constexpr std::size_t kMaxLinesPerMinute = 64;

  bool admit_line(const std::string& line) {
    const std::lock_guard lock{mutex_};
    if (const auto now = std::chrono::steady_clock::now(); now >= window_ends_at_) {
      recently_logged_.clear();
      window_ends_at_ = now + std::chrono::minutes{1};
    }
    return recently_logged_.size() < kMaxLinesPerMinute && recently_logged_.insert(line).second;
  }

  const LogSink sink_;
  std::mutex mutex_;
  std::set<std::string> recently_logged_;
  std::chrono::steady_clock::time_point window_ends_at_{};
};

}  // namespace waybill::server
