// Decides when a source saves its position in a database's log, and which position is safe to save. A position is safe
// if a crash can't lose any event before it.

#include "source/log_positions.hpp"

#include <cassert>
#include <utility>

namespace waybill::input {
namespace {

bool is_within(const LogProgress& earlier, const LogProgress& later) {
  return earlier.rows <= later.rows && earlier.milestones <= later.milestones;
}

}  // namespace

void LogPositions::check() const {
  [[maybe_unused]] const bool is_in_order =
      is_within(saved_, safe()) && is_within(safe(), stored_) && is_within(stored_, returned_);
  assert(is_in_order);
}

void LogPositions::note_returned(std::string position, std::size_t rows, bool is_milestone) {
  returned_ = {std::move(position), returned_.rows + rows, returned_.milestones + (is_milestone ? 1 : 0)};
}

void LogPositions::note_stored() {
  stored_ = returned_;
  check();
}

void LogPositions::note_saved(Duration now) {
  if (has_moved()) saved_at_ = now;
  saved_ = safe();
  check();
}

bool LogPositions::is_save_due(Duration now) const {
  if (safe().milestones != saved_.milestones) return true;
  return now - saved_at_ >= (safe().rows != saved_.rows ? kSaveAfterRows : kSaveWithoutRows);
}

void DurablePositions::on_metadata_read(const std::string& position) {
  if (position != position_in_metadata_) jump_to(position);
  position_in_metadata_ = position;
}

// A report is needed only after the loss of the store, so it is made more seldom than a save.
bool DurablePositions::is_report_due(Duration now) const {
  if (saved().position.empty()) return false;
  if (!reported_) return true;
  if (is_within(saved(), *reported_)) return false;
  return now - reported_at_ >= (reported_->milestones != saved().milestones ? kSaveAfterRows : kSaveWithoutRows);
}

void DurablePositions::note_reported(LogProgress delivered, Duration now) {
  assert(is_within(delivered, saved()));
  reported_ = std::move(delivered);
  reported_at_ = now;
}

void StraightPositions::note_delivered(const LogProgress& delivered) {
  assert(is_within(delivered_, delivered) && is_within(delivered, stored()));
  delivered_ = delivered;
  check();
}

void StraightPositions::note_deleted() {
  // These rows have already waited one pause for their deletion. A second pause before the save would double the number
  // of events that a crash repeats.
  if (deleted_.rows != delivered_.rows) hurry_save();
  deleted_ = delivered_;
  check();
}

}  // namespace waybill::input
