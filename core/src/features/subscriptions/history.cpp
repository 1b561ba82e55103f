// Writes, reads and trims each subscription's history of delivery attempts. The history is lines of text, stored in two
// "rings" of pages whose oldest page is overwritten: ring 0 for successes, and ring 1 for all other attempts. A ring's
// newest lines are kept in the subscription's state (HistoryRing), which each batch writes anyway, and move to a page
// when they fill one. The pages of ring `r` are numbered from `r * kHistoryPagesPerRing`.

#include "history.hpp"

#include <algorithm>
#include <charconv>
#include <numeric>

#include "base/erased.hpp"
#include "base/utf8.hpp"
#include "core/internal/quoting.hpp"
#include "fan_out_record.hpp"
#include "waybill/subscriptions.hpp"

// A line is `LEASE TIME TOOK RESULT EVENTS|ANSWER`, with numbers in decimal and times in microseconds. Each event is
// written as the distance of its id from the previous one, followed by a fingerprint of two letters. The fingerprint is
// needed because a later event may get the same id. For example, `40Ab1Cd2Ef` lists the events 40, 41 and 43.

namespace waybill::subscribed {
namespace {

using AttemptResult = DeliveryAttempt::Result;

constexpr std::size_t kMaxAnswerBytes = 200;
constexpr std::size_t kMaxEncodedEventBytes = 22;  // A distance of 20 digits, and the fingerprint.
constexpr std::size_t kMaxAttemptsListedPerEvent = 50;

std::array<char, 2> history_fingerprint(const Event& event, bool hashes_create_time) {
  const auto time = static_cast<std::uint64_t>(hashes_create_time ? event.create_time.time_since_epoch().count() : 0);
  const std::uint64_t hash = (hash_of({event.event_no}) ^ time) * 0x9E3779B97F4A7C15U;
  // The 52 characters from `A` to `u` that need no escape in JSON.
  const auto letter = [](std::uint64_t bits) {
    const auto code = static_cast<char>('A' + bits % 52);
    return code == '\\' ? 'u' : code;
  };
  return {letter(hash >> 48U), letter(hash >> 32U)};
}

/// Returns the start of the answer as one line of valid UTF-8, cut between two characters.
std::string truncated_response_line(std::string_view answer) {
  std::string start(answer.substr(0, kMaxAnswerBytes + 4));
  std::replace_if(
      start.begin(), start.end(), [](char c) { return static_cast<unsigned char>(c) < 0x20; }, ' ');
  return std::string(whole_characters(utf8::clip(start, kMaxAnswerBytes).substr(0, kMaxAnswerBytes)));
}

std::optional<AttemptResult> attempt_result(Outcome::Kind kind) {
  switch (kind) {
    case Outcome::Kind::delivered:
      return AttemptResult::delivered;
    case Outcome::Kind::retry:
      return AttemptResult::failed;
    case Outcome::Kind::rejected:
      return AttemptResult::rejected;
    case Outcome::Kind::unavailable:
      return AttemptResult::unavailable;
    case Outcome::Kind::not_attempted:
      break;
  }
  return std::nullopt;
}

/// One parsed line, which stands for events of one batch that had the same answer. `lease_version` is that of the lease
/// under which they were sent. It rises with each claim, and so orders attempts even if the clock was set back.
struct HistoryLine {
  std::int64_t lease_version{0};
  Timestamp time{};
  Duration duration{0};
  AttemptResult result{};
  std::string_view encoded_events{};
  std::string_view answer{};

