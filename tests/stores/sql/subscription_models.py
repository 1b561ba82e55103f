"""What the statements of subscriptions must select or change."""

from tests.stores.sql.cases import (LIMIT, ONE, PENDING, SOME, SOME_JSON, aggregate, case, due, holds, is_in, new, rows,
                                    scheduled, unsettled)
from tests.stores.sql.world import NEVER, NOW


def event_id(row):
    return row.event_id


def listed(name, model, values, **more):
    case(name, model, sqlite=[*values, SOME_JSON], mysql=values, **more)


def own(of, keep=lambda row: True, **more):
    return rows(lambda row: row.subscription == 1 and keep(row), event_id, of, **more)


def marked(w, event):
    return any((mark.event_table, mark.event_id) == ("a", event.id) for mark in w.mark)


def unowed(w):
    changed = {row.event_id for row in w.queue if row.subscription == 0}
    catching_up = any(one.catching_up for one in w.subscription if one.event_table == "a")
    return [e.id for e in w.event if (e.deleted or marked(w, e)) and e.id not in changed and not catching_up]


def unqueued(w):
    ours = {one.id for one in w.subscription if one.event_table == "a"}
    owed = {row.event_id for row in w.queue + w.held if row.subscription in ours}
    return [e.id for e in w.event if e.id not in owed]


def first_dues(w):
    return [(one.id, min((row.due for row in w.held if row.subscription == one.id), default=None))
            for one in w.subscription if one.id in SOME]


def with_marks(keep, direction=1):
    def model(w):
        return [(e.id, "mark" if marked(w, e) else None) for e in filter(keep, w.event)][::direction][:LIMIT]
    return model


def scheduled_ids(w):
    return {e.id for e in w.event if not holds(e)}


def unmarked_rows(w):
    return [t.id for t in w.archive
            if t.version == 1 and not t.deleted and t.id != 7 and not marked(w, t) and t.id not in scheduled_ids(w)]


# The subscriptions of table "a" become those of the outbox. The state of the third one can't be read.
OWN_TABLE = ("UPDATE waybill_subscription SET event_table = replace(event_table, 'a', ''), "
             "state = iif(id = 3, '', json_object())")


def own_table(w, readable=True):
    return [one.id for one in w.subscription if one.event_table == "a" and not (readable and one.id == 3)]


def dropped(w, queues):
    return [row.event_id for row in w.queue if row.subscription in queues and row.event_id in SOME]


def next_times(w):
    def of(one):
        return 0 if any(row.subscription == one for row in w.queue) else min(
            (row.due for row in w.held if row.subscription == one), default=None)
    return [(one.id, of(one.id)) for one in w.subscription]


def scheduled_counts(w):
    tables = [[row.subscription for row in w.queue if row.queued > 2],
              [row.subscription for row in w.held if row.queued > 2 and row.due == row.queued and row.attempts == 0]]
    return [(one, of_table.count(one)) for of_table in tables for one in set(of_table)]


def delivery_counts(w):
    kinds = [[(row.subscription, 0, 0) for row in w.queue],
             [(row.subscription, row.dead, int(row.attempts > 0)) for row in w.held]]
    return [(*kind, of_table.count(kind)) for of_table in kinds for kind in set(of_table)]


first = rows(lambda one: one.id == 1, of="subscription")
case("subscription_rows", rows(lambda one: one.event_table == "a", of="subscription"), ["a"])
case("subscription_define", first, ["new", 1])
case("subscription_set_state", first, ["new", 0, 1])
case("subscription_erase", first, [1])
case("subscription_state", rows(lambda one: one.id == 1, lambda one: one.state, "subscription"), [1])
case("subscription_next_times", next_times, sqlite=[], columns=2)
case("subscription_states", rows(lambda one: one.id in SOME, of="subscription"), mysql=[])
case("subscription_set_states", rows(lambda one: one.id in SOME, lambda one: (one.id, str(one.id)), "subscription"),
     mysql=[], shows="id, state", columns=2)

case("event_ids", rows(lambda e: e.id >= ONE, limit=LIMIT), [ONE, LIMIT])
case("unmarked_ids", lambda w: [e.id for e in w.event if 3 <= e.id <= 9 and not marked(w, e) and (holds(e) or due(e))],
     [3, 9, "a", NOW, 99])
OF_EVENT = {"event_table": "'a'", "event_id": "biz_outbox_event.id", "changed_queue": "0",
            "event_deleted": "biz_outbox_event.deleted"}
