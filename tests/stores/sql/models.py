"""What each statement must select or change, said in Python."""

from tests.stores.sql.cases import (CANCELLED, DONE, FAILED, FAR, HELD, LIMIT, ONE, PENDING, SOME, SOME_JSON, case,
                                    change, claimable, counts, dead, due, groups, holds, is_free, is_in, least, new,
                                    ours, ran_out, recent, retryable, rows, scheduled, timed, unsettled)
from tests.stores.sql.world import DAY, EARLY, FIVE_MINUTES_AGO, LATER, NOW, PAST, TODAY

FRAMES = dict.fromkeys(["filter", "unowed", "unqueued", "unqueued_by_index"],
                       "SELECT id FROM biz_outbox_event WHERE %s")
TESTED_ELSEWHERE = {
    "has_queue_index": "tests/stores/mysql/statements_test.cpp, tests/command/serve/fan_out_test.py",
    "referring_keys": "tests/stores/backends/foreign_key_test.cpp, tests/command/privacy/foreign_keys_test.py",
    "lock_for_writing": "tests/stores/backends/outbox_test.cpp",
    **dict.fromkeys(["lock_aggregates", "more_locks_than", "forget_locks"],
                    "tests/stores/mysql/outbox_changes_test.cpp, tests/stores/postgres/outbox_changes_test.cpp"),
    **dict.fromkeys(["look_at_numbers", "add_lock_spacers", "lacks_lock_spacers"],
                    "tests/stores/mysql/outbox_changes_test.cpp"),
    "old_transactions": "tests/stores/mysql/doctor_test.cpp",
    **dict.fromkeys(["lock_holders", "open_transactions", "stuck_commits"],
                    "tests/stores/mysql/other_sessions_test.cpp, tests/stores/postgres_operation/connecting_test.py"),
    **dict.fromkeys(["copy_new_row_if", "copy_rows", "copy_remove_originals", "copy_triggers", "create_copy_trigger",
                     "copy_number_index", "copy_with_original"],
                    "tests/stores/adopted/shapes_test.cpp"),
    **dict.fromkeys(["copy_missed_rows", "copy_fill_column", "copy_any_pending", "create_copy_function"],
                    "tests/stores/adopted/migration_test.cpp"),
    **dict.fromkeys(["adopted_change", "adopted_changed", "adopted_reread", "copy_change", "copy_again", "copy_cancel"],
                    "tests/stores/adopted/scheduled_test.cpp"),
    "copy_lacks_replicated_rows": "tests/trials/guest",
    **dict.fromkeys(["salvage_trees", "add_definition"], "tests/stores/backends/salvage_test.cpp"),
    **dict.fromkeys(["computes_values", "redefine_root"], "tests/stores/backends/application_file_test.cpp"),
    **dict.fromkeys(["has_other_tables", "pages_of_other_tables", "bytes_of_tables"],
                    "tests/stores/backends/deletion_test.cpp"),
}
# Faults, by how their names begin, in guards that follow from the others: those lead to an index, or save a write.
ASIDE = ("without publish_status = 4", "without deleted <> 0")
MAKES_NO_DIFFERENCE = {
    "old_archived": ("without update_time < moment", "bound of update_time < moment"),
    "count_finished": ("without update_time < moment", "bound of update_time < moment"),
    "last_published": ("without next_retry_time", "without retry_count"),
    "adopted_stale": "bound of d.next_retry_time > 0", "count_all": ASIDE, "list_cancelled": ASIDE,
    "count_dead": "without publish_status = 3", "first_pending": "without next_retry_time",
    "list_by_aggregate_id": "without aggregate_type IN", "list_by_id": "without true",
    "list_retries": "bound of next_retry_time", "list_scheduled": "bound of next_retry_time",
    "has_byte_numbers": "bound of", "earlier_twin": "bound of", "note_gone": ("bound of", "without true"),
    "count_scheduled": "without publish_status",
    "has_deleted": "without deleted IS NULL",  # Only a table that a tool has altered can hold a NULL there.
    "schema_parts": "without sql IS NOT NULL", "set_note": "without value <>",
    "held_run": "without publish_status <> 0", "held_and_new": "without publish_status <> 0",
    # Of the two comparisons of the id, one leads to the index, and one is for a user's column that ignores case.
    "first_unsettled": ("without aggregate_id", "without CONVERT(aggregate_id"),
    "unqueued": ("without EXISTS", "without first.subscription", "without queue.subscription = busy"),
}


