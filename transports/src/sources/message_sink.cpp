// Writes the messages that a source has received from a broker into the store as events. A message that gives no valid
// event is stored as a dead event, so that it neither stops the source nor gets lost. With an inbox, new events go to a
// callback instead, and the store only records their numbers.
//
// add_content() collects the events of a batch's messages, and the refusals between them. write_events() appends the
// events in order, and adds the store's own refusals. Before each append, store_refusals_before() stores the refusals
// up to there as dead events, and advances `stored_messages_`, the number of messages that may be acknowledged.
// Later parts deal with refusals, and with the rows of a database's log.

#include "sources/message_sink.hpp"

#include <algorithm>
#include <set>
#include <unordered_map>
#include <utility>

#include "core/internal/fitted.hpp"
#include "core/internal/hash.hpp"
#include "core/internal/long_texts.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/ordered_append.hpp"
#include "core/internal/store_requests.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/wording.hpp"
#include "sources/log_rows.hpp"
#include "sources/unreadable.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/origin.hpp"
#include "waybill/rules.hpp"

namespace waybill::input {
namespace {

/// Two senders may use the same event number, so the inbox's key also has the event's source, and its remark, which
/// names the origin of a received event.
std::string inbox_key(const NewEvent& event) {
  return fitted(event.event_no + " " + event.event_source + " " + event.remark.value_or(""));
}

/// Answers append() as its store would, but only collects the new events. They have passed the decorators by then, and
/// so have their final numbers.
class CollectingRepository final : public ForwardingRepository {
 public:
  CollectingRepository(std::unique_ptr<IEventRepository> store, std::vector<NewEvent>* const& collected)
      : ForwardingRepository(std::move(store)), collected_(collected) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    if (collected_ == nullptr) return inner_->append(events);
    std::vector<AppendResult> results;
    for (const NewEvent& event : events) {
      std::optional<Event> stored = inner_->find(event.event_no);
      if (const auto earlier = std::ranges::find(*collected_, event.event_no, &NewEvent::event_no);
          earlier != collected_->end())
        static_cast<EventContent&>(stored.emplace()) = *earlier;
      results.push_back(stored ? repetition_of(*stored, event) : AppendResult{});
      if (!stored) collected_->push_back(event);
    }
    return results;
  }

 private:
  std::vector<NewEvent>* const& collected_;  ///< While it is null, events are appended as usual.
};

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

/// A server may refuse a larger statement, so a row beyond this size is kept in parts.
constexpr std::size_t kMaxDeadPayloadBytesOnServer = std::size_t{4} << 20U;
constexpr std::size_t kMaxDeadPayloadBytesInFile = std::size_t{256} << 20U;
constexpr Duration kNeverDueDelay = std::chrono::years{100};

/// `deleted_when_due` is a delayed row that was found deleted after its due time; see LogRow::kGone.
enum class RowKind { event, deleted_when_due, oversized, unreadable };

RowOrigin origin_of_row(const LogEvent& row) { return {row.home, !row.place.starts_with(LogRow::kExisting)}; }

}  // namespace

MessageSink::MessageSink(const SourceDescriptor& kind, const BrokerSourceOptions& options, const SourceContext& context,
                         WaitForStore wait_for_store)
    : descriptor_(kind),
      options_(options),
      wait_for_store_(std::move(wait_for_store)),
      log_(context.log),
      store_(context.store.connect()),
      undecorated_store_(*store_),
      limits_(store_->store_traits().limits),
      run_id_(detail::random_hex(24)) {
  if (!is_durable() && (!kind.position_waits_for_delivery || !options.inbox.empty()))
    throw ConfigError("a source needs a store that lasts, such as sqlite:FILE");
  store_ = receiving(std::make_unique<CollectingRepository>(std::move(store_), replacements_));
  if (context.wrap_store) store_ = context.wrap_store(std::move(store_));
}

std::size_t MessageSink::remaining_event_capacity(std::size_t payload_bytes) const {
  std::size_t count = SIZE_MAX;
  if (options_.inbox.empty() && is_durable())
    retry_store_call([&] { count = undecorated_store_.services().room(payload_bytes); });
  return count;
}

