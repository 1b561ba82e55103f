// Counts the events that die in a row, for a route and for each endpoint, and words a warning at 5, 50, 500 and so on.

#include "waybill/death_runs.hpp"

#include "base/utf8.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMaxEndpointsWithDeadCount = 1000;  // With more endpoints than this, all counts start again.
constexpr std::size_t kMaxReasonBytesInWarning = 300;

bool is_streak_worth_a_warning(std::size_t run) {
  while (run > 0 && run % 10 == 0) run /= 10;
  return run == 5;
}

}  // namespace

void ConsecutiveDeadLetters::delivered(const Event& event) {
  route_dead_streak_ = 0;
  if (!dead_streak_by_endpoint_.empty()) dead_streak_by_endpoint_.erase(Endpoint::of(fields_, event));
}

std::string ConsecutiveDeadLetters::died(const Event& event, const Outcome& outcome) {
  const auto warning = [&](std::size_t run, const std::string& where) {
    return std::to_string(run) + " events in a row are dead" + where + " (" +
           utf8::for_message(outcome.reason, kMaxReasonBytesInWarning) + ")";
  };
  ++route_dead_streak_;
  if (outcome.endpoint.any()) {
    if (dead_streak_by_endpoint_.size() >= kMaxEndpointsWithDeadCount) dead_streak_by_endpoint_.clear();
    fields_ = outcome.endpoint;
    const Endpoint endpoint = Endpoint::of(fields_, event);
    const std::size_t run = ++dead_streak_by_endpoint_[endpoint];
    if (is_streak_worth_a_warning(run)) return warning(run, " at " + endpoint.name(fields_));
  }
  return is_streak_worth_a_warning(route_dead_streak_) ? warning(route_dead_streak_, "") : std::string{};
}

}  // namespace waybill
