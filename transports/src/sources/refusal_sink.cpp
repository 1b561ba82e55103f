// The part of MessageSink that sets refused messages aside as dead events, so that no later event of their aggregate
// passes them. An event's turn is its place in the store, so the appends of a batch are cut wherever a dead event has
// to come between two events.

#include <algorithm>
#include <set>
#include <unordered_map>

#include "sources/message_sink.hpp"
#include "sources/unreadable.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/ordered_append.hpp"
#include "core/internal/wording.hpp"
#include "core/internal/fitted.hpp"
#include "waybill/rules.hpp"

namespace waybill::input {
namespace {

/// What other processes do to the store, such as adding a subscription, is noticed within this time.
constexpr Duration kStoreAnswerLifetime = std::chrono::seconds{5};

/// Returns the places of the events that have a later one of their aggregate behind them. Aggregates of different
/// types may be taken for one, which costs only a look-up.
std::vector<std::size_t> events_with_followers(std::span<const NewEvent> events) {
  std::vector<std::size_t> places;
  std::unordered_map<std::string_view, std::size_t> last(events.size());
  for (std::size_t at = 0; at < events.size(); ++at)
    if (const auto [earlier, is_first] = last.try_emplace(events[at].aggregate_id, at); !is_first)
      places.push_back(std::exchange(earlier->second, at));
  return places;
}

/// An event with the number of another sender's event gets a number of its own, and is no conflict.
bool may_conflict(const EventContent& holder, const NewEvent& event) {
  const bool is_other_senders =
      event.remark && holder.remark && (event.remark != holder.remark || event.event_source != holder.event_source);
  return !is_other_senders && !content_difference(holder, event).empty();
}

}  // namespace

// A message whose content names no aggregate may still have a key. That is the aggregate's id if it is so for the
// source's other messages, and those also tell the type.
void MessageSink::name_aggregates_by_keys(std::span<const brokers::Message> messages) {
  for (std::size_t at = events().size(); at-- > 0;)
    if (events()[at].aggregate_id == messages[message_index_of_event_[at]].key) {
      type_of_keys_ = events()[at].aggregate_type;
      break;
    }
  for (BatchRefusal& refusal : refusals_) {
    auto& [type, id] = refusal.aggregate;
    if (id.empty()) id = fitted(brokers::as_text(messages[refusal.message].key));
    if (type.empty()) type = type_of_keys_;
  }
}

void MessageSink::plan_transactions() {
  for (const BatchRefusal& refusal : refusals_)
    if (refusal.has_aggregate() && refusal.events_before > 0) ends_transaction_[refusal.events_before - 1] = true;
  if (options_.inbox.empty()) mark_possible_conflicts();
  blocks_followers_ = sets_followers_aside();
  if (blocks_followers_) find_blocked_aggregates();
}

// A store inserts the events behind a conflict all the same, and tells of it only after the commit. So a transaction
// ends at each event that has followers, and whose number is taken by other content.
void MessageSink::mark_possible_conflicts() {
  std::vector<std::size_t> places = events_with_followers(events());
  // A row whose number is only its key gets a suffix instead. The home of a chosen number has a plus sign.
  std::erase_if(places, [&](std::size_t at) {
    const std::string_view home = row_origins_.empty() ? std::string_view{} : row_origins_[at].table_epoch;
    return !home.empty() && home.find('+') == std::string_view::npos;
  });
  if (places.empty()) return;
  std::vector<std::string> numbers;
  for (const std::size_t at : places) numbers.push_back(events()[at].event_no);
  std::vector<Event> stored;
  retry_store_call([&] { stored = undecorated_store_.services().find_all(numbers); });
  std::unordered_map<std::string_view, const EventContent*> holders(events().size());
  for (const Event& event : stored) holders.try_emplace(event.event_no, &event);
  for (const NewEvent& event : events()) holders.try_emplace(event.event_no, &event);
  for (const std::size_t at : places)
    if (const EventContent* holder = holders.at(events()[at].event_no);
        holder != &events()[at] && may_conflict(*holder, events()[at]))
      ends_transaction_[at] = true;
}

/// Returns whether the store's rules want later events to wait for a dead one, which alone would not make them wait.
bool MessageSink::sets_followers_aside() {
  if (!is_durable() || (store_asked_at_ && steady_time() - *store_asked_at_ < kStoreAnswerLifetime))
    return sets_followers_aside_;
  sets_followers_aside_ = !options_.inbox.empty() || undecorated_store_.store_traits().has_existing_table;
  try {
    retry_store_call([&] {
      sets_followers_aside_ =
          (sets_followers_aside_ || !notes::kSubscriptions.read(undecorated_store_).empty()) &&
          detail::dead_event_blocks(read_rules(undecorated_store_), undecorated_store_.store_traits());
    });
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::denied) throw;  // An account that may only append events can still consume.
  }
  store_asked_at_ = steady_time();
  may_have_unreadable_ = true;
  return sets_followers_aside_;
}

