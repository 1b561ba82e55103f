"""The steps of `cancel` and `reschedule`, as tools/clients/README.md lists them."""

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
    return _change(link, text("event_no", event_no, 64), _time.checked_due(delay, not_before))


def _change(link: BaseLink, event_no: str, when: timedelta | datetime | None) -> Steps[ChangeResult]:
    """Moves the event to `when`, or cancels it if that is None."""
    yield from require_transaction(link)
    is_mysql = link.dialect in ("mysql", "mariadb")
    due = offset = None
    if is_mysql or when is not None:
        [(now, zone)] = yield link.sql("clock"), None
        offset = str(int(_time.to_store(timedelta(), now, zone)) - int(now))
        due = None if when is None else _time.to_store(when, now, zone)
    name, values = ("cancel", [event_no]) if due is None else ("reschedule", [due, event_no])
    if (yield link.sql(name), [offset, *values, offset] if is_mysql else values):
        return ChangeResult.DONE
    found = (yield link.sql("why_unchanged_latest"), [offset, due, event_no]) if is_mysql else []
    found = found or (yield link.sql("why_unchanged"), [event_no, event_no])
    state = found[0][0] if found else "unknown"
    if state == "cancelled":
        return ChangeResult.DONE if due is None else ChangeResult.TOO_LATE
    return ChangeResult(state)
