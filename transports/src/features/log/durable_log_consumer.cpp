// Follows a database's log (binlog or WAL) into a durable store, which keeps both the events and the position in the
// log. LogConsumer (log_consumer.hpp) runs the reader, and calls the hooks that are implemented here. The "position
// record" is the row of the followed database's table waybill_log_position that says who reads the log and how far.

#include "core/internal/notes.hpp"
#include "core/internal/source_notes.hpp"
#include "features/log/log_consumer.hpp"
#include "features/log/undelivered_batches.hpp"

namespace waybill::input {
namespace {

/// An event is safe as soon as the store has committed it, so the position advances without waiting for deliveries. The
/// position is saved in a note of the store. The position record in the followed database gets a second,
/// earlier position, up to which all events are delivered. Another store can continue from there if this one is lost.
class DurableLogConsumer final : public LogConsumer {
 public:
  explicit DurableLogConsumer(Dependencies setting) : LogConsumer(std::move(setting), PositionKeeper::caller) {}

  void acknowledge() override { positions_.note_stored(); }

 private:
  LogPositions& positions() noexcept override { return positions_; }
  std::size_t wait_for_room(Duration /*wait*/) override { return SIZE_MAX; }

  // Another relay may have read on while this one was not connected.
  void on_became_reader(DelayedEventSyncer& delayed) override {
    std::string noted;
    sink().retry_store_call([&] { noted = read_source_place(sink().undecorated_store(), metadata_name_).checkpoint; });
    sink().retry_store_call([&] { delayed.reload_delayed_flag(); });
    positions_.on_metadata_read(noted);
  }

  void save_if_due() override {
    if (positions_.is_save_due(steady_time())) save_and_track_delivery();
    report_delivered_if_due();
  }

  void save_final_position() override { save_and_track_delivery(); }

  std::string final_delivered_position() override {
    positions_.make_report_due();
    report_delivered_if_due();
    return positions_.reported().position;
  }

  // The store's entry is written before the server is told. A replication slot that is ahead of the entry then
  // proves a gap.
  void write_position(const std::string& position) override {
    if (positions_.position_in_metadata() != position) {
      sink().retry_store_call([&] { write_source_place(sink().undecorated_store(), metadata_name_, {position}); });
      positions_.on_metadata_written(position);
    }
    LogConsumer::write_position(position);
  }

  /// Saves the position, and watches for the delivery of the events before it.
  void save_and_track_delivery() {
    const bool has_unsaved_progress = positions_.has_unsaved_progress();
    // The store may hold undelivered events of an earlier run, so the first position is treated as if it followed rows.
    const bool has_rows =
        positions_.safe_to_save().row_count != positions_.saved().row_count || positions_.saved().position.empty();
    save_position();
    // The size is only a flag here. With 0, the position counts as delivered as soon as the previous one does.
    if (has_unsaved_progress) run_best_effort([&] { undelivered_batches_.add(positions_.saved(), has_rows ? 1 : 0); });
  }

  /// Tells the position record up to which saved position all events are delivered.
  void report_delivered_if_due() {
    const Duration now = steady_time();
    if (!positions_.is_report_due(now)) return;
    const LogProgress before = positions_.reported();
    LogProgress delivered = before;
    run_best_effort([&] {
      (void)undelivered_batches_.refresh_and_get_free_bytes();
      // An event's status does not show whether subscriptions have got it, so with any of them nothing is reported.
      if (notes::kSubscriptions.read(sink().undecorated_store()).empty()) delivered = undelivered_batches_.delivered();
    });
    positions_.note_reported(delivered, now);
    if (delivered.position != before.position)
      with_reader([&](ILogReader& reader) { reader.note_delivered(delivered.position); });
  }

  const std::string metadata_name_{log_place_name(sink().source())};
  DurablePositions positions_;
  /// It has an entry for each position that was saved.
  UndeliveredBatches undelivered_batches_{sink().undecorated_store(), SIZE_MAX};
};

}  // namespace

std::unique_ptr<LogConsumer> make_durable_consumer(LogConsumer::Dependencies setting) {
  return std::make_unique<DurableLogConsumer>(std::move(setting));
}

}  // namespace waybill::input
