"""A statement of PostgreSQL has the cases of MySQL's statement of that name, unless it has some of its own here."""

import re
from dataclasses import replace

from tests.stores.sql.adopted_models import live, stale
from tests.stores.sql.cases import (CANCELLED, CASES, DONE, FAILED, HELD, LIMIT, ONE, PENDING, SOME, aggregate, case,
                                    counts, dead, due, holds, is_free, is_in, least, new, ours, retryable, rows,
                                    scheduled, timed, unsettled)
from tests.stores.sql.models import MAKES_NO_DIFFERENCE, TESTED_ELSEWHERE, by_status, latest, total, waits
from tests.stores.sql.subscription_models import NEW, marked, scheduled_ids, with_marks
from tests.stores.sql.world import EARLY, NOW, PAST
from tests.stores.sql.write_once_models import SKIPPED, blockers

FLOOR = {"floor": str(ONE)}
# These ask for the server's locks and settings, which no world has.
TESTED_ELSEWHERE |= dict.fromkeys(["wake_trigger", "take_wake_lock", "dumped_table",
                                   "referring_table", "check_writes", "check_snapshot", "check_bloat",
                                   "check_sequence", "check_server", "has_unfinished_replay_index"],
                                  "tests/stores/postgres")
TESTED_ELSEWHERE |= dict.fromkeys(["role_name", "lacking_rights"], "tests/command/advice")
TESTED_ELSEWHERE |= dict.fromkeys(["has_function", "has_index", "has_trigger", "free_index_name", "shape_columns",
                                   "shape_keys", "last_drawn_id"], "own_tables_test.py")
TESTED_ELSEWHERE |= dict.fromkeys(["has_relation", "create_beside_store", "hidden_rows", "hidden_sequences",
                                   "check_function", "check_slots"], "tests/stores/postgres_operation/access_test.py")
TESTED_ELSEWHERE["floor_facts"] = "tests/stores/postgres_operation/order_test.py"
TESTED_ELSEWHERE |= dict.fromkeys(["own_sequences", "sequence_behind"], "tests/stores/postgres/outbox_test.cpp")
# These read the catalogue or ask for a plan.
CATALOGUE = ["adopted_functions", "adopted_search_plan", "adopted_try_show", "adopted_table_name", "server_zone",
             "zone_offset", "table_columns", "table_indexes"]
# As in SQLite, the columns that an UPDATE sets have no table's name before them.
SET_NAMES = {"adopted_refresh": {"refreshed": "remark = 'new'"}, "adopted_show": {"assignments": "remark = 'shown'"}}
SET_NAMES |= dict.fromkeys(["unsettled", "pending_marks_before"], FLOOR)  # A check of order must see below a floor.
# These choose an index, save a write or a scan, or are about times and sizes that no world has.
UNNOTICED = {
    "add_note": ("without false",),
    "note_gone": ("without last_publish_time >= 'epoch'", "without isfinite"),
    "waits": ("without CASE WHEN", "without {status} = 1"),
    "new_events": ("without true", "without publish_status + 0 = 3"),
    "holding_by_state": ("without $3 >= 0",),
    "index_front": ("without publish_status + 0 = 3",), "claimable_counts": ("without publish_status + 0",),
    "pending_marks": ("without '{due}'", "without publish_status + 0 = 0", "without next_retry_time {due}"),
    "claim_new": ("without value <> ''", "without (SELECT yes FROM calm)", "without {from:claim}"),
    "subscription_set_states": ("without id IN",),
    # With these faults the recursion never ends.
    "subscription_next_times": ("without subscription > id", "bound of subscription > id", "without id IS NOT NULL"),
}


def waiting(e):
    return is_in(e, FAILED) or scheduled(e)


def fresh(e):
    return new(e) and e.id >= ONE


def claimed_at_once(ordered, calmed=False):
    def model(w):
        got = rows(fresh, lambda e: e, limit=LIMIT)(w)
        ids = {e.id for e in got}
        if not ordered and any(note.name == "a" for note in w.note):
            return []
        calm = not any((scheduled(e) or retryable(e)) and due(e) for e in w.event)
        archived = any(e.id in ids for e in w.archive)
        blocked = any(unsettled(e) and aggregate(e) == aggregate(one) and e.id < one.id and e.id not in ids
                      for one in got for e in w.event)
        return sorted(ids) if (calmed or (calm and not archived)) and not (ordered and blocked) else []
    return model


def index_front(w):
    yield from rows(fresh, lambda e: (PENDING, None))(w)
    yield from rows(waiting, lambda e: (e.publish_status, int(due(e)) if timed(e) else None))(w)


def claimable_counts(w):
    def became_due(status):
        return lambda e: waiting(e) and e.publish_status == status and e.next_retry_time in (PAST, NOW)
    kinds = (fresh, became_due(PENDING), became_due(FAILED), lambda e: waiting(e) and not timed(e))
    return [tuple(sum(map(kind, w.event)) for kind in kinds)]


def new_events(dead_blocks, floor):
    def model(w):
        yield from rows(lambda e: new(e) and e.id >= floor and not SKIPPED[0] <= e.id <= SKIPPED[1],
                        lambda e: (e.id, None, None, None))(w)
        yield from blockers(lambda e: e.id >= floor if is_in(e, HELD) else dead_blocks or not dead(e))(w)
        if first := least(lambda e: scheduled(e) or retryable(e), lambda e: e.next_retry_time)(w)[0]:
            yield None, None, None, first
    return model


def backlog_by_index(w):
    yield total(PENDING, rows(new)(w))
    yield total(HELD, rows(lambda e: is_in(e, HELD))(w))
    yield from by_status(waiting, lambda e: not dead(e))(w)