/// Returns whether a message of this aggregate, or of any, is kept as dead under a lower id.
bool MessageSink::has_unreadable_before(const std::optional<AggregateName>& aggregate, std::int64_t id) {
  EventFilter filter;
  filter.statuses = {Status::failed};
  filter.event_type = kUnreadableType;
  if (aggregate) std::tie(filter.aggregate_type, filter.aggregate_id) = *aggregate;
  std::vector<Event> first;
  retry_store_call([&] { first = undecorated_store_.query(filter, {.limit = 1, .after_id = {}, .payloads = false}); });
  return !first.empty() && first.front().id < id;
}

// The store is asked for each batch, since an operator may have read or cancelled the dead events meanwhile.
void MessageSink::find_blocked_aggregates() {
  for (const BatchRefusal& refusal : refusals_) block_aggregate_of(refusal);
  may_have_unreadable_ = may_have_unreadable_ && has_unreadable_before(std::nullopt);
  if (!may_have_unreadable_) return;
  std::set<AggregateName> aggregates;
  for (const NewEvent& event : events()) aggregates.emplace(event.aggregate_type, event.aggregate_id);
  for (const AggregateName& aggregate : aggregates)
    if (has_unreadable_before(aggregate)) first_blocked_event_[aggregate] = 0;
}

void MessageSink::block_aggregate_of(const Refusal& refusal) {
  if (!blocks_followers_ || !refusal.has_aggregate()) return;
  std::size_t& first = first_blocked_event_.try_emplace(refusal.aggregate, SIZE_MAX).first->second;
  first = std::min(first, refusal.events_before);
}

bool MessageSink::is_blocked(std::size_t at) const {
  if (first_blocked_event_.empty()) return false;
  const auto first = first_blocked_event_.find({events()[at].aggregate_type, events()[at].aggregate_id});
  return first != first_blocked_event_.end() && first->second <= at;
}

void MessageSink::refuse_event(std::size_t at, std::string reason) {
  const auto place = std::ranges::upper_bound(refusals_, at, {}, &Refusal::events_before);
  block_aggregate_of(
      *refusals_.insert(place, {refusal_of(events()[at], std::move(reason), at), message_index_of_event_[at]}));
}

/// A message's first refusal gets the dead events that hold the message, and each further one a placeholder.
std::vector<NewEvent> MessageSink::dead_events_for(std::size_t refusal) const {
  const BatchRefusal& refused = refusals_[refusal];
  const auto first = std::ranges::lower_bound(refusals_, refused.message, {}, &BatchRefusal::message);
  const std::size_t record = refusal - static_cast<std::size_t>(first - refusals_.begin());
  const brokers::Message message = message_at_(refused.message);
  const std::string number =
      dead_message_number(source(), message.position.empty() ? fallback_event_number(refused.message)
                                                             : message.topic + ' ' + message.position);
  std::vector<NewEvent> parts = record == 0 ? dead_events_holding_message(message, source(), number, limits_)
                                            : std::vector{placeholder_for_record(number, record)};
  if (refused.has_aggregate()) std::tie(parts.front().aggregate_type, parts.front().aggregate_id) = refused.aggregate;
  return parts;
}

/// Stores the refusals that come before this event, once the events before it are stored.
void MessageSink::store_refusals_before(std::size_t event) {
  std::vector<NewEvent> dead;
  std::vector<std::string> reasons;
  std::vector<std::size_t> messages;
  std::size_t refused = 0;
  std::size_t at = stored_refusals_;
  for (; at < refusals_.size() && refusals_[at].events_before <= event; ++at) {
    for (NewEvent& part : dead_events_for(at)) dead.push_back(std::move(part));
    reasons.resize(dead.size(), refusals_[at].reason);
    messages.resize(dead.size(), refusals_[at].message);
    if (at == 0 || refusals_[at - 1].message != refusals_[at].message) ++refused;
  }
  messages.push_back(std::min(event < events().size() ? message_index_of_event_[event] : message_count_,
                              at < refusals_.size() ? refusals_[at].message : message_count_));
  stored_messages_ = messages.front();
  stored_refusals_ = at;
  if (dead.empty()) return;
  const std::string fate = is_durable() ? " kept as dead; " + dead[0].event_no : " gave no event";
  const std::string hint = reasons[0] == kBehindUnreadable ? "" : descriptor_.unreadable_message_hint;
  if (refused != 0) log_(LogLevel::warning, counted(refused, "message") + fate + ": " + reasons[0] + hint);
  write_dead(dead, reasons, std::span(messages).subspan(1));
  may_have_unreadable_ = true;
  counts_.dead += refused;
}

/// `next_messages` has for each dead event the message of whatever is stored after it. `stored_messages_` thus never
/// passes a message of which a part is missing.
void MessageSink::write_dead(std::span<const NewEvent> dead, std::span<const std::string> reasons,
                             std::span<const std::size_t> next_messages) {
  const auto write = [&] {
    is_durable() ? undecorated_store_.services().append_dead(dead, reasons) : store_blocking_placeholders(dead);
  };
  if (!try_write(dead, write)) {
    const std::size_t half = dead.size() / 2;
    write_dead(dead.first(half), reasons.first(half), next_messages.first(half));
    write_dead(dead.subspan(half), reasons.subspan(half), next_messages.subspan(half));
  }
  stored_messages_ = next_messages.back();
}

}  // namespace waybill::input
