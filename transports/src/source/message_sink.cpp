// Writes the messages that a source has received from a broker into the store as events. A message that gives no valid
// event is stored as a dead event, so that it neither stops the source nor gets lost. With an inbox, new events go to a
// callback instead, and the store only records their numbers.
//
// A batch is stored in three steps. add_message() parses each message into events, and adds an entry to
// `refusal_reasons_` that says why the message is refused, or is empty; so the size of `refusal_reasons_` is the number
// of messages so far. write_events() appends the events, and adds the store's own refusals. store_refused_as_dead()
// then stores the refused messages, and advances `stored_messages_`, the number of messages that may be acknowledged.
// row_sink.cpp has the part for the rows of a database's log.

#include "source/message_sink.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "source/log_rows.hpp"
#include "source/unreadable.hpp"
#include "waybill/detail/hash.hpp"
#include "waybill/detail/long_texts.hpp"
#include "waybill/detail/store_services.hpp"
#include "waybill/detail/wording.hpp"
#include "waybill/fitted.hpp"
#include "waybill/origin.hpp"

namespace waybill::input {
namespace {

/// Two senders may use the same event number, so the inbox's key also has the event's source, and its remark, which
/// names the origin of a received event.
std::string inbox_key(const NewEvent& event) {
  return fitted(event.event_no + " " + event.event_source + " " + event.remark.value_or(""));
}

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
  store_ = receiving(std::move(store_));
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
  for (const brokers::Message& message : messages) add_message(message, fallback_event_number(refusal_reasons_.size()));
  store_batch();
}

void MessageSink::store_batch() {
  // The store may fill up before all events are in, and then the messages before them can be acknowledged.
  write_events([this](std::size_t written) { store_refused_as_dead(message_index_of_event_[written]); });
  store_refused_as_dead(refusal_reasons_.size());
}

/// Stores the events of a message that is kept as dead under `number`. Returns why it is still refused, or "".
std::string MessageSink::reread_dead_message(const brokers::Message& message, const std::string& number) {
  begin_batch({});
  // The fallback number reuses the hash at the end of the dead event's number, so it is the same at each try.
  add_message(message, "read" + number.substr(std::min(number.find('~'), number.size())));
  if (descriptor_.receive_rows != nullptr)
    row_origins_.assign(events().size(), {RowEventNumberAssigner::kUnknownTableEpoch});
  write_events({});
  return refusal_reasons_.front();
}

void MessageSink::begin_batch(std::function<brokers::Message(std::size_t)> message_at) {
  message_at_ = std::move(message_at);
  messages_in_earlier_batches_ += refusal_reasons_.size();
  refusal_reasons_.clear();
  batch_.clear();
  message_index_of_event_.clear();
  path_dependent_fields_.clear();
  row_origins_.clear();
  stored_messages_ = 0;
}

std::string MessageSink::fallback_event_number(std::size_t message) const {
  return run_id_ + '-' + std::to_string(messages_in_earlier_batches_ + message + 1);
}

void MessageSink::add_message(const brokers::Message& message, const std::string& fallback_event_number) {
  MessageContent content = descriptor_.read_message(message, fallback_event_number, limits_);
  for (MessageEvent& one : content.events) add_event(std::move(one.event), one.path_dependent_fields);
  refusal_reasons_.push_back(std::move(content.refusal_reason));
}

/// The event belongs to the current message, whose entry the caller adds to refusal_reasons_ afterwards.
void MessageSink::add_event(detail::CheckedEvent&& event, PathDependentFields path_dependent_fields) {
  batch_.add(std::move(event));
  message_index_of_event_.push_back(refusal_reasons_.size());
  path_dependent_fields_.push_back(path_dependent_fields);
}

void MessageSink::write_events(std::function<void(std::size_t)> on_progress) {
  if (events().empty()) return;
  if (!options_.inbox.empty()) return pass_unseen_to_inbox_callback();
  const detail::CheckedBatch::Proof proof(batch_);
  const auto write = [this](std::size_t first, std::size_t count) { append_events(first, count); };
  write_splitting_on_refusal({events(), write, std::move(on_progress)}, 0, events().size());
}

/// Appends a range of the batch's events, and counts the results. A conflict with a stored event, or an invalid event
/// that is alone in the range, becomes its message's refusal.
void MessageSink::append_events(std::size_t first, std::size_t count) {
  std::vector<AppendResult> results;
  try {
    results = may_change_event_numbers() ? append_rows(first, count) : store_->append(events().subspan(first, count));
  } catch (const StorageError& error) {
    if (count > 1 || error.code() != ErrorCode::invalid) throw;
    refusal_reasons_[message_index_of_event_[first]] = error.what();
  }
  for (const AppendResult& result : results) {
    if (on_inserted_ && result.status == AppendStatus::inserted) on_inserted_(result.id);
    // A log's row that is read again may have had its time moved since, which DelayedEventSyncer follows.
    const bool is_moved_row = !row_origins_.empty() && result.difference == "next_retry_time";
    if (result.status == AppendStatus::conflict && !is_moved_row && !differs_only_by_path(first))
      refusal_reasons_[message_index_of_event_[first]] =
          result.difference + " differs from the event that is stored as " + shown_number(events()[first].event_no);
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
void MessageSink::pass_unseen_to_inbox_callback() {
  std::set<std::string> new_numbers;
  std::vector<Event> passed;
  for (std::size_t at = 0; at < events().size(); ++at) {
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
  counts_.repeated += events().size() - numbers.size();
}

std::vector<NewEvent> MessageSink::dead_events_for(const brokers::Message& message, std::size_t at) const {
  const std::string identity =
      message.position.empty() ? fallback_event_number(at) : message.topic + ' ' + message.position;
  std::vector<NewEvent> parts = dead_events_holding_message(message, source(), identity, limits_);
  // An unreadable row of a log joins its own aggregate, so that the later events wait behind it. That is not done for a
  // row that the store itself has refused (the batch then has events), because it is stored after the later ones.
  if (descriptor_.receive_rows != nullptr && events().empty()) assign_aggregate_of_row(parts.front(), message);
  return parts;
}

/// Stores the refused messages from `stored_messages_` up to `end` as dead events. The events of those messages must be
/// stored already. A large message takes several dead events, so `message_of` has the message's index for each, and
/// `end` after them. `stored_messages_` thus never passes a message of which a part is missing.
void MessageSink::store_refused_as_dead(std::size_t end) {
  std::vector<NewEvent> dead;
  std::vector<std::string> reasons;
  std::vector<std::size_t> message_of;
  std::size_t refused = 0;
  for (std::size_t at = stored_messages_; at < end; ++at) {
    if (refusal_reasons_[at].empty()) continue;
    for (NewEvent& part : dead_events_for(message_at_(at), at)) dead.push_back(std::move(part));
    reasons.resize(dead.size(), refusal_reasons_[at]);
    message_of.resize(dead.size(), at);
    ++refused;
  }
  message_of.push_back(end);
  stored_messages_ = message_of.front();
  if (dead.empty()) return;
  const std::string fate = is_durable() ? " kept as dead; " + dead[0].event_no : " gave no event";
  log_(LogLevel::warning, counted(refused, "message") + fate + ": " + reasons[0] + descriptor_.unreadable_message_hint);
  const auto write = [&](std::size_t first, std::size_t count) {
    if (is_durable())
      undecorated_store_.services().append_dead(std::span(dead).subspan(first, count),
                                                std::span(reasons).subspan(first, count));
    else
      store_blocking_placeholders(std::span(dead).subspan(first, count));
    stored_messages_ = message_of[first + count];
  };
  write_splitting_on_refusal({dead, write}, 0, dead.size());
  counts_.dead += refused;
}

/// Writes the events. If the store refuses them as invalid or for lack of room, each half is written separately, until
/// a part fits or the event at fault is alone.
void MessageSink::write_splitting_on_refusal(const RangeWriter& writer, std::size_t first, std::size_t count) {
  try {
    retry_store_call([&] { writer.write(first, count); }, count == 1);
  } catch (const StorageError& error) {
    const NewEvent& event = writer.events[first];
    if (count == 1 && error.code() == ErrorCode::full)
      refused_bytes_ = event.event_payload.size() + event.event_headers.value_or("").size();
    if (count == 1 || (error.code() != ErrorCode::invalid && error.code() != ErrorCode::full)) throw;
    write_splitting_on_refusal(writer, first, count / 2);
    if (writer.on_progress) writer.on_progress(first + count / 2);
    write_splitting_on_refusal(writer, first + count / 2, count - count / 2);
  }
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

}  // namespace waybill::input