# --- claims

def signs(w):
    def having(status, *times):
        return [e.id for e in w.event if e.publish_status == status and e.next_retry_time in times]
    kinds = having(PENDING, None), having(PENDING, PAST, NOW), having(FAILED, PAST, NOW), having(FAILED, None)
    return [tuple(map(len, kinds))]


def in_claim_index(w, *statuses):
    return sorted((e for e in w.event if e.publish_status in statuses),
                  key=lambda e: (e.publish_status, timed(e), e.next_retry_time or 0, e.id))


def index_front(w):
    return [(e.publish_status, int(due(e)) if timed(e) else None) for e in in_claim_index(w, PENDING, FAILED)]


for name, kind in (("retries", retryable), ("scheduled", scheduled)):
    behind = rows(lambda e, kind=kind: kind(e) and due(e) and (e.next_retry_time, e.id) > (PAST, ONE),
                  by="next_retry_time")
    case(f"claim_{name}", behind, sqlite=[NOW, PAST, ONE])
    case(f"look_{name}", behind, mysql=[PAST, PAST, ONE, 99])
case("claim_new", rows(lambda e: new(e) and 2 < e.id <= 9), sqlite=[2, 9])
untried = rows(lambda e: new(e) and e.retry_count == 0 and 4 <= e.id <= 9)
case("look_new", untried, mysql=[4, 9, 99], names={"fresh": "AND retry_count = 0", "kept": "AND deleted = 0"})
case("look_released", untried, mysql=[0, 4, 9, 99])
for tries, more in ((-1, (1, 2)), (1, (2,))):
    case("next_released", rows(lambda e, n=more: e.publish_status == PENDING and not timed(e) and e.retry_count in n,
                               lambda e: e.retry_count, by="retry_count", limit=1), mysql=[tries])
case("lock_rows", rows(lambda e: e.id in SOME and claimable(e), limit=LIMIT), mysql=[LIMIT])
case("claim_rows", rows(lambda e: e.id in SOME and e.publish_status in (PENDING, FAILED)),
     sqlite=["me", FAR, NOW, SOME_JSON], mysql=["me", FAR, NOW, NOW])
case("claimable_counts", signs, mysql=[PAST, PAST], columns=4)
case("index_front", index_front, mysql=[99, 99], columns=2, names={"tries": "0"})
case("last_due", lambda w: [e.id for e in in_claim_index(w, PENDING) if due(e)][::-1], mysql=[99],
     names={"by_tries": ""})
case("next_due", least(lambda e: (scheduled(e) or retryable(e)) and not due(e), lambda e: e.next_retry_time),
     sqlite=[NOW], mysql=[])

# --- leases and outcomes

AGAIN = {"show": lambda e: (e.id, FAR if e.retry_count + 1 < e.max_retry_count else None),
         "shows": "id, next_retry_time", "columns": 2}
change("settle_succeed", ours, [1, "me", NOW], [1, "me"])
change("settle_release", ours, [1, "me", NOW, FAR], [FAR, 1, "me"])
change("settle_reject", ours, [1, "me", NOW, None, "why"], ["why", 1, "me"])
change("settle_fail", ours, [1, "me", NOW, FAR, "why"], [FAR, "why", 1, "me"], **AGAIN)
change("settle_fail_charged", ours, [1, "me", NOW, FAR, "why", 0, 40], [0, 40, FAR, "why", 1, "me"])
change("settle_expire", lambda e: ours(e) and is_free(e), [1, "me", NOW, FAR, "why"], [FAR, "why", 1, "me"], **AGAIN)
change("cancel_dead", dead, [NOW], [])
case("settle_succeed_rows", rows(lambda e: e.id in SOME and ours(e)), sqlite=[SOME_JSON, 1, "me", NOW])
case("held_rows", rows(lambda e: e.id in SOME and ours(e)), mysql=[1, "me"])
for name in ("outcome_rows", "lockable_rows", "present_rows"):
    case(name, rows(lambda e: e.id in SOME), mysql=[])
