#pragma once
// Note<T>, which reads and writes a note (a named text in the table `waybill_note`), and the registry
// of entries. One with a complex type is declared next to its parser, and has its name here only if others need that.
//
// Names and formats are stored, so they must never change. A name that ends with a blank is a prefix, and its comment
// starts with "+" and what follows the prefix. On a table other than biz_outbox_event, IEventRepository::note() adds "
// of TABLE". Times are microseconds since 1970, except that TIME stands for RFC 3339.
//
// Each comment gives the format of the text, who writes it ("by ..."), and what happens if the note is lost ("Lost:").
//
// So "+ GROUP" on the prefix "partitions " stands for notes named `partitions GROUP`. `SENT.ID` is a Position: the time
// at which an event was sent, and its id.

#include <optional>
#include <string>
#include <string_view>

#include "core/internal/text.hpp"
#include "waybill/origin.hpp"
#include "waybill/rules.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill {

/// Binds the name of a note to its type; a text needs no functions. A `store` is anything with note() and the other
/// methods of IEventRepository that the call needs, and its errors pass through.
template <class T, class Name = std::string_view>
struct Note {
  static T from_text(std::string_view text) { return T(text); }
  static std::string as_text(const T& value) { return value; }

  Name name;
  T (*parse)(std::string_view text) = from_text;
  std::string (*format)(const T& value) = as_text;

  constexpr operator std::string_view() const { return name; }  // NOLINT(*-explicit-*): it stands for its name.
  [[nodiscard]] Note<T, std::string> with_name(std::string other) const { return {std::move(other), parse, format}; }
  Note<T, std::string> operator+(std::string_view rest) const { return with_name(std::string(name).append(rest)); }

  [[nodiscard]] bool exists(auto& store) const { return store.note(name).has_value(); }
  /// A note that was never set reads like an empty one. Only exists() and find() tell them apart.
  [[nodiscard]] T read(auto& store) const { return parse(store.note(name).value_or("")); }
  [[nodiscard]] std::optional<T> find(auto& store) const {
    const std::optional<std::string> text = store.note(name);
    return text ? std::optional<T>(parse(*text)) : std::nullopt;
  }
  void write(auto& store, const T& value) const { store.set_note(name, format(value)); }
  /// Writes the note unless it exists. IEventRepository has no add_note(), so there an empty note is replaced too.
  void add(auto& store, const T& value) const {
    if constexpr (requires { store.add_note(name, ""); })
      store.add_note(name, format(value));
    else
      (void)store.replace_note(name, "", format(value));
  }
  /// Changes the value atomically: `change` runs again when somebody else was faster. Writes nothing if the text stays
  /// as it is, or if `change` returns false. Throws StorageError, `busy` if others keep changing the note.
  void edit(auto& store, const auto& change) const {
    constexpr int kMostRounds = 200;  // Some writer succeeds in each round.
    for (int round = 0; round < kMostRounds; ++round) {
      const std::string before = store.note(name).value_or("");
      T value = parse(before);
      if constexpr (std::is_void_v<decltype(change(value))>)
        change(value);
      else if (!change(value))
        return;
      if (const std::string after = format(value); after == before || store.replace_note(name, before, after)) return;
    }
    throw StorageError(ErrorCode::busy, "others keep changing the note '" + std::string{name} + "'");
  }
};

