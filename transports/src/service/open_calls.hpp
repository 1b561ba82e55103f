#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "waybill/transport.hpp"

namespace waybill::transports {

/// The last thing that the service has said of a call.
struct CallAnswer {
  bool is_final{false};
  std::size_t handled{0};
  std::optional<Outcome> failure{};  ///< It is that of the event after the handled ones.
};

/// The calls of all workers to one service, of which only a limited number may run. Thread-safe.
class OpenCalls {
 public:
  using Id = std::uint64_t;

  explicit OpenCalls(std::size_t concurrency) : concurrency_(concurrency) {}

  /// Returns nullopt if no further call may run now.
  [[nodiscard]] std::optional<Id> open();
  [[nodiscard]] std::optional<CallAnswer> answer_to(Id id) const;
  /// Forgets a call that has its final answer, or was never sent.
  void close(Id id);
  /// Leaves a call behind whose handler does not return. It counts as running until its final answer comes.
  void abandon(Id id, std::vector<std::string> event_numbers);
  /// Returns whether the event's handler still runs in an abandoned call.
  [[nodiscard]] bool still_handles(const std::string& event_no) const;
  /// Returns why the service can take no event, or an empty text.
  [[nodiscard]] std::string outage() const;

  /// Ignores an unknown call, and anything after a final answer.
  void record(Id id, CallAnswer answer);
  /// Lets no further call begin, and returns whether any that a worker waits for is unanswered.
  bool end(std::string why);

  /// Counts the changes, so that a caller can wait for the next one without missing it.
  [[nodiscard]] std::uint64_t version() const;
  void await_change(std::uint64_t seen, Duration longest) const;

 private:
  struct Call {
    std::optional<CallAnswer> answer{};
    /// An abandoned call keeps the numbers of all its events, since the service may say only later which one runs.
    std::vector<std::string> events{};

    [[nodiscard]] bool is_abandoned() const { return !events.empty(); }
    [[nodiscard]] bool runs() const { return !answer || !answer->is_final; }
  };

  void announce_change();

  const std::size_t concurrency_;
  mutable std::mutex mutex_;
  mutable std::condition_variable changed_;
  std::uint64_t version_{0};
  Id last_id_{0};
  std::map<Id, Call> calls_;
  std::string ended_;
};

inline constexpr const char* kServiceIsSilent = "the service does not answer; it is suspended, or a handler blocks it";

}  // namespace waybill::transports
