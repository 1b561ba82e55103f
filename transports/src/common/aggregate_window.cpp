#include "common/aggregate_window.hpp"

#include <string>
#include <unordered_map>

#include "waybill/transport.hpp"

namespace waybill::transports {

AggregateWindow::AggregateWindow(std::span<const Event> events, std::size_t width)
    : width_(width), entries_(events.size()) {
  const auto hash = [](const Event* event) { return std::hash<std::string>{}(event->aggregate_id); };
  const auto same = [](const Event* a, const Event* b) { return same_aggregate(*a, *b); };
  std::unordered_map<const Event*, std::size_t, decltype(hash), decltype(same)> lasts(events.size(), hash, same);
  for (std::size_t at = 0; at < events.size(); ++at) {
    const auto [last, is_first] = lasts.try_emplace(&events[at], at);
    if (is_first)
      waiting_.push(at);
    else
      entries_[last->second].follower = at;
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
  start(at, at);
  return at;
}

std::optional<std::size_t> AggregateWindow::follower_of(std::size_t last) const {
  const std::size_t at = entries_[last].follower;
  if (at == 0 || entries_[at].state != State::due || alone_ || flying_ >= width_ || is_delivery_paused())
    return std::nullopt;
  return at;
}

void AggregateWindow::join(std::size_t last) { start(entries_[last].follower, entries_[last].leader); }

void AggregateWindow::end(std::size_t at, bool delivered) { finish(at, delivered ? State::delivered : State::failed); }

void AggregateWindow::repeat(std::size_t at) { finish(at, State::due); }

void AggregateWindow::repeat_alone(std::size_t at) { finish(at, State::due_alone); }

void AggregateWindow::start(std::size_t at, std::size_t leader) {
  entries_[at].leader = leader;
  ++entries_[leader].flying;
  ++flying_;
}

void AggregateWindow::finish(std::size_t at, State state) {
  --flying_;
  alone_ = false;
  entries_[at].state = state;
  std::size_t first = entries_[at].leader;
  if (--entries_[first].flying > 0) return;
  while (entries_[first].state == State::delivered && entries_[first].follower != 0) first = entries_[first].follower;
  if (entries_[first].state == State::due) waiting_.push(first);
  if (entries_[first].state == State::due_alone) loners_.push(first);
}

}  // namespace waybill::transports