case("extend", rows(lambda e: e.id == ONE and ours(e)), sqlite=[ONE, 1, "me", NOW, FAR])
case("extend", rows(lambda e: e.id in SOME), mysql=[7])
case("expired", rows(lambda e: is_in(e, HELD) and is_free(e), by="lock_until", limit=LIMIT),
     sqlite=[NOW, LIMIT], mysql=[LIMIT])
case("expired_rows", rows(lambda e: e.id in SOME and is_in(e, HELD) and is_free(e), by="lock_until"), mysql=[])
case("count_expired", counts(lambda e: is_in(e, HELD) and ran_out(e, FIVE_MINUTES_AGO)),
     sqlite=[FIVE_MINUTES_AGO], mysql=[])
case("count_leaseless", counts(lambda e: is_in(e, HELD) and e.lock_until is None), [])
case("add_attempts", rows(lambda e: e.id in SOME), mysql=["", "fail", "", 0, ""], shows="event_id")
case("attempts", rows(lambda a: (a.event_id, a.event_table) == (ONE, "a"), lambda a: a.attempt_time, "attempt"),
     [ONE, "a"])
case("recent_attempts", lambda w: [a.attempt_time for a in w.attempt if a.event_table == "a"][::-1][:2], ["a", 2])
case("forget_attempts", rows(lambda a: a.attempt_time < NOW and a.event_table == "a", of="attempt"),
     sqlite=[NOW, "a", 99], mysql=[NOW, "a"])
case("trim_attempts", rows(lambda a: a.id <= ONE, of="attempt"), [ONE])
case("last_attempt_to_go", lambda w: [a.id for a in w.attempt[:-2]][-1:], mysql=[2])


def waits(tries, before):
    def place(e):
        return e.next_retry_time or 0, tries(e), e.id
    places = rows(lambda e: is_in(e, PENDING) and place(e)[0] > EARLY and place(e) < before, place)
    return lambda w: sorted(places(w), reverse=True)


WAIT = {"end": "next_retry_time", "status": "0", "index": "idx_outbox_new", "tries": "version",
        "by_tries": "version DESC,"}
case("waits", waits(lambda e: 0, (NOW, 0, ONE)), sqlite=[EARLY, NOW, ONE, 99], names=WAIT, columns=3)
case("waits", waits(lambda e: e.version, (NOW, 1, ONE)), mysql=[EARLY, NOW, NOW, 1, NOW, 1, ONE, 99], names=WAIT,
     columns=3)
case("restart_wait", rows(lambda e: (e.id, e.publish_status, e.next_retry_time) == (ONE, PENDING, LATER)),
     [FAR, NOW, NOW, ONE, LATER], names=WAIT)

# --- upkeep, inbox, notes

case("cancel_rows", rows(lambda e: e.id in SOME and is_in(e, PENDING, FAILED)), sqlite=[SOME_JSON, NOW, "why"],
     mysql=["why"])
case("requeue_rows", rows(lambda e: e.id in SOME and is_in(e, FAILED)), sqlite=[SOME_JSON, NOW], mysql=[])
case("payload_sizes", rows(lambda e: e.id in SOME), sqlite=[SOME_JSON])
case("replace_dead", rows(lambda e: e.id == ONE and is_in(e, FAILED)),
     ["new", "ORDER", "1", "PAID", 1, "shop", "MQ", None, None, "{}", None, None, None, 5, NOW, NOW, NOW, ONE])
case("reschedule_rows", rows(lambda e: e.id in SOME and is_in(e, PENDING, DONE, FAILED, CANCELLED)),
     sqlite=[SOME_JSON, FAR], names={"pending": "0"})
