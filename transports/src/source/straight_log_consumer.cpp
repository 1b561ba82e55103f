// Follows a log straight through. The store is only a buffer, so the position waits for deliveries.

#include <algorithm>
#include <thread>

#include "source/log_consumer.hpp"
#include "source/undelivered.hpp"
#include "waybill/detail/wording.hpp"

namespace waybill::input {
namespace {

class StraightLogConsumer final : public LogConsumer {
 public:
  explicit StraightLogConsumer(Setting setting) : LogConsumer(std::move(setting), PositionKeeper::log) {
    if (deletes_rows()) purged_rows_.emplace(sink().plain_store(), settings().buffer);
  }

  void acknowledge() override {
    const std::uint64_t refused_before = std::exchange(refused_, sink().counts().dead);
    if (purged_rows_) purged_rows_->note_stored(refused_ != refused_before);
    if (!has_refused_row()) positions_.note_stored();
    undelivered_.add(positions_.stored(), batch_bytes_);
    positions_.note_delivered(undelivered_.delivered());
  }

  [[nodiscard]] bool ready() const override { return has_room_ ? LogConsumer::ready() : undelivered_.is_stuck(); }

  [[nodiscard]] std::string trouble() const override {
    const std::string cause = holdup();
    if (cause.empty()) return LogConsumer::trouble();
    return cause + ", so the position in the log stays before it; a durable store, such as sqlite:FILE, would keep it";
  }

 private:
  LogPositions& positions() noexcept override { return positions_; }

  std::size_t wait_for_room(Duration wait) override {
    const Duration until = steady_time() + wait;
    for (Duration pause = std::chrono::milliseconds{2};; pause = std::min(pause + pause / 2, wait / 4)) {
      const std::size_t room = undelivered_.look();
      positions_.note_delivered(undelivered_.delivered());
      has_room_ = room > 0;
      if (has_room_ || steady_time() >= until) return room;
      std::this_thread::sleep_for(pause);
    }
  }

  void save_if_due() override {
    if (purged_rows_) {
      const bool is_urgent = positions_.has_waiting_milestone() && !purged_rows_->holds_position();
      if (is_urgent || steady_time() - deleted_at_ >= kSaveAfterRows) delete_rows(*purged_rows_);
    }
    if (positions_.is_save_due(steady_time())) save();
  }

  void note_rows(std::span<const LogEvent> rows) override {
    if (purged_rows_) purged_rows_->add(rows);
    batch_bytes_ = 0;
    for (const LogEvent& row : rows) batch_bytes_ += row.event.event_payload.size() + Undelivered::kBytesAroundEvent;
  }

  void save_last() override {
    if (undelivered_.has_any_left() && context().drain)
      warn("the next run reads the log again from the first event that was not delivered");
    positions_.note_delivered(undelivered_.delivered());
    if (purged_rows_) delete_rows(*purged_rows_);
    if (purged_rows_ && purged_rows_->holds_position())
      warn("some delivered rows are not deleted yet, so the next run reads them again");
    save();
  }

  std::string last_delivered() override { return positions_.safe().position; }

  [[nodiscard]] bool deletes_rows() const { return settings().delete_after && purges_events(); }
  /// Only the log keeps such a row, so the position must never pass it.
  [[nodiscard]] bool has_refused_row() const { return sink().counts().dead > 0; }

  [[nodiscard]] std::string holdup() const {
    if (has_refused_row()) return "a row has given no event";
    // A drain ends with what is left to do now, and save_last() tells of the rest.
    if (context().drain && !undelivered_.is_stuck()) return {};
    return undelivered_.holdup();
  }

  void delete_rows(PurgedRows& rows) {
    beside_events([&] { rows.erase_due([this](std::span<const std::string> references) { erase_rows(references); }); });
    deleted_at_ = steady_time();
    if (const std::size_t count = rows.take_forgotten(); count != 0)
      warn("gave up deleting " + counted(count, "delivered row") + ", as too many are waiting");
    if (!rows.holds_position()) positions_.note_deleted();
  }

  void warn(const std::string& text) const { context().log(LogLevel::warning, text); }

  StraightPositions positions_{deletes_rows()};
  Undelivered undelivered_{sink().plain_store(), settings().buffer};  ///< It has each batch.
  std::optional<PurgedRows> purged_rows_;
  Duration deleted_at_{};
  std::size_t batch_bytes_{0};  ///< The events of the last batch take so much of the buffer.
  std::uint64_t refused_{0};    ///< So many rows had given no event at the last acknowledge().
  bool has_room_{true};
};

}  // namespace

std::unique_ptr<LogConsumer> make_straight_consumer(LogConsumer::Setting setting) {
  return std::make_unique<StraightLogConsumer>(std::move(setting));
}

}  // namespace waybill::input
