#pragma once
// Presents a database's log (binlog or WAL) as a broker's consumer, so that BrokerSource can run the same loop for
// both: receive a batch, store it, acknowledge it. See docs/concepts/log.md.
//
// The "position record" is the row of the followed database's table waybill_log_position that says who reads the log
// and how far (docs/concepts/log-position.md). A row's "reference" is a text by which that row of the outbox table
// can be found again (LogRow::kReference).

#include "features/log/delayed_events.hpp"
#include "features/log/delivered_rows.hpp"
#include "features/log/log_positions.hpp"
#include "features/log/reader_lease.hpp"
#include "sources/message_sink.hpp"

namespace waybill::input {

/// Keeps an ILogReader connected, and saves its position. Thread-confined, except for allows_delivery().
///
/// It guarantees that the saved position never passes an event that is neither delivered nor durably stored, so a crash
/// can repeat events but not lose them. log_positions.hpp tracks the positions for that. After an error the reader is
/// discarded, and the next call connects again and continues after the last batch.
///
/// This class has what both modes share. durable_log_consumer.cpp has the rest for a durable store, and
/// straight_log_consumer.cpp for a store that is only a buffer.
class LogConsumer : public brokers::IConsumer {
 public:
  struct Dependencies {
    std::shared_ptr<const IChangeLog> log;
    MessageSink& sink;
    const SourceContext& context;
    std::string origin;  ///< The store's origin.
  };

  std::vector<brokers::Message> receive(Duration wait) final;
  /// Works like receive(), but returns the rows without converting them to messages.
  [[nodiscard]] std::vector<LogEvent> receive_rows(Duration wait);
  void keep_alive() final;
  [[nodiscard]] bool ready() const override { return has_caught_up_; }
  [[nodiscard]] std::string trouble() const override;
  [[nodiscard]] std::vector<brokers::Loss> take_losses() final { return std::exchange(losses_, {}); }
  [[nodiscard]] std::optional<LogLag> measured_lag() const { return lag_; }
  /// Implements IEventSource::allows_delivery(), so it is for any thread.
  [[nodiscard]] virtual bool allows_delivery() const noexcept { return true; }
  /// Saves the position for the last time, and disconnects.
  void finish();

 protected:
  LogConsumer(Dependencies setting, PositionKeeper keeper);

  [[nodiscard]] const IChangeLog::Settings& settings() const noexcept { return dependencies_.log->settings(); }
  [[nodiscard]] MessageSink& sink() const noexcept { return dependencies_.sink; }
  [[nodiscard]] const SourceContext& context() const noexcept { return dependencies_.context; }
  /// Returns whether events leave the store as soon as they are finished.
  [[nodiscard]] bool purges_events() const;

  /// Calls `call` with the reader, and connects first if need be. The log's errors are thrown as TransportError, so
  /// that the caller can tell them from the store's.
  void with_reader(const std::function<void(ILogReader&)>& call);
  /// Runs work that must not hold up the events. A StorageError is at most logged, and the work is left for the next
  /// time.
  void run_best_effort(const std::function<void()>& call);
  /// Deletes the rows. A failure is thrown as StorageError and keeps the reader, so that it does not hold up any event.
  void erase_rows(std::span<const std::string> references);
  [[nodiscard]] const ReaderLease& lease() const noexcept { return lease_; }
  [[nodiscard]] bool is_connected() const noexcept { return reader_ || lock_holding_reader_; }
  void save_position();
  /// Writes the position to where the next run finds it. The base class confirms it to the log's server.
  virtual void write_position(const std::string& position);

 private:
  // The hooks that each mode implements, in the order of their calls. Each mode also implements acknowledge(), which
  // must not save the position, because the caller has yet to record the batch's losses.

  [[nodiscard]] virtual LogPositions& positions() noexcept = 0;
  /// Returns whether the store has events that only the log's reader may deliver, so that the lease must be renewed.
  [[nodiscard]] virtual bool needs_lease() const { return false; }
  /// It is called when another relay reads the log, or has done so meanwhile. That may be in the midst of any work.
  virtual void on_replaced_as_reader() {}
  /// Discards the buffered events that this relay may no longer deliver. Returns whether more may be read now.
  virtual bool maintain_buffer() { return true; }
  /// Returns how many bytes of events the store may get now.
  [[nodiscard]] virtual std::size_t wait_for_room(Duration wait) = 0;
  /// It is called when this relay has become the log's reader, before it starts to read.
  virtual void on_became_reader(DelayedEventSyncer& /*delayed*/) {}
  virtual void save_if_due() = 0;
  /// It is called before the rows are stored.
  virtual void before_storing_rows(std::span<const LogEvent> /*rows*/) {}
  virtual void save_final_position() = 0;
  /// Returns the position before which all events are finished, at the end of a run.
  [[nodiscard]] virtual std::string final_delivered_position() = 0;

  void call_log_translating_errors(const std::function<void()>& call);
  void connect();
  void handle_other_reader(const LogFeed& other_reader);
  void renew_lease();
  void close_stream_if_idle();
  [[nodiscard]] std::vector<LogEvent> accept_batch(LogBatch batch);
  [[nodiscard]] std::vector<std::optional<RowState>> look_up_row_states(std::span<const std::string> references);
  void sync_delayed_events();
  [[nodiscard]] bool erase_delivered_rows();

  const Dependencies dependencies_;
  const PositionKeeper position_keeper_;
  const LogFeed reader_identity_;
  std::optional<DelayedEventSyncer> delayed_event_syncer_;
  std::optional<DeliveredRowEraser> row_eraser_;  ///< It is set with delete_after, unless purges_events().
  Duration rows_last_deleted_at_{};
  std::string last_warning_;
  /// Guards against reentry: a wait for the store calls keep_alive() in the midst of other work.
  bool is_receiving_{false};

  // The connection.
  std::unique_ptr<ILogReader> reader_;
  /// Holds the lock in place of `reader_` while nothing is read. It is not started.
  std::unique_ptr<ILogReader> lock_holding_reader_;
  ReaderLease lease_;
  Duration connected_at_{};
  Duration last_read_at_{};
  std::optional<ErrorCode> last_log_error_;  ///< The error code of the last call of the log, if that call failed.

  // What the batches have reported.
  std::vector<brokers::Loss> losses_;
  std::string trouble_;
  std::string warning_without_reconnect_;  ///< It is shown like trouble_, but does not cause a reconnect.
  std::optional<LogLag> lag_;
  bool has_caught_up_{false};
  bool is_catching_up_{false};  ///< This connection has not caught up yet.
};

/// Makes the consumer for a store that keeps its events and the position through a crash.
[[nodiscard]] std::unique_ptr<LogConsumer> make_durable_consumer(LogConsumer::Dependencies setting);
/// Makes the consumer for any other store, such as one in memory.
[[nodiscard]] std::unique_ptr<LogConsumer> make_straight_through_consumer(LogConsumer::Dependencies setting);

/// Returns the identity of a new reader for this store, which has this `origin`.
[[nodiscard]] LogFeed new_reader_identity(IEventRepository& store, std::string origin);

}  // namespace waybill::input