case("unowed", unowed, [], names=OF_EVENT)
case("unqueued", unqueued, [], names=OF_EVENT)
case("unqueued_by_index", unqueued, mysql=[], names=OF_EVENT)
case("still_unowed", rows(lambda e: e.id in SOME), [])
NEW = {"names": {"due": "IS NULL", "order": "id"}, "columns": 2}
case("pending_marks", with_marks(lambda e: new(e) and e.id >= ONE), sqlite=["a", ONE, LIMIT], **NEW)
case("pending_marks", with_marks(lambda e: new(e) and e.id >= ONE and e.retry_count == 0), mysql=["a", ONE, LIMIT],
     **NEW)
for dialect, is_read in (("sqlite", unsettled), ("mysql", lambda e: is_in(e, PENDING))):
    case("pending_marks_before", with_marks(lambda e, read=is_read: read(e) and aggregate(e) == "aa" and e.id <= 9, -1),
         **{dialect: ["a", "a", "a", 9, LIMIT]}, columns=2)
case("pending_aggregates", lambda w: [*rows(lambda e: new(e) and e.id <= 9, limit=LIMIT)(w),
                                      *rows(lambda e: scheduled(e) and due(e), by="next_retry_time", limit=LIMIT)(w)],
     sqlite=[9, LIMIT, NOW])
case("adopted_unmarked", unmarked_rows, ["a", 99])
case("count_lost", lambda w: [(one, lost) for one in own_table(w) if (lost := len(dropped(w, [one])))],
     sqlite=[SOME_JSON], shows="id, iif(id = 3, 0, json_extract(state, '$.lost'))", columns=2,
     after=OWN_TABLE)
case("drop_queued", lambda w: dropped(w, [0, *own_table(w, readable=False)]), sqlite=[SOME_JSON], shows="event_id",
     after=OWN_TABLE)
some_marks = rows(lambda mark: mark.event_table == "a" and mark.event_id in SOME, event_id, "mark")
listed("marks_among", some_marks, ["a"])
listed("marks_erase", some_marks, ["a"], shows="event_id")
case("marks_walk", rows(lambda mark: mark.event_table == "a" and mark.event_id >= ONE, event_id, "mark", limit=LIMIT),
     ["a", ONE, LIMIT])

for table in ("queue", "held"):
    case(f"{table}_walk", own(table, lambda row: row.event_id >= ONE, limit=LIMIT), [1, ONE, LIMIT])
    case(f"{table}_before", own(table, lambda row: row.queued < 2), [1, 2, 99])
    listed(f"{table}_among", own(table, lambda row: row.event_id in SOME), [1])
    listed(f"{table}_erase", own(table, lambda row: row.event_id in SOME), [1], shows="event_id")
case("delivery_counts", delivery_counts, [], columns=4)
case("scheduled_delivery_counts", scheduled_counts, [2, 2], columns=2)
case("queue_front", own("queue", limit=LIMIT), mysql=[1, LIMIT])
case("queue_erase_pairs", rows(lambda row: (row.subscription, row.event_id) in {(1, 2), (2, 3)}, event_id, "queue"),
     mysql=[], shows="event_id", names={"rows": "(1, 2), (2, 3)"})
case("held_first_dues", first_dues, mysql=[], columns=2)
case("marks_between", rows(lambda mark: mark.event_table == "a" and 3 <= mark.event_id <= 9,
                           lambda mark: ("a", mark.event_id), "mark"), mysql=[3, 9], columns=2, names={"list": "'a'"})
case("held_by_time", own("held", lambda row: row.due < 3, by="due", limit=99), [1, 3, 99])
case("held_of", own("held", lambda row: row.aggregate == 2 and not row.dead, limit=LIMIT), [1, 2, 0, LIMIT])
listed("held_aggregates", lambda w: {row.aggregate for row in w.held if row.subscription == 1} & set(SOME), [1])
case("held_free", own("held", lambda row: not row.dead and row.due > 1 and (
    row.due == NEVER or (row.due == row.queued and row.aggregate != 2))), [7, 1, 1, NEVER], shows="event_id",
     after="UPDATE waybill_subscription_held SET aggregate = aggregate - 3")
case("held_restart", own("held", lambda row: row.due < 3 and row.changed > 2), [0, 0, 1, 3, 2],
     shows="event_id")
