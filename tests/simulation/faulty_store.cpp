#include "simulation/faulty_store.hpp"

#include <algorithm>

namespace waybill::simulation {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr const char* kBefore = "before the commit";
constexpr const char* kWithin = "within the transaction";
constexpr const char* kAfter = "after the commit";
constexpr std::string_view kLeaseNote = "partitions ";

}  // namespace

void FaultyStore::refuse(const char* what) {
  Chance& chance = world_.chance;
  const Timestamp time = world_.timeline.now();
  const bool goes_away = chance.permille(world_.faults.away);
  const bool busy = chance.permille(world_.faults.busy);
  if (goes_away) world_.store_away_until = time + chance.between(milliseconds{100}, seconds{20});
  if (time < world_.store_away_until) {
    world_.history.count("store away");
    world_.tell(process_.caller.name, [&] { return std::string(what) + ": the store is away"; });
    throw StorageError(ErrorCode::unavailable, "away");
  }
  if (!busy) return;
  world_.history.count("store busy");
  world_.tell(process_.caller.name, [&] { return std::string(what) + ": the store is busy"; });
  throw StorageError(ErrorCode::busy, "busy");
}

void FaultyStore::delay(const char* what, int times_as_likely) {
  const bool late = world_.chance.permille(world_.faults.delay * times_as_likely);
  if (!late || !can_wait_) return;
  world_.history.count("call delayed");
  world_.tell(process_.caller.name, [&] { return std::string(what) + ": is on its way for long"; });
  world_.timeline.run_for(world_.chance.between(Duration{0}, world_.scenario.lease * 2));
  if (process_.killed) throw Crash{};
}

void FaultyStore::leave(const char* what, bool dies, const char* when) {
  world_.history.count(dies ? "crash in a call" : "answer lost");
  world_.tell(process_.caller.name,
              [&] { return std::string(what) + (dies ? ": killed " : ": the answer is lost ") + when; });
  if (dies) throw Crash{};
  throw StorageError(ErrorCode::outcome_unknown, "lost");
}

template <class Call, class Watch>
auto FaultyStore::meddle(const char* what, Call call, Watch watch, int readings) -> decltype(call()) {
  refuse(what);
  delay(what);
  Chance& chance = world_.chance;
  const bool dies = chance.permille(world_.faults.crash);
  const bool lost = chance.permille(world_.faults.answer_lost);
  const int when = chance.between(0, 2);
  const bool heard = !dies && !lost;
  if (!heard && when == 0) leave(what, dies, kBefore);
  try {
    StoreClock::Reader reader(*world_.clock, process_.skew, dies && when == 1 ? readings : 0);
    auto answer = call();
    reader.survive();
    watch(answer, world_.clock->now(), heard);
    if (chance.permille(20)) world_.auditor.compare(*inner_, false);
    if (heard) return answer;
  } catch (const Crash&) {
    leave(what, true, kWithin);
  } catch (const StorageError& error) {
    // Nothing else is ever wrong with the stores here, and each has a transaction to itself.
    if (error.code() != ErrorCode::full) throw Violation{"store", std::string(what) + ": " + error.what()};
    throw;
  }
  leave(what, dies, kAfter);
}

template <class Call, class Watch>
auto FaultyStore::meddle_stalling(const char* what, Call call, Watch watch) -> decltype(call()) {
  struct Stall {
    bool& stalled;
    ~Stall() { stalled = false; }
  } const stall{process_.program->stalled = true};
  return meddle(what, call, watch, 0);
}

template <class Call>
auto FaultyStore::read(const char* what, Call call) -> decltype(call()) {
  if (world_.timeline.now() < world_.store_away_until || world_.chance.permille(100))
    return meddle_stalling(what, call, [](const auto&, Timestamp, bool) {});
  const StoreClock::Reader reader(*world_.clock, process_.skew, 0);
  return call();
}

