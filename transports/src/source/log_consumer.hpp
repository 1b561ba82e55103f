#pragma once
// Reads a database's log as a consumer reads a broker. Its one rule: the saved position never passes an event that is
// neither delivered nor durably stored.

#include "source/message_sink.hpp"
#include "source/undelivered.hpp"

namespace waybill::input {

/// Outlives its connections. A message has a row's fields as headers, and its payload as the body.
class LogConsumer final : public brokers::IConsumer {
 public:
  LogConsumer(std::shared_ptr<const IChangeLog> log, MessageSink& sink, const SourceContext& context);

  std::vector<brokers::Message> receive(Duration wait) override;
  void acknowledge() override;
  void keep_alive() override;
  [[nodiscard]] bool ready() const override;
  [[nodiscard]] std::string trouble() const override;
  [[nodiscard]] std::vector<brokers::Loss> take_losses() override { return std::exchange(losses_, {}); }

  /// Saves the position for the last time, and disconnects.
  void finish();

 private:
  [[nodiscard]] const LogProgress& safe() const { return undelivered_ ? undelivered_->delivered() : stored_; }
  [[nodiscard]] bool has_refused_row() const { return undelivered_ && sink_.counts().dead > 0; }
  [[nodiscard]] std::size_t wait_for_room(Duration wait);
  /// Turns the log's errors into TransportError, so that they are told from those of the store.
  void with_log(const std::function<void()>& call);
  void connect();
  [[nodiscard]] bool is_save_due() const;
  void save();

  const std::shared_ptr<const IChangeLog> log_;
  MessageSink& sink_;
  const SourceContext& context_;
  const std::string note_;  ///< The name under which a durable store keeps the position.
  std::optional<Undelivered> undelivered_;
  std::unique_ptr<ILogReader> reader_;
  LogProgress returned_;  ///< The position is behind the last batch of receive().
  LogProgress stored_;    ///< The position is behind the last batch that the store has taken.
  LogProgress saved_;
  std::string noted_;  ///< The position that the store's note had when it was last read or written.
  std::size_t returned_bytes_{0};
  std::vector<brokers::Loss> losses_;
  Duration saved_at_{};
  Duration read_at_{};
  bool has_caught_up_{false};
  bool has_room_{true};
};

}  // namespace waybill::input
