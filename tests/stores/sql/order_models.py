"""What the statements of an ordered claim must find in an aggregate."""

from tests.stores.sql.cases import (FAILED, HELD, LIMIT, ONE, PENDING, SOME, SOME_JSON, aggregate, case, dead, due,
                                    holds, is_in, new, rows, scheduled, timed, unsettled)
from tests.stores.sql.world import NOW


def run_behind(keep):
    def model(w):
        head = [aggregate(e) for e in w.event if e.id == ONE]
        return [(e.id, int(due(e))) for e in w.event
                if aggregate(e) in head and is_in(e, PENDING) and keep(e) and holds(e) and 3 <= e.id <= 9]
    return model


def due_front(w):
    front = rows(lambda e: aggregate(e) == "aa" and is_in(e, PENDING) and holds(e) and 3 <= e.id <= 9, lambda e: e,
                 limit=LIMIT)
    return [e.id for e in front(w) if due(e)]


def in_aggregate(e, dead_blocks):
    return unsettled(e) and aggregate(e) == "aa" and (dead_blocks or not dead(e))


def in_front(e, dead_blocks):
    return in_aggregate(e, dead_blocks) and e.id <= 9


def first_of_each_status(dead_blocks):
    return lambda w: [id_ for status in (PENDING, HELD, FAILED)
                      for id_ in rows(lambda e, s=status: is_in(e, s) and in_front(e, dead_blocks) and holds(e),
                                      limit=2)(w)]


def earlier(dead_blocks, keep):
    return rows(lambda e: in_front(e, dead_blocks) and 3 < e.id < 6 and keep(e), lambda e: int(holds(e)))


def holding_by_state(dead_blocks, most_new, is_first=new):
    def model(w):
        yield from rows(is_first, lambda e: (e.id, e.aggregate_type, e.aggregate_id, None), limit=most_new)(w)
        yield from rows(lambda e: unsettled(e) and not is_first(e) and (not scheduled(e) or due(e)),
                        lambda e: (e.id, e.aggregate_type, e.aggregate_id,
                                   1 if holds(e) and (dead_blocks or not dead(e)) else 0))(w)
    return model


case("aggregate_run", run_behind(lambda e: True), sqlite=[NOW, ONE, 3, 9], columns=2)
case("aggregate_run", due_front, mysql=["a", "a", 3, 9, LIMIT])
case("aggregates_of", rows(lambda e: e.id in SOME, lambda e: (e.id, e.aggregate_type, e.aggregate_id)), mysql=[],
     columns=3)
case("leased_after", rows(lambda e: is_in(e, HELD) and e.id > ONE), [ONE])
case("holding_by_state", holding_by_state(1, 99, lambda e: new(e) and e.retry_count == 0), mysql=[99, 1, 1, 99],
     columns=4, names={"fresh": "AND retry_count = 0"})
for blocks, most in (0, 99), (1, LIMIT):
    case("holding_by_state", holding_by_state(blocks, most), sqlite=[NOW, most, blocks, 99],
         mysql=[most, blocks, 0, 99], postgres=[most, blocks, 0, 99], columns=4)
for blocks in 0, 1:
    case("earlier_unsettled", earlier(blocks, unsettled), sqlite=[NOW, "a", "a", 3, 6, blocks])
    case("earlier_held", earlier(blocks, lambda e: not new(e)), sqlite=[NOW, "a", "a", 3, 6, blocks])
    case("unsettled", rows(lambda e, blocks=blocks: in_front(e, blocks), lambda e: ("a", e.id, int(holds(e)))),
         mysql=["a", 9, blocks, 99], columns=3, names={"list": "'a'"})
    for name, keep, ids in ("unsettled", unsettled, []), ("held_and_new", lambda e: not new(e), ["[]"]):
        case(name, rows(lambda e, blocks=blocks, keep=keep: in_aggregate(e, blocks) and keep(e),
                        lambda e: ("a", e.id, int(holds(e)))), sqlite=[NOW, "a", "a", blocks, 99, *ids], columns=3)
    case("first_unsettled", first_of_each_status(blocks),
         mysql=["a", "a", "a", 9, blocks, 2] + ["a", "a", "a", 9, 2] * 2)
    case("first_unsettled", rows(lambda e, blocks=blocks: in_front(e, blocks) and holds(e), limit=LIMIT),
         postgres=["a", "a", "a", 9, blocks, LIMIT], names={"floor": "4"})
    case("unsettled_rows",
         rows(lambda e, blocks=blocks: unsettled(e) and e.id in SOME and holds(e) and (blocks or not dead(e))),
         sqlite=[NOW, SOME_JSON, blocks], mysql=[blocks])
case("held_and_new", rows(lambda e: e.id in SOME and e.publish_status == PENDING, lambda e: (e.aggregate_id, e.id)),
     sqlite=[NOW, "none", "none", 1, 99, SOME_JSON], columns=2)
case("held_run", run_behind(timed), sqlite=[NOW, ONE, 3, 9], columns=2)
