#pragma once
// The registry of all metadata entries ("notes") that Waybill keeps in a store, and edit_note(), which updates one
// atomically. A note is a named text in the table `waybill_note`.
//
// Names and formats are stored, so they must never change. A name that ends with a blank is a prefix, and its comment
// starts with "+" and what follows the prefix. On a table other than biz_outbox_event, IEventQueries::note() adds " of
// TABLE". Times are microseconds since 1970, except that TIME stands for RFC 3339.
//
// Each comment gives the format of the text, who writes it ("by ..."), and what happens if the note is lost ("Lost:").

#include <functional>
#include <string>
#include <string_view>

#include "waybill/event_repository.hpp"
#include "waybill/origin.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill {
namespace notes {

// Losing one of these can repeat, reorder or misread events, or undo what an operator has asked for.

/// + GROUP. A line `SINCE UNTIL BITS OWNER[\tBITS of each route]` for each relay with partitions. Lost: two relays may
/// deliver the same events until they renew.
inline constexpr std::string_view kPartitions = "partitions ";
/// + `SENT.ID COUNT`. Ids and fingerprints (write_once/delivery_record.cpp), by a write-once relay. Lost: those events
/// are delivered again.
inline constexpr std::string_view kDelivered = "delivered ";
/// The head of the subscriptions (subscriptions/records.cpp), whose row is also their lock. Lost: the store seems to
/// have none.
inline constexpr std::string_view kSubscriptions = kSubscriptionsNote;
/// JSON, by `pause` and `resume`. Lost: paused routes deliver.
inline constexpr std::string_view kCommands = "orders";
/// JSON (StoreRules::to_note()), by `init` and `rules`. Lost: each process goes by its own flags.
inline constexpr std::string_view kRules = "rules";
/// JSON, by relays with `pause_after` or `on-failing=wait`. Lost: outages are timed from the start again, and a pending
/// `paused` or `resumed` event is never appended.
inline constexpr std::string_view kOutages = "outages";
/// The store's name, by `init` or the first relay that needs it. Lost: a receiver takes repetitions for new events.
inline constexpr std::string_view kOrigin = kOriginNote;
/// "yes", by a log's source, in a store that it fills anew at each start. Lost: a broker takes the repetitions after a
/// restart for new messages.
inline constexpr std::string_view kRefilled = "refilled";
/// + SOURCE. `FIRST LAST` for each range of ids that a log's source has left in a store in memory, when it stops. Lost:
/// after a reload, those events may follow newer ones that another relay has delivered.
inline constexpr std::string_view kBuffered = "buffered ";
/// The lease that lets one `init` at a time run on a Galera cluster (mysql_init_lease.cpp). Lost: two runs may register
/// a row twice.
inline constexpr std::string_view kInitLease = "init lease";
/// + SOURCE. JSON with a place in a broker's log, by its reader. Lost: a gap in that log may go unnoticed. A database's
/// log has further ones, which source_notes.hpp names.
inline constexpr std::string_view kSourcePlace = "waybill.source ";
/// A zone's name, by `init` on MySQL. Lost: all times are read as UTC.
inline constexpr std::string_view kTimeZone = "time zone";
/// `FROM UNTIL KNOWN` for each span in which the clock was wrong, by whoever notices. Lost: retention may remove the
/// events of that span early.
inline constexpr std::string_view kWrongTimes = "wrong times";
/// `SENT.ID` in 20 digits each, the last position that archive or purge removed; sql/ spells this name too. Lost: a
/// replay does not learn what it has missed.
inline constexpr std::string_view kGone = "gone";
/// "yes", by the first replay. Lost: until the next replay, positions go back with the clock.
inline constexpr std::string_view kReplayed = "replayed";
/// + a hash of the endpoint. The epochs of `zmq+pub`, by its publisher. Lost: subscribers of earlier epochs can't be
/// told their place.
inline constexpr std::string_view kZmqEpochs = "zmq epochs ";
/// + DELIVERY_TABLE. The name of the table that it serves, by `init`; with " now", that table's name after a rename.
/// sql/ spells this name too. Lost: relays refuse to start until `init` has run.
inline constexpr std::string_view kServedTable = "table of ";
/// + TABLE. Its filters with their delivery tables, by `init`. Lost: filters fall back to one shared state.
inline constexpr std::string_view kFilters = "filters of ";
/// + a hash of the delivery table. The highest registered row (KeyReuse), by relays; sql/ spells this name too. Lost: a
/// key that is used again may repeat an event number.
inline constexpr std::string_view kKeys = "keys ";
/// + the same hash. The ranges of keys that were used again (KeyReuse). Lost: their events get plain numbers.
inline constexpr std::string_view kGenerations = "generations ";
/// "waybill", by the `init` that made the job queue. Lost: after a tool has altered it, it counts as the user's table.
inline constexpr std::string_view kMaker = "maker of biz_message_event";
/// + TABLE. "yes", by the `init` that found a table of events which the application had made. Lost: a later `init` may
/// take it for one of Waybill's, and repair it.
inline constexpr std::string_view kApplicationsTable = "application made ";
inline constexpr std::string_view kApplicationsOutbox = "application made biz_outbox_event";
/// + a table of copies. A line `FIELD\tCOLUMN` for each field, by `init`. Lost: `init` may refuse a rename.
inline constexpr std::string_view kCopiedFields = "fields of ";

// These only inform, or save work. Losing one is harmless.

/// JSON with the running relays, which each renew their entry. Write-once relays find conflicting relays there.
inline constexpr std::string_view kRelays = "relays";
/// JSON with the state, the ordering and the rate of each route, by relays.
inline constexpr std::string_view kRoutes = "routes";
/// + a number. JSON with ten minutes or ten hours of the routes' history, by relays.
inline constexpr std::string_view kMinutes = "minutes ";
inline constexpr std::string_view kHours = "hours ";
/// JSON with the last counts, by `serve`.
inline constexpr std::string_view kFigures = "figures";
/// JSON with each source that has read for the store, and the TIME at which it stopped, by relays. Lost: a source that
/// nobody reads goes unnoticed until it has run again.
inline constexpr std::string_view kSources = "sources";
/// JSON with what brokers have discarded unread, by readers.
inline constexpr std::string_view kSourceLosses = "waybill.source_losses";
/// + the ages of archive and purge. `TIME OWNER`: which process does the retention work, and until when.
inline constexpr std::string_view kUpkeep = "upkeep ";
/// JSON with the time, the error and the retention of the last pass of maintenance that failed, by that pass.
inline constexpr std::string_view kFailedPass = "failed maintenance";
/// + "purge" or "archive". Ranges of keys with the time of their oldest finished event (DueRows), by maintenance.
inline constexpr std::string_view kDueRanges = "due for ";
/// The counts of events by blocks of ids (CountBlocks), by maintenance.
inline constexpr std::string_view kCountBlocks = "count blocks";
/// + a hash of a claim's terms. The id at which ordered claims go on after a restart, by relays.
inline constexpr std::string_view kCursor = "cursor ";
/// The last events that were cancelled when their delivery had begun (write_once/late_cancels.hpp), by whoever notices.
/// Lost: `cancel` and `show` do not say that they may have arrived.
inline constexpr std::string_view kLateCancels = "late cancels";
/// The id and state of a row that the database refuses to change, and its reason, by relays.
inline constexpr std::string_view kRefusedRow = "refused row";
/// `TIME: TEXT`, by `restore`.
inline constexpr std::string_view kRestored = "restored";
/// TIME, in a SQLite backup, by `backup`.
inline constexpr std::string_view kBackup = "backup";
/// The id of the machine's run in which SQLite last left commits to be synced later, by such a writer.
inline constexpr std::string_view kBoot = "boot";
/// `TIME: TEXT`, the events that a SQLite store was last found to have lost.
inline constexpr std::string_view kLosses = "losses";
/// The path to which a damaged SQLite file was moved, by the store that replaced it.
inline constexpr std::string_view kQuarantined = "quarantined";
/// `TIME: TEXT`, what the last salvage of a SQLite file lost, by that salvage. It has this name for every table.
inline constexpr std::string_view kSalvaged = "salvaged";

[[nodiscard]] inline std::string named(std::string_view prefix, std::string_view rest) {
  return std::string(prefix).append(rest);
}

}  // namespace notes

/// Changes a note atomically: `edit` gets its text, "" if it was never set, and runs again when somebody else was
/// faster. Writes nothing if the text stays as it is. Throws StorageError, `busy` if others keep changing the note.
void edit_note(IEventQueries& store, std::string_view name, const std::function<void(std::string&)>& edit);

}  // namespace waybill
