"""What the statements of an ordered claim must find in an aggregate."""

from cases import (FAILED, HELD, LIMIT, ONE, PENDING, SOME, aggregate, case, dead, due, is_in, new, rows, timed,
                   unsettled)
from world import NOW


def run_behind(keep):
    def model(w):
        head = [aggregate(e) for e in w.event if e.id == ONE]
        return [(e.id, int(due(e))) for e in w.event
                if aggregate(e) in head and is_in(e, PENDING) and keep(e) and e.id <= 9]
    return model


def due_front(w):
    front = rows(lambda e: aggregate(e) == "aa" and is_in(e, PENDING) and e.id <= 9, lambda e: e, limit=LIMIT)
    return [e.id for e in front(w) if due(e)]


def in_front(e, dead_blocks):
    return unsettled(e) and aggregate(e) == "aa" and e.id <= 9 and (dead_blocks or not dead(e))


def first_of_each_status(dead_blocks):
    return lambda w: [id_ for status in (PENDING, HELD, FAILED)
                      for id_ in rows(lambda e, s=status: is_in(e, s) and in_front(e, dead_blocks), limit=2)(w)]


def earlier(e):
    return unsettled(e) and aggregate(e) == "aa" and 3 < e.id < 6


case("aggregate_run", run_behind(lambda e: True), sqlite=[ONE, 9, NOW], columns=2)
case("aggregate_run", due_front, mysql=["a", "a", 9, LIMIT])
case("aggregates_of", rows(lambda e: e.id in SOME, lambda e: (e.id, e.aggregate_type, e.aggregate_id)), mysql=[],
     columns=3)
case("earlier_unsettled", rows(earlier, lambda e: 1, limit=1), sqlite=["a", "a", 3, 6])
case("earlier_undead", rows(lambda e: earlier(e) and not dead(e), lambda e: 1, limit=1), sqlite=["a", "a", 3, 6])
for blocks in 0, 1:
    held = rows(lambda e, blocks=blocks: earlier(e) and not new(e) and (blocks or not dead(e)), lambda e: 1, limit=1)
    case("earlier_held", held, sqlite=["a", "a", 3, 6, blocks])
    case("unsettled", rows(lambda e, blocks=blocks: in_front(e, blocks), lambda e: ("a", e.id)),
         mysql=["a", 9, blocks, 99], columns=2, names={"list": "'a'"})
    case("first_unsettled", first_of_each_status(blocks),
         mysql=["a", "a", "a", 9, blocks, 2] + ["a", "a", "a", 9, 2] * 2)
    case("first_unsettled", rows(lambda e, blocks=blocks: in_front(e, blocks), limit=LIMIT),
         postgres=["a", "a", "a", 9, blocks, LIMIT], names={"floor": "4"})
    case("unsettled_rows", rows(lambda e, blocks=blocks: unsettled(e) and e.id in SOME and (blocks or not dead(e))),
         mysql=[blocks])
case("held_run", run_behind(timed), sqlite=[ONE, 9, NOW], columns=2)
