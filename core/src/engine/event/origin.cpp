// Stores events that were received from other senders. An event number is unique only within its sender's store, so two
// senders may use the same one. Treating the second event as a duplicate would lose it. It gets a spare number instead,
// which is derived from its own number and its sender, so that a repetition gets the same spare number and is still
// recognized. The stored event that has a number is called its holder.
//
// A sender is known by the event's source and by its "origin", the name of the store that sent it first, which may be
// unknown. A received event carries the origin in its remark (the "receipt", engine/codec/envelope.hpp). An event
// without a receipt is a local one, and keeps its number.
//
// Copies of one store, as on devices made from one disk image, share its origin. Their events are told apart by their
// time, because a relay sends the same microsecond each time.

#include "waybill/origin.hpp"

#include <algorithm>
#include <chrono>
#include <unordered_map>
#include <unordered_set>

#include "core/internal/store_services.hpp"
#include "engine/codec/envelope.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill {
namespace {

std::string_view origin_of(const NewEvent& event) { return parse_received_from(event).value_or(ReceivedFrom{}).origin; }

/// Every store has the same default source, so that says nothing about the sender.
bool has_non_default_source(const NewEvent& event) {
  static const auto& kDefault = *new std::string(EventContent{}.event_source);
  return event.event_source != kDefault;
}

/// Returns whether the event has another time than the stored `holder`. The holder's last zeros may stand for digits
/// that its column has rounded away.
bool has_another_time(const NewEvent& holder, const NewEvent& event) {
  if (!event.create_time) return false;
  Duration unit{1};
  while (unit < std::chrono::seconds{1} && holder.create_time->time_since_epoch() % (10 * unit) == Duration{0})
    unit *= 10;
  return std::chrono::abs(*event.create_time - *holder.create_time) >= unit;
}

/// Returns whether `event` comes from the same sender as the stored `holder` of its number.
bool same_sender(const NewEvent& holder, const NewEvent& event) {
  if (holder.event_source != event.event_source) return false;
  const bool same_time = !event.create_time || holder.create_time == event.create_time;
  if (origin_of(holder).empty() || origin_of(event).empty()) return has_non_default_source(event) || same_time;
  if (origin_of(holder) == origin_of(event)) return !has_another_time(holder, event);
  // The event came by two paths.
  return has_non_default_source(event) && same_time && content_difference(holder, event).empty();
}

/// Returns the number for an event whose own belongs to another sender. It hashes what same_sender() compares.
std::string alternative_event_number(const NewEvent& event, std::string_view origin) {
  std::string identity = event.event_no + '\0' + event.event_source + '\0';
  identity += origin;
  if (origin.empty() && !has_non_default_source(event) && event.create_time)
    identity += format_time(*event.create_time);
  return truncate_with_hash_of(event.event_no, identity);
}

/// Returns the number for an event whose spare number belongs to a copy of its sender's store.
std::string number_for_copy(const NewEvent& event) {
  return alternative_event_number(event, std::string{origin_of(event)} + '\0' + format_time(*event.create_time));
}

/// Drops the content type, which is JSON however it is spelled. Unless `other` has them, it also drops the originals of
/// the subject and the aggregate, which are compared by their columns.
std::optional<std::string> without_format_headers(const std::optional<std::string>& headers, std::string_view other) {
  auto members = headers ? stored_members(*headers) : std::nullopt;
  if (!members) return headers;
  const auto known = stored_members(other).value_or(std::vector<JsonMember>{});
  std::erase_if(*members, [&](const JsonMember& one) {
    if (one.key == "datacontenttype") return true;
    return (one.key == "waybill:subject" || one.key == "waybill:aggregatetype" || one.key == "waybill:aggregateid") &&
           std::none_of(known.begin(), known.end(), [&](const JsonMember& has) { return has.key == one.key; });
  });
  return members->empty() ? std::nullopt : std::optional{object_of(*members)};
}

/// Returns the headers with numbers and booleans as text, which is the form that all modes of CloudEvents share. The
/// trace context is left out of it.
std::string headers_as_texts(const std::optional<std::string>& headers) {
  JsonObjectWriter line{JsonObjectWriter::OnBadUtf8::strict, 256};
  if (const auto members = headers ? stored_members(*headers) : std::nullopt)
    for (const JsonMember& one : *members) {
      const bool is_typed = one.kind == JsonKind::integer || one.kind == JsonKind::boolean;
      if (one.key == "traceparent" || one.key == "tracestate") continue;
      is_typed ? line.text(one.raw_key, one.raw) : line.json(one.raw_key, one.raw);
    }
  return std::move(line).finish();
}

/// Returns whether the headers differ only in ways that a repetition of the same event may cause. It may come in
/// another mode of CloudEvents, or with headers that the stored one lacks, since relays without an origin send none.
bool has_equivalent_headers(const NewEvent& holder, const NewEvent& event) {
  if (origin_of(holder).empty() != origin_of(event).empty() && holder.create_time == event.create_time) return true;
  const std::string kept = holder.event_headers.value_or("");
  return same_json(headers_as_texts(without_format_headers(holder.event_headers, kept)),
                   headers_as_texts(without_format_headers(event.event_headers, kept)));
}

/// Chooses the number under which each event of a batch is stored. It first reads the holders of all numbers that the
/// batch may get.
class EventNumberAssigner {
 public:
  EventNumberAssigner(IEventRepository& store, std::span<const NewEvent> events) {
    std::vector<std::string> numbers;
    // The spare number is looked up even if the event's own is free, since the holder of that may have been purged.
    for (const NewEvent& event : events)
      if (const auto receipt = parse_received_from(event)) {
        numbers.push_back(event.event_no);
        numbers.push_back(alternative_event_number(event, receipt->origin));
      }
    load_stored_events(store, numbers);
    numbers.clear();
    for (const NewEvent& event : events) {
      if (origin_of(event).empty()) continue;
      // The event may have been received once already, before its store had an origin.
      const bool is_taken = stored_events_by_number_.contains(event.event_no);
      if (is_taken) numbers.push_back(alternative_event_number(event, ""));
      if (event.create_time &&
          (is_taken || stored_events_by_number_.contains(alternative_event_number(event, origin_of(event)))))
        numbers.push_back(number_for_copy(event));
    }
    load_stored_events(store, numbers);
  }

