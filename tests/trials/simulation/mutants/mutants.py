"""Deliberate faults, to see that the simulation finds them.

mutants.py SOURCE OUT FILE...: copies these files of the tree SOURCE into the folder OUT, with every fault in them and
none at work: `MUTANT` in a replacement is true while that fault is switched on. `mutants.inc` lists them for the test.
Product and sources stay as they are. A text that is no longer found once stops the build: adapt it here, or drop the
fault.
"""

import pathlib
import sys
from dataclasses import dataclass, field

RELAY = "core/src/engine/relay/relay.cpp"
SETTLER = "core/src/engine/relay/pending_settlements.cpp"
BATCHES = "core/src/engine/relay/batch_sender.cpp"
WINDOW = "core/src/engine/relay/window.cpp"
LANE = "core/src/engine/relay/lane.cpp"
FLOW = "core/src/engine/flow/flow_control.cpp"
LIMITS = "core/src/engine/flow/flow_limits.cpp"
POLICY = "core/src/engine/event/retry_policy.cpp"
LIFECYCLE = "core/src/engine/event/lifecycle.cpp"
SELECTION = "core/internal/claim_selection.hpp"
MEMORY = "backends/src/memory/memory_repository.cpp"
WAITS = "backends/src/memory/memory_waits.hpp"
LOGIC = "core/src/engine/store/store_logic.cpp"
STATEMENT = "backends/src/sql/statements.cpp"
SCANNER = "backends/src/sqlite/sqlite_claim.cpp"
PASSES = "backends/src/sql/claim/claim_passes.cpp"
SQLITE = "backends/src/sqlite/sqlite_delivery.cpp"
QUEUE = "core/src/engine/write_once/new_event_queue.cpp"
SETTLEMENTS = "core/src/engine/write_once/connection.cpp"
SHARED = "core/src/engine/write_once/shared.cpp"

# The histories in which a fault is sought, as conditions in C++ on the scenario `one` and its `first` destination.
CLAIMS = "one.has_faults() && !one.write_once && one.is_tuned()"
ORDERED = "one.ordering == Ordering::aggregate && one.traffic.aggregates <= 8 && one.traffic.events > 20"
SCHEDULED = f"{ORDERED} && one.traffic.delayed == 150"
BATCHES_BREAK = f"{CLAIMS} && first.slots == 0 && one.faults.breaks >= 50"
CLOCK_STEPS = f"{CLAIMS} && one.faults.clock_steps != 0"
LEASES_RUN_OUT = f"{CLAIMS} && one.lease == 3s && one.faults.delay >= 10 && one.faults.slow >= 20"
UNHINDERED = (f"{CLAIMS} && one.lease == 3s && one.batch > 2 && one.faults.slow >= 20 && first.slots == 0 && "
              "one.faults.busy + one.faults.away + one.faults.clock_steps + one.faults.clock_skews == 0")
WRITE_ONCE = "one.has_faults() && one.write_once"
TAKEOVERS = f"{WRITE_ONCE} && one.relays > 1 && one.lease == 3s && one.faults.delay >= 10 && one.traffic.events > 40"
WINDOWS = "!one.has_faults() && first.slots != 0 && first.receiver.outages.empty() && one.traffic.events > 20"
SLOW = f"{WINDOWS} && first.receiver.slow == 50 && first.receiver.flaky == 0 && one.traffic.bad == 0"
# Only here must outcomes share commits, and would not do so by themselves while they wait for a slow store. The
# bound allows a commit each second, so a long history would hide the fault.
QUICK_BACKLOG = (f"{WINDOWS} && one.routes == 1 && first.slots == 16 && first.receiver.usual == 20ms && "
                 "first.receiver.has_only_outages() && one.store_takes < 1ms && one.traffic.delayed == 0 && "
                 "one.traffic.shape == Traffic::Shape::backlog && one.traffic.aggregates > 100 && "
                 "one.traffic.length <= 30s")
