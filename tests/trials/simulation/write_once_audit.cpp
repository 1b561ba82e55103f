// What may happen to events that are delivered without a claim (docs/concepts/write-once.md).

#include <algorithm>
#include <bit>
#include <limits>
#include <sstream>

#include "simulation/demand.hpp"

namespace waybill::simulation {
namespace {

constexpr std::uint64_t kNotRenewed = std::numeric_limits<std::uint64_t>::max();

struct LeaseLine {
  Timestamp since;
  Timestamp until;
  std::array<std::uint64_t, 2> partitions;  ///< Of each route.
  std::string program;
};

std::vector<LeaseLine> lease_lines(std::string_view note) {
  std::vector<LeaseLine> lines;
  std::istringstream text{std::string(note)};
  for (std::string line; std::getline(text, line);) {
    // The partitions of all routes come first. Those of each follow the name if they differ, some after a `-`.
    const std::size_t routes = std::min(line.find('\t'), line.size());
    std::replace(line.begin() + static_cast<std::ptrdiff_t>(routes), line.end(), '-', ' ');
    std::istringstream words(line);
    std::int64_t since = 0;
    std::int64_t until = 0;
    std::uint64_t partitions = 0;
    std::string program;
    words >> since >> until >> partitions >> program;
    lines.push_back({Timestamp{Duration{since}}, Timestamp{Duration{until}}, {partitions, partitions}, program});
    for (std::uint64_t& of_route : lines.back().partitions)
      if (words >> partitions) of_route = partitions;
  }
  return lines;
}

bool is_new(const Account& account) { return account.status == Status::pending && !account.due; }

}  // namespace

void Auditor::read_leases(std::string_view note, const Caller& caller, Timestamp now) {
  // A lease that began in the future holds, unless the reader's own clock is wrong.
  const bool clocks_differ = scenario_.faults.clock_skews != 0;
  for (const LeaseLine& line : lease_lines(note))
    if (line.program != caller.program && (line.until <= now || (clocks_differ && line.since > now)))
      leases_[line.program].doubtful_until = kNotRenewed;
}

void Auditor::wrote_leases(std::string_view before, std::string_view after, Caller& caller) {
  for (const LeaseLine& line : lease_lines(before)) leases_[line.program].partitions = {};
  std::array<std::uint64_t, 2> taken{};
  for (const LeaseLine& line : lease_lines(after)) {
    if (!leases_.contains(line.program)) caller.program = line.program;
    for (std::size_t route = 0; route < scenario_.routes; ++route) {
      demand((taken[route] & line.partitions[route]) == 0, "fencing", [] { return "two programs hold one partition"; });
      taken[route] |= line.partitions[route];
    }
    leases_[line.program].until = line.until;
    leases_[line.program].partitions = line.partitions;
  }
  if (Lease& own = leases_[caller.program]; own.doubtful_until == kNotRenewed) own.doubtful_until = moment();
}

int Auditor::partitions_of(const Caller& caller) const {
  const auto lease = leases_.find(caller.program);
  return lease == leases_.end() ? 0 : std::popcount(lease->second.partitions[0] | lease->second.partitions[1]);
}

bool Auditor::is_sound_since(const Caller& caller, std::uint64_t moment) const {
  const auto lease = leases_.find(caller.program);
  return lease == leases_.end() || lease->second.doubtful_until < moment;
}

void Auditor::check_holds_partitions(const ClaimResult& result, const Caller& caller) const {
  const auto lease = leases_.find(caller.program);
  for (const Event& event : result.events) {
    const std::size_t route = scenario_.route_of(event.topic.value_or(""));
    const Partitions held{lease == leases_.end() ? 0 : lease->second.partitions[route]};
    demand(held.has(event.aggregate_id), "fencing",
           [&] { return event.event_no + " was claimed by a relay that has lost its partition"; });
  }
}

void Auditor::check_handed_out(const Account& account, const std::set<std::int64_t>& taken, const Caller& caller,
                               std::uint64_t begun, Timestamp earliest) const {
  demand(account.ended_at == 0 || account.ended_at > begun, "claim", about(account, " was handed out, but is settled"));
  const auto is_awaited = [&](const Account& one) {
    if (one.acknowledged || one.excused || taken.contains(one.id) || one.steps_aside(earliest)) return false;
    // The claim of an event with a due time has been checked, and may have passed a scheduled one.
    return one.passed_by < account.id &&
           accounts_.goes_before(one, account, [](const Account& other) { return !other.excused; });
  };
  demand(scenario_.ordering == Ordering::none || accounts_.find_before(account, is_awaited) == nullptr, "order",
         about(account, " was handed out before an earlier one of its aggregate was delivered"));
  if (!is_sound_since(caller, begun)) return;
  for (auto one = unclaimed_.lower_bound({account.id, 0, ""});
       one != unclaimed_.end() && std::get<0>(one->first) == account.id; ++one)
    demand(!is_sound_since(one->second.caller, one->second.since), "repeated",
           about(account, " was handed out while a relay with a sound lease has it"));
}

void Auditor::handed_out(const ClaimRequest& request, const ClaimResult& result, const Caller& caller,
                         std::uint64_t begun, Timestamp earliest) {
  demand(result.events.size() <= request.limit, "claim", [] { return "more events than asked for"; });
  std::set<std::int64_t> taken;
  for (const Event& event : result.events) {
    const Claim claim = key_of(token_of(event));
    attempts_[claim] = {.due = event.next_retry_time, .outcome = {}, .failures = event.retry_count};
    Account* account = accounts_.find(event.id);
    if (account == nullptr) continue;  // The event was dropped or purged during the call.
    check_handed_out(*account, taken, caller, begun, earliest);
    note_passed(*account, taken);
    taken.insert(event.id);
    if (account->claims < event.version) {
      demand(!account->due, "claim", about(*account, " has a due time, and was handed out without a claim"));
      unclaimed_[claim] = {caller, begun};
    } else if (account->claims == event.version && account->holder == request.owner) {
      account->holder_life = caller.life;
    }
  }
  const auto in_hand = std::count_if(unclaimed_.begin(), unclaimed_.end(), [&](const auto& one) {
    return one.second.caller.life == caller.life && std::get<2>(one.first) == request.owner;
  });
  demand(static_cast<std::size_t>(in_hand) <= scenario_.batch * (scenario_.overlap ? 2 : 1), "repeated",
         [] { return "a crash would now repeat more than a batch, or two with overlap"; });
}

// Any other outcome than a success may free the event before the call returns.
void Auditor::handing_back(std::span<const Settlement> settlements, Timestamp now) {
  for (const Settlement& settlement : settlements) {
    if (settlement.command == Command::expire) continue;
    const Account* account = accounts_.find(settlement.token.id);
    const auto attempt = attempts_.find(key_of(settlement.token));
    const bool is_current =
        account != nullptr && attempt != attempts_.end() && attempt->second.failures == account->failures;
    check_outcome(settlement, is_current ? account : nullptr, now);
    const auto one = unclaimed_.find(key_of(settlement.token));
    if (one == unclaimed_.end()) continue;
    one->second.settling = true;
    if (settlement.command != Command::succeed) unclaimed_.erase(one);
  }
}

void Auditor::handed_back(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses) {
  demand(statuses.size() == settlements.size(), "fencing", [] { return "not one answer for each settlement"; });
  for (std::size_t at = 0; at < settlements.size(); ++at) {
    const Token& token = settlements[at].token;
    if (settlements[at].command != Command::succeed) continue;
    const auto one = unclaimed_.extract(key_of(token));
    Account* account = accounts_.find(token.id);
    if (!one || account == nullptr || !is_sound_since(one.mapped().caller, one.mapped().since)) continue;
    demand(!is_new(*account) || account->claims >= token.version, "fencing",
           about(*account, ": its row was not written, though the lease was sound and the row unchanged"));
  }
}

void Auditor::kept(std::span<const Token> tokens, std::span<const SettleStatus> statuses, std::uint64_t begun,
                   Timestamp now) const {
  for (std::size_t at = 0; at < tokens.size(); ++at) {
    const auto one = unclaimed_.find(key_of(tokens[at]));
    if (one == unclaimed_.end() || one->second.settling || !is_sound_since(one->second.caller, one->second.since))
      continue;
    if (one->second.since > begun) continue;  // It was given back during the call, and handed out with the same token.
    const auto account = accounts_.all().find(tokens[at].id);
    if (account == accounts_.all().end() || !is_new(account->second)) continue;
    const Lease& lease = leases_.at(one->second.caller.program);
    demand(statuses[at] == SettleStatus::applied && lease.until > now + scenario_.lease / 2, "heartbeat",
           about(account->second, ": its holder lives and lets the lease on its partition run out"));
  }
}

void Auditor::gone(const Caller& caller) {
  std::erase_if(unclaimed_, [&](const auto& one) { return one.second.caller.life == caller.life; });
}

void Auditor::complete(Account& account, Timestamp now) {
  demand(account.acknowledged, "lost", about(account, " is called delivered and never was"));
  accounts_.settle(account, Status::succeeded);
  ++account.claims;
  account.changed = now;
  account.ended_at = moment();
}

void Auditor::completed(std::span<const Completion> events, std::span<const SettleStatus> statuses, bool purges,
                        Timestamp now) {
  demand(statuses.size() == events.size(), "fencing", [] { return "not one answer for each completion"; });
  std::set<std::int64_t> written;
  for (std::size_t at = 0; at < events.size(); ++at) {
    Account* account = accounts_.find(events[at].id);
    const bool is_open = account != nullptr && is_new(*account) &&
                         events[at].fingerprint == fingerprint_of_number(account->given.event_no, account->claims);
    const bool is_done = account != nullptr && account->status == Status::succeeded && !account->archived;
    demand((is_open || is_done) == (statuses[at] == SettleStatus::applied), "fencing",
           [&] { return name_of(events[at].id) + ": the wrong answer to its completion"; });
    if (!is_open) continue;
    complete(*account, now);
    written.insert(account->id);
  }
  if (purges)
    for (const std::int64_t id : written) purge(id);
}

}  // namespace waybill::simulation