def next_times(w):
    yield from {(row.subscription, 0) for row in w.queue}
    for one in w.subscription:
        yield one.id, min((row.due for row in w.held if row.subscription == one.id), default=None)


def least_of_each(rows_of, column, ids=None):
    return lambda w: [(one, min((getattr(row, column) for row in rows_of(w) if row.subscription == one), default=None))
                      for one in ids or [subscription.id for subscription in w.subscription]]


case("look_new", rows(lambda e: new(e) and 4 <= e.id <= 9), postgres=[4, 9, 99])
case("look_new", rows(lambda e: fresh(e) and e.id <= 9), postgres=[2, 9, 99], names=FLOOR)
case("index_front", index_front, postgres=[99, 99], columns=2, names=FLOOR)
case("claimable_counts", claimable_counts, postgres=[PAST], columns=4, names=FLOOR)
case("last_due", rows(lambda e: fresh(e) or (scheduled(e) and due(e))), postgres=[99], names=FLOOR)
case("expired", rows(lambda e: is_in(e, HELD) and is_free(e) and e.id >= ONE, by="lock_until", limit=LIMIT),
     postgres=[LIMIT], names=FLOOR)
case("reschedule_rows", rows(lambda e: e.id in SOME and is_in(e, PENDING),
                             lambda e: (e.id, int(e.last_publish_time is None and not holds(e)))),
     postgres=[PENDING], names={"pending": "0"}, shows="id, (last_publish_time IS NULL)::int", columns=2,
     after="UPDATE biz_outbox_event SET retry_count = 1")
case("claimed_since", rows(lambda e: is_in(e, HELD) and e.locked_by == "me" and (e.last_publish_time or 0) > PAST),
     postgres=["me", PAST])
case("settle_successes", rows(lambda e: e.id in SOME and ours(e)), postgres=[SOME, 1, "me"])
case("waits", waits(lambda e: 0, (NOW, 0, ONE)), postgres=[EARLY, NOW, None, None, None, None, ONE, 99], columns=3,
     names={"end": "next_retry_time", "status": "0"})
case("add_attempts", rows(lambda e: e.id in SOME), postgres=["", "fail", "", 0, ""], shows="event_id",
     after="DELETE FROM waybill_attempt")
case("old_archived", rows(lambda e: e.update_time < NOW, of="archive", by="update_time", limit=LIMIT),
     postgres=[NOW, LIMIT])
case("count_all", by_status(lambda e: not e.deleted), postgres=[], columns=4)
case("count_backlog_by_index", backlog_by_index, postgres=[], columns=4)
case("list_by_index", rows(lambda e: e.version == 1, limit=LIMIT), postgres=[LIMIT], names={"index": "id + 0"})
case("counter", rows(lambda r: r.name == "b", lambda r: r.value, "counter"), postgres=["b"])
case("last_published", latest(lambda e: is_in(e, DONE), lambda e: e.last_publish_time), postgres=[])
case("pending_marks", with_marks(fresh), postgres=["a", ONE, LIMIT], **NEW)
case("subscription_next_times", next_times, postgres=[], columns=2)
case("subscription_oldest_times", least_of_each(lambda w: w.queue + w.held, "queued"), postgres=[], columns=2)
case("held_first_dues", least_of_each(lambda w: w.held, "due", SOME), postgres=[], columns=2)
case("adopted_pending_sign", counts(live, of="archive"), postgres=[])
case("adopted_pending_key", lambda w: [t.id for t in w.archive if live(t) and t.id > ONE][1:2], postgres=[ONE, 1])
case("adopted_stale", stale(lambda e: waiting(e) or e.publish_status == CANCELLED), postgres=[99])
case("adopted_unmarked",
     lambda w: [t.id for t in w.archive if live(t) and not marked(w, t) and t.id not in scheduled_ids(w)],
     postgres=["a", 99])
for blocks, floor in ((0, 2), (1, 8)):
    case("new_events", new_events(blocks, floor), postgres=[*SKIPPED, 99, blocks, blocks, 99, 99], columns=4,
         names={"floor": str(floor)})
# Few worlds have nothing due and no archived number, so two of the cases remove those. The last also has no pause.
CALM = ("DELETE FROM biz_outbox_event_archive; "
        "UPDATE biz_outbox_event SET next_retry_time = 'infinity' WHERE next_retry_time IS NOT NULL")
for ordered, calm in ((0, ""), (0, CALM), (1, f"{CALM}; DELETE FROM waybill_note")):
    case("claim_new", claimed_at_once(ordered, bool(calm)), postgres=[LIMIT, 999, "me", 1, ordered, "a", "c"],
         names=FLOOR, after=calm)


def prepare(texts):
    """Completes the cases, and returns the texts to try."""
    TESTED_ELSEWHERE.update(dict.fromkeys(CATALOGUE, "tests/stores/adopted"))
    for name in texts.keys() & CASES["mysql"].keys() - CASES["postgres"].keys() - set(CATALOGUE):
        CASES["postgres"][name] = [replace(one, names=one.names | SET_NAMES.get(name, {}))
                                   for one in CASES["mysql"][name] if "INTERVAL" not in one.after]
    for name, faults in UNNOTICED.items():
        known = MAKES_NO_DIFFERENCE.get(name, ())
        MAKES_NO_DIFFERENCE[name] = (*faults, *([known] if isinstance(known, str) else known))
    texts = {name: re.sub(r"\$(new|open)_floor", "{floor}", text) for name, text in texts.items()}
    # Without events it has a row that says why.
    return texts | {"claim_new": texts["claim_new"].replace("FROM plain LEFT JOIN taken ON true", "FROM plain, taken")}
