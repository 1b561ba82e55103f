#include "simulation/faulty_store.hpp"

#include <algorithm>
#include <thread>

#include "core/internal/notes.hpp"
#include "simulation/demand.hpp"
#include "simulation/destination.hpp"

namespace waybill::simulation {
namespace {

constexpr const char* kBefore = "before the commit";
constexpr const char* kWithin = "within the transaction";
constexpr const char* kAfter = "after the commit";

/// SQLite on a device does not write the claim of a probe. The auditor knows only claims that lease their rows.
ClaimRequest written(ClaimRequest request) {
  request.probe = false;
  return request;
}

}  // namespace

void FaultyStore::refuse(const char* what) {
  Chance& chance = world_.chance;
  const bool goes_away = chance.permille(world_.faults.away);
  const bool busy = chance.permille(world_.faults.busy);
  if (goes_away) world_.store_away_until = elapsed() + chance.between(100ms, 20s);
  const bool is_away = elapsed() < world_.store_away_until;
  if (!is_away && !busy) return;
  world_.disturb(&process_);
  world_.history.count(is_away ? "store away" : "store busy");
  world_.tell([&] { return std::string(what) + (is_away ? ": the store is away" : ": the store is busy"); });
  throw StorageError(is_away ? ErrorCode::unavailable : ErrorCode::busy, is_away ? "away" : "busy");
}

void FaultyStore::delay(const char* what, int times_as_likely) {
  if (!world_.chance.permille(world_.faults.delay * times_as_likely)) return;
  world_.history.count("call delayed");
  world_.tell([&] { return std::string(what) + ": is on its way for long"; });
  const Duration length = world_.chance.between(0s, world_.scenario.lease * 2);
  world_.disturb(&process_, length);
  std::this_thread::sleep_for(length);
}

void FaultyStore::take_time() { std::this_thread::sleep_for(world_.scenario.store_takes); }

// A producer or an operator who dies is started again by its user, and does the same as after a lost answer.
void FaultyStore::leave(const char* what, bool dies, const char* when) {
  world_.history.count(dies ? "crash in a call" : "answer lost");
  world_.tell([&] { return std::string(what) + (dies ? ": killed " : ": the answer is lost ") + when; });
  world_.disturb(&process_);
  if (dies && process_.relay != Process::kNoRelay) world_.kill(process_);
  throw StorageError(ErrorCode::outcome_unknown, "lost");
}

// The call and what the auditor makes of it are one step, since no thread waits in between.
template <class Call, class Watch>
auto FaultyStore::meddle(const char* what, Call call, Watch watch, int readings) -> decltype(call()) {
  refuse(what);
  take_time();
  delay(what);
  Chance& chance = world_.chance;
  const bool dies = chance.permille(world_.faults.crash);
  const bool lost = chance.permille(world_.faults.answer_lost);
  const int when = chance.between(0, 2);
  const bool heard = !dies && !lost;
  if (!heard && when == 0) leave(what, dies, kBefore);
  try {
    world_.clock->crash_at_reading(dies && when == 1 ? readings : 0);
    auto answer = call();
    world_.clock->crash_at_reading(0);
    world_.judge([&] {
      watch(answer, world_.clock->now(), heard);
      if (world_.auditor.is_comparison_due()) world_.auditor.compare(*inner_, false);
    });
    if (heard) return answer;
  } catch (const Crash&) {
    leave(what, true, kWithin);
  } catch (const StorageError& error) {
    world_.clock->crash_at_reading(0);
    // Nothing else is ever wrong with the stores here, and each has a transaction to itself.
    world_.judge([&] {
      demand(error.code() == ErrorCode::full, "store", [&] { return std::string(what) + ": " + error.what(); });
    });
    throw;
  }
  leave(what, dies, kAfter);
}

void FaultyStore::meddle_with_write(const char* what, const std::function<void()>& call,
                                    const std::function<void(bool)>& watch) {
  const auto call_with_answer = [&] {
    call();
    return true;
  };
  meddle(
      what, call_with_answer, [&](bool, Timestamp, bool heard) { watch(heard); }, 0);
}

template <class Call>
auto FaultyStore::read(const char* what, Call call) -> decltype(call()) {
  if (elapsed() >= world_.store_away_until && !(world_.faults != Faults{} && world_.chance.permille(100)))
    return call();
  return meddle(
      what, call, [](const auto&, Timestamp, bool) {}, 0);
}

Timestamp FaultyStore::now() {
  if (elapsed() < world_.store_away_until) {
    world_.clock->disturb();
    refuse("now");
  }
  return inner_->now();
}

std::vector<AppendResult> FaultyStore::append(std::span<const NewEvent> events) {
  if (world_.chance.permille(world_.faults.full)) {
    world_.history.count("disk full");
    throw StorageError(ErrorCode::full, "disk full");
  }
  const auto call = [&] {
    try {
      return inner_->append(events);
    } catch (const StorageError& error) {
      if (error.code() == ErrorCode::full) world_.judge([&] { world_.auditor.refused(events); });
      world_.history.count("buffer full");
      throw;
    }
  };
  return meddle("append", call, [&](const std::vector<AppendResult>& results, Timestamp now, bool) {
    world_.tell([&] {
      std::string line = "appends";
      for (std::size_t at = 0; at < events.size() && at < results.size(); ++at) {
        constexpr const char* kAnswers[]{"", " (duplicate)", " (conflict)", " (cancelled)"};
        line += ' ' + events[at].event_no + kAnswers[static_cast<std::size_t>(results[at].status)];
      }
      return line;
    });
    world_.auditor.appended(events, results, now);
    for (std::size_t at = 0; at < events.size(); ++at)
      if (results[at].status == AppendStatus::inserted) world_.deliveries.appended(events[at], results[at].id, now);
  });
}

void FaultyStore::watch_claim(const ClaimRequest& request, const ClaimResult& result, Timestamp now, bool heard) {
  if (!result.events.empty())
    world_.tell([&] {
      std::string line = "claims";
      for (const Event& event : result.events) line += ' ' + event.event_no + '/' + std::to_string(event.version);
      return line;
    });
  world_.auditor.claimed(request, result, now, process_.caller, heard);
  for (const Event& event : result.events)
    world_.destinations[world_.scenario.route_of(event.topic.value_or(""))]->window_judge().claimed(event);
}

void FaultyStore::watch_settlements(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses,
                                    Timestamp now) {
  world_.tell([&] { return "settles" + list(settlements); });
  ++world_.commits;
  for (std::size_t at = 0; at < settlements.size() && at < statuses.size(); ++at) {
    const bool is_expiry = settlements[at].command == Command::expire;
    if (!is_expiry && statuses[at] == SettleStatus::fenced) world_.history.count("stale owner fenced");
    const Account* const account = world_.auditor.account(settlements[at].token.id);
    // A fenced expiry is an old one, as that of a relay which was frozen after it had read the leases.
    if (statuses[at] != SettleStatus::applied) continue;
    if (!is_expiry || account == nullptr || account->holder_life == 0 || account->lease_end > now) continue;
    // A relay that nothing has hindered for two leases has had six heartbeats, and clocks that differ excuse it too.
    const Process& holder = world_.processes.at(static_cast<std::size_t>(account->holder_life) - 1);
    const Faults& faults = world_.scenario.faults;
    demand(holder.is_killed || holder.has_ended ||
               holder.hindered_until + 2 * world_.scenario.lease + 20s > elapsed() ||
               faults.clock_steps + faults.clock_skews != 0,
           "heartbeat", about(*account, ": its holder lives and has let the lease run out"));
  }
  world_.auditor.settled(settlements, statuses, now);
}

std::string FaultyStore::list(std::span<const Settlement> settlements) const {
  std::string line;
  for (const Settlement& one : settlements)
    line += ' ' + world_.auditor.name_of(one.token.id) + '/' + std::to_string(one.token.version) + ' ' +
            std::string(to_string(one.command));
  return line;
}

ClaimResult FaultyStore::claim(const ClaimRequest& request) {
  return meddle(
      "claim", [&] { return inner_->claim(written(request)); },
      [&](const ClaimResult& result, Timestamp now, bool heard) {
        world_.commits += result.events.empty() ? 0 : 1;
        watch_claim(request, result, now, heard);
      });
}

std::vector<SettleStatus> FaultyStore::settle(std::span<const Settlement> settlements) {
  return meddle(
      "settle", [&] { return inner_->settle(settlements); },
      [&](const auto& statuses, Timestamp now, bool) { watch_settlements(settlements, statuses, now); });
}

ExchangeResult FaultyStore::exchange(std::span<const Settlement> settlements, const ClaimRequest& request) {
  // The reading at which a caller dies: where one transaction holds both, that is when the settlements are written.
  // Before it finishes events, the store reads its clock once more to see whether that is behind.
  int before = 0;
  for (const Settlement& one : settlements)
    if (one.command == Command::succeed || one.cancel_if_dead) before = 1;
  const int readings = world_.exchanges_at_once ? before + 2 : 1;
  return meddle(
      "exchange", [&] { return inner_->exchange(settlements, written(request)); },
      [&](const ExchangeResult& result, Timestamp now, bool heard) {
        watch_settlements(settlements, result.settled, now);
        watch_claim(request, result.claimed, now, heard);
      },
      readings);
}

std::vector<SettleStatus> FaultyStore::extend(std::span<const Token> tokens, Duration lease) {
  return meddle(
      "extend", [&] { return inner_->extend(tokens, lease); },
      [&](const std::vector<SettleStatus>& statuses, Timestamp now, bool) {
        world_.tell([&] { return "extends " + std::to_string(tokens.size()) + " leases"; });
        world_.auditor.extended(tokens, statuses, now, lease);
      });
}

std::vector<ExpiredLease> FaultyStore::expired(std::size_t limit) {
  refuse("expired");
  std::vector<ExpiredLease> leases = inner_->expired(limit);
  world_.judge([&] {
    world_.auditor.restarted(*inner_, world_.clock->now());
    world_.auditor.expired(leases, limit, world_.clock->now());
  });
  if (leases.empty()) return leases;
  world_.history.count("lease expired");
  delay("expired", 30);  // until the caller acts on it, the holder may be back
  return leases;
}

// The operator of a history only retries and cancels.
std::size_t FaultyStore::change(const EventFilter& filter, const EventChange& change, std::size_t limit) {
  const bool cancels = change.kind == EventChange::Kind::cancel;
  return meddle(
      cancels ? "cancel" : "requeue", [&] { return inner_->change(filter, change, limit); },
      [&](std::size_t count, Timestamp now, bool) {
        world_.tell([&] { return (cancels ? "cancels " : "retries ") + std::to_string(count) + " events"; });
        if (cancels)
          world_.auditor.cancelled(filter, count, now);
        else
          world_.auditor.requeued(filter, count, now);
      });
}

ChangeAnswer FaultyStore::change_scheduled(const std::string& event_no, std::optional<Duration> delay) {
  std::optional<Event> event;
  std::optional<Timestamp> due;
  const auto call = [&] {
    event = inner_->find(event_no);
    if (!event) return ChangeAnswer::unknown;
    const Timestamp now = world_.clock->now();
    if (delay) due = now + *delay;
    const ChangeAnswer answer = detail::answer_to_change(*event, due, now);
    EventFilter filter;
    filter.event_no = event_no;
    const EventChange change{due ? EventChange::Kind::set_due_time : EventChange::Kind::cancel, "paid",
                             due.value_or(now)};
    if (answer == ChangeAnswer::done) (void)inner_->change(filter, change, 1);
    return answer;
  };
  const auto watch = [&](ChangeAnswer answer, Timestamp now, bool) {
    constexpr const char* kAnswers[][3]{{"cancel done", "cancel too late", "cancel unknown"},
                                        {"reschedule done", "reschedule too late", "reschedule unknown"}};
    const char* const what = kAnswers[delay ? 1 : 0][static_cast<std::size_t>(answer)];
    world_.tell([&] { return event_no + ": " + what; });
    world_.history.count(what);
    world_.auditor.changed_scheduled(event_no, due, answer, now);
    if (answer == ChangeAnswer::done) world_.deliveries.changed_scheduled(*event, due, now);
  };
  return meddle("change", call, watch, 0);
}

std::size_t FaultyStore::archive(Timestamp before, std::size_t limit) {
  return meddle(
      "archive", [&] { return inner_->archive(before, limit); },
      [&](std::size_t count, Timestamp, bool) {
        world_.tell([&] { return "archives " + std::to_string(count) + " events"; });
        world_.auditor.archived(before, limit, count, *inner_);
      },
      0);
}

RollupResult FaultyStore::rollup(std::size_t limit) {
  return meddle(
      "rollup", [&] { return inner_->rollup(limit); }, [](const RollupResult&, Timestamp, bool) {}, 0);
}

std::size_t FaultyStore::purge_through(IEventRepository& /*outer*/, PurgeRequest request) {
  return meddle(
      "purge", [&] { return inner_->purge(request.before, request.limit); },
      [&](std::size_t count, Timestamp, bool) {
        world_.tell([&] { return "purges " + std::to_string(count) + " events"; });
        world_.auditor.purged(request.before, request.limit, count, *inner_);
      },
      0);
}

std::optional<std::string> FaultyStore::note(std::string_view name) {
  return read("note", [&] {
    std::optional<std::string> text = inner_->note(name);
    if (text && name.starts_with(notes::kPartitions))
      world_.judge([&] { world_.auditor.read_leases(*text, process_.caller, world_.clock->now()); });
    return text;
  });
}

bool FaultyStore::replace_note(std::string_view name, std::string_view expected, std::string_view value) {
  const auto watch = [&](bool replaced, Timestamp, bool) {
    if (!replaced) return;
    ++world_.commits;
    if (!name.starts_with(notes::kPartitions)) return;
    world_.auditor.wrote_leases(expected, value, process_.caller);
    world_.tell(
        [&] { return "holds " + std::to_string(world_.auditor.partitions_of(process_.caller)) + " partitions"; });
  };
  return meddle(
      "change of a note", [&] { return inner_->replace_note(name, expected, value); }, watch, 0);
}

void FaultyStore::set_note(std::string_view name, std::string_view value) {
  const auto watch = [&](bool) { ++world_.commits; };
  meddle_with_write(
      "note", [&] { inner_->set_note(name, value); }, watch);
}

ISubscriptionTables* FaultyStore::subscription_tables() {
  if (inner_->subscription_tables() == nullptr) return nullptr;
  using Task = ISubscriptionTables::Task;
  const auto read_tables = [this](const Task& transaction) {
    (void)read("read of subscriptions", [&] {
      transaction();
      return true;
    });
  };
  const auto write_tables = [this](const Task& transaction) {
    world_.stepped(process_);
    meddle_with_write("write of subscriptions", transaction, [this](bool heard) {
      if (!heard) world_.history.count("subscriptions written, answer lost");
    });
  };
  if (!tables_)
    tables_.emplace(*inner_->subscription_tables(),
                    HookedTables::Hooks{read_tables, write_tables, [this] { world_.stepped(process_); }});
  return &*tables_;
}

// Only write-once makes the following calls.

NewEvents FaultyStore::list_new(const NewEventsRequest& request) {
  return read("list", [&] { return table().list_new(request); });
}

UnclaimedEvents FaultyStore::read_unclaimed(std::span<const std::int64_t> ids, std::size_t max_bytes) {
  return read("read", [&] { return table().read_unclaimed(ids, max_bytes); });
}

std::optional<Timestamp> FaultyStore::last_position() {
  return read("position", [&] { return table().last_position(); });
}

std::vector<std::string> FaultyStore::note_names(std::string_view prefix) {
  return read("records", [&] { return table().note_names(prefix); });
}

std::vector<SettleStatus> FaultyStore::complete(std::span<const Completion> events, bool purge) {
  return meddle(
      "complete", [&] { return table().complete(events, purge); },
      [&](const std::vector<SettleStatus>& statuses, Timestamp now, bool heard) {
        world_.history.count(!heard ? "rows written, answer lost" : purge ? "purged at once" : "rows written once");
        world_.tell([&] {
          std::string line = "completes";
          for (const Completion& one : events) line += ' ' + world_.auditor.name_of(one.id);
          return line;
        });
        ++world_.commits;
        world_.auditor.completed(events, statuses, purge, now);
      });
}

void FaultyStore::erase_notes(std::span<const std::string> names) {
  meddle_with_write(
      "erase", [&] { table().erase_notes(names); },
      [&](bool) { world_.tell([&] { return "erases " + std::to_string(names.size()) + " records"; }); });
}

}  // namespace waybill::simulation
