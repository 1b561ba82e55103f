"""What the statements about an adopted table must select or change. The archive stands for that table."""

from tests.stores.sql.cases import (CANCELLED, DONE, FAILED, FAR, HELD, ONE, PENDING, SOME, SOME_JSON, case, counts,
                                    dead, groups, is_in, least, rows, scheduled, timed)
from tests.stores.sql.world import LATER, NOW, PAST


def live(t):
    return t.version == 1 and not t.deleted


def unregistered(after, *keyless):
    return lambda w: sorted({t.id for t in w.archive if live(t) and t.id > after}
                            - {e.id for e in w.event} - set(keyless))[:2]


def refreshed(w):
    failed = {e.id for e in w.event if e.id in SOME and e.publish_status == FAILED}
    return [(t.id, FAILED if t.topic == "a" else HELD) for t in w.archive if t.id in failed]


def bad_rows(w):
    cancelled = {e.id for e in w.event if e.publish_status == CANCELLED}
    return groups(lambda t: (t.version == 1 or not timed(t)) and not t.deleted and t.retry_count == 0
                  and t.id not in cancelled and t.topic != "a", lambda t: t.topic, "archive")(w)


def stale(keep):
    def model(w):
        theirs = {t.id: t for t in w.archive}
        for e in filter(keep, w.event):
            t = theirs.get(e.id)
            if not t or not live(t) or (t.topic == "a" and (dead(e) or e.publish_status == CANCELLED)):
                yield e.id
    return model


def shown(w):
    return {t.id for t in w.archive if t.version == 1 and t.topic == "a"} & {e.id for e in w.event} & set(SOME)


def pairs(w):
    """(row, its delivery row) of those that have one."""
    ours = {e.id: e for e in w.event}
    return [(t, ours[t.id]) for t in w.archive if t.id in ours]


def registered(w):
    return {t.id for t, _ in pairs(w) if t.topic == "a"}


BY_KEY = {"order": "t.id"}
case("adopted_register", unregistered(0, 7), sqlite=[NOW, 1, 2], names=BY_KEY)
case("adopted_register", unregistered(0), mysql=[1, 2], names=BY_KEY)
case("adopted_register_behind", unregistered(ONE, 7), sqlite=[NOW, 1, ONE, 2], names=BY_KEY)
case("adopted_register_behind", unregistered(ONE), mysql=[1, ONE, 2], names=BY_KEY)
case("adopted_newest_key", lambda w: [max((t.id for t in w.archive if t.id != 7), default=0)], sqlite=[])
case("adopted_done", rows(lambda e: e.publish_status == DONE and e.update_time != NOW), [NOW, 99])
case("adopted_done", lambda w: [], mysql=[NOW, 99],
     after="UPDATE {delivery} SET update_time = UTC_TIMESTAMP(6) + INTERVAL 1 MINUTE")
case("adopted_finished", rows(lambda t: live(t) and t.update_time < NOW, of="archive"), mysql=[NOW, 99])
case("adopted_finished", rows(lambda t: live(t) and t.update_time < NOW and t.id != 7, of="archive", limit=2),
     sqlite=[NOW, 2])
case("adopted_flawed", rows(lambda e: is_in(e, HELD) and e.lock_until is None), sqlite=[])
case("adopted_flawed", rows(lambda e: e.publish_status == HELD), mysql=[])
case("adopted_give_up", rows(lambda e: e.id in SOME), sqlite=[NOW, SOME_JSON], mysql=[],
     after="UPDATE {delivery} SET publish_status = 1")
STATUS = {"shows": "id, publish_status", "columns": 2}
case("adopted_refresh", refreshed, sqlite=[SOME_JSON], names={"refreshed": "remark = 'new'"}, **STATUS)
case("adopted_refresh", refreshed, mysql=[], names={"refreshed": "d.remark = 'new'"}, **STATUS)
case("adopted_bad_rows", bad_rows, [99], columns=2,
     names={"or_unset": " OR t.next_retry_time IS NULL", "filter": "t.retry_count = 0"})
case("adopted_show", shown, sqlite=[SOME_JSON], names={"assignments": "remark = 'shown'"})
case("adopted_show", shown, mysql=[], names={"assignments": "t.remark = 'shown'"}, table="{source}")
for name in ("adopted_lockable_rows", "adopted_present_rows"):
    case(name, lambda w: {t.id for t in w.archive} & {e.id for e in w.event} & set(SOME), mysql=[])
case("adopted_stale", stale(lambda e: scheduled(e) or is_in(e, FAILED) or e.publish_status == CANCELLED), sqlite=[99])
case("adopted_stale", stale(lambda e: e.publish_status >= FAILED or (e.publish_status == PENDING and timed(e))),
     mysql=[99])
