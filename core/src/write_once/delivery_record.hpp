#pragma once
// During a burst, a write-once relay puts off updating the rows of delivered events. It saves a delivery record
// instead: one metadata entry that names the delivered events of one claim, whose rows still say pending. That is much
// cheaper than updating each row, and is enough to keep a restarted relay from sending the events again. If a record is
// lost, its events are delivered a second time.
//
// The entry's name is `delivered SENT.FIRST_ID COUNT`, so the events can be counted without reading any value. Its
// value is `1 DELIVERED EVENT…`, where 1 is the format's version. Times are in microseconds. Each EVENT is the event's
// fingerprint (a hash of its event number and its row's version), preceded by `DISTANCE:` from the previous id unless
// that distance is 1. Both numbers are in base 36.

#include <span>
#include <string>
#include <vector>

#include "waybill/detail/write_once_table.hpp"

namespace waybill::write_once {

/// The delivered events of one claim. They have the same times and ascending ids. A stored record is never empty.
using DeliveryRecord = std::vector<Completion>;

/// The name of a record's metadata entry, and the facts that are encoded in that name: `first` holds SENT (the time at
/// which the events were read for delivery) and FIRST_ID, and `event_count` is COUNT.
struct DeliveryRecordName {
  std::string text;
  Position first;
  std::uint64_t event_count{0};
};

/// One transaction updates about this many of the rows that records name.
inline constexpr std::size_t kDeferredRowsPerTxn = 1000;

[[nodiscard]] std::string name_of(const DeliveryRecord& record);
/// Saves the records in one commit if the store supports that, and otherwise one by one in the given order.
void save_records(IEventRepository& store, std::span<const DeliveryRecord> records);
/// Returns the names of the store's records, the earliest first.
[[nodiscard]] std::vector<DeliveryRecordName> record_names(IEventRepository& store);
/// Like record_names(), but leaves out the records whose rows somebody else has finished.
[[nodiscard]] std::vector<DeliveryRecordName> pending_record_names(IEventRepository& store);
/// Returns no events if the record is gone or can't be read. It writes nothing.
[[nodiscard]] DeliveryRecord read_record(IEventRepository& store, const DeliveryRecordName& name);
/// Like read_record(), but erases a record that can't be parsed, so that its events are delivered again.
[[nodiscard]] DeliveryRecord read_or_discard_record(IEventRepository& store, const DeliveryRecordName& name);

struct CompletionResult {
  std::vector<SettleStatus> statuses{};
  /// The number of statuses that are `fenced`, because others have changed the row.
  std::size_t rows_changed_by_others{0};
};
/// Marks the events' rows as succeeded with IWriteOnceTable::complete(), and lists those that were cancelled meanwhile
/// as late cancels.
[[nodiscard]] CompletionResult mark_rows_succeeded(IEventRepository& store, std::span<const Completion> events,
                                                   bool purge);

struct RowWriteResult {
  /// The parts of the records that remain unwritten, because other transactions have locked their rows.
  std::vector<DeliveryRecord> locked_records{};
  /// The number of rows that others had changed or removed since the delivery.
  std::size_t rows_changed_by_others{0};
};
/// Marks the rows of the records as succeeded, and then erases the records. Events whose rows are locked are kept in
/// shorter records.
[[nodiscard]] RowWriteResult write_rows_of_records(IEventRepository& store,
                                                   std::span<const DeliveryRecord* const> records, bool purge);

}  // namespace waybill::write_once
