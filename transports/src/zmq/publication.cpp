#include "zmq/publication.hpp"

#include <algorithm>
#include <map>
#include <numeric>

#include "core/internal/sorting.hpp"
#include "zmq/wire.hpp"

namespace waybill::transports {
namespace {

bool keeps_aggregates_in_order(std::span<const Event> events, const std::vector<std::size_t>& order) {
  std::map<std::pair<std::string_view, std::string_view>, std::size_t> last;
  return std::all_of(order.begin(), order.end(), [&](std::size_t index) {
    const Event& event = events[index];
    const auto [place, is_first] = last.try_emplace({event.aggregate_type, event.aggregate_id}, index);
    const bool in_order = is_first || place->second < index;
    place->second = index;
    return in_order;
  });
}

}  // namespace

Publication::Publication() { begin_epoch(); }

void Publication::begin_epoch() {
  head_ = Head{.epoch = new_epoch(), .sequence = 0, .position = {}, .first = {}, .owner = head_.owner};
  last_by_topic_.clear();
}

Publication::Numbers Publication::propose(const Event& event) {
  const std::lock_guard lock(mutex_);
  const Position position = position_of(event);
  if ((head_.position && position <= *head_.position) || last_by_topic_.size() >= kMostTopics) begin_epoch();
  const auto last = last_by_topic_.find(event.topic.value_or(""));
  return {head_.epoch, head_.sequence + 1, last == last_by_topic_.end() ? 0 : last->second, position};
}

void Publication::accept(const Event& event) {
  const std::lock_guard lock(mutex_);
  const Position position = position_of(event);
  if (!head_.first) head_.first = position;
  head_.position = position;
  head_.owner = event.locked_by.value_or("");
  last_by_topic_[event.topic.value_or("")] = ++head_.sequence;
}

void Publication::interrupt() {
  const std::lock_guard lock(mutex_);
  begin_epoch();
}

Head Publication::head() const {
  const std::lock_guard lock(mutex_);
  return head_;
}

std::vector<std::size_t> publishing_order(std::span<const Event> events) {
  std::vector<std::size_t> places = sorted_places(
      events.size(), [&](std::size_t a, std::size_t b) { return position_of(events[a]) < position_of(events[b]); });
  if (!std::is_sorted(places.begin(), places.end()) && !keeps_aggregates_in_order(events, places))
    std::iota(places.begin(), places.end(), 0U);
  return places;
}

}  // namespace waybill::transports
