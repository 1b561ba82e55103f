// Gives each row from a database's log an event number that no other row has, by adding a suffix where two rows have
// the same key. A row's "home", or table epoch, identifies its table and the period since that table was last
// emptied, so two rows with the same key and different homes are different rows.
//
// A stored event records its home in its row header, after LogRow::kHome. Events of the store's first home need no such
// header. The metadata entry kFirstTableEpochEntry holds `HOME ID`: that first home, and the highest event id at the
// time. Events up to that id have an unknown home, and are compared by their content only.

#include "source/row_event_number_assigner.hpp"

#include <array>
#include <deque>
#include <unordered_map>

#include "waybill/detail/hash.hpp"
#include "waybill/detail/long_texts.hpp"
#include "waybill/detail/notes.hpp"
#include "waybill/detail/store_services.hpp"
#include "waybill/detail/text.hpp"
#include "waybill/origin.hpp"

namespace waybill::input {
namespace {

constexpr Note<std::string> kFirstTableEpochEntry{"waybill.first_home"};

/// Returns the mutex that this process's sources on the same store share. It is chosen by a hash of the store's origin.
std::mutex& mutex_of_store(IEventRepository& store) {
  static auto& mutexes = *new std::array<std::mutex, 61>;
  return mutexes.at(static_cast<std::size_t>(detail::fnv1a(notes::kOrigin.read(store)) % mutexes.size()));
}

/// The event that has a number, in the store or earlier in the batch.
struct EventNumberOwner {
  const EventContent* event;
  std::string table_epoch;
};

std::string_view table_of_epoch(std::string_view home) { return home.substr(0, home.find('.')); }

// For a row that was read from the table, only the table part of the home is compared. The row may have been written
// before the table was replaced, and then copied, as by a migration.
bool is_same_row(const EventNumberOwner& holder, const NewEvent& event, const RowOrigin& origin) {
  if (!content_difference(*holder.event, event).empty()) return false;
  if (holder.table_epoch == RowEventNumberAssigner::kUnknownTableEpoch ||
      origin.table_epoch == RowEventNumberAssigner::kUnknownTableEpoch)
    return true;
  return origin.is_from_log ? holder.table_epoch == origin.table_epoch
                            : table_of_epoch(holder.table_epoch) == table_of_epoch(origin.table_epoch);
}

/// Returns the two numbers that an event may get if its own is taken. The second is for a row with the same content as
/// an earlier row of its table.
std::array<std::string, 2> fallback_event_numbers(const NewEvent& event, const std::string& home) {
  Event shortened;
  static_cast<EventContent&>(shortened) = event;
  const auto whole = detail::with_long_texts({&shortened, 1});
  const std::string prefix = (whole ? whole->front() : shortened).event_no + '~';
  std::string content =
      event.aggregate_type + '\0' + event.aggregate_id + '\0' + event.event_type + '\0' + event.event_payload;
  std::erase(content, ' ');  // JSON has other blanks in the log than in the table.
  const std::uint64_t hash = detail::fnv1a(content);
  return {prefix + detail::hex_digits(detail::fnv1a(table_of_epoch(home), hash)),
          prefix + detail::hex_digits(detail::fnv1a(home + event.event_headers.value_or(""), hash))};
}

}  // namespace

RowEventNumberAssigner::RowEventNumberAssigner(IEventRepository& store)
    : store_(store), mutex_(mutex_of_store(store)) {}

bool RowEventNumberAssigner::is_first_table_epoch(const std::string& home) {
  if (home.empty() || home == kUnknownTableEpoch) return true;
  if (first_table_epoch_.empty()) {
    if (kFirstTableEpochEntry.read(store_).empty()) {
      const auto newest = store_.query({}, {.limit = 1, .newest_first = true, .after_id = {}, .payloads = false});
      kFirstTableEpochEntry.add(store_, home + ' ' + std::to_string(newest.empty() ? 0 : newest[0].id));
    }
    const std::string noted = kFirstTableEpochEntry.read(store_);
    std::string_view words = noted;
    first_table_epoch_ = detail::cut_word(words);
    last_id_without_epoch_ = detail::parse_number<std::int64_t>(words).value_or(INT64_MAX);
  }
  return home == first_table_epoch_;
}

std::string RowEventNumberAssigner::table_epoch_of(const Event& stored) const {
  const std::string header = detail::row_header(stored);
  constexpr std::string_view kMark = LogRow::kHome;
  const std::size_t mark = header.find(kMark);
  if (mark == std::string::npos)
    return header.empty() && stored.id > last_id_without_epoch_ ? first_table_epoch_ : kUnknownTableEpoch;
  std::string_view rest = std::string_view(header).substr(mark + kMark.size());
  return std::string(detail::cut_word(rest));
}

// Gives the events from `first` on their numbers, and returns for each whether its number was still free. An event
// keeps its number if that is free or belongs to the same row, and otherwise tries the two fallback_event_numbers().
//
// The numbers are looked up before the append, because an event that got another one only after a conflict would be
// stored behind the later ones of its aggregate.
std::vector<bool> RowEventNumberAssigner::assign(detail::CheckedBatch& batch, std::size_t first,
                                                 std::span<const RowOrigin> origins) {
  const auto events = batch.events().subspan(first, origins.size());
  std::vector<std::string> numbers;
  for (std::size_t at = 0; at < events.size(); ++at) {
    numbers.push_back(events[at].event_no);
    if (!is_first_table_epoch(origins[at].table_epoch) && detail::row_header(events[at]).empty())
      batch.relabel(first + at,
                    [&](NewEvent& event) { detail::set_row_header(event, LogRow::kHome + origins[at].table_epoch); });
  }
  std::deque<Event> stored;
  std::unordered_map<std::string, EventNumberOwner> holders(events.size());
  const auto look_up = [&](std::span<const std::string> some) {
    for (Event& found : store_.services().find_all(some)) {
      const Event& event = stored.emplace_back(std::move(found));
      holders.try_emplace(event.event_no, EventNumberOwner{&event, table_epoch_of(event)});
    }
  };
  look_up(numbers);

  std::vector<bool> is_free(events.size());
  for (std::size_t at = 0; at < events.size(); ++at) {
    const NewEvent& event = events[at];
    const auto take_number = [&] {
      const auto [holder, is_new] =
          holders.try_emplace(event.event_no, EventNumberOwner{&event, origins[at].table_epoch});
      is_free[at] = is_new;
      return is_new || is_same_row(holder->second, event, origins[at]);
    };
    if (origins[at].table_epoch.empty() || take_number()) continue;
    for (std::string& spare : fallback_event_numbers(event, origins[at].table_epoch)) {
      batch.relabel(first + at, [&](NewEvent& renumbered) {
        renumbered.event_no = std::move(spare);
        detail::shorten_long_texts(renumbered);
      });
      look_up({&event.event_no, 1});
      if (take_number()) break;
    }
  }
  return is_free;
}

}  // namespace waybill::input
