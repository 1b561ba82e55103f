"""The words that models.py is written in: `w` is a world (world.py), `e` an event."""

from collections import Counter, defaultdict
from dataclasses import dataclass, field

from tests.stores.sql.world import DAY, LATER, NOW, PAST, Time

PENDING, HELD, DONE, FAILED, CANCELLED = range(5)
ONE, SOME, LIMIT = 5, [2, 3, 5, 6, 7, 8, 9, 11], 3
SOME_JSON = str(SOME)
FAR = Time(LATER + DAY)
SETTLES = {"succeed": DONE, "fail": FAILED, "reject": FAILED, "release": PENDING, "expire": FAILED}
NEEDED = ("event_no aggregate_type aggregate_id event_type event_version event_source publish_channel event_payload "
          "publish_status retry_count max_retry_count version deleted create_time update_time").split()

# What the stores fill in is the contract suite's matter; here each name is some condition of its own. The archive
# stands for an adopted table.
NAMES = {
    "columns": ", ".join(["id", *NEEDED]), "what": "id", "lean": "id", "list": SOME_JSON[1:-1], "index": "",
    "table": "biz_outbox_event", "direction": "ASC", "order": "next_retry_time, id", "fresh": "", "kept": "",
    "page": "retry_count < 2", "filter": "version = 1", "conditions": "version = 1",
    "unowed": "", "onwards": ">=", "tries": "= ?", "in_progress": "1",
    "dead": "(publish_status = 3 AND (retry_count >= max_retry_count OR next_retry_time IS NULL))",
    "scheduled": "(publish_status = 0 AND topic = 'b')", "holds": "(NOT {scheduled})",
    "hold": "CASE WHEN {holds} THEN 1 ELSE 0 END", "order_time": "create_time",
    "from:claim": "publish_status IN (0, 3)", "from:cancel": "publish_status IN (0, 3)",
    "from:requeue": "publish_status = 3", "to:claim": "1", "to:cancel": "4", "to:requeue": "0",
    **{f"from:{command}": "publish_status = 1" for command in SETTLES},
    **{f"to:{command}": str(status) for command, status in SETTLES.items()},
    "source": "biz_outbox_event_archive", "delivery": "biz_outbox_event", "key": "t.id", "key_name": "id",
    "key_column": "id", "link": "d.id = t.id", "by_key": "", "by_status": "", "done_index": "idx_create_time",
    "visible": "NOT coalesce(t.deleted, 0)",
    "again": "t.topic = 'a'", "finished_time": "t.update_time", "status": "'odd'",
    **dict.fromkeys(["live", "open", "live_by_key", "finished_by_key", "pending", "known"], "t.version = 1"),
    **dict.fromkeys(["same", "current"], "t.topic = 'a'"), "left": "1 = 0", "generations": "", "keys": "t.id",
    "fingerprint": "t.id", "up_to": "",
    "has_key": "t.id <> 7", "kept_key": "t.id", "key_text": "t.id", "since": "next_retry_time >= ? AND ", "flawed": "1",
    "flaw": "nullif(t.topic, 'a')", "never_found": "NULL", "shown_key": "t.id", "not_deleted": "t.deleted = 0",
    "registered_columns": ", ".join(NEEDED), "registered_values": ", ".join(f"t.{name}" for name in NEEDED),
}


@dataclass
class Case:
    model: object  # of a world: the rows selected, or those written
    values: list
    columns: int = 1  # so many are compared
    shows: str = "id"  # of a written row
    table: str = ""  # that is written, when it is not the first one named
    after: str = ""  # a statement that makes rows which no world has
    names: dict = field(default_factory=dict)


CASES = {"sqlite": defaultdict(list), "mysql": defaultdict(list), "postgres": defaultdict(list)}


def case(name, model, both=None, *, sqlite=None, mysql=None, postgres=None, **more):
    """With the values of its parameters: in both SQLite and MySQL, or in the dialects that have the statement."""
    if postgres is not None:
        CASES["postgres"][name].append(Case(model, postgres, **more))
    for dialect, values in (("sqlite", sqlite), ("mysql", mysql)):
        if both is not None or values is not None:
            CASES[dialect][name].append(Case(model, both if values is None else values, **more))


def is_in(e, *statuses):
    return e.publish_status in statuses and not e.deleted


def unsettled(e):
    return is_in(e, PENDING, HELD, FAILED)


def dead(e):
    return e.publish_status == FAILED and (e.retry_count >= e.max_retry_count or e.next_retry_time is None)


def timed(e):
    return e.next_retry_time is not None


def due(e):
    return not timed(e) or e.next_retry_time <= NOW


def new(e):
    return is_in(e, PENDING) and not timed(e)


def scheduled(e):
    return is_in(e, PENDING) and timed(e)


def holds(e):
    """Of NAMES."""
    return (e.publish_status, e.topic) != (PENDING, "b")


def retryable(e):
    return is_in(e, FAILED) and not dead(e)


def claimable(e):
    return (is_in(e, PENDING) or retryable(e)) and due(e)


def ours(e):
    return (e.publish_status, e.version, e.locked_by) == (HELD, 1, "me")


def ran_out(e, by=NOW):
    return e.lock_until is not None and e.lock_until <= by


def is_free(e):
    return e.lock_until is None or ran_out(e)


def recent(e):
    return PAST <= e.create_time < LATER


def aggregate(e):
    return e.aggregate_type + e.aggregate_id


def rows(keep, show=lambda e: e.id, of="event", by=None, limit=None):
    def model(w):
        kept = sorted(filter(keep, getattr(w, of)), key=lambda row: getattr(row, by) or 0 if by else 0)
        return [show(row) for row in kept[:limit]]
    return model


def counts(*keeps, of="event"):
    return lambda w: [tuple(sum(map(keep, getattr(w, of))) for keep in keeps)]


def groups(keep, key, of="event"):
    return lambda w: [(*group, n) for group, n in sorted(Counter(rows(keep, key, of)(w)).items())]


def least(keep, show=lambda e: e.id):
    return lambda w: [min(rows(keep, show)(w), default=None)]


def change(name, keep, sqlite, mysql, show=lambda e: e.id, **more):
    """SQLite changes a row at a time, MySQL a list."""
    case(name, rows(lambda e: e.id == ONE and keep(e), show), sqlite=[ONE, *sqlite], **more)
    listed = name + "s" if name.endswith("_row") else name
    case(listed, rows(lambda e: e.id in SOME and keep(e), show), mysql=mysql, **more)