  /// Returns nullopt for a line that was edited by hand. The history is only for people, so it must fail no delivery.
  [[nodiscard]] static std::optional<HistoryLine> parse(std::string_view text) {
    std::array<std::int64_t, 4> numbers{};
    for (std::int64_t& number : numbers) {
      const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
      const auto length = static_cast<std::size_t>(end - text.data());
      if (error != std::errc{} || length == text.size()) return std::nullopt;
      text.remove_prefix(length + 1);
    }
    const auto [lease, time, took, result] = numbers;
    const std::size_t bar = text.find('|');
    if (bar == std::string_view::npos || result < 0 || result > static_cast<int>(AttemptResult::lease_expired))
      return std::nullopt;
    return HistoryLine{lease,
                       Timestamp{Duration{time}},
                       Duration{took},
                       static_cast<AttemptResult>(result),
                       text.substr(0, bar),
                       text.substr(bar + 1)};
  }

  [[nodiscard]] DeliveryAttempt to_delivery_attempt(std::string_view subscription) const {
    return {std::string(subscription), time, duration, result, std::string(answer)};
  }

  /// Calls `visit(id, fingerprint)` for each event until it returns false.
  template <class Visit>
  void for_each_event(Visit visit) const {
    std::uint64_t id = 0;
    for (std::string_view rest = encoded_events; !rest.empty();
         rest.remove_prefix(std::min<std::size_t>(2, rest.size()))) {
      std::uint64_t distance = 0;
      const char* const letters = std::from_chars(rest.data(), rest.data() + rest.size(), distance).ptr;
      rest.remove_prefix(static_cast<std::size_t>(letters - rest.data()));
      id += distance;
      if (!visit(static_cast<Id>(id), rest.substr(0, 2))) return;
    }
  }