void MessageSink::store(std::span<const brokers::Message> messages) {
  begin_batch([messages](std::size_t at) { return messages[at]; });
  for (const brokers::Message& message : messages)
    add_content(descriptor_.read_message(message, fallback_event_number(message_count_), limits_));
  name_aggregates_by_keys(messages);
  store_batch();
}

/// `may_pass` is for events that will not be sent, and so need not wait for anything.
void MessageSink::store_batch(bool may_pass) {
  if (!may_pass) plan_transactions();
  write_events(0, events().size());
  store_refusals_before(events().size());
}

std::string MessageSink::reread_dead_message(const brokers::Message& message, const Event& dead,
                                             std::vector<NewEvent>& replacements) {
  begin_batch({});
  // The fallback number reuses the hash at the end of the dead event's number, so it is the same at each try.
  const std::string& number = dead.event_no;
  add_content(
      descriptor_.read_message(message, "read" + number.substr(std::min(number.find('~'), number.size())), limits_));
  if (!refusals_.empty()) return refusals_.front().reason;
  for (const NewEvent& event : events())
    if (sets_followers_aside() &&
        has_unreadable_before(AggregateName{event.aggregate_type, event.aggregate_id}, dead.id))
      return kBehindUnreadable;
  if (descriptor_.receive_rows != nullptr)
    row_origins_.assign(events().size(), {RowEventNumberAssigner::kUnknownTableEpoch});
  replacements_ = undecorated_store_.store_traits().has_existing_table ? nullptr : &replacements;
  write_events(0, events().size());
  return refusals_.empty() ? "" : refusals_.front().reason;
}

void MessageSink::begin_batch(std::function<brokers::Message(std::size_t)> message_at) {
  message_at_ = std::move(message_at);
  messages_in_earlier_batches_ += std::exchange(message_count_, 0);
  replacements_ = nullptr;
  refusals_.clear();
  batch_.clear();
  message_index_of_event_.clear();
  path_dependent_fields_.clear();
  ends_transaction_.clear();
  first_blocked_event_.clear();
  row_origins_.clear();
  blocks_followers_ = false;
  stored_messages_ = stored_refusals_ = 0;
}

std::string MessageSink::fallback_event_number(std::size_t message) const {
  return run_id_ + '-' + std::to_string(messages_in_earlier_batches_ + message + 1);
}

void MessageSink::add_content(MessageContent content) {
  for (Refusal& refusal : content.refusals) {
    refusal.events_before += events().size();
    refusals_.push_back({std::move(refusal), message_count_});
  }
  for (MessageEvent& one : content.events) add_event(std::move(one.event), one.path_dependent_fields);
  ++message_count_;
}

/// The event belongs to the current message, which the caller counts afterwards.
void MessageSink::add_event(detail::CheckedEvent&& event, PathDependentFields path_dependent_fields) {
  batch_.add(std::move(event));
  message_index_of_event_.push_back(message_count_);
  path_dependent_fields_.push_back(path_dependent_fields);
  ends_transaction_.push_back(false);
}

/// Writes these events of the batch, as many at once as the refusals between them allow. If the store refuses some as
/// invalid or for lack of room, each half is written separately, until a part fits or the event at fault is alone.
void MessageSink::write_events(std::size_t first, std::size_t end) {
  const detail::CheckedBatch::Proof proof(batch_);
  for (std::size_t next = first + 1; first < end; first = next++) {
    if (is_blocked(first)) {
      refuse_event(first, kBehindUnreadable);
      continue;
    }
    while (next < end && !ends_transaction_[next - 1] && !is_blocked(next)) ++next;
    // The store may fill up before all events are in, and then the messages before them can be acknowledged.
    if (message_at_) store_refusals_before(first);
    if (!options_.inbox.empty()) {
      pass_unseen_to_inbox_callback(first, next);
    } else if (!try_write(events().subspan(first, next - first), [&] { append_events(first, next - first); })) {
      write_events(first, (first + next) / 2);
      write_events((first + next) / 2, next);
    }
  }
}

/// Returns false if there are several events, and a smaller part of them may be accepted.
bool MessageSink::try_write(std::span<const NewEvent> some, const std::function<void()>& write) try {
  retry_store_call(write, some.size() == 1);
  return true;
} catch (const StorageError& error) {
  if (some.size() == 1 && error.code() == ErrorCode::full)
    refused_bytes_ = some[0].event_payload.size() + some[0].event_headers.value_or("").size();
  if (some.size() == 1 || (error.code() != ErrorCode::invalid && error.code() != ErrorCode::full)) throw;
  return false;
}

