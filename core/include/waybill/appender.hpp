#pragma once
// Group commit: appends of many threads become one transaction.

#include <exception>
#include <functional>
#include <future>
#include <memory>
#include <variant>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/limits.hpp"

namespace waybill {

struct AppenderOptions {
  std::size_t max_batch{500};    ///< events in one transaction; fewer if the store has no room for so many
  std::size_t max_queue{10000};  ///< events waiting; submit() blocks above it
  Duration linger{0};  ///< how long a transaction waits for company; 0: whatever came while the last one committed
  Limits limits{};
  std::size_t max_queue_bytes{0};  ///< as max_queue, for payloads and headers; 0: queue_budget() of memory_budget.hpp
  /// In a call of try_submit(), the events behind a refused one of their aggregate are refused too.
  bool refusal_blocks{true};
};

/// What became of an event, or what append() would throw. A conflict is a result here.
using AppendAnswer = std::variant<AppendResult, std::exception_ptr>;

/// Thread-safe. Owns a writer thread and the repository; works over any store.
class Appender {
 public:
  explicit Appender(std::unique_ptr<IEventRepository> repository, AppenderOptions options = {});
  /// Writes what is queued, then ends.
  ~Appender();

  /// Blocks until the event is durable and says what became of it. Throws InvalidEvent (this event breaks a limit;
  /// others of the group are not touched), EventConflict, and StorageError (the group's transaction failed; nothing of
  /// it was written).
  AppendResult append(NewEvent event);
  /// The same, without waiting for the commit.
  [[nodiscard]] std::future<AppendResult> submit(NewEvent event);
  /// The same for many that stay together, in order: when the transaction fails, none of them has overtaken another.
  /// Never blocks; false when the queue is full already, and nothing was taken. Otherwise `answered` is called
  /// once, when all have their answers, mostly on the writer's thread: it must not wait or throw.
  [[nodiscard]] bool try_submit(std::vector<NewEvent> events, std::function<void(std::vector<AppendAnswer>)> answered);

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill
