// Decides when a source saves its position in a database's log, and which position is safe to save. A position is safe
// if a crash can't lose any event before it.
//
// A batch passes four stages, each with a position: it is received from the reader, the store has taken it, it is safe,
// and it is saved. So `saved <= safe_to_save <= stored <= received`. Only the reader understands a position's text, so
// positions are compared by the counts of rows and of forced saves before them. A "milestone" batch forces a save.
//
// For a durable store (DurablePositions), stored is safe. For a store that is only a buffer (StraightThroughPositions),
// an event must be delivered, and with delete_after its row must be deleted too.

#include "features/log/log_positions.hpp"

#include <cassert>
#include <utility>

namespace waybill::input {
namespace {

bool is_at_or_before(const LogProgress& earlier, const LogProgress& later) {
  return earlier.row_count <= later.row_count && earlier.forced_save_count <= later.forced_save_count;
}

}  // namespace

void LogPositions::assert_positions_in_order() const {
  [[maybe_unused]] const bool is_in_order = is_at_or_before(saved_, safe_to_save()) &&
                                            is_at_or_before(safe_to_save(), stored_) &&
                                            is_at_or_before(stored_, received_);
  assert(is_in_order);
}

void LogPositions::note_received(std::string position, std::size_t rows, bool is_milestone) {
  received_ = {std::move(position), received_.row_count + rows, received_.forced_save_count + (is_milestone ? 1 : 0)};
}

void LogPositions::note_stored() {
  stored_ = received_;
  assert_positions_in_order();
}

void LogPositions::note_saved(Duration now) {
  if (has_unsaved_progress()) saved_at_ = now;
  saved_ = safe_to_save();
  assert_positions_in_order();
}

bool LogPositions::is_save_due(Duration now) const {
  if (safe_to_save().forced_save_count != saved_.forced_save_count) return true;
  return now - saved_at_ >=
         (safe_to_save().row_count != saved_.row_count ? kSaveIntervalWithRows : kSaveIntervalWithoutRows);
}

void DurablePositions::on_metadata_read(const std::string& position) {
  if (position != position_in_metadata_) jump_to(position);
  position_in_metadata_ = position;
}

// A "report" tells the followed database how far the events are delivered, so that another store could continue from
// there. It is needed only after the loss of the store, so it is made less often than a save.
bool DurablePositions::is_report_due(Duration now) const {
  if (saved().position.empty()) return false;
  if (!reported_) return true;
  if (is_at_or_before(saved(), *reported_)) return false;
  return now - reported_at_ >=
         (reported_->forced_save_count != saved().forced_save_count ? kSaveIntervalWithRows : kSaveIntervalWithoutRows);
}

void DurablePositions::note_reported(LogProgress delivered, Duration now) {
  assert(is_at_or_before(delivered, saved()));
  reported_ = std::move(delivered);
  reported_at_ = now;
}

void StraightThroughPositions::note_delivered(const LogProgress& delivered) {
  assert(is_at_or_before(delivered_up_to_, delivered) && is_at_or_before(delivered, stored()));
  delivered_up_to_ = delivered;
  assert_positions_in_order();
}

void StraightThroughPositions::note_rows_deleted() {
  // These rows have already waited one pause for their deletion. A second pause before the save would double the number
  // of events that a crash repeats.
  if (rows_deleted_up_to_.row_count != delivered_up_to_.row_count) make_save_due();
  rows_deleted_up_to_ = delivered_up_to_;
  assert_positions_in_order();
}

}  // namespace waybill::input
