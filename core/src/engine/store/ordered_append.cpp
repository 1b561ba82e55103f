// A store inserts the events behind a conflict all the same, and tells of the conflict only after the commit. So the
// numbers of the events that could block others are looked up first, and a transaction ends at each one that may be a
// conflict. That misses a conflict only if another process takes the number in between.

#include "core/internal/ordered_append.hpp"

#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "core/internal/store_requests.hpp"
#include "core/internal/store_services.hpp"

namespace waybill::detail {
namespace {

constexpr std::size_t kMaxAggregates = 10'000;
constexpr std::size_t kMaxAggregateBytes = 512;

/// Returns the places of the events whose refusal would block a later one of the batch. Aggregates of different types
/// may be taken for one, which costs only a look-up.
std::vector<std::size_t> events_with_followers(const OrderedBatch& batch) {
  std::vector<std::size_t> places;
  std::unordered_set<std::string_view> later;
  for (std::size_t at = batch.events.size(); batch.blocking != Blocking::none && at-- > 0;) {
    const std::string_view id = batch.events[at].aggregate_id;
    if (batch.refused_by_writer_of(at) != nullptr && !later.insert(batch.blocking == Blocking::all ? "" : id).second)
      places.push_back(at);
  }
  return places;
}

/// Marks those of them whose number is stored with other content, or belongs to an earlier event of the batch.
std::vector<bool> possible_conflicts(IEventRepository& store, const OrderedBatch& batch) {
  std::vector<bool> marks(batch.events.size());
  const std::vector<std::size_t> places = events_with_followers(batch);
  if (places.empty()) return marks;
  std::unordered_map<std::string_view, std::size_t> first_with_number;
  for (std::size_t at = 0; at < batch.events.size(); ++at) first_with_number.try_emplace(batch.events[at].event_no, at);
  std::vector<std::string> numbers;
  for (const std::size_t at : places) {
    marks[at] = first_with_number.at(batch.events[at].event_no) != at;
    if (!marks[at]) numbers.push_back(batch.events[at].event_no);
  }
  for (const Event& stored : store.services().find_all(numbers))
    if (const auto first = first_with_number.find(stored.event_no); first != first_with_number.end())
      marks[first->second] = repetition_of(stored, batch.events[first->second]).status == AppendStatus::conflict;
  return marks;
}

class OrderedAppend {
 public:
  OrderedAppend(IEventRepository& store, const OrderedBatch& batch)
      : store_(store), batch_(batch), may_conflict_(possible_conflicts(store, batch)) {}

  void append(std::size_t first, std::size_t end) {
    while (first < end) {
      std::size_t next = first + 1;
      if (is_blocked(first)) {
        batch_.answer(first, std::make_exception_ptr(BlockedEvent{}));
      } else {
        while (next < end && !may_conflict_[next - 1] && !is_blocked(next)) ++next;
        append_together(first, next);
      }
      first = next;
    }
  }

 private:
  [[nodiscard]] bool is_blocked(std::size_t at) const {
    const RefusedEvents* refused = batch_.refused_by_writer_of(at);
    return refused != nullptr && refused->blocks(batch_.events[at]);
  }

  void refuse(std::size_t at, AppendAnswer answer) {
    if (RefusedEvents* refused = batch_.refused_by_writer_of(at)) refused->add(batch_.events[at]);
    batch_.answer(at, std::move(answer));
  }

  /// What only the store can find wrong with an event must not fail its neighbours, and a small store may have room for
  /// each event but not for all at once. So the range is halved until it is taken, or one event stands alone.
  void append_together(std::size_t first, std::size_t end) {
    std::vector<AppendResult> results;
    try {
      results = store_.append(batch_.events.subspan(first, end - first));
    } catch (const StorageError& error) {
      const bool may_fit_in_parts = error.code() == ErrorCode::full && end - first > 1;
      if (error.code() != ErrorCode::invalid && !may_fit_in_parts) throw;
      if (end - first == 1) return refuse(first, std::current_exception());
      const std::size_t middle = first + (end - first) / 2;
      append(first, middle);
      return append(middle, end);
    }
    for (AppendResult& result : results)
      result.status == AppendStatus::conflict ? refuse(first++, std::move(result))
                                              : batch_.answer(first++, std::move(result));
  }

  IEventRepository& store_;
  const OrderedBatch& batch_;
  std::vector<bool> may_conflict_;
};

}  // namespace

void RefusedEvents::add(const NewEvent& refused) {
  if (blocking_ == Blocking::none || blocks(refused)) return;
  blocks_all_ = blocking_ == Blocking::all || refused.aggregate_type.empty() || refused.aggregate_id.empty() ||
                refused.aggregate_type.size() + refused.aggregate_id.size() > kMaxAggregateBytes ||
                aggregates_.size() == kMaxAggregates;
  if (!blocks_all_) aggregates_.emplace(refused.aggregate_type, refused.aggregate_id);
}

bool RefusedEvents::blocks(const NewEvent& event) const {
  return blocks_all_ || (!aggregates_.empty() && aggregates_.contains({event.aggregate_type, event.aggregate_id}));
}

void append_in_order(IEventRepository& store, const OrderedBatch& batch) {
  OrderedAppend(store, batch).append(0, batch.events.size());
}

}  // namespace waybill::detail
