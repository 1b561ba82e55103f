#pragma once
// Relays up to release 0.6.0 put off updating the rows of delivered events, and saved "delivery records" instead: each
// is a note that names the delivered events of one batch, whose rows still say pending. A store may still
// have some. A relay writes their rows before it takes any event, so that it repeats none. Nothing saves new records.

#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/internal/write_once_table.hpp"

namespace waybill::write_once {

/// The name of a record's note, and the facts that are encoded in it.
struct DeliveryRecordName {
  std::string text;
  Position first;  ///< When the events were read for delivery, and the first of their ids.
  std::uint64_t event_count{0};
};

/// Returns the names of the store's records, the earliest first.
[[nodiscard]] std::vector<DeliveryRecordName> record_names(IEventRepository& store);

/// Marks the rows of a store's delivery records as succeeded, and erases the records. Thread-compatible.
///
/// There may be half a million such rows, so it works in steps, between which a relay can renew its lease or stop. A
/// record is erased only when all its rows are written, and writing a row again changes nothing.
class DeliveryRecordReader {
 public:
  /// Makes the next step list the store's records.
  void start() noexcept { must_list_ = true; }
  /// Returns whether some records have not been tried yet. Until then, any pending row may have been delivered.
  [[nodiscard]] bool is_reading() const noexcept { return must_list_ || !unread_.empty() || !gone_.empty(); }
  /// Writes about one transaction's worth of rows. When all records were tried, it tries the locked rows again, if that
  /// is due. For `purge` see WriteOnceOptions. Throws StorageError, after which the step can be repeated.
  void step(IEventRepository& store, Timestamp now, bool purge);
  /// Returns the delivered events whose rows other transactions had locked, by id.
  [[nodiscard]] const std::map<std::int64_t, Completion>& locked() const noexcept { return locked_; }

 private:
  void list(IEventRepository& store);
  void write_next_records(IEventRepository& store, bool purge);
  void retry_locked_rows(IEventRepository& store, bool purge);

  bool must_list_{false};
  std::deque<DeliveryRecordName> unread_;
  /// The times of records that were listed and then gone. A running relay of 0.6.0 replaces a record by a shorter one
  /// of the same time when some of its rows are locked.
  std::set<Timestamp> gone_;
  std::map<std::int64_t, Completion> locked_;
  std::vector<std::string> records_with_locked_rows_;
  Timestamp tried_at_{};
};

}  // namespace waybill::write_once