Timestamp FaultyStore::now() {
  if (world_.timeline.now() < world_.store_away_until) {
    world_.clock->disturb();
    throw StorageError(ErrorCode::unavailable, "away");
  }
  const StoreClock::Reader reader(*world_.clock, process_.skew, 0);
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
      if (error.code() == ErrorCode::full) world_.auditor.refused(events);
      world_.history.count("buffer full");
      throw;
    }
  };
  return meddle("append", call, [&](const std::vector<AppendResult>& results, Timestamp now, bool) {
    world_.tell(process_.caller.name, [&] {
      std::string line = "appends";
      for (std::size_t at = 0; at < events.size() && at < results.size(); ++at) {
        constexpr const char* kAnswers[]{"", " (duplicate)", " (conflict)"};
        line += ' ' + events[at].event_no + kAnswers[static_cast<std::size_t>(results[at].status)];
      }
      return line;
    });
    world_.auditor.appended(events, results, now);
  });
}

void FaultyStore::tell_claim(const ClaimResult& result) {
  if (result.events.empty()) return;
  world_.tell(process_.caller.name, [&] {
    std::string line = "claims";
    for (const Event& event : result.events) line += ' ' + event.event_no + '/' + std::to_string(event.version);
    return line;
  });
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
      "claim", [&] { return inner_->claim(request); },
      [&](const ClaimResult& result, Timestamp now, bool heard) {
        tell_claim(result);
        world_.auditor.claimed(request, result, now, process_.caller, heard);
      });
}

std::vector<SettleStatus> FaultyStore::settle(std::span<const Settlement> settlements) {
  return meddle(
      "settle", [&] { return inner_->settle(settlements); },
      [&](const std::vector<SettleStatus>& statuses, Timestamp now, bool) {
        world_.tell(process_.caller.name, [&] { return "settles" + list(settlements); });
        world_.auditor.settled(settlements, statuses, now);
      });
}

ExchangeResult FaultyStore::exchange(std::span<const Settlement> settlements, const ClaimRequest& request) {
  // The reading at which a caller dies: where one transaction holds both, that is when the settlements are written.
  // Before it finishes events, the store reads its clock once more to see whether that is behind.
  int before = 0;
  for (const Settlement& one : settlements)
    if (one.command == Command::succeed || one.cancel_if_dead) before = 1;
  const int readings = world_.exchanges_at_once ? before + 2 : 1;
  return meddle(
      "exchange", [&] { return inner_->exchange(settlements, request); },
      [&](const ExchangeResult& result, Timestamp now, bool heard) {
        world_.tell(process_.caller.name, [&] { return "settles" + list(settlements); });
        world_.auditor.settled(settlements, result.settled, now);
        tell_claim(result.claimed);
        world_.auditor.claimed(request, result.claimed, now, process_.caller, heard);
      },
      readings);
}

std::vector<SettleStatus> FaultyStore::extend(std::span<const Token> tokens, Duration lease) {
  return meddle(
      "extend", [&] { return inner_->extend(tokens, lease); },
      [&](const std::vector<SettleStatus>& statuses, Timestamp now, bool) {
        world_.tell(process_.caller.name, [&] { return "extends " + std::to_string(tokens.size()) + " leases"; });
        world_.auditor.extended(tokens, statuses, now, lease);
      });
}

std::vector<ExpiredLease> FaultyStore::expired(std::size_t limit) {
  refuse("expired");
  std::vector<ExpiredLease> leases;
  {
    const StoreClock::Reader reader(*world_.clock, process_.skew, 0);
    leases = inner_->expired(limit);
    world_.auditor.restarted(*inner_, world_.clock->now());
    world_.auditor.expired(leases, limit, world_.clock->now());
  }
  if (leases.empty()) return leases;
  world_.history.count("lease expired");
  delay("expired", 30);  // until the caller acts on it, the holder may be back
  return leases;
}

