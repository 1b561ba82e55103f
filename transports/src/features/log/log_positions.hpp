#pragma once
// Tracks how far a source has come in a log, and decides when to save that. These classes use no clock, store or
// connection.
//
// A batch passes four stages: it is received from the reader, the store has taken it, its events are safe, and its
// position is saved. In the order of the log, `saved <= safe_to_save <= stored <= received` always holds. A new run
// continues from `saved`, so an event is safe only if it survives a crash or has been delivered.

#include <cstdint>
#include <optional>
#include <string>

#include "waybill/time.hpp"

namespace waybill::input {

/// A position in a log, with the numbers of rows and of forced saves before it. Only the reader understands the
/// position's text, so the counts serve to compare positions. A save is forced by a "milestone", which is a batch
/// whose position must be saved at once (LogBatch::is_milestone).
struct LogProgress {
  std::string position{};
  std::uint64_t row_count{0};
  std::uint64_t forced_save_count{0};
};

/// Each save costs a commit, so the position is not saved after every batch. It is saved even more seldom while only
/// other tables' changes move it.
inline constexpr Duration kSaveIntervalWithRows = std::chrono::seconds{1};
inline constexpr Duration kSaveIntervalWithoutRows = std::chrono::seconds{10};

/// The positions that both modes have. The subclasses differ in what counts as safe. Thread-compatible.
class LogPositions {
 public:
  virtual ~LogPositions() = default;

  /// Returns the position after the last batch that was read. A new connection continues from there.
  [[nodiscard]] const LogProgress& received() const noexcept { return received_; }
  /// Returns the position after the last batch that the store has taken.
  [[nodiscard]] const LogProgress& stored() const noexcept { return stored_; }
  [[nodiscard]] virtual const LogProgress& safe_to_save() const noexcept = 0;
  [[nodiscard]] const LogProgress& saved() const noexcept { return saved_; }

  void note_received(std::string position, std::size_t rows, bool is_milestone);
  void note_stored();
  /// Call it when the position from safe_to_save() has been saved, or needed no saving.
  void note_saved(Duration now);

  [[nodiscard]] bool has_unsaved_progress() const { return safe_to_save().position != saved_.position; }
  [[nodiscard]] bool is_save_due(Duration now) const;

 protected:
  /// Aborts if the invariant is broken, in builds without NDEBUG.
  void assert_positions_in_order() const;
  void jump_to(const std::string& position) { received_.position = stored_.position = position; }
  void make_save_due() noexcept { saved_at_ -= kSaveIntervalWithRows; }

 private:
  LogProgress received_;
  LogProgress stored_;
  LogProgress saved_;
  Duration saved_at_{};
};

/// The positions for a durable store, where an event is safe as soon as it is stored. How far the events are
/// delivered is also "reported" to the position record in the followed database (docs/concepts/log-position.md), so
/// that another store could continue from there: `reported <= saved`.
class DurablePositions final : public LogPositions {
 public:
  [[nodiscard]] const LogProgress& safe_to_save() const noexcept override { return stored(); }

  /// Returns the position that the store's note had when it was last read or written.
  [[nodiscard]] const std::string& position_in_metadata() const noexcept { return position_in_metadata_; }
  /// Takes the position from that entry. If it has changed, another relay has read on, and this one continues from
  /// there.
  void on_metadata_read(const std::string& position);
  void on_metadata_written(const std::string& position) { position_in_metadata_ = position; }

  [[nodiscard]] LogProgress reported() const { return reported_.value_or(LogProgress{}); }
  [[nodiscard]] bool is_report_due(Duration now) const;
  void note_reported(LogProgress delivered, Duration now);
  /// Makes a report due at once.
  void make_report_due() noexcept { reported_.reset(); }

 private:
  std::string position_in_metadata_;
  std::optional<LogProgress> reported_;
  Duration reported_at_{};
};

/// The positions for a store that is only a buffer, where an event is safe once it is delivered. With delete_after its
/// row must also be deleted, because no later run would find the row again: `safe_to_save <= delivered <= stored`.
class StraightThroughPositions final : public LogPositions {
 public:
  explicit StraightThroughPositions(bool deletes_rows) : deletes_rows_(deletes_rows) {}
  [[nodiscard]] const LogProgress& safe_to_save() const noexcept override {
    return deletes_rows_ ? rows_deleted_up_to_ : delivered_up_to_;
  }

  void note_delivered(const LogProgress& delivered);
  /// Call it when no row of a delivered event waits for its deletion.
  void note_rows_deleted();
  /// Returns whether a milestone, which must be saved at once, waits only for deletions.
  [[nodiscard]] bool forced_save_awaits_deletion() const noexcept {
    return delivered_up_to_.forced_save_count != safe_to_save().forced_save_count;
  }

 private:
  bool deletes_rows_;
  LogProgress delivered_up_to_;
  LogProgress rows_deleted_up_to_;
};

}  // namespace waybill::input
