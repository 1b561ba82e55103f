// What relays may do with what they hold, and what must come of it all in the end.

#include <algorithm>
#include <cmath>
#include <functional>

#include "simulation/demand.hpp"

namespace waybill::simulation {
namespace {

/// What a relay must record for an event it was given; without an outcome it was never offered.
[[nodiscard]] Command command_for(const std::optional<Outcome>& outcome) {
  if (!outcome) return Command::release;
  switch (outcome->kind) {
    case Outcome::Kind::delivered:
      return Command::succeed;
    case Outcome::Kind::retry:
      return Command::fail;
    case Outcome::Kind::rejected:
      return Command::reject;
    default:
      return Command::release;
  }
}

/// Returns the shortest and the longest delay after so many failures of an event with this limit.
[[nodiscard]] std::pair<Duration, Duration> retry_delays(const Scenario& scenario, int failures, int limit) {
  using Seconds = std::chrono::duration<double>;
  constexpr Seconds kFirst = 500ms;
  constexpr Seconds kCap = 6h;
  Seconds delay = std::min(kCap, kFirst * std::pow(1.5, failures - 1));
  // With fewer attempts than the policy has, the delays grow so much faster that the last one is the cap.
  if (limit < kDefaultAttempts) delay = std::max(delay, kFirst * std::pow(kCap / kFirst, failures / (limit - 1.0)));
  if (scenario.is_tuned()) delay = kRetryDelays[std::min<std::size_t>(failures, std::size(kRetryDelays)) - 1];
  const double jitter = scenario.is_tuned() ? kRetryJitter : 0.1;
  return {std::chrono::floor<Duration>(delay - 1us), std::chrono::ceil<Duration>(delay * (1 + jitter) + 1us)};
}

}  // namespace

void Auditor::offered(const Event& event, Duration budget, bool is_in_batch) {
  demand(budget > Duration{0} && (budget < scenario_.lease || !is_in_batch), "delivery",
         [] { return "a batch may take longer than the lease"; });
  const auto attempt = attempts_.find(key_of(token_of(event)));
  demand(attempt != attempts_.end(), "delivery", [&] { return event.event_no + " is sent, and was never claimed"; });
  if (attempt->second.offers++ == 0) attempt->second.disturbances = clock_.disturbances();
  const Account* account = accounts_.find(event.id);
  demand(account == nullptr || same_content(event, account->given), "content",
         [&] { return event.event_no + " was delivered, and is not what was appended"; });
}

void Auditor::reached(const Event& event) {
  Account* account = accounts_.find(event.id);
  if (account == nullptr) return;  // a stale owner delivers what others have settled, and an operator purged
  account->reached = true;
  if (scenario_.ordering == Ordering::none) return;
  for (const auto& [id, mate] : accounts_.beside(*account))
    if (id < event.id && mate->failed_in_claim == event.last_publish_time) mate->excused = true;
  const Account* earlier = accounts_.find_before(
      *account, [&](const Account& one) { return !one.reached && !one.excused && one.passed_by < event.id; });
  demand(earlier == nullptr, "delivery order",
         [&] { return event.event_no + " was delivered before " + earlier->given.event_no + " of its aggregate"; });
}

void Auditor::answered(const Event& event, const Outcome& outcome, Timestamp now) {
  Attempt& attempt = attempts_.at(key_of(token_of(event)));
  attempt.outcome = outcome;
  attempt.at = now;
  // Where dead events are passed, the answer that kills one lets its followers go, before it is recorded.
  const bool fatal = outcome.kind == Outcome::Kind::rejected ||
                     (outcome.kind == Outcome::Kind::retry && event.retry_count + 1 >= event.max_retry_count);
  Account* account = accounts_.find(event.id);
  if (account != nullptr && fatal && scenario_.dead_head == DeadHead::skip) account->excused = true;
  if (account == nullptr) return;
  if (outcome.kind == Outcome::Kind::delivered) account->acknowledged = true;
  attempt.claimed = event.last_publish_time;
  account->failed_in_claim = lets_followers_be_tried(scenario_, event, outcome) ? attempt.claimed : std::nullopt;
  for (const auto& [id, mate] : accounts_.beside(*account)) {
    if (id >= event.id) break;
    if (mate->failed_in_claim != attempt.claimed) continue;
    attempt.follows_failure = true;
    if (outcome.kind == Outcome::Kind::delivered) mate->passed_in_claim = attempt.claimed;
  }
}

// For an answer that may be about the receiver as well as about the event, and for an address that is paused, the relay
// decides when the event is due again. The FlowJudge sees what comes of that.
bool Auditor::is_plain(const Attempt& attempt) const {
  const auto has_endpoints = [](const DestinationPlan& plan) { return plan.has_endpoints; };
  return !(attempt.outcome && (attempt.outcome->in_doubt || attempt.outcome->never_counts)) &&
         std::none_of(scenario_.destinations.begin(), scenario_.destinations.end(), has_endpoints);
}

void Auditor::check_outcome(const Settlement& settlement, const Account* account, Timestamp now) const {
  if (settlement.command != Command::expire) {
    const auto found = attempts_.find(key_of(settlement.token));
    demand(found != attempts_.end(), "outcome", [] { return "a relay settles what it never claimed"; });
    const Attempt& attempt = found->second;
    const Command due = command_for(attempt.outcome);
    const bool may_be_spared = due == Command::fail && (attempt.offers > 1 || attempt.follows_failure);
    const bool is_passed = account != nullptr && attempt.claimed && account->passed_in_claim == attempt.claimed;
    const bool may_be_blamed = attempt.outcome && attempt.outcome->in_doubt;
    const bool is_allowed = settlement.command == due || (may_be_spared && settlement.command == Command::release) ||
                            (may_be_blamed && settlement.command == Command::fail) ||
                            (is_passed && settlement.command == Command::reject);
    demand(!is_passed || settlement.command == Command::reject || !settlement.next_retry_time, "outcome",
           [&] { return account->given.event_no + " was passed by a later event, and is to be sent again"; });
    demand(is_allowed, "outcome", [&] {
      return "event " + std::to_string(settlement.token.id) + " was " +
             (attempt.outcome ? "answered" : "never offered") + ", and " + settlement.token.owner + " records " +
             std::string(to_string(settlement.command));
    });
    // Without order, the followers of a slow event are put behind the new events. And a retry that is claimed before
    // its Retry-After has passed is put off until then.
    const bool is_put_off = attempt.due && settlement.next_retry_time > attempt.due;
    const bool is_untried = !attempt.outcome || attempt.outcome->kind == Outcome::Kind::not_attempted;
    const bool may_step_back =
        !is_plain(attempt) || (is_untried && scenario_.ordering == Ordering::none) || (!attempt.outcome && is_put_off);
    demand(settlement.command != Command::release || settlement.next_retry_time == attempt.due || may_step_back,
           "outcome", [] { return "an event that was given back lost its place"; });
    if (account != nullptr && settlement.command == Command::fail &&
        settlement.charge.value_or(AttemptCharge{}).attempts == 1)
      check_retry_time(settlement, attempt, *account, now);
  }
  if (account == nullptr || settlement.command == Command::release || settlement.command == Command::succeed) return;
  if (settlement.charge && settlement.charge->attempts == 0) return;
  demand(settlement.cancel_if_dead == (account->given.event_type == kCancelledType), "outcome",
         [&] { return account->given.event_no + ": the wrong policy for dead events"; });
}

void Auditor::check_retry_time(const Settlement& settlement, const Attempt& attempt, const Account& account,
                               Timestamp now) const {
  const int limit =
      settlement.charge && settlement.charge->limit != 0 ? settlement.charge->limit : account.most_failures;
  if (account.failures + 1 >= limit) return;
  demand(settlement.next_retry_time.has_value(), "retry time", [] { return "no next time, though budget is left"; });
  if (attempt.disturbances != clock_.disturbances()) return;  // the times can't be compared
  const auto [least, most] = retry_delays(scenario_, account.failures + 1, limit);
  const Duration wish = attempt.outcome->retry_after.value_or(Duration{0});
  demand(*settlement.next_retry_time >= attempt.at + std::max(least, wish), "retry time",
         [] { return "sooner than the policy or the destination says"; });
  demand(*settlement.next_retry_time <= now + std::max(most, wish), "retry time", [] { return "later than need be"; });
}

void Auditor::shut_down(const Caller& caller) const {
  for (const auto& [id, account] : accounts_.all())
    demand(account.status != Status::in_progress || account.holder_life != caller.life, "shutdown",
           about(account, " was not given back by a relay that ended"));
}

std::size_t Auditor::movable() const {
  std::size_t count = 0;
  for (const auto& [id, account] : accounts_.unsettled()) count += is_movable(*account) ? 1 : 0;
  return count;
}

std::size_t Auditor::held() const {
  std::size_t count = 0;
  for (const auto& [id, account] : accounts_.all()) count += account.status == Status::in_progress ? 1 : 0;
  return count;
}

std::string Auditor::name_of(std::int64_t id) const {
  const auto found = accounts_.all().find(id);
  return found == accounts_.all().end() ? "a purged event" : found->second.given.event_no;
}

bool Auditor::is_movable(const Account& account) const {
  if (account.settled() || account.dead()) return false;
  if (scenario_.ordering == Ordering::none || scenario_.dead_head == DeadHead::skip) return true;
  if (account.scheduled())
    return std::ranges::none_of(accounts_.beside(account), [&](const auto& mate) {
      return mate.second->dead() && accounts_.goes_before(*mate.second, account, std::not_fn(&Account::settled));
    });
  return accounts_.find_before(account, [](const Account& one) { return one.dead(); }) == nullptr;
}

void Auditor::set_deadlines(Timestamp now, Duration recovery, Duration delivery) {
  std::map<std::string, Timestamp> last_of_aggregate;
  for (const auto& [id, open] : accounts_.unsettled()) {
    Account& account = *open;
    const Timestamp until = account.status == Status::in_progress ? account.lease_end : account.due.value_or(now);
    account.recovered_by = std::max(until, now) + recovery;
    account.delivered_by = account.recovered_by + delivery;
    if (scenario_.ordering == Ordering::none) continue;
    Timestamp& last = last_of_aggregate[account.given.aggregate_id];
    last = account.delivered_by = std::max(account.delivered_by, last + scenario_.poll);
  }
  // A scheduled event may have to wait for any other of its aggregate, and those behind it with it.
  std::set<std::string> with_scheduled;
  for (const auto& [id, account] : accounts_.unsettled()) {
    if (account->scheduled()) with_scheduled.insert(account->given.aggregate_id);
    if (scenario_.ordering == Ordering::aggregate && with_scheduled.contains(account->given.aggregate_id))
      account->delivered_by = last_of_aggregate[account->given.aggregate_id];
  }
}

void Auditor::check_deadlines(Timestamp now) const {
  for (const auto& [id, open] : accounts_.unsettled()) {
    const Account& account = *open;
    const bool over = account.status == Status::in_progress && account.lease_end <= now;
    demand(!over || now <= account.recovered_by, "recovery",
           about(account, ": the lease is long over, and nobody took it back"));
    demand(now <= account.delivered_by || !is_movable(account), "drain",
           about(account, " is not delivered in time, with nothing in its way"));
  }
}

void Auditor::everything_delivered() const {
  for (const auto& [id, account] : accounts_.all()) {
    demand(account.settled(), "drain", about(account, " is still not settled"));
    demand(account.reached || account.status == Status::cancelled, "lost",
           about(account, " is called delivered and never was"));
  }
}

}  // namespace waybill::simulation
