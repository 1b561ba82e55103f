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
from ._row import Row, text
from ._sql import Preset, schema_statements
from ._types import ReceivedEvent, StoredEvent

T = TypeVar("T")
Steps = Generator[tuple[str, Row | None], Any, T]

# MySQL's numbers, and PostgreSQL's SQLSTATE.
_NO_SUCH_TABLE, _DENIED = (1146, "42P01"), (1142, 1143, "42501")


def native_error(error: Exception) -> tuple[object, str]:
    """Returns the code and text of the driver's error, which SQLAlchemy and Django wrap."""
    native = getattr(error, "orig", None) or error
    if native.args and isinstance(native.args[0], int):
        return native.args[0], str(native)
    source = native.__cause__ or native
    return getattr(source, "pgcode", None) or getattr(source, "sqlstate", None), str(native)


def raise_if_no_tables(error: Exception) -> None:
    code, message = native_error(error)
    if code in _NO_SUCH_TABLE + _DENIED and "waybill_lock" in message:
        raise NoTablesError(
            "cannot lock the aggregate in the table waybill_lock. If the database has no waybill tables, or lacks this "
            "one, run `waybill init` or the migrations of waybill.django. The user needs `GRANT SELECT, INSERT, UPDATE "
            "ON waybill_lock`. To append without the lock, pass lock_aggregates=False"
        ) from error
    missing = code in _NO_SUCH_TABLE or message.startswith("no such table")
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


def identity(consumer: str, event: ReceivedEvent | str, origin: str | None) -> tuple[str, str, str | None]:
    """Returns the arguments of `consume_once`, or refuses them."""
    no, origin = (event.no, origin or event.origin) if isinstance(event, ReceivedEvent) else (event, origin)
    return text("consumer", consumer, 64), text("event_no", no, 64), text("origin", origin, 64) if origin else None


def _fnv1a(value: str) -> str:
    digest = 0xCBF29CE484222325
    for byte in value.encode():
        digest = (digest ^ byte) * 0x100000001B3 % 2**64
    return f"{digest:016x}"


def consume_once(link: BaseLink, consumer: str, event_no: str, origin: str | None = None) -> Steps[bool]:
    yield from require_transaction(link)
    is_new_number = bool((yield link.sql("consume"), (consumer, event_no)))
    if not origin:
        return is_new_number
    prefix = f"{event_no[:30]}~{_fnv1a(event_no)}"
    if not (yield link.sql("consume"), (consumer, prefix + _fnv1a(origin))):
        return False
    # A number that was recorded without any origin may have been this very event.
    if is_new_number or len((yield link.sql("origins"), (consumer, prefix + "0" * 16, prefix + "f" * 16))) > 1:
        return True
    # The snapshot that lacks the number can't show its origin either.
    return not (yield link.sql("origins"), (consumer, event_no, event_no))


def create_schema(link: BaseLink, preset: Preset) -> Steps[None]:
    for sql in schema_statements(link.dialect, preset):
        yield sql, None


def events(link: BaseLink) -> Steps[list[StoredEvent]]:
    [(_, zone)] = yield link.sql("clock"), None
    rows = yield link.sql("events"), None
    for row in rows:
        row[4], row[13:] = int(row[4]), (int(row[13]), _time.from_store(row[14], zone), int(row[15]))
    return [StoredEvent(*row) for row in rows]
