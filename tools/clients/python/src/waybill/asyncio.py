"""The calls of `waybill` for aiosqlite, aiomysql, asyncpg, psycopg and the asyncio extension of SQLAlchemy."""

from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Any

from . import _change, _steps
from ._append import append_all
from ._handlers.tasks import Handlers
from ._options import OutboxOptions
from ._row import to_rows
from ._run import run_async
from ._sql import Preset
from ._sqlite import PRAGMAS
from ._types import AppendResult, ChangeResult, Event, ReceivedEvent

__all__ = ["Handlers", "Outbox", "configure_sqlite", "consume_once", "create_schema"]


class Outbox(OutboxOptions):
    """Appends events. An outbox holds no connection, and tasks and threads may share it."""

    async def append(self, connection: object, event: Event) -> AppendResult:
        """Writes the event in the connection's transaction, as `waybill.Outbox.append` does."""
        return (await run_async(connection, append_all, self, to_rows((event,), self)))[0]

    async def append_all(self, connection: object, events: Iterable[Event]) -> list[AppendResult]:
        """Writes the events in order, as `waybill.Outbox.append_all` does."""
        return await run_async(connection, append_all, self, to_rows(events, self))

    async def cancel(self, connection: object, event_no: str) -> ChangeResult:
        """Cancels an event that is not due yet, as `waybill.Outbox.cancel` does."""
        return await run_async(connection, _change.cancel, event_no)

    async def reschedule(
        self, connection: object, event_no: str, *, delay: timedelta | None = None, not_before: datetime | None = None
    ) -> ChangeResult:
        """Gives an event that is not due yet another time, as `waybill.Outbox.reschedule` does."""
        return await run_async(connection, _change.reschedule, event_no, delay, not_before)


async def consume_once(
    connection: object, consumer: str, event: ReceivedEvent | str, origin: str | None = None
) -> bool:
    """Records in the connection's transaction that the consumer has the event, as `waybill.consume_once` does."""
    return await run_async(connection, _steps.consume_once, *_steps.identity(consumer, event, origin))


async def create_schema(connection: object, preset: Preset = None) -> None:
    """Creates Waybill's tables in a database that has none. The caller commits. `preset` changes nothing."""
    await run_async(connection, _steps.create_schema, preset)


async def configure_sqlite(connection: Any) -> None:
    """Applies SQLite's settings to a connection of aiosqlite. An AsyncEngine goes to `waybill.configure_sqlite`."""
    for pragma in PRAGMAS:
        await connection.execute_fetchall(pragma)
