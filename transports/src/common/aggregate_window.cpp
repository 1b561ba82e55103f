#include "common/aggregate_window.hpp"

#include <string>
#include <unordered_map>

#include "waybill/transport.hpp"

namespace waybill::transports {

AggregateWindow::AggregateWindow(std::span<const Event> events, std::size_t width)
    : width_(width), follower_(events.size()) {
  const auto hash = [](const Event* event) { return std::hash<std::string>{}(event->aggregate_id); };
  const auto same = [](const Event* a, const Event* b) { return same_aggregate(*a, *b); };
  std::unordered_map<const Event*, std::size_t, decltype(hash), decltype(same)> lasts(events.size(), hash, same);
  for (std::size_t at = 0; at < events.size(); ++at) {
    const auto [last, is_first] = lasts.try_emplace(&events[at], at);
    if (is_first)
      waiting_.push(at);
    else
      follower_[last->second] = at;
    last->second = at;
  }
}

std::optional<std::size_t> AggregateWindow::next() {
  const bool single = alone_ || !loners_.empty();
  Queue& queue = single ? loners_ : waiting_;
  if (queue.empty() || flying_ >= (single ? 1 : width_) || is_delivery_paused()) return std::nullopt;
  const std::size_t at = queue.top();
  queue.pop();
  alone_ = single;
  ++flying_;
  return at;
}

void AggregateWindow::end(std::size_t at, bool delivered) {
  --flying_;
  alone_ = false;
  if (delivered && follower_[at] != 0) waiting_.push(follower_[at]);
}

void AggregateWindow::repeat(std::size_t at) {
  end(at, false);
  waiting_.push(at);
}

void AggregateWindow::repeat_alone(std::size_t at) {
  end(at, false);
  loners_.push(at);
}

}  // namespace waybill::transports
