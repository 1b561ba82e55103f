// Follows a database's log (binlog or WAL) into a store that is only a buffer, usually in memory. The log itself is
// then the only durable copy of an event that is not delivered yet. LogConsumer (log_consumer.hpp) runs the reader, and
// calls the hooks that are implemented here. The "position record" is the row of the followed database's table
// waybill_log_position that says who reads the log and how far.

#include <algorithm>
#include <thread>

#include "core/internal/wording.hpp"
#include "features/log/buffered_events.hpp"
#include "features/log/log_consumer.hpp"
#include "features/log/undelivered_batches.hpp"

namespace waybill::input {
namespace {

/// A crash loses the buffer, so the position advances only past delivered events, and reading pauses while the buffer
/// is full. The position is kept in the position record, or on PostgreSQL at least by the slot.
///
/// A store in memory delivers only while the ReaderLease is valid. If another relay has read the log meanwhile, that
/// relay has sent the same events and newer ones. This one then discards its buffer and starts again, as a new process
/// would.
class StraightThroughConsumer final : public LogConsumer {
 public:
  explicit StraightThroughConsumer(Dependencies setting) : LogConsumer(std::move(setting), PositionKeeper::log) {
    if (deletes_rows()) purged_row_eraser_.emplace(sink().undecorated_store(), settings().buffer);
    if (!purges_events()) return;
    BufferedEvents& buffered = buffered_events_.emplace(sink().undecorated_store(), sink().source());
    sink().set_insert_callback([&buffered](std::int64_t id) { buffered.add(id); });
    // Between two runs, another relay may have had a turn.
    if (buffered.has_own_events()) buffer_state_ = BufferState::discarding;
  }

  [[nodiscard]] bool allows_delivery() const noexcept override {
    const BufferState buffer = buffer_state_;
    return buffer == BufferState::empty || (buffer == BufferState::has_events && lease().is_valid(steady_time()));
  }

  void acknowledge() override {
    // The sink counts a row that gave no event as dead, so a change of that count shows one in this batch.
    const std::uint64_t refused_before = std::exchange(refused_row_count_, sink().counts().dead);
    is_storing_ = false;
    if (is_discarding()) return;
    if (buffered_events_) buffered_events_->compact();
    if (purged_row_eraser_) purged_row_eraser_->note_stored(refused_row_count_ != refused_before);
    has_refused_row_ = has_refused_row_ || refused_row_count_ != refused_before;
    if (!has_refused_row_) positions_.note_stored();
    undelivered_batches_.add(positions_.stored(), batch_bytes_);
    positions_.note_delivered(undelivered_batches_.delivered());
  }

  /// With a full buffer, the source counts as ready only once deliveries are stuck, so that a drain can end.
  [[nodiscard]] bool ready() const override {
    return has_buffer_room_ ? LogConsumer::ready() : undelivered_batches_.is_stuck();
  }

  [[nodiscard]] std::string trouble() const override {
    const std::string cause = blocking_reason();
    if (cause.empty()) return LogConsumer::trouble();
    return cause + ", so the position in the log stays before it; a durable store, such as sqlite:FILE, would keep it";
  }

 private:
  /// The state of this source's events in the store.
  enum class BufferState {
    empty,
    has_events,
    outdated,    ///< Another relay has read the log.
    discarding,  ///< All positions are forgotten, and nothing is read until the events are gone.
  };

  LogPositions& positions() noexcept override { return positions_; }

  [[nodiscard]] bool needs_lease() const override { return buffer_state_ == BufferState::has_events; }
  [[nodiscard]] bool is_discarding() const {
    return buffer_state_ == BufferState::outdated || buffer_state_ == BufferState::discarding;
  }

  void on_replaced_as_reader() override {
    if (buffered_events_ && !positions_.received().position.empty()) buffer_state_ = BufferState::outdated;
  }

  /// Advances `buffer_state_`, and returns whether more may be read now. The buffer is discarded when another relay has
  /// taken over. It is also discarded when the lease has expired without a connection and the store has events of other
  /// sources, because allows_delivery() would hold those up too.
  bool maintain_buffer() override {
    if (!buffered_events_) return true;
    if (buffer_state_ == BufferState::has_events && !is_storing_ && undelivered_batches_.is_empty())
      buffer_state_ = BufferState::empty;
    if (buffer_state_ == BufferState::outdated)
      discard_buffer(*buffered_events_, "another relay has taken over the log");
    if (buffer_state_ == BufferState::has_events && !is_connected() && !lease().is_valid(steady_time())) {
      (void)undelivered_batches_.purge_and_check_remaining();  // This call purges the delivered events.
      if (!is_storing_ && !buffered_events_->has_own_events())
        buffer_state_ = BufferState::empty;
      else if (buffered_events_->has_events_of_others())
        discard_buffer(*buffered_events_,
                       "the log can't be reached, and the store's other events must not wait for it");
    }
    if (buffer_state_ == BufferState::discarding && buffered_events_->discard_own_events() && !is_storing_)
      buffer_state_ = BufferState::empty;
    return !is_discarding() && lease().may_read(steady_time());
  }