/// Appends a range of the batch's events, and counts the results. A conflict with a stored event, or an invalid event
/// that is alone in the range, becomes a refusal.
void MessageSink::append_events(std::size_t first, std::size_t count) {
  std::vector<AppendResult> results;
  try {
    results = may_change_event_numbers() ? append_rows(first, count) : store_->append(events().subspan(first, count));
  } catch (const StorageError& error) {
    if (count > 1 || error.code() != ErrorCode::invalid) throw;
    refuse_event(first, error.what());
  }
  for (const AppendResult& result : results) {
    if (on_inserted_ && result.status == AppendStatus::inserted) on_inserted_(result.id);
    // A log's row that is read again may have had its time moved since, which DelayedEventSyncer follows.
    const bool is_moved_row = !row_origins_.empty() && result.difference == "next_retry_time";
    if (result.status == AppendStatus::conflict && !is_moved_row && !differs_only_by_path(first))
      refuse_event(first, result.difference + " differs from the event that is stored as " +
                              shown_number(events()[first].event_no));
    else
      ++(result.status == AppendStatus::inserted ? counts_.taken : counts_.repeated);
    ++first;
  }
}

/// Returns whether a conflicting event equals the stored one except for its PathDependentFields, as when it first came
/// by another topic. It is then a repetition. To find out, the event is appended again with the stored values in those
/// fields, so that the store does the comparison.
bool MessageSink::differs_only_by_path(std::size_t at) {
  const std::optional<Event> stored =
      path_dependent_fields_[at] != PathDependentFields::none ? store_->find(events()[at].event_no) : std::nullopt;
  if (!stored || stored->event_source != events()[at].event_source) return false;
  NewEvent event = events()[at];
  if (path_dependent_fields_[at] == PathDependentFields::headers) {
    event.event_headers = stored->event_headers;
  } else {
    event.topic = stored->topic;
    event.routing_key = stored->routing_key;
    if (event.aggregate_type == event.event_source) event.aggregate_id = stored->aggregate_id;
  }
  return store_->append({&event, 1}).front().status != AppendStatus::conflict;
}

/// Passes the events that the inbox has not seen to `on_new`, and then records them in the inbox. The callback runs
/// outside a transaction, because it may be slow or write to the same store.
void MessageSink::pass_unseen_to_inbox_callback(std::size_t first, std::size_t end) {
  std::set<std::string> new_numbers;
  std::vector<Event> passed;
  for (std::size_t at = first; at < end; ++at) {
    const NewEvent& event = events()[at];
    std::vector<std::string> keys;
    bool seen = false;
    retry_store_call([&] {
      keys = {inbox_key(event)};
      // A row's number may recur in another table, or after TRUNCATE. Its `table_epoch` tells such rows apart.
      if (!row_origins_.empty()) keys = event_number_assigner().inbox_keys(keys.front(), row_origins_[at].table_epoch);
      seen = std::ranges::any_of(
          keys, [&](const std::string& key) { return undecorated_store_.services().is_consumed(options_.inbox, key); });
    });
    if (seen || !new_numbers.insert(keys.front()).second) continue;
    Event& shown = passed.emplace_back();
    static_cast<EventContent&>(shown) = event;
    shown.create_time = event.create_time.value_or(SystemClock{}.now());
  }
  if (auto whole = detail::with_long_texts(passed)) passed = *std::move(whole);
  if (!passed.empty()) options_.on_new(passed);
  const std::vector<std::string> numbers(new_numbers.begin(), new_numbers.end());
  if (!numbers.empty()) retry_store_call([&] { undecorated_store_.services().mark_consumed(options_.inbox, numbers); });
  counts_.taken += numbers.size();
  counts_.repeated += end - first - numbers.size();
}

/// Repeats the call after each error that waiting can cure, until `wait_for_store_` gives up. Without `waits_for_room`,
/// a full store throws at once, so that the caller can try a smaller part.
void MessageSink::retry_store_call(const std::function<void()>& call, bool waits_for_room) const {
  for (;;) {
    try {
      return call();
    } catch (const StorageError& error) {
      const ErrorCode code = error.code();
      if (!waiting_helps(code) || (code == ErrorCode::full && !waits_for_room) || !wait_for_store_(error)) throw;
    }
  }
}