  /// Gives the event its number. Returns true if append()'s result will be final, as no other sender can take it first.
  bool assign_number(NewEvent& event) const {
    const auto receipt = parse_received_from(event);
    if (!receipt) return true;
    std::string number = number_for(event);
    const NewEvent* holder = stored_event_with_number(number);
    // With the holder's own headers, the store sees a repetition as a duplicate and not as a conflict.
    if (holder != nullptr && has_equivalent_headers(*holder, event)) event.event_headers = holder->event_headers;
    // A renumbered event keeps its first number in the receipt. A receipt that says nothing is removed.
    if (receipt->original_event_no.empty() && number != event.event_no)
      event.remark = received_from_remark({receipt->origin, event.event_no});
    else if (receipt->original_event_no.empty() && receipt->origin.empty())
      event.remark.reset();
    event.event_no = std::move(number);
    return holder != nullptr;
  }

 private:
  void load_stored_events(IEventRepository& store, std::span<const std::string> numbers) {
    if (numbers.empty()) return;
    for (Event& event : store.services().find_all(numbers)) {
      NewEvent& holder = stored_events_by_number_[event.event_no];
      holder.create_time = event.create_time;
      static_cast<EventContent&>(holder) = std::move(event);
    }
  }

  [[nodiscard]] const NewEvent* stored_event_with_number(const std::string& number) const {
    const auto found = stored_events_by_number_.find(number);
    return found == stored_events_by_number_.end() ? nullptr : &found->second;
  }

  /// Returns the event's spare number if it is already stored under that. Otherwise the event keeps its own number,
  /// unless another sender holds it. It then gets a spare one: that from before its store had an origin, if that is
  /// stored.
  [[nodiscard]] std::string number_for(const NewEvent& event) const {
    const NewEvent* holder = stored_event_with_number(event.event_no);
    std::string spare = alternative_event_number(event, origin_of(event));
    if (!origin_of(event).empty() && event.create_time) {
      const NewEvent* spare_holder = stored_event_with_number(spare);
      std::string for_copy = number_for_copy(event);
      if (stored_event_with_number(for_copy) != nullptr ||
          (spare_holder != nullptr && has_another_time(*spare_holder, event)))
        spare = std::move(for_copy);
    }
    if (stored_event_with_number(spare) != nullptr) return spare;
    if (holder == nullptr || same_sender(*holder, event)) return event.event_no;
    std::string spare_without_origin = alternative_event_number(event, "");
    return stored_event_with_number(spare_without_origin) != nullptr ? spare_without_origin : spare;
  }