case("reschedule_rows", rows(lambda e: e.id in SOME and is_in(e, DONE)), mysql=[DONE], names={"pending": "0"})
case("set_due_rows", rows(lambda e: e.id in SOME and is_in(e, PENDING)), sqlite=[SOME_JSON, NOW, FAR], mysql=[FAR],
     names={"pending": "0"})
change("delete_rows", lambda e: True, [], [99])
case("delete_range", rows(lambda e: 4 <= e.id <= 9), sqlite=[4, 9])
change("archive_copy", lambda e: True, [NOW], [], after="DELETE FROM biz_outbox_event_archive")
case("still_finished", rows(lambda e: e.id in SOME and e.publish_status in (DONE, CANCELLED) and e.update_time < NOW),
     sqlite=[NOW, SOME_JSON])
case("purge_archived", rows(lambda e: e.id == ONE, of="archive"), sqlite=[ONE])
for name in ("purge_archived", "adopted_delete"):
    case(name, rows(lambda e: e.id in SOME, of="archive"), mysql=[99])
case("finished", rows(lambda e: e.publish_status in (DONE, CANCELLED) and e.update_time < NOW, limit=LIMIT),
     [NOW, LIMIT])
case("old_archived", rows(lambda e: e.update_time < NOW, of="archive", by="update_time", limit=LIMIT), [NOW, LIMIT])
case("old_archived", rows(lambda e: e.update_time < NOW, of="archive", by="update_time", limit=99), mysql=[NOW, 99],
     after="UPDATE biz_outbox_event_archive "
           "SET published_time = update_time, update_time = update_time - INTERVAL 8 HOUR")
case("drop_candidates", rows(lambda e: is_in(e, PENDING, FAILED), limit=LIMIT), sqlite=[LIMIT])
FRAMES["drop_stage"] = "SELECT %s FROM biz_outbox_event"
case("drop_stage", rows(lambda e: True, lambda e: 2 if is_final(e) else int(is_in(e, PENDING, FAILED))), sqlite=[])
BY_TOPIC = {"stage": "version", "rank": "topic"}
DROP_INDEX = "CREATE INDEX idx_outbox_drop ON biz_outbox_event (version, topic)"
case("in_drop_order", rows(lambda e: e.version == 1, by="topic", limit=LIMIT), sqlite=[1, LIMIT], names=BY_TOPIC,
     after=DROP_INDEX)
case("drop_order_in_use", lambda w: [DROP_INDEX], sqlite=[], after=DROP_INDEX)
case("drop_order_in_use", lambda w: [], sqlite=[], after="CREATE INDEX idx_outbox_drop ON waybill_note (value)")
case("counters_with_prefix", rows(lambda r: r.name == "b", lambda r: ("", r.value), "counter"), sqlite=["b"], columns=2)
case("inbox_forget", rows(lambda r: r.consume_time < LATER, lambda r: r.event_no, "inbox", limit=2), [LATER, 2],
     shows="event_no")
case("inbox_count", lambda w: [sum(r.consumer == "a" and r.event_no <= f"E{NOW}" for r in w.inbox)],
     ["a", "E", f"E{NOW}"])
case("counter", lambda w: [sum(r.value for r in w.counter if r.name == "b")], ["b"])
case("set_counter", lambda w: [("b", 7)], sqlite=["b", 7], shows="name, value", columns=2)
case("note", rows(lambda r: r.name == "a", lambda r: r.value, "note"), ["a"])
case("forget_note", rows(lambda r: r.name == r.value == "a", lambda r: r.name, "note"), sqlite=["a", "a"], shows="name")
case("add_note", lambda w: {"a"} - {r.name for r in w.note}, ["a", "c"], shows="name")
case("set_note", lambda w: [] if any(r.name == r.value == "a" for r in w.note) else ["a"], ["a", "a"], shows="name")


# --- replay

def last_gone(keep):
    places = rows(lambda e: e.id in SOME and is_in(e, DONE) and keep(e),
                  lambda e: f"{e.last_publish_time or 0:020}.{e.id:020}")
    return lambda w: sorted(places(w))[-1:]


