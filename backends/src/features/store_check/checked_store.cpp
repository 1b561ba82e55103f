// Plays commands on one store, and compares answers.

#include "features/store_check/checked_store.hpp"

#include "waybill/backends/memory.hpp"

namespace waybill::testing::check {
namespace {

constexpr std::int64_t kUnusedId = 999'999'999;
constexpr std::size_t kMostNumbersShown = 8;

std::string quoted_or_empty(const std::optional<std::string>& text) { return text ? "'" + *text + "'" : "empty"; }

/// Returns the name and the value of each field but the id.
std::vector<std::pair<std::string, std::string>> fields_of(const Event& event) {
  return {{"event_no", quoted_or_empty(event.event_no)},
          {"aggregate_type", quoted_or_empty(event.aggregate_type)},
          {"aggregate_id", quoted_or_empty(event.aggregate_id)},
          {"event_type", quoted_or_empty(event.event_type)},
          {"event_version", std::to_string(event.event_version)},
          {"event_source", quoted_or_empty(event.event_source)},
          {"publish_channel", quoted_or_empty(event.publish_channel)},
          {"topic", quoted_or_empty(event.topic)},
          {"routing_key", quoted_or_empty(event.routing_key)},
          {"event_payload", quoted_or_empty(event.event_payload)},
          {"event_headers", quoted_or_empty(event.event_headers)},
          {"trace_id", quoted_or_empty(event.trace_id)},
          {"remark", quoted_or_empty(event.remark)},
          {"publish_status", std::string(to_string(event.publish_status))},
          {"retry_count", std::to_string(event.retry_count)},
          {"max_retry_count", std::to_string(event.max_retry_count)},
          {"version", std::to_string(event.version)},
          {"next_retry_time", time_text(event.next_retry_time)},
          {"locked_by", quoted_or_empty(event.locked_by)},
          {"lock_until", time_text(event.lock_until)},
          {"last_publish_time", time_text(event.last_publish_time)},
          {"published_time", time_text(event.published_time)},
          {"fail_reason", quoted_or_empty(event.fail_reason)},
          {"create_time", time_text(event.create_time)},
          {"update_time", time_text(event.update_time)}};
}

std::string difference_of_events(const Event& reference, Event checked) {
  checked.id = reference.id;
  if (checked == reference) return {};
  // A column of a JSON type keeps the meaning of its text, but not its blanks.
  if (content_difference(reference, checked).empty()) {
    checked.event_payload = reference.event_payload;
    checked.event_headers = reference.event_headers;
  }
  const auto expected = fields_of(reference);
  const auto found = fields_of(checked);
  for (std::size_t at = 0; at < expected.size(); ++at)
    if (expected[at] != found[at])
      return expected[at].first + " of " + reference.event_no + " is " + found[at].second + " in your store, but " +
             expected[at].second + " in the in-memory store";
  return {};
}

}  // namespace

std::string time_text(std::optional<Timestamp> time) {
  if (!time) return "empty";
  std::string text = *time < kStartTime ? "-" : "+";
  const std::chrono::hh_mm_ss parts(*time - kStartTime);
  if (parts.hours().count() != 0) text += std::to_string(parts.hours().count()) + "h";
  if (parts.minutes().count() != 0) text += std::to_string(parts.minutes().count()) + "m";
  if (parts.seconds().count() != 0 || text.size() == 1) text += std::to_string(parts.seconds().count()) + "s";
  return parts.subseconds().count() == 0 ? text : text + std::to_string(parts.subseconds().count()) + "us";
}

Answer answer_with(std::vector<Event> events, const std::string& more_text) {
  std::string text = events.empty() ? "no event" : "";
  for (std::size_t at = 0; at < std::min(events.size(), kMostNumbersShown); ++at)
    text += (at == 0 ? "" : ", ") + events[at].event_no;
  if (events.size() > kMostNumbersShown) text += " and " + std::to_string(events.size() - kMostNumbersShown) + " more";
  return {text + more_text, std::move(events)};
}

std::string difference_between(const Answer& reference, const Answer& checked) {
  if (reference.text != checked.text)
    return "your store answers \"" + checked.text + (checked.error.empty() ? "" : ": " + checked.error) +
           "\", but the in-memory store \"" + reference.text + "\"";
  for (std::size_t at = 0; at < reference.events.size(); ++at)
    if (std::string words = difference_of_events(reference.events[at], checked.events.at(at)); !words.empty())
      return words;
  return {};
}

void CheckedStore::reconnect() {
  for (std::unique_ptr<IEventRepository>& one : connections_) one.reset();
  for (std::unique_ptr<IEventRepository>& one : connections_) one = store_.connect();
}

std::int64_t CheckedStore::id_of(const std::string& event_no) const {
  const auto found = ids_.find(event_no);
  return found == ids_.end() ? kUnusedId : found->second;
}

std::string CheckedStore::number_of(std::int64_t id) const {
  const auto found = numbers_.find(id);
  return found == numbers_.end() ? "an unknown event" : found->second;
}

std::string CheckedStore::learn(const NewEvent& event, const AppendResult& result) {
  if (result.status != AppendStatus::inserted) {
    const std::string repeat = result.status == AppendStatus::cancelled ? " was cancelled" : " is a duplicate";
    return event.event_no + (result.status == AppendStatus::conflict ? " conflicts in " + result.difference : repeat) +
           (result.id == id_of(event.event_no) ? "" : ", with another id than the stored event's");
  }
  const bool is_right = event.id ? result.id == *event.id : numbers_.empty() || result.id > numbers_.rbegin()->first;
  ids_[event.event_no] = result.id;
  numbers_[result.id] = event.event_no;
  if (is_right) return event.event_no + " is new";
  return event.event_no + (event.id ? " has not kept its id" : " has an id that is not above all earlier ones");
}

void CheckedStore::remember_tokens(const std::vector<Event>& claimed) {
  for (const Event& event : claimed) tokens_[event.event_no].push_back(token_of(event));
}

Token CheckedStore::token_for(const std::string& event_no, std::size_t claims_back) {
  const std::vector<Token>& all = tokens_[event_no];
  return claims_back < all.size() ? all[all.size() - 1 - claims_back] : Token{id_of(event_no), 0, "relay-a"};
}

Answer CheckedStore::contents(std::size_t connection_number) {
  IEventRepository& store = connection(connection_number);
  std::string notes;
  for (const std::string_view name : kNoteNames)
    if (const std::string text = store.note(name).value_or(""); !text.empty())
      notes += "; '" + std::string(name) + "' says '" + text + "'";
  return answer_with(store.query({}, {10'000, false, std::nullopt}), notes);
}

Answer StoreCommand::play(CheckedStore& store) const try {
  return run(store, store.connection(connection), batch);
} catch (const StorageError& error) {
  return {std::string("StorageError ") + to_string(error.code()), {}, error.what()};
} catch (const std::exception& error) {
  return {"an exception", {}, error.what()};
}

Store reference_store(std::shared_ptr<const IClock> clock) {
  return Store(
      [database = make_memory_database({.clock = std::move(clock)})] { return make_memory_repository(database); });
}

}  // namespace waybill::testing::check
