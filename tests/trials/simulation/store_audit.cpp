// What a store may answer to delivery calls.

#include <algorithm>

#include "simulation/demand.hpp"

namespace waybill::simulation {
namespace {

[[nodiscard]] const RouteRule* rule_for(const RouteFilter& routes, const Account& account) {
  for (const RouteRule& rule : routes)
    if (rule.pattern.topic == "*" || rule.pattern.topic == account.given.topic) return &rule;
  return nullptr;
}

[[nodiscard]] bool takes(const ClaimRequest& request, const Account& account) {
  const RouteRule* const rule = rule_for(request.routes, account);
  return (rule != nullptr ? rule->take : request.routes.empty()) && request.partitions.has(account.given.aggregate_id);
}

/// The limits of a route in trouble leave it to the store which events it takes.
[[nodiscard]] bool must_take(const ClaimRequest& request, const Account& account) {
  const RouteRule* const rule = rule_for(request.routes, account);
  const bool is_limited = rule != nullptr && (rule->endpoints || (rule->retries && account.status == Status::failed));
  return !is_limited && takes(request, account);
}

[[nodiscard]] bool holds(const Account* account, const Token& token) {
  return account != nullptr && account->status == Status::in_progress && account->claims == token.version &&
         account->holder == token.owner;
}

}  // namespace

void Auditor::appended(std::span<const NewEvent> events, std::span<const AppendResult> results, Timestamp now) {
  demand(results.size() == events.size(), "append", [] { return "not one answer for each event"; });
  const std::size_t before = accounts_.unsettled().size();
  accounts_.passes_bad_events = scenario_.dead_head == DeadHead::skip;
  for (std::size_t at = 0; at < events.size(); ++at) {
    const NewEvent& event = events[at];
    const AppendResult& result = results[at];
    const Account* known = accounts_.find(event.event_no);
    AppendStatus expected = AppendStatus::inserted;
    if (known != nullptr)
      expected = known->status == Status::cancelled ? AppendStatus::cancelled : AppendStatus::duplicate;
    if (known != nullptr && !same_content(known->given, event)) expected = AppendStatus::conflict;
    // The row keeps only one due time. If that was moved, and by its last change the given one is still to come (it was
    // sent early, or the clock was set back), the store can't tell a repeat from a new schedule, and must not swallow
    // it.
    if (known != nullptr && result.difference == "next_retry_time" && known->due != event.next_retry_time &&
        event.next_retry_time > known->changed)
      expected = AppendStatus::conflict;
    demand(result.status == expected, "append", [&] { return event.event_no + ": the wrong answer"; });
    if (known != nullptr) {
      demand(result.id == known->id, "append", [&] { return event.event_no + " has another id than before"; });
      continue;
    }
    demand(result.id > last_id_, "append", [&] { return event.event_no + ": its id does not rise"; });
    last_id_ = result.id;
    accounts_.open(event, result.id, now);
  }
  drop_oldest(accounts_.unsettled().size() - before);
}

void Auditor::refused(std::span<const NewEvent> events) const {
  demand(scenario_.max_events != 0 && accounts_.unsettled().size() + events.size() > scenario_.max_events, "full",
         [] { return "an append was refused though there was room"; });
}

void Auditor::drop_oldest(std::size_t appended) {
  if (scenario_.max_events == 0 || appended == 0) return;
  std::size_t places = scenario_.max_events;
  if (scenario_.drop_oldest) {
    const auto is_leased = [](const auto& entry) { return entry.second.status == Status::in_progress; };
    const auto leased =
        static_cast<std::size_t>(std::count_if(accounts_.all().begin(), accounts_.all().end(), is_leased));
    places = std::max(places, leased + std::min(appended, places));
  }
  for (std::size_t unsettled = accounts_.unsettled().size(); unsettled > places; --unsettled) {
    const auto oldest = std::find_if(accounts_.all().begin(), accounts_.all().end(), [](const auto& entry) {
      return entry.second.status == Status::pending || entry.second.status == Status::failed;
    });
    demand(scenario_.drop_oldest && oldest != accounts_.all().end(), "full",
           [] { return "an append was taken though there was no room"; });
    accounts_.close(oldest->first);
    ++dropped_;
  }
}

bool Auditor::is_blocked(const Account& account, const std::set<std::int64_t>& taken, Timestamp now) const {
  if (scenario_.ordering == Ordering::none) return false;
  const auto is_open = [&](const Account& one) {
    return !one.settled() && !(scenario_.dead_head == DeadHead::skip && one.dead()) && !one.steps_aside(now);
  };
  const auto blocks = [&](const Account& one) {
    return is_open(one) && !taken.contains(one.id) && accounts_.goes_before(one, account, is_open);
  };
  if (accounts_.find_before(account, blocks) != nullptr) return true;
  const Accounts::Index& mates = accounts_.beside(account);
  return account.scheduled() && !account.steps_aside(now) &&
         std::any_of(mates.upper_bound(account.id), mates.end(),
                     [&](const auto& later) { return blocks(*later.second); });
}

// An event that had a time to wait for does not go beside a later one that has passed it and is still in progress.
bool Auditor::is_overtaken(const Account& account) const {
  if (scenario_.ordering == Ordering::none || account.status != Status::pending || !account.due) return false;
  const Accounts::Index& mates = accounts_.beside(account);
  return std::any_of(mates.upper_bound(account.id), mates.end(),
                     [](const auto& later) { return later.second->status == Status::in_progress; });
}

void Auditor::note_passed(const Account& account, const std::set<std::int64_t>& taken) {
  if (scenario_.traffic.delayed == 0) return;
  for (const auto& [id, earlier] : accounts_.beside(account)) {
    if (id >= account.id) return;
    if (earlier->scheduled() && !taken.contains(id)) earlier->passed_by = std::max(earlier->passed_by, account.id);
  }
}

void Auditor::check_claimed(const ClaimRequest& request, const Event& event, Timestamp now) {
  const Account* account = accounts_.find(event.id);
  const auto say = [&](const char* what) { return [&event, what] { return event.event_no + what; }; };
  demand(account != nullptr, "claim", say(" was claimed and does not exist"));
  demand(account->waiting(), "claim", say(" was claimed, but it is dead, held or settled"));
  demand(!account->due || *account->due <= now, "claim", say(" was claimed before it was due"));
  demand(takes(request, *account), "claim", say(" was claimed for a route that is shut"));
  demand(event.version == account->claims + 1, "fencing", say(": the claim does not have the next version"));
  demand(event.locked_by == request.owner && event.lock_until == now + request.lease, "claim",
         say(": the lease is not what was asked for"));
  demand(event.retry_count == account->failures, "books", say(": the wrong number of failures"));
  demand(same_content(event, account->given), "content", say(" is not what was appended"));
}

// A claim that takes something is followed by another at once. One that takes nothing sends the relay to sleep.
void Auditor::check_nothing_missed(const ClaimRequest& request, const ClaimResult& result, Timestamp now) const {
  if (!result.events.empty() || result.more) return;
  for (const auto& [id, open] : accounts_.unsettled()) {
    const Account& account = *open;
    if (!account.waiting() || is_behind(account, now) || !must_take(request, account)) continue;
    demand(account.due && *account.due > now, "missed",
           about(account, " is due, and a claim that took nothing said that this was all"));
    demand(result.next_due && *result.next_due <= *account.due, "missed",
           about(account, " will be due before the claim said that something would"));
  }
}

// New events are not starved by failing ones, nor the reverse. Seen where nothing else decides what is taken.
void Auditor::check_shares(const ClaimRequest& request, const std::set<std::int64_t>& taken, Timestamp now) const {
  const auto is_open = [](const RouteRule& rule) { return rule.take && !rule.endpoints && !rule.retries; };
  const bool open = request.partitions.all() && std::all_of(request.routes.begin(), request.routes.end(), is_open);
  if (!open || request.ordering != Ordering::none || request.limit < 3) return;
  const std::size_t share = std::max<std::size_t>(1, request.limit * request.retry_percent / 100);
  const std::size_t kept[]{request.limit - 2 * share, share, share};
  constexpr const char* kKinds[]{"new", "scheduled", "failed"};
  std::size_t due[3]{};
  std::size_t got[3]{};
  for (const auto& [id, account] : accounts_.unsettled()) {
    if (!account->waiting() || (account->due && *account->due > now)) continue;
    const int kind = account->status == Status::failed ? 2 : account->due ? 1 : 0;
    ++due[kind];
    got[kind] += taken.count(id);
  }
  // A ClaimSelector shares a claim among the first 500 events that could go. Those behind them wait their turn.
  if (!scenario_.has_built_in_store && due[0] + due[1] + due[2] > 500) return;
  for (int kind = 0; kind < 3; ++kind)
    demand(got[kind] >= std::min(kept[kind], due[kind]), "shares",
           [&] { return std::string(kKinds[kind]) + " events did not get their share of a claim"; });
}

void Auditor::claimed(const ClaimRequest& request, const ClaimResult& result, Timestamp now, const Caller& caller,
                      bool heard) {
  demand(result.events.size() <= request.limit, "claim", [] { return "more events than asked for"; });
  // A claim that write-once has narrowed need not take all that is due, and a listed one leaves order to its caller.
  const bool is_narrowed = request.restriction != nullptr;
  const bool is_listed = scope_of(request) == ClaimRestriction::Scope::listed;
  if (!is_narrowed) check_nothing_missed(request, result, now);
  if (is_listed) check_holds_partitions(result, caller);
  std::set<std::int64_t> taken;
  for (const Event& event : result.events) {
    check_claimed(request, event, now);
    demand(taken.empty() || event.id > *taken.rbegin(), "claim", [] { return "events not in the order of their ids"; });
    taken.insert(event.id);
  }
  for (const std::int64_t id : taken) {
    const Account& account = *accounts_.find(id);
    demand(is_listed || !is_blocked(account, taken, now), "order",
           about(account, " was claimed before an earlier one of its aggregate was settled"));
    demand(!account.scheduled() || !is_overtaken(account), "order",
           about(account, " was claimed while an event that has passed it is in progress"));
    note_passed(account, taken);
  }
  if (!is_narrowed) check_shares(request, taken, now);
  for (const std::int64_t id : taken) {
    Account& account = *accounts_.find(id);
    account.status = Status::in_progress;
    ++account.claims;
    account.holder = request.owner;
    account.holder_life = heard && !is_narrowed ? caller.life : 0;
    account.lease_end = now + request.lease;
    account.claimed = account.changed = now;
    // The row of an event in flight is claimed late. From now on its own lease protects it, and not the partition's.
    if (unclaimed_.erase({id, account.claims, request.owner}) != 0 && heard) account.holder_life = caller.life;
    if (!is_narrowed) attempts_[{id, account.claims, request.owner}].due = account.due;
  }
}

void Auditor::settled(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses, Timestamp now) {
  demand(statuses.size() == settlements.size(), "fencing", [] { return "not one answer for each settlement"; });
  for (std::size_t at = 0; at < settlements.size(); ++at) {
    const Settlement& settlement = settlements[at];
    Account* account = accounts_.find(settlement.token.id);
    const bool expires = settlement.command == Command::expire;
    const bool valid = holds(account, settlement.token) && (!expires || account->lease_end <= now);
    demand(valid == (statuses[at] == SettleStatus::applied), expires ? "recovery" : "fencing", [&] {
      return (account == nullptr ? "a purged event" : account->given.event_no) + ": " +
             std::string(to_string(settlement.command)) + " by " + settlement.token.owner +
             (valid ? " was refused, though the lease was his" : " was recorded, though he had no right to it");
    });
    if (expires || !scenario_.write_once) check_outcome(settlement, valid ? account : nullptr, now);
    if (valid) apply(settlement, *account, now);
  }
}

void Auditor::apply(const Settlement& settlement, Account& account, Timestamp now) {
  account.changed = now;
  account.holder.clear();
  if (settlement.command == Command::succeed) {
    accounts_.settle(account, Status::succeeded);
    account.ended_at = moment();
    return;
  }
  account.due = settlement.next_retry_time;
  if (settlement.command == Command::release) {
    account.status = Status::pending;
    return;
  }
  account.status = Status::failed;
  const AttemptCharge charge = settlement.charge.value_or(AttemptCharge{});
  account.failures += charge.attempts;
  if (charge.limit != 0) account.most_failures = charge.limit;
  if (settlement.command == Command::reject || account.failures >= account.most_failures) account.due.reset();
  if (account.dead() && settlement.cancel_if_dead) {
    accounts_.settle(account, Status::cancelled);
    cancelled_.insert(account.id);
    account.ended_at = moment();
  }
  excuse_if_out_of_the_way(account);
}

void Auditor::excuse_if_out_of_the_way(Account& account) const {
  if (account.status == Status::cancelled || (account.dead() && scenario_.dead_head == DeadHead::skip))
    account.excused = true;
}

void Auditor::extended(std::span<const Token> tokens, std::span<const SettleStatus> statuses, Timestamp now,
                       Duration lease) {
  demand(statuses.size() == tokens.size(), "fencing", [] { return "not one answer for each token"; });
  for (std::size_t at = 0; at < tokens.size(); ++at) {
    Account* account = accounts_.find(tokens[at].id);
    const bool valid = holds(account, tokens[at]);
    demand(valid == (statuses[at] == SettleStatus::applied), "fencing", [&] {
      return "event " + std::to_string(tokens[at].id) + ": a lease was " + (valid ? "not " : "") +
             "extended against the right of " + tokens[at].owner;
    });
    if (!valid) continue;
    account->lease_end = now + lease;
    account->changed = now;
  }
}

// Only a wait that began in the future may move, and keeps its length. compare() finds any other that did.
void Auditor::restarted(IEventRepository& store, Timestamp now) {
  if (clock_.disturbances() == 0) return;
  for (const auto& entry : accounts_.unsettled()) {
    Account& account = *entry.second;
    const bool held = account.status == Status::in_progress;
    if (account.claims == 0 || !(held || (account.waiting() && account.due))) continue;
    Timestamp& end = held ? account.lease_end : *account.due;
    if (end <= now || (account.changed <= now && (held || account.claimed <= now))) continue;
    const std::optional<Event> row = store.find(account.given.event_no);
    if (!row || row->update_time != now) continue;
    const Timestamp stored = (held ? row->lock_until : row->next_retry_time).value_or(end);
    if (stored == end) continue;
    const auto runs_from = [&](Timestamp start) { return stored - now == std::max(end - start, Duration{0}); };
    demand(runs_from(account.changed) || (!held && runs_from(account.claimed)), "books",
           about(account, ": its wait was started again with another length"));
    end = stored;
    account.changed = now;
    if (!held) account.claimed = std::min(account.claimed, now);
  }
}

void Auditor::expired(std::span<const ExpiredLease> leases, std::size_t limit, Timestamp now) const {
  std::size_t over = 0;
  for (const auto& [id, account] : accounts_.unsettled())
    over += account->status == Status::in_progress && account->lease_end <= now ? 1 : 0;
  demand(leases.size() == std::min(limit, over), "recovery", [&] {
    return std::to_string(over) + " leases are over, and " + std::to_string(leases.size()) + " were told";
  });
}

}  // namespace waybill::simulation