case("note_gone", last_gone(lambda e: True), sqlite=[SOME_JSON], shows="value")
case("note_gone", last_gone(lambda e: e.last_publish_time), mysql=[], shows="value")
case("held", rows(lambda e: is_in(e, HELD) and e.locked_by == "me", lambda e: e.publish_channel), ["me"])
published = rows(lambda e: is_in(e, DONE) and (e.last_publish_time or 0, e.id) > (PAST, 6), by="last_publish_time")
case("published", published, sqlite=[PAST, 6, 99])
case("published", published, mysql=[PAST, PAST, 6, 99], names={"index": "PRIMARY"})

# --- lists

for name, table in (("find", "event"), ("find_archived", "archive")):
    case(name, rows(lambda e: e.id == ONE, of=table), ["E5"])
for name, table in (("find_numbers", "event"), ("find_numbers_now", "event"), ("find_archived_numbers", "archive")):
    case(name, rows(lambda e: e.id in (5, 6), of=table), mysql=[], names={"list": "'E5', 'E6'"})
for name, table in (("find_numbers", "event"), ("find_archived_numbers", "archive")):
    case(name, rows(lambda e: e.id in (5, 6), of=table), sqlite=['["E5", "E6"]'])
case("inserted_ids", rows(lambda e: e.id >= ONE, lambda e: e.event_no, limit=LIMIT), mysql=[ONE, LIMIT])
case("find_by_id", rows(lambda e: e.id == ONE), sqlite=[ONE])
case("create_time_of", rows(lambda e: e.id == ONE, lambda e: e.create_time), [ONE])
case("list", rows(lambda e: e.version == 1, limit=LIMIT), mysql=[LIMIT])
case("find_many", rows(lambda e: e.version == 1, limit=1), mysql=[0], names={"index": "PRIMARY"})
case("ids_between", least(lambda e: e.version == 1), mysql=[], names={"index": "PRIMARY"})

FILTER = {
    2: ("[0, 2]", lambda e: e.publish_status in (PENDING, DONE)), 3: (1, dead), 4: (NOW, claimable),
    5: (NOW, lambda e: e.publish_status == HELD and ran_out(e)), 6: ("E5", lambda e: e.id == ONE),
    7: ("a", lambda e: e.aggregate_type == "a"), 8: ("a", lambda e: e.aggregate_id == "a"),
    9: ("a", lambda e: e.event_type == "a"), 10: ("a", lambda e: e.topic == "a"),
    11: ("a", lambda e: e.publish_channel == "a"), 12: ("a", lambda e: e.trace_id == "a"),
    13: (PAST, lambda e: e.create_time >= PAST), 14: (LATER, lambda e: e.create_time < LATER),
    15: (1, lambda e: e.retry_count >= 1),
}


def asked(*numbers):
    return [FILTER[number][0] if number in numbers else None for number in range(1, 16)]


def listing(name, *numbers, keep=lambda e: True):
    def listed(e):
        return e.retry_count < 2 and e.version == 1 and keep(e) and all(FILTER[number][1](e) for number in numbers)
    case(f"list_{name}", rows(listed, limit=LIMIT), sqlite=[*asked(*numbers), LIMIT])


for number, (_, keep) in FILTER.items():
    case("filter", rows(lambda e, keep=keep: keep(e) and not e.deleted), sqlite=asked(number))
for name, *numbers in [("id",), ("number", 6), ("aggregate", 7, 8), ("aggregate_type", 7), ("aggregate_id", 8),
                       ("type", 9, 13, 14), ("topic", 10, 13, 14), ("trace", 12), ("time", 13, 14)]:
    listing(f"by_{name}", *numbers)
listing("unsettled_of_aggregate", 7, 8, keep=unsettled)
listing("new", keep=new)
listing("scheduled", keep=scheduled)
listing("in_progress", keep=lambda e: is_in(e, HELD))
listing("retries", keep=lambda e: is_in(e, FAILED) and timed(e))
listing("given_up", keep=lambda e: is_in(e, FAILED) and not timed(e))
listing("cancelled", keep=lambda e: is_in(e, CANCELLED))


def retried(e):
    return is_in(e, FAILED) and timed(e)