// ---------------------------------------------------------------------------------------------------------------------
// This part sets refused messages aside as dead events, so that no later event of their aggregate
// passes them. An event's turn is its place in the store, so the appends of a batch are cut wherever a dead event has
// to come between two events.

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

// ---------------------------------------------------------------------------------------------------------------------
// This part stores the rows from a database's log as events. Rows are stored in the order of the
// log. That includes a row that can't be sent, so that it holds back the later events of its aggregate.
//
// store() splits a batch into runs of rows of the same RowKind, and stores each run as a batch of its own:
// - `event`: the rows are appended as events.
// - `deleted_when_due`: the events are stored, and cancelled at once.
// - `oversized`: one at a time, the row's own event is stored as dead. If that fails, it is treated as unreadable.
// - `unreadable`: the row is wrapped in a dead event, like a broker's message that gives no event.

void MessageSink::store(std::span<LogEvent> rows) {
  prepared_rows_.clear();
  prepared_rows_.reserve(rows.size());
  for (LogEvent& row : rows) prepared_rows_.push_back(prepare_event(row, limits_));
  const auto row_kind_of = [&](std::size_t at) {
    if (prepared_rows_[at].event) return rows[at].flaw.empty() ? RowKind::event : RowKind::deleted_when_due;
    return rows[at].event.event_payload.size() > limits_.max_payload_bytes ? RowKind::oversized : RowKind::unreadable;
  };
  for (std::size_t first = 0, end = 1; first < rows.size(); first = end++) {
    const RowKind row_kind = row_kind_of(first);
    if (row_kind == RowKind::oversized && store_oversized_as_dead(rows[first], prepared_rows_[first].refusal_reason))
      continue;
    while (end < rows.size() && row_kind != RowKind::oversized && row_kind_of(end) == row_kind) ++end;
    const std::span<LogEvent> alike = rows.subspan(first, end - first);
    begin_rows(alike);
    if (row_kind == RowKind::deleted_when_due) {
      store_deleted_rows_as_cancelled(alike, std::span(prepared_rows_).subspan(first, alike.size()));
      continue;
    }
    for (std::size_t at = first; at < end; ++at)
      if (row_kind == RowKind::event)
        add_row(prepared_rows_[at]);
      else
        add_content({{}, {refusal_of(rows[at].event, std::move(prepared_rows_[at].refusal_reason))}});
    store_batch();
  }
}

/// Begins a batch for these rows, and says how to turn one of them into a message, should it have to be kept as dead.
void MessageSink::begin_rows(std::span<LogEvent> rows) {
  begin_batch([this, rows](std::size_t at) {
    LogEvent row = rows[at];
    // The event of a valid row has been moved into the batch.
    if (!events().empty()) row.event = events()[at];
    return message_of_row(std::move(row));
  });
  for (const LogEvent& row : rows) row_origins_.push_back(origin_of_row(row));
}

void MessageSink::add_row(PreparedRow& row) {
  add_event(*std::move(row.event), PathDependentFields::none);
  ++message_count_;
}

// Stores the events of deleted rows as cancelled, so that they are counted, and an operator can still send them.
void MessageSink::store_deleted_rows_as_cancelled(std::span<LogEvent> rows, std::span<PreparedRow> prepared) {
  log_(LogLevel::warning, "cancelled " + counted(rows.size(), "delayed event") + "; " +
                              shown_number(prepared.front().event->get().event_no) + ": " + LogRow::kGone);
  if (!options_.inbox.empty()) return;
  // One at a time, because a store that is full of them would never have room for the rest.
  for (std::size_t at = 0; at < rows.size(); ++at) {
    begin_rows(rows.subspan(at, 1));
    add_row(prepared[at]);
    // The event must not be due, or a relay could send it before it is cancelled.
    batch_.relabel(0, [](NewEvent& event) { event.next_retry_time = SystemClock{}.now() + kNeverDueDelay; });
    store_batch(/*may_pass=*/true);
    if (!refusals_.empty()) continue;
    EventFilter filter;
    filter.statuses = {Status::pending};
    filter.event_no = events().front().event_no;
    retry_store_call([&] { (void)undecorated_store_.cancel(filter, LogRow::kGone, 1); });
  }
}

