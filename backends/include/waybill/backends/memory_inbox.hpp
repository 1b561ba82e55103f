#pragma once
// An inbox for the unit tests of a consumer. waybill/backends/testing.hpp has the rest of the test kit.

#include <functional>
#include <memory>
#include <string_view>

#include "waybill/event_identity.hpp"

namespace waybill {

/// Remembers in memory which events a consumer has handled, in place of SqliteInbox, MysqlInbox or PostgresInbox.
/// Thread-safe.
class MemoryInbox {
 public:
  MemoryInbox();
  ~MemoryInbox();

  /// Calls `work` unless this consumer has handled the event, and returns whether it did. The number is recorded only
  /// if `work` returns. An exception passes through, but there is no transaction to undo what `work` did before it,
  /// including its own calls of consume_once().
  ///
  /// While `work` runs, another thread with the same consumer and number waits for the result. If the two would wait
  /// for each other, one gets StorageError `busy`, as from a database. Throws InvalidEvent unless `consumer` and
  /// the number are UTF-8 of at most 64 characters.
  bool consume_once(std::string_view consumer, EventIdentity event, const std::function<void()>& work);

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill
