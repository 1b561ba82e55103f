#pragma once
// A delivery record is a note that names delivered events whose rows are still pending. Losing one repeats these
// events. Its name is `delivered SENT.FIRST_ID COUNT`, so that counts need no values, and its value is
// `1 DELIVERED EVENT…`. Times are microseconds. An event is its fingerprint, after `DISTANCE:` if its id is not the
// next one; both are in base 36.

#include <span>
#include <string>
#include <vector>

#include "waybill/detail/write_once_table.hpp"

namespace waybill::write_once {

/// Events of one claim, which have the same times and ascending ids. It is never empty.
using Record = std::vector<Completion>;

struct RecordName {
  std::string text;
  Position first;
  std::uint64_t events{0};
};

/// One transaction writes about so many rows of records.
inline constexpr std::size_t kRowsPerWrite = 1000;

[[nodiscard]] std::string name_of(const Record& record);
/// Saves them in one commit if the store can, and else in their order.
void save_records(IEventRepository& store, std::span<const Record> records);
/// Returns the names of the store's records, the earliest first.
[[nodiscard]] std::vector<RecordName> record_names(IEventRepository& store);
/// Leaves out the records whose rows somebody else has finished.
[[nodiscard]] std::vector<RecordName> pending_record_names(IEventRepository& store);
/// Returns no events if the record is gone or can't be read. It writes nothing.
[[nodiscard]] Record read_record(IEventRepository& store, const RecordName& name);
/// Returns no events if the record is gone. One that can't be read is erased, so that its events are delivered again.
[[nodiscard]] Record load_record(IEventRepository& store, const RecordName& name);

struct Completed {
  std::vector<SettleStatus> statuses{};
  std::size_t changed{0};  ///< So many are fenced.
};
/// Calls IWriteOnceTable::complete(), and notes the events that were cancelled too late.
[[nodiscard]] Completed complete(IEventRepository& store, std::span<const Completion> events, bool purge);

struct Written {
  std::vector<Record> locked{};  ///< What is left of the records, because others have locked these rows.
  std::size_t changed{0};        ///< So many rows were no longer the new events that had been delivered.
};
/// Writes the rows of the records, and then replaces the records by what is left of them.
[[nodiscard]] Written write_records(IEventRepository& store, std::span<const Record* const> records, bool purge);

}  // namespace waybill::write_once
