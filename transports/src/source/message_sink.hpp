#pragma once
// The messages of a source go into the store as events, or to a function through the store's inbox.

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "source/log_rows.hpp"
#include "source/row_numbers.hpp"
#include "source/source_kind.hpp"
#include "waybill/consuming_store.hpp"

namespace waybill::input {

/// Turns messages into events and stores them. Thread-confined.
class MessageSink {
 public:
  /// Is asked when a call of the store has failed in a way that waiting may mend. It returns true after waiting.
  using WaitForStore = std::function<bool(const StorageError&)>;

  /// Connects to the store. The kind must outlive the sink. Throws ConfigError and StorageError.
  MessageSink(const SourceKind& kind, const BrokerSourceOptions& options, const SourceContext& context,
              WaitForStore wait_for_store);

  [[nodiscard]] const std::string& source() const noexcept { return kind_.name; }
  /// Returns false for a store that is not known to last. A message that gives no event is then only logged and counted
  /// as dead.
  [[nodiscard]] bool is_durable() const noexcept { return consuming_ != nullptr; }
  /// Returns the connection without what is wrapped around it.
  [[nodiscard]] IEventRepository& plain_store() const noexcept { return plain_store_; }
  /// Returns about how many more events of that size can be taken.
  [[nodiscard]] std::size_t room(std::size_t payload_bytes) const;

  /// Returns when each message is an event or kept as dead. After an exception, kept() tells how far it came.
  void take(std::span<const brokers::Message> messages);
  /// Does the same for the rows of a log, and moves their events out. kept() says nothing of them.
  void take(std::span<LogEvent> rows);
  /// Returns how many of the last take()'s messages, from the first on, are stored.
  [[nodiscard]] std::size_t kept() const noexcept { return kept_; }
  /// Reads a message that is kept as dead under `number`. Returns why it still gives no event, or "".
  [[nodiscard]] std::string take_again(const brokers::Message& message, const std::string& number);

  /// Repeats a call of the store for as long as WaitForStore says so.
  void retry(const std::function<void()>& call, bool waits_for_room = true) const;
  /// Returns the counters. The sink keeps `taken`, `repeated` and `dead`, and leaves the others to the caller.
  [[nodiscard]] SourceStatus& counts() noexcept { return counts_; }
  /// Returns the size of payload and headers of the last event that found no room, or 0.
  [[nodiscard]] std::size_t refused_bytes() const noexcept { return refused_bytes_; }
  /// From now on, `note` is called with the id of each new event.
  void on_inserted(std::function<void(std::int64_t)> note) { on_inserted_ = std::move(note); }

 private:
  /// Says how some events are written, whole or in parts.
  struct Writer {
    std::span<const NewEvent> events;
    std::function<void(std::size_t first, std::size_t count)> write;
    /// Is called between two parts, with the number of events that are written. It may be empty.
    std::function<void(std::size_t)> on_progress{};
  };

  [[nodiscard]] std::span<const NewEvent> events() const noexcept { return batch_.events(); }
  void begin(std::function<brokers::Message(std::size_t)> message_at);
  [[nodiscard]] std::string spare_number(std::size_t message) const;
  void read(const brokers::Message& message, const std::string& spare_number);
  void add_event(detail::CheckedEvent&& event, Travel travel);
  void store_batch();
  void pass_events(std::function<void(std::size_t)> on_progress);
  void append(std::size_t first, std::size_t count);
  [[nodiscard]] bool differs_only_by_travel(std::size_t at);
  void pass_new_events();
  [[nodiscard]] std::vector<NewEvent> wrapped(const brokers::Message& message, std::size_t at) const;
  void keep_dead(std::size_t end);
  void in_parts(const Writer& writer, std::size_t first, std::size_t count);

  // These are in row_sink.cpp.
  void begin_rows(std::span<LogEvent> rows);
  void add_row(PreparedRow& row);
  void take_gone(std::span<LogEvent> rows, std::span<PreparedRow> prepared);
  [[nodiscard]] bool keep_oversized(const LogEvent& row, const std::string& refusal);
  void hold_aggregates(std::span<const NewEvent> dead);
  [[nodiscard]] bool may_renumber() const;
  [[nodiscard]] RowNumbers& row_numbers();
  [[nodiscard]] std::vector<AppendResult> append_rows(std::size_t first, std::size_t count);

  const SourceKind& kind_;
  const BrokerSourceOptions options_;
  const WaitForStore wait_for_store_;
  const LogSink log_;
  std::unique_ptr<IEventRepository> store_;
  IEventRepository& plain_store_;
  IConsumingStore* const consuming_;  ///< It is that of plain_store_, or null.
  const Limits limits_;
  SourceStatus counts_;
  std::function<void(std::int64_t)> on_inserted_;
  std::string run_;  ///< The run's random name, with a count, names a message that has no position.
  std::uint64_t earlier_messages_{0};
  std::size_t refused_bytes_{0};
  std::optional<RowNumbers> row_numbers_;
  std::vector<PreparedRow> prepared_;  ///< It is a member only so that each take() uses the same memory.
  // These describe the current batch.
  std::function<brokers::Message(std::size_t)> message_at_;  ///< Returns a message that is to be kept as dead.
  std::vector<std::string> refusals_;                        ///< The list has one entry for each message.
  detail::CheckedBatch batch_;
  std::vector<std::size_t> message_of_;  ///< The list has one entry for each event.
  std::vector<Travel> travels_;          ///< The list has one entry for each event.
  std::vector<RowOrigin> origins_;       ///< The list has one entry for each event, or none if no row has a home.
  std::size_t kept_{0};
};

}  // namespace waybill::input
