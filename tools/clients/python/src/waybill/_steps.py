"""The algorithms, free of I/O so that every driver, with and without asyncio, runs the same ones.

Each is a generator that yields a statement with its parameters. It is sent the rows of a SELECT or else the number of
changed rows, and the driver's errors are thrown into it.
"""

import re
from collections.abc import Generator
from typing import Any, TypeVar

from . import _json, _time
from ._drivers import BaseLink
from ._errors import InvalidEventError, NoTablesError, WaybillError, of_event, refusal
from ._row import HEADERS, PAYLOAD, Row, difference
from ._sql import schema_statements
from ._types import AppendResult, Event, Status, StoredEvent

T = TypeVar("T")
Steps = Generator[tuple[str, Row | None], Any, T]

_INSERTED = AppendResult(Status.INSERTED)
_ROUNDS = 5
_DUPLICATE_KEY, _NO_SUCH_TABLE, _INVALID_JSON, _JSON_TOO_DEEP, _CHECK_FAILED = 1062, 1146, 3140, 3157, 4025


def _native(error: Exception) -> tuple[object, str]:
    """Returns the code and text of the driver's error, which SQLAlchemy and Django wrap."""
    native = getattr(error, "orig", None) or error
    if native.args and isinstance(native.args[0], int):
        return native.args[0], str(native)
    source = native.__cause__ or native
    return getattr(source, "pgcode", None) or getattr(source, "sqlstate", None), str(native)


def raise_if_no_tables(error: Exception) -> None:
    code, message = _native(error)
    missing = code in (_NO_SUCH_TABLE, "42P01") or message.startswith("no such table")
    if missing and re.search("biz_outbox_event|biz_event_inbox|waybill_", message):
        raise NoTablesError(
            "the database has no waybill tables; create them with `waybill init`, waybill.create_schema() "
            "or the migration of waybill.django"
        ) from error


def _raise_if_json_refused(error: Exception, row: Row) -> None:
    """MySQL and MariaDB refuse some valid JSON, such as more than 31 levels on MariaDB."""
    code, message = _native(error)
    named = re.search("event_payload|event_headers", message)
    if code in (_INVALID_JSON, _CHECK_FAILED) and named:
        column = named[0]
    elif code in (_INVALID_JSON, _JSON_TOO_DEEP):
        column = "event_headers" if _json.depth(row[HEADERS] or "") > _json.depth(row[PAYLOAD]) else "event_payload"
    else:
        return
    kind = "valid JSON" if column == "event_payload" else "a valid JSON object"
    fault = f"is not {kind} for this server (error {code}); MariaDB takes 31 levels, and MySQL 100"
    raise of_event(row[0], refusal(column, fault)) from error


def _insert_on_mysql(link: BaseLink, row: Row, due: str | None) -> Steps[list[Row] | None]:
    """Returns None if the row was inserted, and otherwise what is stored under its number."""
    no = row[0]
    [(state,)] = yield link.sql["look"], (no, no)
    if state == "taken":
        return list((yield link.sql["find"], (no, no)))
    if state != "free":
        raise WaybillError(f"the connection's character set is {state}, which would damage text; connect with utf8mb4")
    try:
        yield link.sql["insert"], (*row, due)
        return None
    except Exception as error:
        if _native(error)[0] != _DUPLICATE_KEY:
            _raise_if_json_refused(error, row)
            raise
    return list((yield link.sql["find_latest"], (no,)))


def append(link: BaseLink, event: Event, row: Row) -> Steps[AppendResult]:
    no, due = row[0], None
    if (when := event.not_before or event.delay) is not None:
        [(now, zone)] = yield link.sql["clock"], None
        try:
            due = _time.to_store(when, now, zone)
        except InvalidEventError as error:
            raise of_event(no, error) from None
    # A round finds nothing if the row that held the number was archived or purged between two statements.
    for _ in range(_ROUNDS):
        if "look" in link.sql:
            stored = yield from _insert_on_mysql(link, row, due)
        elif (yield link.sql["insert"], (*row, due, no)):
            stored = None
        else:
            stored = yield link.sql["find"], (no, no)
        if stored is None:
            return _INSERTED
        if stored:
            field = difference(row, stored[0])
            return AppendResult(Status.CONFLICT if field else Status.DUPLICATE, field)
    raise WaybillError(f"event {no!r} was not inserted, yet no row has its number; run `waybill doctor`")


def consume_once(link: BaseLink, consumer: str, event_no: str) -> Steps[bool]:
    return bool((yield link.sql["consume"], (consumer, event_no)))


def create_schema(link: BaseLink) -> Steps[None]:
    for sql in schema_statements(link.dialect):
        yield sql, None


def events(link: BaseLink) -> Steps[list[StoredEvent]]:
    [(_, zone)] = yield link.sql["clock"], None
    rows = yield link.sql["events"], None
    for row in rows:
        row[4], row[13], row[14] = int(row[4]), int(row[13]), _time.from_store(row[14], zone)
    return [StoredEvent(*row) for row in rows]