OUTAGES = ("!one.has_faults() && !one.is_tuned() && first.receiver.has_only_outages() && "
           "!first.receiver.outages.empty()")
LIMITED = ("!one.has_faults() && !one.is_tuned() && first.slots == 16 && one.traffic.aggregates > 100 && "
           "one.traffic.shape == Traffic::Shape::backlog && first.receiver.capacity.kind")


@dataclass
class Mutant:
    name: str
    check: str  # of the auditor: the promise that is broken, or one of two
    stores: str = "memory"  # relays are the same on every store
    code: list = field(default_factory=list)  # (file, text, replacement)
    sql: list = field(default_factory=list)  # (text, replacement): in every statement of SQLite that has it
    seed: int = 1  # where the search begins: for a rare fault, the seed that the test has printed
    among: str = CLAIMS


MUTANTS = [
    Mutant("a stale owner may settle", "fencing", "memory sqlite",
           [(LIFECYCLE, "if (row.fenced &&", "if (!MUTANT && row.fenced &&")],
           [("version = ?2 AND locked_by = ?3", "?2 = ?2 AND ?3 = ?3")],
           among=LEASES_RUN_OUT),
    Mutant("the owner's name is all that fences", "fencing", "memory sqlite",
           [(LIFECYCLE, "(state.version != input.version ||", "((!MUTANT && state.version != input.version) ||")],
           [("version = ?2 AND", "?2 = ?2 AND")],
           among=f"{LEASES_RUN_OUT} && one.names_repeat"),
    Mutant("recovery takes a lease that was extended meanwhile", "recovery", "memory sqlite",
           [(LIFECYCLE, "return state.lock_until.value_or(input.now) <=",
             "return MUTANT || state.lock_until.value_or(input.now) <=")],
           [("AND {from:expire} AND coalesce(lock_until, ?4) <= ?4", "AND {from:expire}")],
           among=LEASES_RUN_OUT),
    Mutant("recovery is told of leases that are not over", "recovery", "memory sqlite",
           [(WAITS, "if (until > at ||", "if ((!MUTANT && until > at) ||")],
           [("WHERE publish_status = 1 AND deleted = 0 AND coalesce(lock_until, ?1) <= ?1",
             "WHERE publish_status = 1 AND deleted = 0 AND ?1 = ?1")]),
    Mutant("an event that is given back counts as failed once more", "books", "memory sqlite",
           [(LIFECYCLE, "state.next_retry_time = input.next_retry_time;",
             "state.next_retry_time = input.next_retry_time;\n      if (MUTANT) ++state.retry_count;")],
           [("SET publish_status = {to:release},",
             "SET publish_status = {to:release}, retry_count = retry_count + 1,")]),
    Mutant("a lease that ran out counts no attempt", "books", "sqlite", [],
           [("{to:expire}, retry_count = retry_count + 1,", "{to:expire},")]),
    Mutant("the budget is one attempt too long", "books claim", "memory sqlite",
           [(LIFECYCLE, "state.retry_count >= state.max_retry_count ?",
             "state.retry_count >= state.max_retry_count + MUTANT ?"),
            ("core/src/engine/relay/lane.cpp", "dies = makes_event_dead(event, outcome)",
             "dies = !MUTANT && makes_event_dead(event, outcome)")],
           [("WHEN retry_count + 1 < max_retry_count", "WHEN retry_count < max_retry_count"),
            ("AND retry_count < max_retry_count", "AND retry_count <= max_retry_count")]),
    Mutant("a claim takes events that are not due", "claim", "memory sqlite",
           [(SELECTION, "if (time > now_ || quota", "if ((!MUTANT && time > now_) || quota"),
            (LIFECYCLE, "return is_claimable(state, input.now) &&",
             "return (MUTANT || is_claimable(state, input.now)) &&")],
           [("next_retry_time <= ?1 AND (next_retry_time, id)", "?1 = ?1 AND (next_retry_time, id)")],
           among="one.ordering == Ordering::none"),  # With order, such an event has no place in its aggregate yet.
    Mutant("order is not kept by claims", "order", "memory sqlite",
           [(SELECTION, " head_of(table_.unsettled_beside(id)) !=",
             " !MUTANT && head_of(table_.unsettled_beside(id)) !=")],
           [("AND id > ?4 AND id < ?5", "AND id > ?4 AND id < ?5 AND ?4 < 0")]),
    Mutant("a scheduled event holds its aggregate before it is due", "missed", "memory sqlite",
           [(MEMORY, "table.order_as_of(at);", "table.order_as_of(at + std::chrono::hours{MUTANT});")],
           [("SELECT {hold} FROM", "SELECT 1 FROM")], among=f"{SCHEDULED} && !one.write_once"),
    Mutant("a scheduled event is passed although it is due", "order", "memory sqlite",
           [(SELECTION, "bool is_passed(std::int64_t id) const {",
             "bool is_passed(std::int64_t id) const {\n    if (MUTANT && is_scheduled(table_.at(id))) return true;")],
           [("SELECT {hold} FROM", "SELECT NOT {scheduled} FROM")], among=f"{SCHEDULED} && !one.write_once"),
    Mutant("a scheduled event goes by its id after an outage", "order", "memory sqlite",
           [("core/src/engine/event/aggregate_order.cpp", "earliest[next] < events[one].time",
             "(!MUTANT && earliest[next] < events[one].time)")],
           among=f"{SCHEDULED} && !one.write_once"),
    Mutant("a scheduled event goes beside one that has passed it", "order", "memory sqlite",
           [(SELECTION, "&& was_overtaken(event))", "&& !MUTANT && was_overtaken(event))"),
            (SCANNER, "&& holding_.was_overtaken(", "&& !MUTANT && holding_.was_overtaken(")],
           among=f"{SCHEDULED} && !one.write_once && first.receiver.usual >= 1s"),
    Mutant("with write-once, a scheduled event is passed although it is due", "order",
           code=[(QUEUE, "!scheduled_.empty() &&", "!MUTANT && !scheduled_.empty() &&")],
           among=f"{SCHEDULED} && one.write_once"),
    Mutant("a dead event does not block its aggregate", "order", "memory sqlite",
           [(SELECTION, "return request_.dead_head == DeadHead::skip &&",
             "return (MUTANT || request_.dead_head == DeadHead::skip) &&"),
            (SCANNER, "request_->dead_head == DeadHead::block", "!MUTANT && request_->dead_head == DeadHead::block")],
           among=f"{CLAIMS} && {ORDERED} && one.dead_head == DeadHead::block"),
    Mutant("an event that failed twice is never claimed again", "missed shares", "memory sqlite",
           [(SELECTION, "if (take(id)) {",
             "if ((!MUTANT || table_.at(id).retry_count < 2) && take(id)) {")],
           [("AND retry_count < max_retry_count\nORDER",
             "AND retry_count < max_retry_count AND retry_count < 2\nORDER")]),
    Mutant("an event with a known number replaces the first", "append", "sqlite", [],
           [("ON CONFLICT (event_no) DO NOTHING",
             "ON CONFLICT (event_no) DO UPDATE SET event_payload = excluded.event_payload")]),
    Mutant("archived numbers are taken again", "append", "sqlite",
           [("backends/src/sqlite/sqlite_writer.cpp", "if (look_into_archive", "if (!MUTANT && look_into_archive")],
           seed=211),
    Mutant("an exchange claims before it settles", "missed", "memory sqlite",
           [("core/src/engine/store/event_repository.cpp", "result.settled = settle(settlements);",
             "if (MUTANT) result.claimed = claim(request);\n  result.settled = settle(settlements);\n  if (!MUTANT)"),
            (SQLITE, "both.settled = settle_in_transaction(store, settlements, rows);",
             "if (MUTANT) both.claimed = claim_in_transaction(store, request);\n"
             "      both.settled = settle_in_transaction(store, settlements, rows);\n      if (!MUTANT)")]),
    Mutant("purge removes failed events", "lost operator", "memory sqlite",
           [(LOGIC, "return is_final(event.publish_status) &&",
             "return (is_final(event.publish_status) || (MUTANT && event.publish_status == Status::failed)) &&")],
           [("(+publish_status = 2 OR +publish_status = 4)", "+publish_status >= 2")]),
    Mutant("archive loses cancelled events", "lost", "sqlite", [],
           [("SELECT {columns}, ?2 FROM biz_outbox_event WHERE id = ?1",
             "SELECT {columns}, ?2 FROM biz_outbox_event WHERE id = ?1 AND publish_status <> 4"),
            ("{others}, ?3 FROM biz_outbox_event WHERE id = ?4",
             "{others}, ?3 FROM biz_outbox_event WHERE id = ?4 AND publish_status <> 4")]),
    Mutant("events dropped by a full buffer are not counted", "sums", "sqlite",
           [("backends/src/sqlite/space/sqlite_buffer.cpp", "add_to_counter(statements_, \"dropped\"",
             "if (!MUTANT) add_to_counter(statements_, \"dropped\"")], seed=257),
    Mutant("the daily counts forget earlier purges", "days", "sqlite", [],
           [("SET purged_count = purged_count + excluded.purged_count", "SET purged_count = excluded.purged_count")],
           seed=211),
    Mutant("new events leave no place in a claim for failed ones", "shares", "memory sqlite",
           [(SELECTION, "take_due(table_.retries(), shares.retries);",
             "if (!MUTANT) take_due(table_.retries(), shares.retries);"),
            (PASSES, "claim_by_due_time(Source::retries, std::min(shares.retries, left()));",
             "if (!MUTANT) claim_by_due_time(Source::retries, std::min(shares.retries, left()));")]),
    Mutant("a retry by hand keeps the used-up budget", "books", "memory sqlite",
           [(LIFECYCLE, "state.retry_count = 0;", "if (!MUTANT) state.retry_count = 0;")],
           [("{to:requeue}, retry_count = 0,", "{to:requeue},")]),
    Mutant("jitter makes retries earlier", "retry time",
           code=[(POLICY, "return plain + Duration{", "return plain + (MUTANT ? -1 : 1) * Duration{")]),
    Mutant("Retry-After is not heard", "retry time", seed=1138,
           code=[(POLICY, "limit), wish)", "limit), MUTANT ? Duration{0} : wish)")]),
    Mutant("five attempts are over within seconds", "retry time", among="one.has_faults() && !one.is_tuned()",
           code=[(POLICY, "if (limit > 1 &&", "if (!MUTANT && limit > 1 &&")]),
    Mutant("the heartbeat extends one lease only", "heartbeat", seed=86528,
           code=[("core/src/engine/relay/in_flight.cpp", "copy.push_back(token);",
                  "if (!MUTANT || copy.empty()) copy.push_back(token);")],
           among=UNHINDERED),
    Mutant("an event that is given back loses its due time", "outcome",
           code=[(SETTLER, "Command::release, event.next_retry_time,",
                  "Command::release, MUTANT ? std::optional<Timestamp>{} : event.next_retry_time,")]),
    Mutant("an exception of the transport counts as delivered", "outcome", among=BATCHES_BREAK,
           code=[(BATCHES,
                  "outcomes.push_back(Outcome::retry(std::string(\"the transport failed: \") + error.what()));",
                  "outcomes.push_back(MUTANT ? Outcome::delivered() : Outcome::retry(error.what()));")]),
    Mutant("events go on behind one that made the transport throw", "delivery order", seed=60916,
           among=f"{BATCHES_BREAK} && {ORDERED} && one.batch > 3",
           code=[(BATCHES, "  Duration left = budget;\n  std::vector<Outcome> outcomes =", """if (MUTANT) {
    std::vector<Outcome> all;
    for (const Event& event : events) all.push_back(call_transport(std::span(&event, 1), budget)->front());
    return all;
  }
  Duration left = budget;
  std::vector<Outcome> outcomes =""")]),
    Mutant("critical events are cancelled when dead", "outcome",
           code=[(SETTLER, "!is_critical(options, event_type)",
                  "(MUTANT || !is_critical(options, event_type))")]),
    Mutant("outcomes are forgotten when the store fails", "drain shutdown busy loop invariant",
           code=[(RELAY, "exchanged = repository_.exchange(outcomes, request);", """{
    const std::vector<Settlement> sent = outcomes;
    if (MUTANT) outcomes.clear();
    exchanged = repository_.exchange(sent, request);
    outcomes = sent;
  }""")]),
    Mutant("a relay that ends keeps what it holds", "shutdown",
           code=[(RELAY, "  }\n  collect_settlements();\n  settle(unsettled_, result);",
                  "  }\n  collect_settlements();\n  if (MUTANT) return result;\n  settle(unsettled_, result);")]),
    Mutant("a relay that ends does not wait for what is under way", "shutdown",
           code=[(RELAY, "if (locked_settlements_.settlements.empty() || held_event_count() > 0)",
                  "if (MUTANT) return result;\n"
                  "  if (locked_settlements_.settlements.empty() || held_event_count() > 0)")]),
    Mutant("a window lets followers go on behind a failure", "delivery order",
           code=[(WINDOW, "if (stops_aggregate(entry", "if (!MUTANT && stops_aggregate(entry")],
           among=f"{WINDOWS} && {ORDERED} && first.receiver.flaky == 250"),
    Mutant("a sender that throws costs all that is under way an attempt", "outcome", seed=4531,
           code=[(WINDOW, "const bool is_meant = ", "const bool is_meant = MUTANT || ")]),
    Mutant("a window is not refilled until it is empty", "begin", among=WINDOWS,
           code=[(LANE, "  if (awaits_isolation(load)) return {};",
                  "  if (MUTANT && most.events_per_delivery == 1 && load.waiting_or_under_way() > 0) return {};\n"
                  "  if (awaits_isolation(load)) return {};")]),
    Mutant("a follower begins beside the event before it", "invariant", among=WINDOWS,
           code=[(WINDOW, "if (entry.previous_in_aggregate == nullptr) set_ready(",
                  "if (!entry.previous_in_aggregate || (MUTANT && claim.settings.ordering == Ordering::aggregate))"
                  " set_ready(")]),
    Mutant("an outcome is not due while others are under way", "record", among=WINDOWS,
           code=[(LANE, "options_.record_within,", "options_.record_within * (MUTANT ? 1000 : 1),")]),
    Mutant("outcomes share no commit", "commits", seed=636604, among=QUICK_BACKLOG,
           code=[(LANE, ".max_record_delay = ", ".max_record_delay = (MUTANT ? 0 : 1) * ")]),
    Mutant("events that wait for a slot are not given back", "begin", seed=40519,
           among=f"{SLOW} && one.relays > 1 && first.slots == 1 && !one.write_once",
           code=[(LANE, "std::min(kMaxWaitInWindow, left)",
                  "(MUTANT ? left : std::min(kMaxWaitInWindow, left))")]),
    Mutant("slow work is taken far ahead", "charge", seed=582, among=WINDOWS,
           code=[(LANE, ".prefetch_horizon = ", ".prefetch_horizon = (MUTANT ? 100 : 1) * ")]),
    Mutant("recovery rests until the clock is where it was", "recovery", seed=4280, among=CLOCK_STEPS,
           code=[(RELAY, "&& !stepped_back) return;", "&& (MUTANT || !stepped_back)) return;")]),
    Mutant("a route stays shut until the clock is where it was", "drain", seed=176439,
           among=f"{CLOCK_STEPS} && !first.receiver.outages.empty()",
           code=[("core/src/engine/flow/gate.cpp", "behind > kMaxClockSkewBetweenWorkers",
                  "!MUTANT && behind > kMaxClockSkewBetweenWorkers")]),
    Mutant("retries are not held in an outage", "waste", among=OUTAGES,
           code=[(FLOW, "if (!is_limiting_retries(settings)) return",
                  "if (MUTANT || !is_limiting_retries(settings)) return")]),
    Mutant("a delivery does not release the retries", "delay", among=OUTAGES,
           code=[(FLOW, "  end_failure_run(run_.is_stored ?",
                  "  if (!MUTANT) end_failure_run(run_.is_stored ?")]),
    Mutant("a rate is never lowered", "waste capacity", seed=87859, among=f"{LIMITED} == Capacity::Kind::rate",
           code=[(LIMITS, "if (!tried.supports_pacing)", "if (MUTANT || !tried.supports_pacing)")]),
    Mutant("a queue is never noticed", "waste delay capacity", seed=1062903,
           among=f"{LIMITED} == Capacity::Kind::workers",
           code=[(LIMITS, "return tried.in_flight_count > 1 &&", "return !MUTANT && tried.in_flight_count > 1 &&")]),
    Mutant("events overtake those that are in flight without a claim", "order", among=WRITE_ONCE,
           code=[(QUEUE, "if (request.ordering == Ordering::aggregate)",
                  "if (!MUTANT && request.ordering == Ordering::aggregate)")]),
    Mutant("the rows of a delivered batch are not written", "fencing", among=WRITE_ONCE,
           code=[(SETTLEMENTS, "mark_rows_succeeded(*inner_,",
                  "MUTANT ? std::vector(events.size(), SettleStatus::applied) : mark_rows_succeeded(*inner_,")]),
    Mutant("a relay that has lost a partition records failures in it", "fencing", seed=310880,
           among=f"{TAKEOVERS} && first.receiver.flaky == 250",
           code=[(SHARED, "if ((needed[route].bits &", "if (!MUTANT && (needed[route].bits &")]),
    Mutant("the heartbeat does not renew the lease on partitions", "heartbeat", among=WRITE_ONCE,
           code=[(SETTLEMENTS, "if (!std::exchange(is_renewed, true))",
                  "if (!std::exchange(is_renewed, true) && !MUTANT)")]),
]


