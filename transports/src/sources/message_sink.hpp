#pragma once
// The last step of a source, which reads a broker or a database's log: it writes what was read into the store as
// events. If the source names an inbox, events go to a callback instead, and the inbox filters out repetitions.
//
// Some fields of an event depend on the path by which its message travelled, such as the broker's topic. An event
// that differs from a stored one only there is a repetition and no conflict. A row's "home", or table epoch,
// identifies its table and the period since that was last emptied; it tells apart rows that have the same key.

#include <functional>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "core/internal/store_services.hpp"
#include "sources/log_rows.hpp"
#include "sources/row_event_number_assigner.hpp"
#include "sources/source_kind.hpp"

namespace waybill::input {

inline constexpr const char* kBehindUnreadable =
    "it would pass an earlier message of its aggregate that is kept as dead; `waybill consume --reread` reads both";

/// Turns a source's messages or rows into events, and stores them. Thread-confined.
///
/// One bad message must neither stop the source nor get lost. So a message that gives no event, or that the store
/// refuses, is stored as a dead event that holds the whole message. A batch is written at once if possible. If the
/// store refuses it, it is halved until the parts fit or the event at fault is alone.
///
/// The dead event is stored in the message's place and aggregate, so the later events wait behind it as behind any dead
/// event. But it holds nothing back from an inbox or a subscription, which never get it, and in an existing table it
/// can't be replaced by the real event. There the later messages of its aggregate are set aside too.
class MessageSink {
 public:
  /// Is called when the store has failed in a way that may be temporary. It waits and returns true, or gives up with
  /// false.
  using WaitForStore = std::function<bool(const StorageError&)>;

  /// Connects to the store. The kind must outlive the sink. Throws ConfigError and StorageError.
  MessageSink(const SourceDescriptor& kind, const BrokerSourceOptions& options, const SourceContext& context,
              WaitForStore wait_for_store);

  [[nodiscard]] const std::string& source() const noexcept { return descriptor_.name; }
  /// Returns false for a store that may lose its data. A message that gives no event is then only logged and counted
  /// as dead.
  [[nodiscard]] bool is_durable() const noexcept { return undecorated_store_.services().is_durable(); }
  /// Returns the store's connection without its decorators.
  [[nodiscard]] IEventRepository& undecorated_store() const noexcept { return undecorated_store_; }
  /// Returns about how many more events of that size can be taken.
  [[nodiscard]] std::size_t remaining_event_capacity(std::size_t payload_bytes) const;

  /// Stores each message as events, or as a dead event. After an exception, stored_message_count() tells how many are
  /// stored.
  void store(std::span<const brokers::Message> messages);
  /// Stores the rows of a log in the same way, and moves their events out. stored_message_count() does not apply to
  /// rows.
  void store(std::span<LogEvent> rows);
  /// Returns how many of the last store()'s messages, from the first on, are stored.
  [[nodiscard]] std::size_t stored_message_count() const noexcept { return stored_messages_; }
  /// Reads a message that `dead` keeps. Returns why it still gives no event, or "". With Waybill's own table, the
  /// events are not stored: `replacements` gets those that are new, for StoreServices::replace_dead().
  [[nodiscard]] std::string reread_dead_message(const brokers::Message& message, const Event& dead,
                                                std::vector<NewEvent>& replacements);

  /// Repeats a call of the store for as long as WaitForStore says so.
  void retry_store_call(const std::function<void()>& call, bool waits_for_room = true) const;
  /// Returns the counters. The sink keeps `taken`, `repeated` and `dead`, and leaves the others to the caller.
  [[nodiscard]] SourceStatus& counts() noexcept { return counts_; }
  /// Returns the size of payload and headers of the last event that found no room, or 0.
  [[nodiscard]] std::size_t refused_bytes() const noexcept { return refused_bytes_; }
  /// Sets a callback that gets the id of each event that is inserted from now on.
  void set_insert_callback(std::function<void(std::int64_t)> note) { on_inserted_ = std::move(note); }

 private:
  /// A refusal whose `events_before` counts the events of the whole batch.
  struct BatchRefusal : Refusal {
    std::size_t message{0};
  };