def first_due(keep):
    return rows(keep, lambda e: e.next_retry_time, by="next_retry_time", limit=1)


case("sample_waiting", rows(lambda e: is_in(e, HELD) or retryable(e) or claimable(e)), [NOW, 99])
case("sample_backlog", rows(lambda e: is_in(e, PENDING, HELD) or retried(e)), [99] * 4)
case("sample_backlog", lambda w: first_due(scheduled)(w) + first_due(retried)(w), [0, 1, 1, 0],
     names={"columns": "next_retry_time"})


# --- counts

def by_status(keep, first=lambda e: e.publish_status == PENDING):
    def model(w):
        for status in range(5):
            if kept := [e for e in w.event if keep(e) and e.publish_status == status]:
                yield status, len(kept), sum(map(dead, kept)), min((e.id for e in kept if first(e)), default=None)
    return model


def all_less_deleted(w):
    yield from by_status(lambda e: unsettled(e) or e.publish_status in (DONE, CANCELLED))(w)
    for status, count, *_ in by_status(lambda e: e.deleted and e.publish_status in (DONE, CANCELLED))(w):
        yield status, -count, 0, None


def of_status(*statuses):
    return lambda e: is_in(e, *statuses)


def is_final(e):
    return e.publish_status in (DONE, CANCELLED)


def by_place(keep, has_no_place=is_final):
    def place(e):
        return e.publish_status, *((None, None) if has_no_place(e) else (e.publish_channel, e.topic))

    def model(w):
        for one in set(rows(keep, place)(w)):
            kept = [e for e in w.event if keep(e) and place(e) == one]
            yield *one, len(kept), sum(map(dead, kept)), min((e.id for e in kept if not dead(e)), default=None)
    return model


def finished_by_rest(w):
    yield from by_place(unsettled)(w)
    for status in (DONE, CANCELLED):
        yield status, None, None, sum(map(of_status(status), w.event)), 0, None


def finished_less_deleted(w):
    yield from by_place(unsettled)(w)
    for sign, keep in ((1, is_final), (-1, lambda e: is_final(e) and e.deleted)):
        for status, count, *_ in by_status(keep)(w):
            yield status, None, None, sign * count, 0, None


def backlog_in_one_row(w):
    (events,) = counts(of_status(PENDING), of_status(HELD), retryable, of_status(FAILED))(w)
    yield *events, *least(of_status(HELD))(w), *least(retryable)(w)


def total(status, ids):
    return status, len(ids), 0, min(ids, default=None)


def backlog_with_deleted(w):
    yield total(PENDING, rows(lambda e: e.publish_status == PENDING)(w))
    yield from by_status(lambda e: e.publish_status in (HELD, FAILED), lambda e: not dead(e))(w)


for name in ("count_by_status", "count_type_by_status"):
    case(name, by_status(lambda e: not e.deleted and e.event_type == e.topic == "a" and recent(e)),
         sqlite=["a", "a", PAST, LATER], columns=4)
    case(name, by_status(lambda e: not e.deleted and e.event_type == "a"), sqlite=["a", None, None, None], columns=4)
case("count_by_status", by_status(lambda e: not e.deleted), sqlite=[None] * 4, columns=4)
case("count_by_status", by_status(lambda e: e.version == 1), mysql=[], columns=4)
case("count_all", counts(of_status(PENDING), of_status(HELD), of_status(*range(5)), of_status(FAILED),
                         of_status(CANCELLED)), sqlite=[], columns=5)