/// Stores the row's own event as dead, so that it can be sent from its place. Returns false if that can't be done.
bool MessageSink::store_oversized_as_dead(const LogEvent& row, const std::string& refusal) {
  const StoreTraits traits = undecorated_store_.store_traits();
  Limits wider = limits_;
  wider.max_payload_bytes = traits.file.empty() ? kMaxDeadPayloadBytesOnServer : kMaxDeadPayloadBytesInFile;
  if (!is_durable() || traits.has_existing_table || !options_.inbox.empty() || !row.flaw.empty()) return false;
  if (sets_followers_aside() && has_unreadable_before(AggregateName{row.event.aggregate_type, row.event.aggregate_id}))
    return false;
  detail::CheckedBatch alone;
  try {
    alone.add({NewEvent(row.event), wider});
  } catch (const InvalidEvent&) {
    return false;
  }
  const detail::CheckedBatch::Proof proof(alone);
  const NewEvent& event = alone.events().front();
  const RowOrigin origin = origin_of_row(row);
  const std::string reason = refusal + oversized_reason_suffix(source());
  std::optional<Event> stored;
  retry_store_call([&] {
    const auto lock = event_number_assigner().lock();
    event_number_assigner().assign(alone, 0, {&origin, 1});
    undecorated_store_.services().append_dead(alone.events(), {&reason, 1});
    stored = undecorated_store_.find(event.event_no);
  });
  if (!stored || !content_difference(*stored, event).empty()) return false;
  if (is_dead(*stored)) log_(LogLevel::warning, "1 message kept as dead; " + reason);
  ++(is_dead(*stored) ? counts_.dead : counts_.repeated);
  return true;
}

// A store in memory takes no dead events, and the log still has their rows. A placeholder that is never due is stored
// for each, so that the later events of its aggregate wait. It must at no moment look like a scheduled event, which
// holds up nothing (is_scheduled()). So it is appended as if created at its due time, and then becomes one that was
// tried, since `check` would take a creation in the future for a wrong clock.
void MessageSink::store_blocking_placeholders(std::span<const NewEvent> dead) {
  if (!undecorated_store_.store_traits().is_in_memory) return;
  const Timestamp now = undecorated_store_.now();
  const auto mark_as_tried = [now](Event& event) {
    event.last_publish_time = event.create_time = now;
    return true;
  };
  for (NewEvent event : dead) {
    if (event.aggregate_type == kDeadMessageAggregateType) continue;
    event.event_payload = "0";
    event.create_time = event.next_retry_time = now + kNeverDueDelay;
    const AppendResult result = undecorated_store_.append({&event, 1}).front();
    if (result.status != AppendStatus::inserted) continue;
    if (on_inserted_) on_inserted_(result.id);
    EventFilter filter;
    filter.ids = {result.id};
    (void)undecorated_store_.change(filter, {.kind = EventChange::Kind::correct_times, .correct = mark_as_tried}, 1);
  }
}

// Returns whether rows with equal keys can get distinct numbers (RowEventNumberAssigner). That does not work in a table
// that Waybill has not created, which may have no room for a suffix or a header.
bool MessageSink::may_change_event_numbers() const {
  const auto has_home = [](const RowOrigin& origin) { return !origin.table_epoch.empty(); };
  return std::ranges::any_of(row_origins_, has_home) && !undecorated_store_.store_traits().has_existing_table;
}

RowEventNumberAssigner& MessageSink::event_number_assigner() {
  return event_number_assigner_ ? *event_number_assigner_ : event_number_assigner_.emplace(undecorated_store_);
}

std::vector<AppendResult> MessageSink::append_rows(std::size_t first, std::size_t count) {
  const auto part = events().subspan(first, count);
  const auto origins = std::span(row_origins_).subspan(first, count);
  const auto lock = event_number_assigner().lock();
  const std::vector<bool> was_free = event_number_assigner().assign(batch_, first, origins);
  std::vector<AppendResult> results = store_->append(part);
  for (std::size_t at = 0; at < count; ++at) {
    if (!was_free[at] || results[at].status == AppendStatus::inserted) continue;
    // Another process has taken the number meanwhile.
    event_number_assigner().assign(batch_, first + at, origins.subspan(at, 1));
    results[at] = store_->append(part.subspan(at, 1)).front();
  }
  return results;
}

}  // namespace waybill::input
