// Gives each row from a database's log an event number that no other row has, by adding a suffix where two rows have
// the same key. A row's "home", or table epoch, identifies its table and the period since that table was last
// emptied, so two rows with the same key and different homes are different rows.
//
// A stored event records its home in its row header, after LogRow::kHome. Events of the store's first home need no such
// header. A note holds `HOME ID`: that first home, and the highest event id at the time. Events up to that id
// have an unknown home, and are compared by their content only. Keys and chosen numbers each have their own entry,
// because a store may hold events of either kind from before their homes were recorded.

#include "sources/row_event_number_assigner.hpp"

#include <array>
#include <deque>
#include <unordered_map>

#include "core/internal/fitted.hpp"
#include "core/internal/hash.hpp"
#include "core/internal/long_texts.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/text.hpp"
#include "waybill/origin.hpp"

namespace waybill::input {
namespace {

constexpr Note<std::string> kFirstKeyHomeEntry{"waybill.first_home"};
constexpr Note<std::string> kFirstNumberHomeEntry{"waybill.first_number_home"};
constexpr std::string_view kUnknownHome = RowEventNumberAssigner::kUnknownTableEpoch;

/// Returns the mutex that this process's sources on the same store share. It is chosen by a hash of the store's origin.
std::mutex& mutex_of_store(IEventRepository& store) {
  static auto& mutexes = *new std::array<std::mutex, 61>;
  return mutexes.at(static_cast<std::size_t>(detail::fnv1a(notes::kOrigin.read(store)) % mutexes.size()));
}

/// The event that has a number: one in the store, or else an earlier one of the batch with its home.
struct EventNumberOwner {
  const EventContent* event;
  const Event* stored;
  std::string home{};
};

bool is_of_chosen_number(std::string_view home) { return home.find('+') != std::string_view::npos; }
std::string_view table_of_epoch(std::string_view home) { return home.substr(0, home.find('.')); }

/// These take the homes of chosen numbers, ADDRESS+SOURCE.
std::string_view source_in(std::string_view home) { return home.substr(home.find('+')); }
bool is_same_table(std::string_view a, std::string_view b) {
  return source_in(a) == source_in(b) || a.substr(0, a.find('+')) == b.substr(0, b.find('+'));
}

// For a key that was read from the table, only the table part of the home is compared. The row may have been written
// before the table was replaced, and then copied, as by a migration.
bool may_share_number(const EventContent& holder, std::string_view home, const NewEvent& event,
                      const RowOrigin& origin) {
  const std::string_view own = origin.table_epoch;
  if (is_of_chosen_number(home) && is_of_chosen_number(own)) return is_same_table(home, own);
  if (!content_difference(holder, event).empty()) return false;
  if (home == kUnknownHome || own == kUnknownHome || is_of_chosen_number(home) || is_of_chosen_number(own)) return true;
  return origin.is_from_log ? home == own : table_of_epoch(home) == table_of_epoch(own);
}

/// Returns the two numbers that an event may get if its own is taken. The second is for a row with the same content as
/// an earlier row that has got the first.
std::array<std::string, 2> fallback_event_numbers(const NewEvent& event, const std::string& home) {
  Event shortened;
  static_cast<EventContent&>(shortened) = event;
  const auto whole = detail::with_long_texts({&shortened, 1});
  const std::string prefix = (whole ? whole->front() : shortened).event_no + '~';
  std::string content =
      event.aggregate_type + '\0' + event.aggregate_id + '\0' + event.event_type + '\0' + event.event_payload;
  std::erase(content, ' ');  // JSON has other blanks in the log than in the table.
  const std::uint64_t hash = detail::fnv1a(content);
  // Either part of such a home may change, so the usual suffix does not depend on it.
  if (is_of_chosen_number(home))
    return {prefix + detail::hex_digits(hash), prefix + detail::hex_digits(detail::fnv1a(source_in(home), hash))};
  return {prefix + detail::hex_digits(detail::fnv1a(table_of_epoch(home), hash)),
          prefix + detail::hex_digits(detail::fnv1a(home + event.event_headers.value_or(""), hash))};
}

}  // namespace

RowEventNumberAssigner::RowEventNumberAssigner(IEventRepository& store)
    : store_(store), mutex_(mutex_of_store(store)) {}

const RowEventNumberAssigner::FirstHome& RowEventNumberAssigner::first_home_like(const std::string& home) {
  FirstHome& first = first_homes_.at(is_of_chosen_number(home) ? 1 : 0);
  if (!first.home.empty()) return first;
  const Note<std::string>& entry = is_of_chosen_number(home) ? kFirstNumberHomeEntry : kFirstKeyHomeEntry;
  if (entry.read(store_).empty()) {
    const auto newest = store_.query({}, {.limit = 1, .newest_first = true, .after_id = {}, .payloads = false});
    entry.add(store_, home + ' ' + std::to_string(newest.empty() ? 0 : newest[0].id));
  }
  const std::string noted = entry.read(store_);
  std::string_view words = noted;
  first.home = detail::cut_word(words);
  first.last_id_before = detail::parse_number<std::int64_t>(words).value_or(INT64_MAX);
  return first;
}

/// `like` is the home of the row that the event is compared with, and tells which first home applies.
std::string RowEventNumberAssigner::home_of(const Event& stored, const std::string& like) {
  const std::string header = detail::row_header(stored);
  constexpr std::string_view kMark = LogRow::kHome;
  if (const std::size_t mark = header.find(kMark); mark != std::string::npos) {
    std::string_view rest = std::string_view(header).substr(mark + kMark.size());
    return std::string(detail::cut_word(rest));
  }
  if (!header.empty() || like == kUnknownHome) return kUnknownTableEpoch;
  const FirstHome& first = first_home_like(like);
  return stored.id > first.last_id_before ? first.home : kUnknownTableEpoch;
}

// A chosen number that an inbox has under its plain key was recorded without a home, and may be from any table.
std::vector<std::string> RowEventNumberAssigner::inbox_keys(const std::string& key, const std::string& home) {
  if (home.empty() || home == kUnknownHome) return {key};
  const std::string& first = first_home_like(home).home;
  if (!is_of_chosen_number(home)) return {home == first ? key : fitted(key + home)};
  const bool is_first = is_of_chosen_number(first) && is_same_table(home, first);
  return {fitted(key + std::string(source_in(is_first ? first : home))), key};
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
    const std::string& home = origins[at].table_epoch;
    if (home.empty()) continue;
    numbers.push_back(events[at].event_no);
    if (home != kUnknownHome && home != first_home_like(home).home && detail::row_header(events[at]).empty())
      batch.relabel(first + at, [&](NewEvent& event) { detail::set_row_header(event, LogRow::kHome + home); });
  }
  std::deque<Event> stored;
  std::unordered_map<std::string, EventNumberOwner> holders(events.size());
  const auto look_up = [&](std::span<const std::string> some) {
    for (Event& found : store_.services().find_all(some)) {
      const Event& event = stored.emplace_back(std::move(found));
      holders.try_emplace(event.event_no, EventNumberOwner{&event, &event});
    }
  };
  if (!numbers.empty()) look_up(numbers);

  std::vector<bool> is_free(events.size());
  for (std::size_t at = 0; at < events.size(); ++at) {
    const NewEvent& event = events[at];
    const auto take_number = [&] {
      const auto [holder, is_new] =
          holders.try_emplace(event.event_no, EventNumberOwner{&event, nullptr, origins[at].table_epoch});
      is_free[at] = is_new;
      if (is_new) return true;
      const EventNumberOwner& owner = holder->second;
      const std::string home = owner.stored != nullptr ? home_of(*owner.stored, origins[at].table_epoch) : owner.home;
      return may_share_number(*owner.event, home, event, origins[at]);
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