case("count_all", all_less_deleted, mysql=[], columns=4)
case("count_backlog", backlog_in_one_row, sqlite=[], columns=6)
case("count_backlog", by_status(unsettled, lambda e: not dead(e)), mysql=[], columns=4)
case("count_backlog_by_index", backlog_with_deleted, mysql=[], columns=4)
case("has_deleted", rows(lambda e: e.deleted, lambda e: 1, limit=1), mysql=[])
case("count_in_one_pass", by_place(lambda e: not e.deleted), [], columns=6)
case("count_slice", by_place(lambda e: not e.deleted and 4 <= e.id <= 9, lambda e: False), mysql=[4, 9], columns=6)
case("next_slice", lambda w: [e.id for e in w.event if e.id >= ONE][2:3], mysql=[ONE, 2])
case("has_more_unsettled", lambda w: [1 for e in w.event if not is_final(e)][4:5], mysql=[4])
case("count_by_indexes", finished_by_rest, sqlite=[], columns=6)
case("count_by_indexes", finished_less_deleted, mysql=[], columns=6)
case("count_dead", counts(lambda e: dead(e) and not e.deleted), sqlite=[])
case("count_unsettled", counts(unsettled), sqlite=[])
case("count_leased", counts(lambda e: is_in(e, HELD)), sqlite=[])
case("has_number", lambda w: [0], sqlite=["no such number"])
case("count_of_aggregate_type", counts(lambda e: e.aggregate_type == "a"), sqlite=["a", PAST, LATER])
case("count_of_aggregate_type", lambda w: [0], sqlite=["a", NOW, NOW])
case("count_of_time", counts(recent), sqlite=[None, PAST, LATER])
case("count_of_topic", counts(lambda e: recent(e) and e.topic == "a"), sqlite=["a", PAST, LATER])
case("count_of_type", counts(lambda e: recent(e) and e.event_type == "a"), sqlite=["a", PAST, LATER])
case("first_pending", least(of_status(PENDING)), sqlite=[])
case("backlog_by_channel", groups(lambda e: unsettled(e) and not dead(e), lambda e: (e.publish_channel, e.topic)), [],
     columns=3)
case("count_scheduled", groups(lambda e: scheduled(e) and not due(e) and not holds(e),
                               lambda e: (e.publish_channel, e.topic)), [NOW], columns=3, names={"conditions": ""})


# --- daily counts

def cell(row):
    return row.stat_date if hasattr(row, "stat_date") else row.create_time // DAY, row.event_type, row.publish_status


case("purge_counts", groups(lambda e: e.id in SOME and not e.deleted, cell), sqlite=[SOME_JSON], mysql=[], columns=4)
case("drop_stat", rows(lambda r: cell(r) == (TODAY, "a", DONE), cell, "stat"), [TODAY, "a", DONE], shows="{stat_day}")
case("unqueue_day", rows(lambda r: r.stat_date == TODAY, lambda r: TODAY, "day"), [TODAY], shows="{stat_day}")
case("daily_stats", rows(lambda r: r.event_count, cell, "stat"), sqlite=[None] * 3, mysql=[], columns=3,
     names={"conditions": "event_count > 0"})
case("daily_stats", rows(lambda r: r.event_count and cell(r)[:2] == (TODAY, "a"), cell, "stat"),
     sqlite=[TODAY, TODAY + 1, "a"], columns=3)


# --- what only plain SQL writes

def twin(of, first):
    return lambda w: [first] if first < ONE and has(w.event, ONE) and has(getattr(w, of), first) else []


def has(table, key):
    return any(row.id == key for row in table)


def room(w):
    pending = sorted(filter(of_status(PENDING), w.event), key=lambda e: e.next_retry_time or 0)
    return [6 + 132 * (1 + w.event[-1].id - pending[0].id if pending else 0) if w.event else 0]


for of, table in (("event", "biz_outbox_event"), ("archive", "biz_outbox_event_archive")):
    as_bytes = f"UPDATE {table} SET event_no = CAST(iif(id = %d, 'E5', event_no) AS BLOB) WHERE id <> 5"
    for first in (2, 7):
        case("earlier_twin", twin(of, first), sqlite=[ONE, "E5"], after=as_bytes % first)
    case("has_byte_numbers", lambda w, of=of: [has(getattr(w, of), ONE)], sqlite=[],
         after=f"UPDATE {table} SET event_no = x'41' WHERE id = 5")
case("earlier_twin", lambda w: [], sqlite=[ONE, "E5"], after="UPDATE {source} SET id = 0 WHERE id = 5")
case("mend_books", rows(lambda e: e.id == ONE), sqlite=[ONE], after="UPDATE {table} SET version = 1.5")
for column in ("publish_status", "deleted", "event_version"):
    case("odd_types", counts(lambda e: e.id > ONE), sqlite=[],
         after=f"UPDATE {{table}} SET {column} = 1.5 WHERE id > 5")