std::size_t FaultyStore::requeue(const EventFilter& filter, std::size_t limit) {
  return meddle(
      "requeue", [&] { return inner_->requeue(filter, limit); },
      [&](std::size_t count, Timestamp now, bool) {
        world_.tell(process_.caller.name, [&] { return "retries " + std::to_string(count) + " events"; });
        world_.auditor.requeued(filter, count, now);
      });
}

std::size_t FaultyStore::cancel(const EventFilter& filter, std::string_view reason, std::size_t limit) {
  return meddle(
      "cancel", [&] { return inner_->cancel(filter, reason, limit); },
      [&](std::size_t count, Timestamp now, bool) {
        world_.tell(process_.caller.name, [&] { return "cancels " + std::to_string(count) + " events"; });
        world_.auditor.cancelled(filter, count, *inner_, now);
      },
      world_.scenario.write_once ? 0 : 1);  // The delivery records are written in transactions of their own.
}

std::size_t FaultyStore::archive(Timestamp before, std::size_t limit) {
  return meddle(
      "archive", [&] { return inner_->archive(before, limit); },
      [&](std::size_t count, Timestamp, bool) {
        world_.tell(process_.caller.name, [&] { return "archives " + std::to_string(count) + " events"; });
        world_.auditor.archived(before, limit, count, *inner_);
      },
      0);
}

RollupResult FaultyStore::rollup(std::size_t limit) {
  return meddle(
      "rollup", [&] { return inner_->rollup(limit); }, [](const RollupResult&, Timestamp, bool) {}, 0);
}

std::size_t FaultyStore::purge(Timestamp before, std::size_t limit) {
  return meddle(
      "purge", [&] { return inner_->purge(before, limit); },
      [&](std::size_t count, Timestamp, bool) {
        world_.tell(process_.caller.name, [&] { return "purges " + std::to_string(count) + " events"; });
        world_.auditor.purged(before, limit, count, *inner_);
      },
      0);
}

// Only write-once makes the following calls.

std::optional<std::string> FaultyStore::note(std::string_view name) {
  return read("note", [&] {
    std::optional<std::string> text = inner_->note(name);
    if (text && name.starts_with(kLeaseNote)) world_.auditor.read_leases(*text, process_.caller, world_.clock->now());
    return text;
  });
}

bool FaultyStore::replace_note(std::string_view name, std::string_view expected, std::string_view value) {
  return meddle_stalling(
      "lease", [&] { return inner_->replace_note(name, expected, value); },
      [&](bool replaced, Timestamp, bool) {
        if (!replaced) return;
        world_.tell(process_.caller.name, [&] {
          std::string line = "writes the leases " + std::string(value);
          std::replace(line.begin(), line.end(), '\n', ';');
          return line;
        });
        world_.auditor.wrote_leases(expected, value, process_.caller);
      });
}

void FaultyStore::set_note(std::string_view name, std::string_view value) {
  const auto call = [&] {
    inner_->set_note(name, value);
    return true;
  };
  const auto watch = [&](bool, Timestamp, bool heard) {
    world_.history.count(heard ? "record saved" : "record saved, answer lost");
    world_.tell(process_.caller.name, [&] { return "saves the record " + std::string(name); });
  };
  meddle("record", call, watch, 0);
}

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
        world_.tell(process_.caller.name, [&] {
          std::string line = "completes";
          for (const Completion& one : events) line += ' ' + world_.auditor.name_of(one.id);
          return line;
        });
        world_.auditor.completed(events, statuses, purge, now);
      });
}

void FaultyStore::erase_notes(std::span<const std::string> names) {
  const auto call = [&] {
    table().erase_notes(names);
    return true;
  };
  const auto watch = [&](bool, Timestamp, bool) {
    for (const std::string& name : names) world_.tell(process_.caller.name, [&] { return "erases " + name; });
  };
  meddle("erase", call, watch, 0);
}

}  // namespace waybill::simulation
