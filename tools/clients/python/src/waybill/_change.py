"""The steps of `cancel` and `reschedule`, as tools/clients/README.md lists them."""

import time
from datetime import datetime, timedelta

from . import _time
from ._drivers import BaseLink
from ._row import text
from ._steps import Steps, require_transaction
from ._types import ChangeResult


def cancel(link: BaseLink, event_no: str) -> Steps[ChangeResult]:
    return _change(link, text("event_no", event_no, 64), None)


def reschedule(
    link: BaseLink, event_no: str, delay: timedelta | None, not_before: datetime | None
) -> Steps[ChangeResult]:
    no, when = text("event_no", event_no, 64), _time.checked_due(delay, not_before)
    _time.to_store(when, str(time.time_ns() // 1000), None)  # Refuses a time out of range, also for an unknown number.
    return _change(link, no, when)


def _change(link: BaseLink, no: str, when: timedelta | datetime | None) -> Steps[ChangeResult]:
    """Moves the event to `when`, or cancels it if that is None."""
    yield from require_transaction(link)
    state = yield from (_change_by_id if link.dialect in ("mysql", "mariadb") else _change_by_number)(link, no, when)
    if state == "cancelled":
        return ChangeResult.DONE if when is None else ChangeResult.TOO_LATE
    return ChangeResult(state)


def _change_by_number(link: BaseLink, no: str, when: timedelta | datetime | None) -> Steps[str]:
    name, values = "cancel", [no]
    if when is not None:
        [clock] = yield link.sql("clock"), None
        name, values = "reschedule", [_time.to_store(when, *clock), no]
    if (yield link.sql(name), values):
        return "done"
    found = yield link.sql("why_unchanged"), [no, no]
    return str(found[0][0]) if found else "unknown"


def _change_by_id(link: BaseLink, no: str, when: timedelta | datetime | None) -> Steps[str]:
    """On MySQL, an UPDATE by a number that is missing would lock a gap."""
    found = yield link.sql("why_unchanged"), [no, no]
    state, event_id = found[0] if found else ("unknown", None)
    if event_id is None:
        return str(state)
    [(now, zone)] = yield link.sql("clock"), None
    offset = str(int(_time.to_store(timedelta(), now, zone)) - int(now))
    due = None if when is None else _time.to_store(when, now, zone)
    name, values = ("cancel", [event_id]) if due is None else ("reschedule", [due, event_id])
    if (yield link.sql(name), [offset, *values, no, offset]):
        return "done"
    latest = yield link.sql("why_unchanged_latest"), [offset, due, event_id]
    return str(latest[0][0] if latest else state)
