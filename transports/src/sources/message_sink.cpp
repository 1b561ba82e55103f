// Writes the messages that a source has received from a broker into the store as events. A message that gives no valid
// event is stored as a dead event, so that it neither stops the source nor gets lost. With an inbox, new events go to a
// callback instead, and the store only records their numbers.
//
// add_content() collects the events of a batch's messages, and the refusals between them. write_events() appends the
// events in order, and adds the store's own refusals. Before each append, store_refusals_before() stores the refusals
// up to there as dead events, and advances `stored_messages_`, the number of messages that may be acknowledged.
// refusal_sink.cpp has the part for refusals, and row_sink.cpp that for the rows of a database's log.

#include "sources/message_sink.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "sources/log_rows.hpp"
#include "core/internal/hash.hpp"
#include "core/internal/long_texts.hpp"
#include "core/internal/store_requests.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/wording.hpp"
#include "core/internal/fitted.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/origin.hpp"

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

}  // namespace waybill::input
