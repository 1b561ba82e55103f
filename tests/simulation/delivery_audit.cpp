// What relays may do with what they hold, and what must come of it all in the end.

#include <algorithm>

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

}  // namespace

void Auditor::offered(std::size_t destination, std::span<const Event> events, Duration budget) {
  demand(budget > Duration{0} && budget < scenario_.lease, "delivery",
         [] { return "a delivery may take longer than the lease"; });
  for (const Event& event : events) {
    demand(destination_of(event.topic.value_or("")) == destination, "delivery",
           [&] { return event.event_no + " came to the wrong destination"; });
    ++attempts_.at(key_of(token_of(event))).offers;
    const Account* account = accounts_.find(event.id);
    demand(account == nullptr || same_content(event, account->given), "content",
           [&] { return event.event_no + " was delivered, and is not what was appended"; });
  }
}

void Auditor::reached(const Event& event) {
  Account* account = accounts_.find(event.id);
  if (account == nullptr) return;  // a stale owner delivers what others have settled, and an operator purged
  account->reached = true;
  if (scenario_.ordering == Ordering::none) return;
  for (const Account* earlier : accounts_.before(*account))
    demand(earlier->reached || earlier->excused, "delivery order",
           [&] { return event.event_no + " was delivered before " + earlier->given.event_no + " of its aggregate"; });
}

void Auditor::answered(const Event& event, const Outcome& outcome, Timestamp now) {
  Attempt& attempt = attempts_.at(key_of(token_of(event)));
  attempt.outcome = outcome;
  attempt.disturbances = clock_.disturbances();
  attempt.at = now;
  // Where dead events are passed, the answer that kills one lets its followers go, before it is recorded.
  const bool fatal = outcome.kind == Outcome::Kind::rejected ||
                     (outcome.kind == Outcome::Kind::retry && event.retry_count + 1 >= event.max_retry_count);
  Account* account = accounts_.find(event.id);
  if (account != nullptr && fatal && scenario_.dead_head == DeadHead::skip) account->excused = true;
  if (account != nullptr && outcome.kind == Outcome::Kind::delivered) account->acknowledged = true;
}

void Auditor::check_outcome(const Settlement& settlement, const Account* account, Timestamp now) const {
  if (settlement.command != Command::expire) {
    const auto found = attempts_.find(key_of(settlement.token));
    demand(found != attempts_.end(), "outcome", [] { return "a relay settles what it never claimed"; });
    const Attempt& attempt = found->second;
    const Command due = command_for(attempt.outcome);
    const bool spared = attempt.offers > 1 && due == Command::fail && settlement.command == Command::release;
    demand(settlement.command == due || spared, "outcome", [&] {
      return "event " + std::to_string(settlement.token.id) + " was " +
             (attempt.outcome ? "answered" : "never offered") + ", and " + settlement.token.owner + " records " +
             std::string(to_string(settlement.command));
    });
    demand(settlement.command != Command::release || settlement.next_retry_time == attempt.due, "outcome",
           [] { return "an event that was given back lost its place"; });
    if (account != nullptr && settlement.command == Command::fail)
      check_retry_time(settlement, attempt, account->failures + 1, now);
  }
  if (account == nullptr || settlement.command == Command::release || settlement.command == Command::succeed) return;
  demand(settlement.cancel_if_dead == (account->given.event_type == kCancelledType), "outcome",
         [&] { return account->given.event_no + ": the wrong policy for dead events"; });
}

void Auditor::check_retry_time(const Settlement& settlement, const Attempt& attempt, int failures,
                               Timestamp now) const {
  if (failures >= accounts_.all().at(settlement.token.id).given.max_retry_count) return;
  demand(settlement.next_retry_time.has_value(), "retry time", [] { return "no next time, though budget is left"; });
  if (attempt.disturbances != clock_.disturbances()) return;  // the times can't be compared
  const auto step = std::min(static_cast<std::size_t>(failures), std::size(kRetryDelays)) - 1;
  const Duration least = kRetryDelays[step];
  const Duration most{static_cast<Duration::rep>(static_cast<double>(least.count()) * (1 + kRetryJitter))};
  const Duration wish = attempt.outcome->retry_after.value_or(Duration{0});
  demand(*settlement.next_retry_time >= attempt.at + std::max(least, wish), "retry time",
         [] { return "sooner than the policy or the destination says"; });
  demand(*settlement.next_retry_time <= now + std::max(most, wish), "retry time", [] { return "later than need be"; });
}

void Auditor::heartbeat(const Caller& caller, std::span<const Token> tokens) const {
  for (const auto& [id, account] : accounts_.all()) {
    if (account.status != Status::in_progress || account.holder_life != caller.life) continue;
    const bool beats =
        std::any_of(tokens.begin(), tokens.end(), [wanted = id](const Token& token) { return token.id == wanted; });
    demand(beats, "heartbeat", about(account, ": its holder lives and lets the lease run out"));
  }
  for (const auto& [claim, one] : unclaimed_) {
    const auto is_it = [&wanted = claim](const Token& token) { return key_of(token) == wanted; };
    demand(one.caller.life != caller.life || std::any_of(tokens.begin(), tokens.end(), is_it), "heartbeat",
           [] { return "an event without a claim is missing from the heartbeat"; });
  }
}

void Auditor::shut_down(const Caller& caller) const {
  for (const auto& [id, account] : accounts_.all())
    demand(account.status != Status::in_progress || account.holder_life != caller.life, "shutdown",
           about(account, " was not given back by a relay that ended"));
}

std::size_t Auditor::movable() const {
  std::size_t count = 0;
  for (const auto& [id, account] : accounts_.all()) count += is_movable(account) ? 1 : 0;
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
  const std::vector<const Account*> earlier = accounts_.before(account);
  return std::none_of(earlier.begin(), earlier.end(), [](const Account* one) { return one->dead(); });
}

void Auditor::set_deadlines(Timestamp now, Duration recovery, Duration delivery) {
  for (auto& [id, account] : accounts_.all()) {
    if (account.settled()) continue;
    const Timestamp until = account.status == Status::in_progress ? account.lease_end : account.due.value_or(now);
    account.recovered_by = std::max(until, now) + recovery;
    account.delivered_by = account.recovered_by + delivery;
    if (scenario_.ordering == Ordering::none) continue;
    for (const Account* earlier : accounts_.before(account))
      if (!earlier->settled()) account.delivered_by = std::max(account.delivered_by, earlier->delivered_by + kPoll);
  }
}

void Auditor::check_deadlines(Timestamp now) const {
  for (const auto& [id, account] : accounts_.all()) {
    const bool over = account.status == Status::in_progress && account.lease_end <= now;
    demand(!over || now <= account.recovered_by, "recovery",
           about(account, ": the lease is long over, and nobody took it back"));
    demand(!is_movable(account) || now <= account.delivered_by, "drain",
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