namespace notes {

// Losing one of these can repeat, reorder or misread events, or undo what an operator has asked for.

/// + GROUP. A line `SINCE UNTIL BITS OWNER[\tBITS of each route]` for each relay with partitions. Lost: two relays may
/// deliver the same events until they renew.
inline constexpr Note<std::string> kPartitions{"partitions "};
/// + `SENT.ID COUNT`. Ids and fingerprints (engine/write_once/delivery_record.cpp), which relays up to 0.6.0 have left.
/// Lost: those events are delivered again.
inline constexpr std::string_view kDelivered = "delivered ";
/// The head of the subscriptions (features/subscriptions/records.cpp), whose row is also their lock. Lost: the store
/// seems to have none.
inline constexpr Note<std::string> kSubscriptions{kSubscriptionsNote};
/// JSON (StoreRules::to_note()), by `init` and `rules`. Lost: each process goes by its own flags.
inline constexpr Note<StoreRules> kRules{"rules", StoreRules::from_note,
                                         [](const auto& rules) { return rules.to_note(); }};
/// The highest id at the time when the default of `max_retry_count` became 40, or "none", by `init`. See
/// FormerDefaultAttempts. Lost: an event that asks for 5 attempts gets those of the retry policy.
inline constexpr Note<std::string> kFormerAttempts{"former attempts"};
/// The store's name, by `init` or the first relay that needs it. Lost: a receiver takes repetitions for new events.
inline constexpr Note<std::string> kOrigin{kOriginNote};
/// "yes", by a log's source, in a store that it fills anew at each start. Lost: a broker takes the repetitions after a
/// restart for new messages.
inline constexpr Note<std::string> kRefilled{"refilled"};
/// + SOURCE. `FIRST LAST` for each range of ids that a log's source has left in a store in memory, when it stops. Lost:
/// after a reload, those events may follow newer ones that another relay has delivered.
inline constexpr Note<std::string> kBuffered{"buffered "};
/// The lease that lets one `init` at a time run on a Galera cluster (mysql_init_lease.cpp). Lost: two runs may register
/// a row twice.
inline constexpr Note<std::string> kInitLease{"init lease"};
/// + SOURCE. JSON with a place in a broker's log, by its reader. Lost: a gap in that log may go unnoticed. A database's
/// log has further ones, which source_notes.hpp names.
inline constexpr std::string_view kSourcePlace = "waybill.source ";
/// A zone's name, by `init` on MySQL. Lost: all times are read as UTC.
inline constexpr Note<std::string> kTimeZone{"time zone"};
/// `SENT.ID` in 20 digits each, the last position that archive or purge removed; sql/ spells this name too. Lost: a
/// replay does not learn what it has missed.
inline constexpr Note<std::optional<Position>> kGone{"gone", parse_position,
                                                     [](const auto& last) { return to_string(last.value()); }};
/// A number, by purge() in a store of the user's. Lost: `stats` counts fewer purged events.
inline constexpr Note<std::uint64_t> kPurgedCount{
    "purged events", [](std::string_view text) { return detail::parse_number<std::uint64_t>(text).value_or(0); },
    [](const auto& count) { return std::to_string(count); }};
/// "yes", by the first replay. Lost: until the next replay, positions go back with the clock.
inline constexpr Note<std::string> kReplayed{"replayed"};
/// + a hash of the endpoint. The epochs of `zmq+pub`, by its publisher. Lost: subscribers of earlier epochs can't be
/// told their place.
inline constexpr Note<std::string> kZmqEpochs{"zmq epochs "};
/// + DELIVERY_TABLE. The name of the table that it serves, by `init`; with " now", that table's name after a rename.
/// sql/ spells this name too. Lost: relays refuse to start until `init` has run.
inline constexpr Note<std::string> kServedTable{"table of "};
/// + TABLE. Its filters with their delivery tables, by `init`. Lost: filters fall back to one shared state.
inline constexpr Note<std::string> kFilters{"filters of "};
/// + a hash of the delivery table. The highest registered row (KeyReuseDetector), by relays; sql/ spells this name too.
/// Lost: a key that is used again may repeat an event number.
inline constexpr Note<std::string> kKeys{"keys "};
/// + the same hash. The ranges of keys that were used again (KeyReuseDetector). Lost: their events get plain numbers.
inline constexpr Note<std::string> kGenerations{"generations "};
/// "waybill", by the `init` that made the job queue. Lost: after a tool has altered it, it counts as the user's table.
inline constexpr Note<std::string> kMaker{"maker of biz_message_event"};
/// + TABLE. "yes", by the `init` that found a table of events which the application had made. Lost: a later `init` may
/// take it for one of Waybill's, and repair it.
inline constexpr Note<std::string> kApplicationsTable{"application made "};
inline constexpr Note<std::string> kApplicationsOutbox{"application made biz_outbox_event"};
/// + a table of copies. A line `FIELD\tCOLUMN` for each field, by `init`. Lost: `init` may refuse a rename.
inline constexpr Note<std::string> kCopiedFields{"fields of "};
/// + an inbox name. The table whose handlers use it, by their relay. It has this name for every table. Lost: handlers
/// of another table may take the name, and then skip events.
inline constexpr Note<std::string> kInboxTable{"table for inbox "};

// These only inform, or save work. Losing one is harmless.

/// JSON with the state, the ordering and the rate of each route, by relays.
inline constexpr std::string_view kRoutes = "routes";
/// + a number. JSON with ten minutes or ten hours of the routes' history, by relays.
inline constexpr std::string_view kMinutes = "minutes ";
inline constexpr std::string_view kHours = "hours ";
/// The due times of scheduled events that have failed (DueTimes), by relays.
inline constexpr Note<std::string> kDueTimes{"due times"};
/// + the ages of archive and purge. `TIME OWNER`: which process does the retention work, and until when.
inline constexpr Note<std::string> kUpkeep{"upkeep "};
/// JSON with the time, the error and the retention of the last pass of maintenance that failed, by that pass.
inline constexpr std::string_view kFailedPass = "failed maintenance";
/// + "purge" or "archive". Ranges of keys with the time of their oldest finished event (RemovableRowFinder), by
/// maintenance.
inline constexpr Note<std::string> kDueRanges{"due for "};
/// The counts of events by blocks of ids (BlockRollupState), by rollups.
inline constexpr Note<std::string> kCountBlocks{"count blocks"};
/// The id and state of a row that the database refuses to change, and its reason, by relays.
inline constexpr Note<std::string> kRefusedRow{"refused row"};
/// `TIME: TEXT`, by `restore`.
inline constexpr Note<std::string> kRestored{"restored"};
/// TIME, in a SQLite backup, by `backup`.
inline constexpr Note<std::string> kBackup{"backup"};
/// The id of the machine's run in which SQLite last left commits to be synced later, by such a writer.
inline constexpr Note<std::string> kBoot{"boot"};
/// `TIME: TEXT`, the events that a SQLite store was last found to have lost.
inline constexpr Note<std::string> kLosses{"losses"};
/// The path to which a damaged SQLite file was moved, by the store that replaced it.
inline constexpr Note<std::string> kQuarantined{"quarantined"};
/// `TIME: TEXT`, what the last salvage of a SQLite file lost, by that salvage. It has this name for every table.
inline constexpr Note<std::string> kSalvaged{"salvaged"};

[[nodiscard]] inline std::string named(std::string_view prefix, std::string_view rest) {
  return std::string(prefix).append(rest);
}

}  // namespace notes
}  // namespace waybill