  [[nodiscard]] std::span<const NewEvent> events() const noexcept { return batch_.events(); }
  void begin_batch(std::function<brokers::Message(std::size_t)> message_at);
  /// Returns a number that is unique to this message of the batch, for use if the message has no position of its own.
  [[nodiscard]] std::string fallback_event_number(std::size_t message) const;
  void add_content(MessageContent content);
  void add_event(detail::CheckedEvent&& event, PathDependentFields path_dependent_fields);
  void store_batch(bool may_pass = false);
  void write_events(std::size_t first, std::size_t end);
  [[nodiscard]] bool try_write(std::span<const NewEvent> some, const std::function<void()>& write);
  void append_events(std::size_t first, std::size_t count);
  [[nodiscard]] bool differs_only_by_path(std::size_t at);
  void pass_unseen_to_inbox_callback(std::size_t first, std::size_t end);

  // These set refused messages aside.
  void name_aggregates_by_keys(std::span<const brokers::Message> messages);
  void plan_transactions();
  void mark_possible_conflicts();
  [[nodiscard]] bool sets_followers_aside();
  [[nodiscard]] bool has_unreadable_before(const std::optional<AggregateName>& aggregate, std::int64_t id = INT64_MAX);
  void find_blocked_aggregates();
  void block_aggregate_of(const Refusal& refusal);
  [[nodiscard]] bool is_blocked(std::size_t at) const;
  void refuse_event(std::size_t at, std::string reason);
  [[nodiscard]] std::vector<NewEvent> dead_events_for(std::size_t refusal) const;
  void store_refusals_before(std::size_t event);
  void write_dead(std::span<const NewEvent> dead, std::span<const std::string> reasons,
                  std::span<const std::size_t> next_messages);

  // These store the rows of a database's log.
  void begin_rows(std::span<LogEvent> rows);
  void add_row(PreparedRow& row);
  void store_deleted_rows_as_cancelled(std::span<LogEvent> rows, std::span<PreparedRow> prepared);
  [[nodiscard]] bool store_oversized_as_dead(const LogEvent& row, const std::string& refusal);
  void store_blocking_placeholders(std::span<const NewEvent> dead);
  [[nodiscard]] bool may_change_event_numbers() const;
  [[nodiscard]] RowEventNumberAssigner& event_number_assigner();
  [[nodiscard]] std::vector<AppendResult> append_rows(std::size_t first, std::size_t count);

  const SourceDescriptor& descriptor_;
  const BrokerSourceOptions options_;
  const WaitForStore wait_for_store_;
  const LogSink log_;
  std::vector<NewEvent>* replacements_{nullptr};  ///< While it is set, `store_` appends to it, and not to the store.
  std::unique_ptr<IEventRepository> store_;
  IEventRepository& undecorated_store_;
  const Limits limits_;
  SourceStatus counts_;
  std::function<void(std::int64_t)> on_inserted_;
  std::string run_id_;  ///< A random name of this run. With a count, it numbers the messages that have no position.
  std::uint64_t messages_in_earlier_batches_{0};
  std::size_t refused_bytes_{0};
  std::optional<RowEventNumberAssigner> event_number_assigner_;
  std::vector<PreparedRow> prepared_rows_;  ///< It is a member only so that each store() uses the same memory.
  std::string type_of_keys_;  ///< The aggregate type of the last event whose aggregate id was its message's key.
  /// What the store has said when it was last asked; see sets_followers_aside().
  std::optional<Duration> store_asked_at_;
  bool sets_followers_aside_{false};
  bool may_have_unreadable_{false};
  // These describe the current batch.
  std::function<brokers::Message(std::size_t)> message_at_;  ///< Returns a message that is to be kept as dead.
  std::size_t message_count_{0};
  std::vector<BatchRefusal> refusals_;  ///< They are in the order of the messages.
  std::size_t stored_refusals_{0};
  std::vector<bool> ends_transaction_;  ///< For each event, whether a dead event may have to come right behind it.
  bool blocks_followers_{false};        ///< The later events of a refused one's aggregate are refused too.
  std::map<AggregateName, std::size_t> first_blocked_event_;
  detail::CheckedBatch batch_;
  std::vector<std::size_t> message_index_of_event_;  ///< For each event, the index of its message.
  /// For each event, the part that may differ from an earlier copy.
  std::vector<PathDependentFields> path_dependent_fields_;
  std::vector<RowOrigin> row_origins_;  ///< For each event, where its row was read. It is empty for messages.
  std::size_t stored_messages_{0};
};

}  // namespace waybill::input
