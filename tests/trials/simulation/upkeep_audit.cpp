// What a store may answer to an operator, and how its rows and sums must fit the books.

#include <algorithm>

#include "simulation/demand.hpp"

namespace waybill::simulation {
namespace {

[[nodiscard]] bool matches(const EventFilter& filter, const Account& account) {
  return (!filter.event_no || *filter.event_no == account.given.event_no) &&
         (!filter.dead || *filter.dead == account.dead());
}

[[nodiscard]] std::tuple<Day, std::string, Status> day_of(const Account& account) {
  return {std::chrono::floor<std::chrono::days>(account.created), account.given.event_type, account.status};
}

}  // namespace

void Auditor::requeued(const EventFilter& filter, std::size_t count, Timestamp now) {
  std::size_t expected = 0;
  for (auto& [id, account] : accounts_.all()) {
    if (account.status != Status::failed || !matches(filter, account)) continue;
    account.status = Status::pending;
    account.failures = 0;
    account.due = account.changed = now;
    ++expected;
  }
  demand(count == expected, "operator", [&] { return "requeue says " + std::to_string(count) + " events"; });
}

void Auditor::cancelled(const EventFilter& filter, std::size_t count, Timestamp now) {
  std::size_t expected = 0;
  for (auto& [id, account] : accounts_.all()) {
    const bool allowed = account.status == Status::pending || account.status == Status::failed;
    if (!allowed || !matches(filter, account)) continue;
    accounts_.settle(account, Status::cancelled);
    cancelled_.insert(id);
    account.ended_at = moment();
    account.changed = now;
    excuse_if_out_of_the_way(account);
    ++expected;
  }
  demand(count == expected, "operator", [&] { return "cancel says " + std::to_string(count) + " events"; });
}

void Auditor::changed_scheduled(const std::string& event_no, std::optional<Timestamp> due, ChangeAnswer answer,
                                Timestamp now) {
  Account* const account = accounts_.find(event_no);
  const bool is_untried = account != nullptr && account->claims == 0 && account->due;
  const bool waits = is_untried && account->status == Status::pending && *account->due > now;
  const bool is_repeated =
      is_untried && !due && account->status == Status::cancelled && *account->due > account->changed;
  const ChangeAnswer right = account == nullptr     ? ChangeAnswer::unknown
                             : waits || is_repeated ? ChangeAnswer::done
                                                    : ChangeAnswer::too_late;
  demand(answer == right, "answer", [&] { return event_no + ": the answer is " + std::string(to_string(answer)); });
  if (!waits) return;
  account->changed = now;
  account->due = due.value_or(*account->due);
  if (due) return;
  accounts_.settle(*account, Status::cancelled);
  cancelled_.insert(account->id);
  account->ended_at = moment();
  excuse_if_out_of_the_way(*account);
}

std::vector<std::int64_t> Auditor::finished_before(Timestamp before, bool archived_too) const {
  std::vector<std::int64_t> ids;
  for (const auto& [id, account] : accounts_.all())
    if (account.settled() && account.changed < before && (archived_too || !account.archived)) ids.push_back(id);
  return ids;
}

namespace {

/// An event stays while a subscription is owed it. Deliveries finds one that was lost that way.
bool is_right_count(const Scenario& scenario, std::size_t removed, std::size_t finished) {
  return scenario.has_subscriptions() ? removed <= finished : removed == finished;
}

/// What was finished under a clock that was behind begins to age anew.
std::vector<std::int64_t> without_redated(std::vector<std::int64_t> ids, Accounts& accounts, Timestamp before,
                                          IEventRepository& store) {
  if (!store.note("wrong times")) return ids;
  std::erase_if(ids, [&](std::int64_t id) {
    const auto row = store.find(accounts.find(id)->given.event_no);
    return row && row->update_time >= before;
  });
  return ids;
}

}  // namespace

void Auditor::archived(Timestamp before, std::size_t limit, std::size_t count, IEventRepository& store) {
  const std::vector<std::int64_t> ids = without_redated(finished_before(before, false), accounts_, before, store);
  demand(is_right_count(scenario_, count, std::min(limit, ids.size())), "operator",
         [&] { return "archive says " + std::to_string(count) + " of " + std::to_string(ids.size()) + " events"; });
  for (const std::int64_t id : ids) {
    Account& account = *accounts_.find(id);
    const auto row = store.find(account.given.event_no);
    demand(row.has_value(), "lost", about(account, " is gone since archive ran"));
    account.archived = row->archived;
  }
  compare(store, false);
}

void Auditor::purge(std::int64_t id) {
  if (scenario_.has_built_in_store) ++purged_by_day_[day_of(*accounts_.find(id))];
  accounts_.close(id);
  ++purged_;
}

void Auditor::purged(Timestamp before, std::size_t limit, std::size_t count, IEventRepository& store) {
  const std::vector<std::int64_t> ids = without_redated(finished_before(before, true), accounts_, before, store);
  for (const std::int64_t id : ids)
    if (!store.find(accounts_.find(id)->given.event_no)) purge(id);
  compare(store, false);
  demand(is_right_count(scenario_, count, std::min(limit, ids.size())), "operator",
         [&] { return "purge says " + std::to_string(count) + " of " + std::to_string(ids.size()) + " events"; });
}

void Auditor::compare_row(const Event& row) const {
  const auto found = accounts_.all().find(row.id);
  const auto say = [&](const char* what) { return [&row, what] { return row.event_no + what; }; };
  demand(found != accounts_.all().end(), "books", say(" is in the store and was never accepted, or was purged"));
  const Account& account = found->second;
  demand(same_content(row, account.given), "content", say(" is not what was appended"));
  demand(row.publish_status == account.status, "books", [&] {
    return row.event_no + " is " + std::string(to_string(row.publish_status)) + " and should be " +
           std::string(to_string(account.status));
  });
  demand(row.retry_count == account.failures, "books", say(": the wrong number of failures"));
  demand(row.version == account.claims, "books", say(": the wrong number of claims"));
  const bool held = account.status == Status::in_progress;
  demand(row.locked_by.value_or("") == account.holder && row.lock_until.has_value() == held, "books",
         say(": held by the wrong relay"));
  demand(!held || row.lock_until == account.lease_end, "books", say(": the lease ends at the wrong time"));
  demand(held || account.settled() || row.next_retry_time == account.due, "books", say(": due at the wrong time"));
}

void Auditor::compare_sums(IEventRepository& store) const {
  const Stats stats = store.stats({});
  const Backlog backlog = store.backlog();
  std::array<std::uint64_t, 5> by_status{};
  std::uint64_t archived = 0;
  std::uint64_t dead = 0;
  for (const auto& [id, account] : accounts_.all()) {
    if (account.archived)
      ++archived;
    else
      ++by_status[static_cast<std::size_t>(account.status)];
    dead += account.dead() ? 1 : 0;
  }
  const auto say = [](const char* what) {
    return [what] { return std::string("the wrong number of events ") + what; };
  };
  demand(stats.by_status == by_status, "sums", say("by status"));
  demand(stats.dead == dead, "sums", say("that are dead"));
  demand(stats.archived == archived, "sums", say("archived"));
  demand(stats.purged == purged_, "sums", say("purged"));
  demand(stats.dropped == dropped_, "sums", say("dropped"));
  demand(backlog.depth() + backlog.scheduled == by_status[0] + by_status[1] + by_status[3] - dead, "sums",
         say("in the backlog"));
  std::uint64_t all = archived + purged_ + dropped_;
  for (const std::uint64_t count : by_status) all += count;
  demand(all == accounts_.opened(), "sums", say("accepted"));
}

void Auditor::compare_days(IEventRepository& store) const {
  while (store.rollup(1).more) {
  }
  auto days = purged_by_day_;
  for (const auto& [id, account] : accounts_.all()) ++days[day_of(account)];
  for (const DailyCount& line : store.daily_stats({})) {
    const auto found = days.find({line.day, line.event_type, line.status});
    demand(found != days.end() && found->second == line.count, "days",
           [&] { return format_day(line.day) + " has the wrong number of " + line.event_type; });
    days.erase(found);
  }
  demand(days.empty(), "days", [] { return "events are missing from the daily counts"; });
}

void Auditor::compare(IEventRepository& store, bool thorough) {
  std::set<std::int64_t> stored;
  for (const Event& row : store.query({}, Page{accounts_.opened() + 1, false, std::nullopt})) {
    compare_row(row);
    stored.insert(row.id);
  }
  for (const auto& [id, account] : accounts_.all()) {
    const auto say = about(account, " was accepted and is lost");
    demand(stored.count(id) == (account.archived ? 0 : 1), "lost", say);
    if (!account.archived || !thorough) continue;
    const std::optional<Event> row = store.find(account.given.event_no);
    demand(row && row->archived, "lost", say);
    compare_row(*row);
  }
  compare_sums(store);
  if (thorough) compare_days(store);
}

}  // namespace waybill::simulation