  std::unordered_map<std::string, NewEvent> stored_events_by_number_;
};

bool has_any_received_event(std::span<const NewEvent> events) {
  return std::any_of(events.begin(), events.end(),
                     [](const NewEvent& event) { return parse_received_from(event).has_value(); });
}

// A decorator whose append() keeps apart the events of different senders that have the same number.
class DedupBySenderRepository final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;

  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    if (!has_any_received_event(events)) return inner_->append(events);
    std::vector<AppendResult> results;
    while (!events.empty()) {
      // The batch is cut at a repeated number, because its holder is known only after the commit.
      std::unordered_set<std::string_view> numbers;
      std::size_t count = 0;
      while (count < events.size() && numbers.insert(events[count].event_no).second) ++count;
      // An event can lose its own number to another sender, its spare one to a copy of its sender, and the last one to
      // a repetition of itself.
      for (AppendResult& result : renumber_and_append(events.first(count), 2)) results.push_back(std::move(result));
      events = events.subspan(count);
    }
    return results;
  }

 private:
  // Numbers are looked up before the append, because an event that was renumbered only after a conflict would be stored
  // behind the later ones of its aggregate. Another process may take a number between the lookup and the append, so an
  // event whose number seemed free but was not inserted goes through both again.
  std::vector<AppendResult> renumber_and_append(std::span<const NewEvent> events, int more_tries) {
    const EventNumberAssigner plan(*inner_, events);
    std::vector<NewEvent> placed(events.begin(), events.end());
    std::vector<bool> is_final(events.size());
    for (std::size_t at = 0; at < events.size(); ++at) is_final[at] = plan.assign_number(placed[at]);
    std::vector<AppendResult> results = inner_->append(placed);
    std::vector<NewEvent> again;
    std::vector<std::size_t> places;
    for (std::size_t at = 0; at < events.size(); ++at) {
      // The result carries the new number in `difference`; see renumbered_as().
      if (results[at].status != AppendStatus::conflict && placed[at].event_no != events[at].event_no)
        results[at].difference = placed[at].event_no;
      if (is_final[at] || results[at].status == AppendStatus::inserted) continue;
      again.push_back(events[at]);
      places.push_back(at);
    }
    if (again.empty() || more_tries == 0) return results;
    std::vector<AppendResult> later = renumber_and_append(again, more_tries - 1);
    for (std::size_t at = 0; at < places.size(); ++at) results[places[at]] = std::move(later[at]);
    return results;
  }
};

// A decorator whose append() identifies a received event by its number alone, whoever sent it.
class DedupByNumberRepository final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;

  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    if (!has_any_received_event(events)) return inner_->append(events);
    std::vector<NewEvent> plain(events.begin(), events.end());
    for (NewEvent& event : plain) {
      if (!parse_received_from(event)) continue;
      const auto stored = event.event_headers ? inner_->find(event.event_no) : std::nullopt;
      if (stored && !stored->event_headers) event.event_headers.reset();  // see has_equivalent_headers()
      event.remark.reset();
    }
    try {
      return inner_->append(plain);
    } catch (const InvalidEvent& error) {
      if (error.field() != "event_headers") throw;
    }
    // The table has no column for headers. A sender can leave out its extensions, but a relay can't.
    for (std::size_t at = 0; at < events.size(); ++at)
      if (const auto receipt = parse_received_from(events[at]))
        plain[at].event_headers =
            receipt->origin.empty() ? without_format_headers(plain[at].event_headers, "") : std::nullopt;
    return inner_->append(plain);
  }
};

}  // namespace

void mark_received(NewEvent& event, std::string_view origin) {
  ReceivedFrom receipt = parse_received_from(event).value_or(ReceivedFrom{});
  if (receipt.origin.empty()) receipt.origin = origin;
  event.remark = received_from_remark(receipt);
}

std::unique_ptr<IEventRepository> receive_by_sender(std::unique_ptr<IEventRepository> store) {
  return std::make_unique<DedupBySenderRepository>(std::move(store));
}

// Only a conflict has a difference; in other results that member is free to carry the number through an Appender.
std::optional<std::string> renumbered_as(const AppendResult& result) {
  if (result.status == AppendStatus::conflict || result.difference.empty()) return std::nullopt;
  return result.difference;
}

std::unique_ptr<IEventRepository> receive_by_number(std::unique_ptr<IEventRepository> store) {
  return std::make_unique<DedupByNumberRepository>(std::move(store));
}

}  // namespace waybill
