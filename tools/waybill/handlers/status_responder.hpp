#pragma once
// The status endpoint of `waybill relay --handlers`, which the parent service asks over its pipe.

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

#include "session.hpp"

namespace waybill::cli {

/// Answers a service's requests for the status. Thread-safe.
///
/// It has a thread and a connection of its own, so that a slow database holds up no answer to a call.
class StatusResponder {
 public:
  using Send = std::function<void(const std::string& line)>;

  /// Asks for one answer, which may be before serve().
  void request_status();
  /// Answers while the result lives. The arguments must outlive that.
  [[nodiscard]] std::shared_ptr<void> serve(const RelayService& relay, const Session& session, Send send);

 private:
  /// Returns the number of requests that wait, or 0 at the end.
  [[nodiscard]] std::size_t await_requests();

  std::mutex mutex_;
  std::condition_variable request_or_stop_;
  std::size_t pending_request_count_{0};
  bool is_stopping_{false};
  std::thread thread_;
};

}  // namespace waybill::cli