  [[nodiscard]] bool lists_event(Id event, std::array<char, 2> fingerprint) const {
    bool is_named = false;
    for_each_event([&](Id id, std::string_view letters) {
      is_named = id == event && letters == std::string_view{fingerprint.data(), fingerprint.size()};
      return id != event;
    });
    return is_named;
  }
};

/// `visit` gets each line that can be read, and its text.
template <class Visit>
void for_each_history_line(std::string_view page, Visit visit) {
  for (std::size_t end = 0; (end = page.find('\n')) != std::string_view::npos; page.remove_prefix(end + 1))
    if (const auto line = HistoryLine::parse(page.substr(0, end))) visit(*line, page.substr(0, end + 1));
}

Ids page_numbers_of_ring(std::size_t ring) {
  Ids numbers(kHistoryPagesPerRing);
  std::iota(numbers.begin(), numbers.end(), static_cast<Id>(ring) * kHistoryPagesPerRing);
  return numbers;
}

/// Visits all lines of a subscription's history. The lines in its state are read before the pages: on a server they may
/// move to a page meanwhile, and are then seen twice instead of being missed.
template <class Visit>
void for_each_history_line(Transaction& txn, Id subscription, Visit visit) {
  const SubscriptionProgress* progress = txn.progress(subscription);
  for (std::size_t ring = 0; progress != nullptr && ring < progress->history.size(); ++ring) {
    for_each_history_line(progress->history[ring].unpaged_lines, visit);
    for (const Tables::HistoryPage& page : txn.tables.history_pages(subscription, page_numbers_of_ring(ring)))
      for_each_history_line(page.text, visit);
  }
}

/// Adds the newest attempts to deliver the event, oldest first.
void add_attempts(Transaction& txn, const SubscriptionDefinition& definition, const Event& event,
                  std::vector<DeliveryAttempt>& attempts) {
  const std::array<char, 2> fingerprint = history_fingerprint(event, txn.tables.has_fixed_create_time());
  std::map<std::int64_t, DeliveryAttempt> by_lease;
  for_each_history_line(txn, definition.id, [&](const HistoryLine& line, std::string_view /*text*/) {
    if (line.lists_event(event.id, fingerprint))
      by_lease[line.lease_version] = line.to_delivery_attempt(definition.subscription.name);
    if (by_lease.size() > kMaxAttemptsListedPerEvent) by_lease.erase(by_lease.begin());
  });
  for (auto& [lease, attempt] : by_lease) attempts.push_back(std::move(attempt));
}

/// Takes the lines out that are older than `before`, and lowers `oldest` to the times of the others.
bool drop_old_lines(std::string& page, Timestamp before, std::optional<Timestamp>& oldest) {
  std::string kept;
  for_each_history_line(page, [&](const HistoryLine& line, std::string_view text) {
    if (line.time < before) return;
    kept += text;
    oldest = std::min(line.time, oldest.value_or(line.time));
  });
  return std::exchange(page, kept).size() != kept.size();
}

using PagesBySubscription = std::map<Id, std::vector<Tables::HistoryPage>>;

PagesBySubscription pages_in_ring(Tables& tables, const Ids& subscriptions, std::size_t ring) {
  const Id first = static_cast<Id>(ring) * kHistoryPagesPerRing;
  PagesBySubscription pages;
  for (auto& [id, page] : tables.history_pages_between(subscriptions, first, first + kHistoryPagesPerRing - 1))
    pages[id].push_back(std::move(page));
  return pages;
}

/// Returns the subscriptions whose ring may have a line that is older than `before`.
Ids subscriptions_with_history_before(Transaction& txn, std::size_t ring, Timestamp before) {
  Ids found;
  Ids unknown;
  for (const SubscriptionDefinition& one : txn.catalog.all())
    if (const SubscriptionProgress* progress = txn.progress(one.id)) {
      const std::optional<Timestamp>& oldest = progress->history[ring].oldest_line_time;
      if (!oldest || *oldest < before) (oldest ? found : unknown).push_back(one.id);
    }
  // A ring without `oldest_line_time` is usually empty. But an earlier release drops that member when it saves the
  // state, while the pages stay, so those are looked for.
  for (const auto& [id, pages] : pages_in_ring(txn.tables, unknown, ring)) found.push_back(id);
  return found;
}

void erase_old_lines_in_ring(Transaction& txn, Id subscription, HistoryRing& state,
                             std::vector<Tables::HistoryPage> pages, Timestamp before) {
  state.oldest_line_time.reset();
  drop_old_lines(state.unpaged_lines, before, state.oldest_line_time);
  std::vector<Tables::HistoryPage> shortened;
  Ids emptied;
  for (Tables::HistoryPage& page : pages) {
    const bool is_shorter = drop_old_lines(page.text, before, state.oldest_line_time);
    if (page.text.empty())
      emptied.push_back(page.number);
    else if (is_shorter)
      shortened.push_back(std::move(page));
  }
  txn.tables.erase_history_pages(subscription, emptied);
  txn.tables.put_history_pages(subscription, shortened);
}

/// Removes the answer of each line that lists one of the events. Returns whether there was any.
bool drop_answers(std::string& page, const std::set<Id>& events) {
  std::string kept;
  for_each_history_line(page, [&](const HistoryLine& line, std::string_view text) {
    bool is_listed = false;
    line.for_each_event([&](Id id, std::string_view /*letters*/) { return !(is_listed = events.contains(id)); });
    kept.append(text.substr(0, text.size() - 1 - (is_listed ? line.answer.size() : 0))) += '\n';
  });
  return std::exchange(page, kept).size() != kept.size();
}

void forget_answers_of(Transaction& txn, Id subscription, const std::set<Id>& events) {
  if (txn.progress(subscription) == nullptr) return;
  SubscriptionProgress progress = *txn.progress(subscription);
  bool had_any = false;
  for (std::size_t ring = 0; ring < kHistoryRings; ++ring) {
    had_any |= drop_answers(progress.history[ring].unpaged_lines, events);
    for (Tables::HistoryPage& page : txn.tables.history_pages(subscription, page_numbers_of_ring(ring))) {
      if (!drop_answers(page.text, events)) continue;
      txn.tables.put_history_pages(subscription, {&page, 1});
      had_any = true;
    }
  }
  // A store may keep no history, and then any last error may be about these events.
  if (!had_any && (txn.tables.keeps_history() || progress.error.empty())) return;
  if (!progress.down_since && !progress.error.empty()) progress.error = kErasedReason;
  txn.edit_progress(subscription) = std::move(progress);
}

}  // namespace

void forget_answers(IEventRepository& store, std::span<const Event> events) {
  std::set<Id> ids;
  for (const Event& event : events) ids.insert(event.id);
  Catalog catalog;
  read_catalog(store, catalog);
  Ids subscriptions;
  for (const SubscriptionDefinition& one : catalog.all()) subscriptions.push_back(one.id);
  for (const Id id : subscriptions)
    write_txn(store, catalog, [&](Transaction& txn) { forget_answers_of(txn, id, ids); });
}

void BatchHistory::add(const BatchAttemptInfo& attempts, std::span<const Event> events,
                       std::span<const Outcome> outcomes) {
  std::map<std::pair<Outcome::Kind, std::string_view>, std::vector<const Event*>> alike;
  auto group = alike.end();
  for (std::size_t at = 0; at < events.size(); ++at) {
    const std::pair<Outcome::Kind, std::string_view> key{outcomes[at].kind, outcomes[at].reason};
    if (group == alike.end() || group->first != key) group = alike.try_emplace(key).first;
    group->second.push_back(&events[at]);
  }
  for (const auto& [key, members] : alike)
    if (const auto result = attempt_result(key.first)) add_lines(attempts, *result, key.second, members);
}

void BatchHistory::add_expired(const BatchAttemptInfo& attempts, std::span<const Event> events) {
  std::vector<const Event*> all;
  all.reserve(events.size());
  for (const Event& event : events) all.push_back(&event);
  add_lines(attempts, AttemptResult::lease_expired, {}, all);
}

// Encodes the events in as many lines as are needed for each to fit into a page. All of them have the same `start` and
// `end`, and `last` is the last position at which another event is sure to fit.
void BatchHistory::add_lines(const BatchAttemptInfo& attempts, AttemptResult result, std::string_view answer,
                             std::span<const Event* const> events) {
  last_attempt_time_ = attempts.time;
  std::string start;
  for (const std::int64_t number :
       std::array<std::int64_t, 4>{attempts.lease_version, attempts.time.time_since_epoch().count(),
                                   attempts.duration.count(), static_cast<int>(result)})
    start.append(std::to_string(number)) += ' ';
  const std::string end = '|' + truncated_response_line(answer) + '\n';
  std::array<char, kHistoryPageBytes> line{};
  char* const first = std::copy(start.begin(), start.end(), line.data());
  const char* const last = line.data() + line.size() - end.size() - kMaxEncodedEventBytes;
  while (!events.empty()) {
    char* at = first;
    for (std::uint64_t before = 0; !events.empty() && at <= last; events = events.subspan(1)) {
      const auto id = static_cast<std::uint64_t>(events.front()->id);
      at = std::to_chars(at, at + kMaxEncodedEventBytes, id - std::exchange(before, id)).ptr;
      for (const char letter : history_fingerprint(*events.front(), attempts.hashes_create_time)) *at++ = letter;
    }
    lines_by_ring_[result == AttemptResult::delivered ? 0 : 1].emplace_back(line.data(),
                                                                            std::copy(end.begin(), end.end(), at));
  }
}

void BatchHistory::record(Transaction& txn, Id subscription) const {
  if (!txn.tables.keeps_history()) return;
  std::map<Id, std::string> filled;  // A large batch may go round the ring.
  for (std::size_t ring = 0; ring < lines_by_ring_.size(); ++ring) {
    if (lines_by_ring_[ring].empty()) continue;
    HistoryRing& state = txn.edit_progress(subscription).history[ring];
    state.oldest_line_time = std::min(last_attempt_time_, state.oldest_line_time.value_or(last_attempt_time_));
    for (const std::string& line : lines_by_ring_[ring]) {
      if (state.unpaged_lines.size() + line.size() > kHistoryPageBytes) {
        const Id place = state.next_page & (kHistoryPagesPerRing - 1);
        filled[static_cast<Id>(ring) * kHistoryPagesPerRing + place] = std::exchange(state.unpaged_lines, {});
        state.next_page = place + 1;
      }
      state.unpaged_lines += line;
    }
  }
  std::vector<Tables::HistoryPage> pages;
  pages.reserve(filled.size());
  for (auto& [number, text] : filled) pages.push_back({number, std::move(text)});
  txn.tables.put_history_pages(subscription, pages);
}

std::vector<AttemptWithId> attempts_in_history(IEventRepository& store, std::string_view name) {
  return collect_in_read_txn<AttemptWithId>(store, [&](Transaction& txn, std::vector<AttemptWithId>& attempts) {
    for_each_history_line(txn, txn.catalog.get(name).id, [&](const HistoryLine& line, std::string_view /*text*/) {
      Ids ids;
      line.for_each_event([&](Id id, std::string_view /*letters*/) { return ids.push_back(id), true; });
      if (!ids.empty())
        attempts.emplace_back(RecentAttempt{line.to_delivery_attempt(name), {}, ids.size()}, ids.front());
    });
  });
}

std::map<Id, Timestamp> delivery_times(IEventRepository& store, std::string_view name) {
  std::map<Id, Timestamp> times;
  Catalog catalog;
  read_txn(store, catalog, [&](Transaction& txn) {
    for_each_history_line(txn, txn.catalog.get(name).id, [&](const HistoryLine& line, std::string_view /*text*/) {
      if (line.result != AttemptResult::delivered) return;
      line.for_each_event([&](Id id, std::string_view /*letters*/) {
        times[id] = std::max(times[id], line.time);
        return true;
      });
    });
  });
  return times;
}

void erase_history(Tables& tables, Id subscription) {
  for (std::size_t ring = 0; ring < kHistoryRings; ++ring)
    tables.erase_history_pages(subscription, page_numbers_of_ring(ring));
}

std::vector<DeliveryAttempt> attempts_at_event(IEventRepository& store, const Event& event) {
  if (event.archived) return {};
  return collect_in_read_txn<DeliveryAttempt>(store, [&](Transaction& txn, std::vector<DeliveryAttempt>& attempts) {
    FanOutRecords marks = read_fan_out_records(txn.tables, std::span(&event.id, 1));
    for (const SubscriptionDefinition& one : txn.catalog.all())
      if (Recipients(marks[event.id]).find(one.id)) add_attempts(txn, one, event, attempts);
  });
}

void forget_attempts_before(IEventRepository& store, Timestamp before) {
  if (!Subscriptions(store).any()) return;
  Catalog catalog;
  std::array<Ids, kHistoryRings> with_old_lines;
  // The search takes no write lock, and only rings with such old lines are written.
  read_txn(store, catalog, [&](Transaction& txn) {
    txn.load_all_progress();
    for (std::size_t ring = 0; ring < kHistoryRings; ++ring)
      with_old_lines[ring] = subscriptions_with_history_before(txn, ring, before);
  });
  constexpr std::size_t kRingsAtOnce = 32;  // Full ones make 7 MB.
  for (std::size_t ring = 0; ring < kHistoryRings; ++ring)
    for (Tables::IdList rest(with_old_lines[ring]); !rest.empty();) {
      const Ids part(rest.begin(), rest.begin() + static_cast<std::ptrdiff_t>(std::min(kRingsAtOnce, rest.size())));
      rest = rest.subspan(part.size());
      write_txn(store, catalog, [&](Transaction& txn) {
        txn.load_progress(part);
        PagesBySubscription pages = pages_in_ring(txn.tables, part, ring);
        for (const Id id : part)
          if (txn.progress(id) != nullptr)
            erase_old_lines_in_ring(txn, id, txn.edit_progress(id).history[ring], std::move(pages[id]), before);
      });
    }
}

}  // namespace waybill::subscribed