def quoted(text):
    return 'R"sql(' + text + ')sql"'


def mutated(files):
    prepared = "texts_.render(text, std::move(names))"
    files[STATEMENT] = files[STATEMENT].replace(prepared, prepared.replace("text,", "waybill_mutated_sql(text),"))
    for number, mutant in enumerate(MUTANTS, 1):
        for path, text, replacement in mutant.code:
            if files[path].count(text) != 1:
                sys.exit(f"{path}: the mutant '{mutant.name}' needs this text once: {text}")
            files[path] = files[path].replace(text, replacement.replace("MUTANT", f"waybill_mutant({number})"))
    return files


def check_sql(statements):
    for mutant in MUTANTS:
        for text, _ in mutant.sql:
            if not any(text in statement for statement in statements):
                sys.exit(f"sql/sqlite/queries: the mutant '{mutant.name}' needs a statement with this text: {text}")


def main(source, out, paths):
    check_sql([path.read_text() for path in (source / "sql/sqlite/queries").glob("*.sql")])
    for path, text in mutated({path: (source / path).read_text() for path in paths}).items():
        copy = out / (path if "/internal/" in path else pathlib.Path(path).name)  # That header is included by its path.
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_text('#include "simulation/mutants/switch.hpp"\n' + text)
    with open(out / "mutants.inc", "w") as listing:
        for mutant in MUTANTS:
            edits = ", ".join("{" + quoted(text) + ", " + quoted(wrong) + "}" for text, wrong in mutant.sql)
            listing.write(f'{{"{mutant.name}", "{mutant.check}", "{mutant.stores}", {{{edits}}}, {mutant.seed}, '
                          f"WAYBILL_AMONG({mutant.among})}},\n")


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]), sys.argv[3:])
