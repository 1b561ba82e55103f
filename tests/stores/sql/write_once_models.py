"""What the statements of write-once delivery must select or change."""

from zlib import crc32

from tests.stores.sql.cases import (DONE, FAR, LIMIT, NAMES, PENDING, SOME, SOME_JSON, case, dead, due, holds, new,
                                    retryable, rows, scheduled, timed, unsettled)
from tests.stores.sql.models import FRAMES, MAKES_NO_DIFFERENCE
from tests.stores.sql.world import NOW, PAST

NAMES |= {"from:complete": "publish_status = 0", "to:complete": "2", "ours": ""}
# Both only lead to a part of an index: no time is as small as the bound, and the last guard implies the other.
MAKES_NO_DIFFERENCE["new_events"] = ("bound of next_retry_time >=", "without next_retry_time IS NOT NULL OR ? = 1")
SKIPPED = 4, 6


def untimed(e):
    """On MySQL the index does not tell which rows are marked as deleted."""
    return e.publish_status == PENDING and not timed(e)


def blockers(keep):
    """The horizon is now. Beyond it, a pending event that does not hold is left out."""
    return rows(lambda e: unsettled(e) and not new(e) and keep(e) and (holds(e) or due(e)),
                lambda e: (e.id, e.aggregate_type, e.aggregate_id, None if holds(e) else e.next_retry_time))


def new_events(listed, limit, dead_blocks, misplaced=lambda e: False):
    def model(w):
        ids = rows(lambda e: listed(e) and not SKIPPED[0] <= e.id <= SKIPPED[1], limit=limit)(w)
        yield from ((one, None, None, None) for one in ids)
        yield from blockers(lambda e: dead_blocks or not dead(e))(w)
        yield from rows(misplaced, lambda e: (0, None, None, None), limit=1)(w)
        for kind in (scheduled, retryable):
            yield from rows(kind, lambda e: (None, None, None, e.next_retry_time), by="next_retry_time", limit=1)(w)
    return model


case("new_events", new_events(new, LIMIT, True), sqlite=[NOW, *SKIPPED, 0, LIMIT, 1, 99], columns=4)
case("new_events", new_events(new, 99, False), sqlite=[NOW, *SKIPPED, 0, 99, 0, 99], columns=4)
case("new_events", new_events(untimed, 99, False), mysql=[*SKIPPED, 99, 0, 0, 99, 99, 0], columns=4)
case("new_events",
     new_events(lambda e: untimed(e) and e.retry_count == 0, LIMIT, True, lambda e: new(e) and e.retry_count != 0),
     mysql=[*SKIPPED, LIMIT, 1, 1, 99, 99, 1], columns=4, names={"fresh": "AND retry_count = 0"})

FRAMES["in_partitions"] = "SELECT id FROM biz_outbox_event WHERE deleted = 0 %s"
for aggregate_id in "ab":
    bit = 1 << crc32(aggregate_id.encode()) % 64
    case("in_partitions", rows(lambda e, ours=aggregate_id: e.aggregate_id == ours and not e.deleted),
         sqlite=[0, 0, 0, bit], mysql=[bit])

for name in ("read_unclaimed", "offered_keys"):
    case(name, rows(lambda e: e.id in SOME), sqlite=[SOME_JSON], mysql=[])
case("present_rows", rows(lambda e: e.id in SOME), sqlite=[SOME_JSON])
case("lock_unclaimed", rows(lambda e: e.id in SOME,
     lambda e: (e.id, e.event_no, e.publish_status, int(new(e)), e.version)),
     sqlite=[SOME_JSON], mysql=[], columns=4)
case("complete_rows",
     rows(lambda e: e.id in SOME and e.publish_status == PENDING,
          lambda e: (e.id, DONE, e.version + 1, PAST, FAR, NOW, None, None)),
     sqlite=[PAST, FAR, NOW, SOME_JSON], mysql=[PAST, FAR], columns=8,
     shows="id, publish_status, version, last_publish_time, published_time, update_time, locked_by, lock_until")

GONE = f"INSERT INTO waybill_note (name, value) VALUES ('gone', '{20:020}.{5:020}')"
case("note_gone_at", lambda w: [f"{100:020}.{3:020}"], [100, 3], shows="value", after=GONE)
case("note_gone_at", lambda w: [], [20, 4], shows="value", after=GONE)
case("lock_note", rows(lambda r: r.name == "a", lambda r: r.value, "note"), ["a"])
for first, end in ("ab", "bc"):
    case("note_names", rows(lambda r, first=first: r.name == first, lambda r: r.name, "note"), [first, end])
case("erase_note", rows(lambda r: r.name == "a", lambda r: r.name, "note"), ["a"], shows="name")
