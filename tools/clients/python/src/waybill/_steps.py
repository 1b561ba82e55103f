"""The algorithms, free of I/O so that every driver, with and without asyncio, runs the same ones.

Each is a generator that yields a statement with its parameters. The generator is sent the statement's rows or else the
number of changed rows, and the driver's errors are thrown into it.
"""

import re
from collections.abc import Generator
from typing import Any, TypeVar

from . import _time
from ._drivers import BaseLink
from ._errors import NoTablesError, NoTransactionError
from ._row import Row
from ._sql import Preset, schema_statements
from ._types import StoredEvent

T = TypeVar("T")
Steps = Generator[tuple[str, Row | None], Any, T]

_NO_SUCH_TABLE = 1146


def native_error(error: Exception) -> tuple[object, str]:
    """Returns the code and text of the driver's error, which SQLAlchemy and Django wrap."""
    native = getattr(error, "orig", None) or error
    if native.args and isinstance(native.args[0], int):
        return native.args[0], str(native)
    source = native.__cause__ or native
    return getattr(source, "pgcode", None) or getattr(source, "sqlstate", None), str(native)


def raise_if_no_tables(error: Exception) -> None:
    code, message = native_error(error)
    missing = code in (_NO_SUCH_TABLE, "42P01") or message.startswith("no such table")
    if missing and re.search("biz_outbox_event|biz_event_inbox|waybill_", message):
        raise NoTablesError(
            "the database has no waybill tables; create them with `waybill init`, "
            "waybill.create_schema(connection) or the migration of waybill.django"
        ) from error


def require_transaction(link: BaseLink) -> Steps[None]:
    if link.is_stale():
        yield "DO 0", None
    if not link.in_transaction():
        raise NoTransactionError(
            "no transaction is open on the connection, so the row would be committed apart from your changes; "
            "begin one, or turn autocommit off"
        )


def consume_once(link: BaseLink, consumer: str, event_no: str) -> Steps[bool]:
    yield from require_transaction(link)
    return bool((yield link.sql("consume"), (consumer, event_no)))


def create_schema(link: BaseLink, preset: Preset) -> Steps[None]:
    for sql in schema_statements(link.dialect, preset):
        yield sql, None


def events(link: BaseLink) -> Steps[list[StoredEvent]]:
    [(_, zone)] = yield link.sql("clock"), None
    rows = yield link.sql("events"), None
    for row in rows:
        row[4], row[13:] = int(row[4]), (int(row[13]), _time.from_store(row[14], zone), int(row[15]))
    return [StoredEvent(*row) for row in rows]
