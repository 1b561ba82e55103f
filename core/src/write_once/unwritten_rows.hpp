#pragma once
// Tracks the rows that a write-once relay has yet to update after delivering their events.

#include <list>

#include "write_once/delivery_record.hpp"

namespace waybill::write_once {

/// The in-memory list of a relay's delivery records, whose events are delivered but whose rows still say pending.
/// Thread-compatible.
///
/// The queue of new events needs these ids, or it would choose the events again. A worker writes the rows with the
/// relay's mutex unlocked, so it first reserves the records with begin_write(), which keeps other workers from writing
/// the same ones. Records stay in the list, earliest first, until end_write() confirms the write.
class UnwrittenRows {
 public:
  /// Set `found_locked_at` to the present if another transaction has locked the record's rows. The next try then waits
  /// a little.
  void add(DeliveryRecord record, std::optional<Timestamp> found_locked_at = std::nullopt);
  /// Adds the store's records that are not in the list yet, except those sent less than `least_age` from `now`.
  void load(IEventRepository& store, Timestamp now, Duration least_age);

  [[nodiscard]] std::size_t size() const noexcept { return event_count_; }
  /// Returns a running count of the events in the records that end_write() has removed.
  [[nodiscard]] std::uint64_t written_event_count() const noexcept { return written_event_count_; }
  /// Returns the ids of the events of all records, ascending.
  [[nodiscard]] std::vector<std::int64_t> ids() const;
  /// Returns the delivery time of the first record that does not wait for a locked row, if there is one.
  [[nodiscard]] std::optional<Timestamp> oldest_delivery_time() const;
  /// Returns whether any record waits for rows that other transactions have locked.
  [[nodiscard]] bool has_locked_rows() const;

  /// Reserves the records of one transaction, which stay valid until end_write(). Returns none if none is due.
  [[nodiscard]] std::vector<const DeliveryRecord*> begin_write(Timestamp now);
  /// Removes the reserved records, and adds `locked`, the parts that could not be written. Pass nullptr if the write
  /// has failed: the records then stay, and are no longer reserved.
  void end_write(std::span<const DeliveryRecord* const> records, std::vector<DeliveryRecord>* locked, Timestamp now);

 private:
  struct Entry {
    DeliveryRecord record;
    bool is_being_written{false};
    std::optional<Timestamp> found_locked_at{};
  };

  std::list<Entry> entries_;
  std::size_t event_count_{0};
  std::uint64_t written_event_count_{0};
};

}  // namespace waybill::write_once