case("adopted_unknown_status", rows(lambda t: t.version != 1, lambda t: "odd", "archive", limit=1), [])
case("adopted_pending_sign", counts(lambda t: t.version == 1, of="archive"), mysql=[])
case("adopted_count_finished", counts(lambda t: live(t) and t.update_time < NOW, of="archive"), mysql=[NOW, 99])
case("adopted_count_finished", counts(lambda t: live(t) and t.update_time < NOW and t.id != 7, of="archive"),
     sqlite=[NOW, 99], names={"key": "nullif(t.id, 7)"})
case("adopted_redate", rows(lambda t: live(t) and PAST <= t.update_time < LATER, of="archive"), [FAR, PAST, LATER, 99],
     names={"redated": "update_time = ?"})
case("adopted_register", lambda w: [(n, n > 5) for n in unregistered(0, 7)(w)], sqlite=[NOW, 1, 2],
     names={**BY_KEY, "left": "t.id > 5"}, shows="id, lock_until IS NOT NULL", columns=2)
case("adopted_register", lambda w: [(n, n > 5) for n in unregistered(0)(w)], mysql=[1, 2],
     names={**BY_KEY, "left": "t.id > 5"}, shows="id, lock_until IS NOT NULL", columns=2)
case("adopted_register_behind", lambda w: [(n, n > 8) for n in unregistered(ONE, 7)(w)], sqlite=[NOW, 1, ONE, 2],
     names={**BY_KEY, "left": "t.id > 8"}, shows="id, lock_until IS NOT NULL", columns=2)
case("adopted_register_behind", lambda w: [(n, n > 8) for n in unregistered(ONE)(w)], mysql=[1, ONE, 2],
     names={**BY_KEY, "left": "t.id > 8"}, shows="id, lock_until IS NOT NULL", columns=2)
case("adopted_delete_row", rows(lambda t: t.id == ONE, of="archive"), [ONE], names={"key_is": "id = ?"})
case("adopted_fingerprint", rows(lambda t: t.id == ONE, of="archive"), [ONE])
case("adopted_given_back", lambda w: [e.id for e in w.event if is_in(e, HELD) and e.locked_by == "other"
                                      and e.id not in registered(w)], [],
     names={"left": "t.topic = 'a'", "other_sender": "'other'"})
case("adopted_given_up", rows(lambda e: e.id == ONE and e.publish_status == FAILED), [ONE])
case("adopted_state", rows(lambda e: e.id == ONE, lambda e: 2 * e.publish_status + (not timed(e))), [ONE])
case("adopted_refuse", rows(lambda e: e.id == ONE, lambda e: (ONE, max(e.publish_status, FAILED))),
     sqlite=[NOW, "why", ONE], mysql=["why", ONE], **STATUS)
case("adopted_still_pending", lambda w: [1 for t, _ in pairs(w) if t.id == ONE and t.version == 1], [ONE])
case("adopted_unshown", lambda w: [t.id for t, e in pairs(w) if t.id in shown(w) and e.publish_status == DONE],
     sqlite=[SOME_JSON], mysql=[])
case("adopted_replaced", lambda w: [t.id for t, e in pairs(w) if live(t) and e.publish_status != HELD
                                    and t.topic != "a"], [99])
case("adopted_newest_registered", lambda w: [t.id for t, _ in pairs(w) if t.id <= ONE][-1:], [ONE])
case("adopted_known_key", lambda w: [t.id for t in w.archive if t.id <= ONE and not t.deleted
                                     and (t.version == 1 or t.id in registered(w))][-1:], [ONE])
case("adopted_unknown_key", lambda w: [min((t.id for t in w.archive if 3 < t.id <= 6 and live(t)
                                            and t.id not in registered(w)), default=None)], [3, 6])
case("adopted_pending_key", lambda w: [t.id for t in w.archive if live(t) and t.id > ONE and t.id != 7][1:2], [ONE, 1])
case("adopted_oldest", least(lambda e: e.publish_status == PENDING and not timed(e), lambda e: e.create_time), [])
case("adopted_row_of_both", rows(lambda t: t.version == 1 and t.topic == "b", lambda t: 1, "archive", limit=1), [],
     names={"other_filter": "topic = 'b'"})
case("adopted_lock_note", rows(lambda n: n.name == "a", lambda n: 1, "note"), mysql=["a"], names={"unless_locked": ""})
SERVED = "INSERT INTO waybill_note VALUES ('table of x', 'c'), ('keys x', 'd')"
case("adopted_is_served", lambda w: [1], ["c"], after=SERVED)
case("adopted_is_served", lambda w: [], ["a"], after=SERVED)
case("adopted_key_notes", lambda w: ["keys x"], [], after=SERVED)
case("adopted_table_name", lambda w: ["sample"], mysql=["SAMPLE"])
case("adopted_table_name", lambda w: [None], mysql=["elsewhere"])
