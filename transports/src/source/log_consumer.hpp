#pragma once
// Reads a database's log as a consumer reads a broker, and outlives its connections. Its one rule: the saved position
// never passes an event that is neither delivered nor durably stored. log_positions.hpp keeps that rule.
//
// This class has what both modes do. The rest is in durable_log_consumer.cpp and straight_log_consumer.cpp.

#include "source/delayed_events.hpp"
#include "source/delivered_rows.hpp"
#include "source/log_positions.hpp"
#include "source/message_sink.hpp"
#include "source/reader_lease.hpp"

namespace waybill::input {

/// Thread-confined.
class LogConsumer : public brokers::IConsumer {
 public:
  struct Setting {
    std::shared_ptr<const IChangeLog> log;
    MessageSink& sink;
    const SourceContext& context;
    std::string origin;  ///< It is the store's.
  };

  std::vector<brokers::Message> receive(Duration wait) final;
  /// Does the same without making messages of the rows.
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
  LogConsumer(Setting setting, PositionKeeper keeper);

  [[nodiscard]] const IChangeLog::Settings& settings() const noexcept { return setting_.log->settings(); }
  [[nodiscard]] MessageSink& sink() const noexcept { return setting_.sink; }
  [[nodiscard]] const SourceContext& context() const noexcept { return setting_.context; }
  /// Returns whether events leave the store as soon as they are finished.
  [[nodiscard]] bool purges_events() const;

  /// Connects if need be. Throws the log's errors as TransportError, so that they are told from those of the store.
  void with_reader(const std::function<void(ILogReader&)>& call);
  /// Runs work that events need not wait for. If the store fails, it is left for the next time.
  void beside_events(const std::function<void()>& call);
  /// Throws StorageError if the rows can't be deleted, so that this holds no event back.
  void erase_rows(std::span<const std::string> references);
  [[nodiscard]] const ReaderLease& lease() const noexcept { return lease_; }
  [[nodiscard]] bool is_connected() const noexcept { return reader_ || resting_; }
  void save();
  /// Writes the position to where the next run finds it. Here that is the log's server.
  virtual void write_position(const std::string& position);

 private:
  // What each mode does in its own way, in the order of the calls. It also has acknowledge(), which must not save: the
  // caller records a batch's losses first.

  [[nodiscard]] virtual LogPositions& positions() noexcept = 0;
  /// Returns whether the store has events that only the log's reader may deliver.
  [[nodiscard]] virtual bool needs_lease() const { return false; }
  /// It is called when another relay reads the log, or has done so meanwhile. That may be in the midst of any work.
  virtual void note_replaced() {}
  /// Looks after the events that this relay may no longer deliver. Returns whether more may be read now.
  virtual bool tend_buffer() { return true; }
  /// Returns how many bytes of events the store may get now.
  [[nodiscard]] virtual std::size_t wait_for_room(Duration wait) = 0;
  /// It is called when this relay has become the log's reader, before it starts to read.
  virtual void take_over(DelayedEvents& /*delayed*/) {}
  virtual void save_if_due() = 0;
  /// It is called before the rows are stored.
  virtual void note_rows(std::span<const LogEvent> /*rows*/) {}
  virtual void save_last() = 0;
  /// Returns the position before which all events are finished, at the end of a run.
  [[nodiscard]] virtual std::string last_delivered() = 0;

  void with_log(const std::function<void()>& call);
  void connect();
  void note_rival(const LogFeed& rival);
  void renew_lease();
  void rest_if_unread();
  [[nodiscard]] std::vector<LogEvent> take(LogBatch batch);
  [[nodiscard]] std::vector<std::optional<RowState>> look_up(std::span<const std::string> references);
  void follow_delayed_events();
  [[nodiscard]] bool erase_delivered_rows();

  const Setting setting_;
  const PositionKeeper keeper_;
  const LogFeed feed_;
  std::optional<DelayedEvents> delayed_;
  std::optional<DeliveredRows> delivered_rows_;  ///< It is set with delete_after, unless purges_events().
  Duration erased_at_{};
  std::string last_warning_;
  bool is_receiving_{false};  ///< A wait for the store then calls keep_alive() in the midst of other work.

  // The connection.
  std::unique_ptr<ILogReader> reader_;
  std::unique_ptr<ILogReader> resting_;  ///< It takes the place of `reader_` while nothing is read, and is not started.
  ReaderLease lease_;
  Duration connected_at_{};
  Duration read_at_{};
  std::optional<ErrorCode> failure_;  ///< That of the last call of the log, if it has failed.

  // What its batches have said.
  std::vector<brokers::Loss> losses_;
  std::string trouble_;
  std::string obstacle_;  ///< It is shown like trouble_, but is no reason to doubt the server.
  std::optional<LogLag> lag_;
  bool has_caught_up_{false};
  bool reads_backlog_{false};  ///< This connection has not caught up yet.
};

/// For a store that keeps its events and the position through a crash.
[[nodiscard]] std::unique_ptr<LogConsumer> make_durable_consumer(LogConsumer::Setting setting);
/// For any other store.
[[nodiscard]] std::unique_ptr<LogConsumer> make_straight_consumer(LogConsumer::Setting setting);

/// Returns who reads for this store. `origin` is the store's.
[[nodiscard]] LogFeed feed_of(IEventRepository& store, std::string origin);

}  // namespace waybill::input
