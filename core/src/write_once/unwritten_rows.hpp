#pragma once

#include <list>

#include "write_once/delivery_record.hpp"

namespace waybill::write_once {

/// The delivery records that a relay knows of, the earliest first. Thread-compatible.
class UnwrittenRows {
 public:
  /// `found_locked` is when others were found to have locked its rows.
  void add(Record record, std::optional<Timestamp> found_locked = std::nullopt);
  /// Adds the store's records that it does not know yet.
  void load(IEventRepository& store);

  [[nodiscard]] std::size_t size() const noexcept { return events_; }
  /// Returns how many events have left since the start.
  [[nodiscard]] std::uint64_t written() const noexcept { return written_; }
  /// Returns the ids of all their events, ascending.
  [[nodiscard]] std::vector<std::int64_t> ids() const;
  /// Returns when the first one was delivered, of those that wait for no lock.
  [[nodiscard]] std::optional<Timestamp> oldest() const;
  /// Returns whether some wait for rows that others have locked.
  [[nodiscard]] bool has_locked() const;

  /// Reserves the records of one transaction, which stay valid until end_write(). Returns none if none is due.
  [[nodiscard]] std::vector<const Record*> begin_write(Timestamp now);
  /// Replaces the records by those that are `locked`. Without these, the write has failed and the records stay.
  void end_write(std::span<const Record* const> records, std::vector<Record>* locked, Timestamp now);

 private:
  struct Entry {
    Record record;
    bool reserved{false};
    std::optional<Timestamp> found_locked{};
  };

  std::list<Entry> entries_;
  std::size_t events_{0};
  std::uint64_t written_{0};
};

}  // namespace waybill::write_once
