#pragma once
// Reads a database's log as a consumer reads a broker, and outlives its connections. Its one rule: the saved position
// never passes an event that is neither delivered nor durably stored.

#include "source/delayed_events.hpp"
#include "source/delivered_rows.hpp"
#include "source/message_sink.hpp"
#include "source/undelivered.hpp"

namespace waybill::input {

/// Thread-confined.
class LogConsumer final : public brokers::IConsumer {
 public:
  LogConsumer(std::shared_ptr<const IChangeLog> log, MessageSink& sink, const SourceContext& context,
              std::string origin);

  std::vector<brokers::Message> receive(Duration wait) override;
  /// Does the same without making messages of the rows.
  [[nodiscard]] std::vector<LogEvent> receive_rows(Duration wait);
  void acknowledge() override;
  void keep_alive() override;
  [[nodiscard]] bool ready() const override;
  [[nodiscard]] std::string trouble() const override;
  [[nodiscard]] std::vector<brokers::Loss> take_losses() override { return std::exchange(losses_, {}); }
  [[nodiscard]] std::optional<LogLag> measured_lag() const { return lag_; }
  /// Saves the position for the last time, and disconnects.
  void finish();

 private:
  [[nodiscard]] const LogProgress& safe() const {
    return is_durable_ ? stored_ : purged_rows_ ? cleaned_ : undelivered_.delivered();
  }
  [[nodiscard]] bool has_refused_row() const { return !is_durable_ && sink_.counts().dead > 0; }
  void with_log(const std::function<void()>& call);
  void beside_events(const std::function<void()>& call);
  void connect();
  [[nodiscard]] std::vector<LogEvent> take(LogBatch batch);
  [[nodiscard]] bool is_save_due() const;
  void save();
  void save_position(const std::string& position);
  void note_delivered();
  void follow_delayed_events();
  [[nodiscard]] bool erase_delivered_rows();
  void erase_purged_rows();
  void erase_rows(std::span<const std::string> references);
  [[nodiscard]] std::size_t wait_for_room(Duration wait);

  const std::shared_ptr<const IChangeLog> log_;
  MessageSink& sink_;
  const SourceContext& context_;
  const bool is_durable_{sink_.is_durable()};
  const std::string note_;  ///< The name under which a durable store keeps the position.
  const LogFeed feed_;
  /// Straight through it has each batch, and decides the position. Otherwise it has those that were saved, and tells
  /// from where another store would have to go on.
  Undelivered undelivered_;
  std::optional<DelayedEvents> delayed_;
  std::optional<DeliveredRows> delivered_rows_;  ///< With delete_after, either this is set
  std::optional<PurgedRows> purged_rows_;        ///< or this.
  std::unique_ptr<ILogReader> reader_;
  LogProgress returned_;  ///< The position is behind the last batch of receive().
  LogProgress stored_;    ///< The position is behind the last batch that the store has taken.
  LogProgress cleaned_;   ///< With purged_rows_, no row before this position waits for its deletion.
  LogProgress saved_;
  std::optional<LogProgress> told_;  ///< What the log was last told to be delivered.
  std::string noted_;                ///< The position that the store's note had when it was last read or written.
  std::size_t returned_bytes_{0};
  std::uint64_t refused_{0};  ///< So many rows had given no event at the last acknowledge().
  std::vector<brokers::Loss> losses_;
  std::string trouble_;
  std::optional<LogLag> lag_;
  std::string last_warning_;
  Duration connected_at_{};
  Duration saved_at_{};
  Duration told_at_{};
  Duration erased_at_{};
  Duration read_at_{};
  bool has_caught_up_{false};
  bool has_room_{true};
  std::optional<ErrorCode> failure_;  ///< That of the last call of the log, if it has failed.
  bool is_receiving_{false};
};

/// Returns who reads for this store. `origin` is the store's.
[[nodiscard]] LogFeed feed_of(IEventRepository& store, std::string origin);

}  // namespace waybill::input
