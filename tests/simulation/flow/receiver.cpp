#include "simulation/flow/receiver.hpp"

namespace waybill::simulation::flow {

// An event has the same fate whichever relay brings it, and whenever. Only its first try is troubled, because the
// presets' second wait is ten minutes.
std::pair<Duration, Outcome> Receiver::fate_of(const BegunEvent& delivery) {
  using std::chrono::seconds;
  const Habits& habits = stage_.setting.receiver;
  const Event& event = *delivery.event;
  Chance chance(Chance(stage_.setting.seed).next() + static_cast<std::uint64_t>(event.id));
  const Duration usual = chance.between(habits.usual / 2, habits.usual * 3 / 2);
  const bool is_first = stage_.tried.insert(event.id).second && event.retry_count == 0;
  const auto meets = [&](int share, std::string_view trouble) {
    if (!is_first || !chance.permille(share)) return false;
    stage_.history.count(trouble);
    return true;
  };
  if (meets(habits.slow, "slow answer")) return {chance.between(seconds{2}, seconds{5}), Outcome::delivered()};
  if (meets(habits.hangs, "timeout")) return {habits.timeout, Outcome::retry("timeout")};
  if (meets(habits.late, "late answer")) return {habits.timeout + seconds{9}, Outcome::delivered()};
  if (meets(habits.fails, "failure")) return {usual, Outcome::retry("500")};
  if (meets(habits.rejected, "rejection")) return {usual, Outcome::rejected("400")};
  return {usual, Outcome::delivered()};
}

void Receiver::begin(BegunEvent& delivery) {
  stage_.tell(name_, [&] { return "begins " + delivery.event->event_no; });
  stage_.referee.begun(relay_, *delivery.event);
  auto [length, outcome] = fate_of(delivery);
  requests_.emplace(stage_.timeline.now() + length, Request{&delivery, std::move(outcome)});
  if (!stage_.setting.in_batches) call_in_(length);
}

void Receiver::advance(IWindow& window, Duration /*wait*/) {
  Timeline& timeline = stage_.timeline;
  if (stage_.setting.in_batches && !requests_.empty()) timeline.run_for(requests_.begin()->first - timeline.now());
  while (!requests_.empty() && requests_.begin()->first <= timeline.now()) {
    Request request = std::move(requests_.extract(requests_.begin()).mapped());
    const Event& event = *request.delivery->event;
    stage_.tell(name_, [&] { return "ends " + event.event_no + ' ' + request.outcome.reason; });
    stage_.referee.ended(relay_, event, request.outcome);
    window.end(*request.delivery, std::move(request.outcome));
  }
  while (requests_.size() < slots()) {
    BegunEvent* const next = window.begin_next();
    if (next == nullptr) return;
    begin(*next);
  }
}

}  // namespace waybill::simulation::flow