case("odd_rows", lambda w: [(w.event[-1].id if w.event else None, sum(e.id in (2, 8) and not e.deleted
                                                                      for e in w.event))],
     mysql=[], columns=2, after="UPDATE {table} SET publish_status = CAST(id AS SIGNED) - 3 WHERE id IN (2, 8)")
case("room_to_deliver", room, sqlite=[],
     after="UPDATE {table} SET event_payload = printf('%.999c', '1') WHERE id < (SELECT max(id) FROM {table})")

# --- the catalogue; databases.py makes the table `sample`

case("has_table", lambda w: [1], sqlite=["sample"])
case("has_table", lambda w: [0], sqlite=["partial"])
TRIGGER = "CREATE TRIGGER told AFTER INSERT ON Sample BEGIN SELECT 1; END"
case("has_trigger", lambda w: [1], sqlite=["sample"], after=TRIGGER)
case("has_trigger", lambda w: [0], sqlite=["biz_outbox_event"], after=TRIGGER)
case("guards_statuses", lambda w: [1], sqlite=[], after=TRIGGER.replace("told", "biz_outbox_event"))
case("has_index", lambda w: [1], sqlite=["partial"])
case("has_index", lambda w: [0], sqlite=["sample"])
case("table_columns", lambda w: ["a", "b"], ["sample"])
case("table_indexes", lambda w: ["sqlite_autoindex_sample_1"], sqlite=["sample"])
case("table_indexes", lambda w: ["PRIMARY"], mysql=["sample"])
case("index_columns", lambda w: [("PRIMARY", "a")], mysql=["sample"], columns=2)
case("table_engine", lambda w: ["InnoDB"], mysql=["sample"])
case("table_collation", lambda w: ["utf8mb4_bin"], mysql=["sample"])
case("store_birth", lambda w: [1], sqlite=[])
case("last_event_id", lambda w: [max((e.id for e in w.event), default=0)], sqlite=["biz_outbox_event"])
FRAMES["schema_parts"] = "SELECT name FROM (%s) WHERE tbl_name IN ('sample', 'sqlite_sequence')"
case("schema_parts", lambda w: ["sample", "partial"], sqlite=[])
case("inbox_find", rows(lambda r: (r.consumer, r.event_no) == ("a", f"E{NOW}"), lambda r: r.event_no, "inbox"),
     ["a", f"E{NOW}"])


# --- positions and ages

def latest(keep, show):
    return lambda w: [max(filter(None, rows(keep, show)(w)), default=None)]


case("last_published", latest(lambda e: is_in(e, DONE) and e.id != ONE, lambda e: e.last_publish_time), sqlite=[],
     after=f"UPDATE biz_outbox_event SET last_publish_time = 253402300800000000 WHERE id = {ONE}")
case("last_published", latest(lambda e: e.publish_status == DONE, lambda e: e.last_publish_time), mysql=[])
for name in ("set_claim_time", "redate_rows"):
    case(name, rows(lambda e: e.id in SOME), sqlite=[FAR, SOME_JSON], mysql=[FAR])
case("latest_change", latest(lambda e: e.id <= ONE, lambda e: e.update_time), sqlite=[ONE])
case("latest_change", latest(lambda e: e.id <= ONE, lambda e: e.update_time - 14 * DAY // 24), mysql=[ONE])
case("count_finished", counts(lambda e: is_final(e) and e.update_time < NOW), [NOW, 99])
case("count_finished", counts(lambda e: is_final(e) and e.update_time < NOW), mysql=[NOW, 99],
     after="UPDATE biz_outbox_event SET published_time = update_time, update_time = update_time - INTERVAL 8 HOUR")
case("finished_between", rows(lambda e: e.id > ONE and is_final(e) and PAST <= e.update_time < LATER, limit=LIMIT),
     [ONE, PAST, LATER, LIMIT])