  // An event that leaves the store counts as delivered. So the positions and the rows to delete are reset first, before
  // the events are removed.
  void discard_buffer(BufferedEvents& buffered, const std::string& why) {
    if (undelivered_batches_.purge_and_check_remaining() && buffered.has_own_events())
      warn(sink().source() + ": " + why +
           "; the events in memory are dropped here, and will be read from the log again");
    buffer_state_ = BufferState::discarding;
    positions_ = StraightThroughPositions{deletes_rows()};
    undelivered_batches_.clear();
    if (purged_row_eraser_) purged_row_eraser_.emplace(sink().undecorated_store(), settings().buffer);
    has_refused_row_ = false;
  }

  std::size_t wait_for_room(Duration wait) override {
    const Duration until = steady_time() + wait;
    for (Duration pause = std::chrono::milliseconds{2};; pause = std::min(pause + pause / 2, wait / 4)) {
      const std::size_t room = maintain_buffer() ? undelivered_batches_.refresh_and_get_free_bytes() : 0;
      positions_.note_delivered(undelivered_batches_.delivered());
      has_buffer_room_ = room > 0;
      if (has_buffer_room_ || steady_time() >= until) return room;
      std::this_thread::sleep_for(pause);
    }
  }

  void save_if_due() override {
    if (purged_row_eraser_) {
      const bool is_urgent = positions_.forced_save_awaits_deletion() && !purged_row_eraser_->blocks_position_advance();
      if (is_urgent || steady_time() - rows_last_deleted_at_ >= kSaveIntervalWithRows) delete_rows(*purged_row_eraser_);
    }
    if (positions_.is_save_due(steady_time())) save_position();
  }

  void before_storing_rows(std::span<const LogEvent> rows) override {
    if (purged_row_eraser_) purged_row_eraser_->add(rows);
    is_storing_ = true;
    if (buffered_events_ && !rows.empty()) buffer_state_ = BufferState::has_events;
    batch_bytes_ = 0;
    for (const LogEvent& row : rows)
      batch_bytes_ += row.event.event_payload.size() + UndeliveredBatches::kEventOverheadBytes;
  }

  void save_final_position() override {
    if (buffered_events_ && (!context().drain || is_discarding())) buffered_events_->save_for_next_run();
    if (undelivered_batches_.purge_and_check_remaining() && context().drain)
      warn("the next run reads the log again from the first event that was not delivered");
    positions_.note_delivered(undelivered_batches_.delivered());
    if (purged_row_eraser_) delete_rows(*purged_row_eraser_);
    if (purged_row_eraser_ && purged_row_eraser_->blocks_position_advance())
      warn("some delivered rows are not deleted yet, so the next run reads them again");
    save_position();
  }

  std::string final_delivered_position() override { return positions_.safe_to_save().position; }

  [[nodiscard]] bool deletes_rows() const { return settings().delete_after && purges_events(); }

  [[nodiscard]] std::string blocking_reason() const {
    if (has_refused_row_) return "a row has given no event";
    // A drain ends with what is left to do now, and save_final_position() tells of the rest.
    if (context().drain && !undelivered_batches_.is_stuck()) return {};
    return undelivered_batches_.blocking_reason();
  }

  void delete_rows(PurgedEventRowEraser& rows) {
    run_best_effort(
        [&] { rows.erase_due([this](std::span<const std::string> references) { erase_rows(references); }); });
    rows_last_deleted_at_ = steady_time();
    if (const std::size_t count = rows.take_abandoned_row_count(); count != 0)
      warn("gave up deleting " + counted(count, "delivered row") + ", as too many are waiting");
    if (!rows.blocks_position_advance()) positions_.note_rows_deleted();
  }

  void warn(const std::string& text) const { context().log(LogLevel::warning, text); }

  StraightThroughPositions positions_{deletes_rows()};
  /// It has an entry for each batch.
  UndeliveredBatches undelivered_batches_{sink().undecorated_store(), settings().buffer};
  std::optional<PurgedEventRowEraser> purged_row_eraser_;
  Duration rows_last_deleted_at_{};
  std::size_t batch_bytes_{0};          ///< The bytes that the last batch's events take in the buffer.
  std::uint64_t refused_row_count_{0};  ///< The number of rows that had given no event at the last acknowledge().
  bool has_refused_row_{false};         ///< Only the log keeps such a row, so the position must never pass it.
  bool has_buffer_room_{true};
  bool is_storing_{false};                         ///< The last batch is not acknowledged yet.
  std::optional<BufferedEvents> buffered_events_;  ///< It is set if purges_events().
  std::atomic<BufferState> buffer_state_{BufferState::empty};
};

}  // namespace

std::unique_ptr<LogConsumer> make_straight_through_consumer(LogConsumer::Dependencies setting) {
  return std::make_unique<StraightThroughConsumer>(std::move(setting));
}

}  // namespace waybill::input
