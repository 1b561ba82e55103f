"""The calls for connections without asyncio."""

from collections.abc import Iterable

from . import _steps
from ._append import append_all
from ._options import OutboxOptions
from ._row import text, to_rows
from ._run import run
from ._sql import Preset
from ._types import AppendResult, Event


class Outbox(OutboxOptions):
    """Appends events. An outbox holds no connection, and threads may share it."""

    def append(self, connection: object, event: Event) -> AppendResult:
        """Writes the event in the connection's transaction, which the caller commits. A Session is flushed first.

        A duplicate or conflict is a result, and leaves the transaction usable. Raises InvalidEventError,
        NoTransactionError, NoTablesError, or the driver's error.
        """
        return run(connection, append_all, self, to_rows((event,), self))[0]

    def append_all(self, connection: object, events: Iterable[Event]) -> list[AppendResult]:
        """Validates all events, then writes them in order, and answers for each as `append` would.

        An error of the database may leave a part of the list in the transaction, so roll back after one.
        """
        return run(connection, append_all, self, to_rows(events, self))


def consume_once(connection: object, consumer: str, event_no: str) -> bool:
    """Records in the connection's transaction that the consumer has the event. Returns False if it had it before."""
    return run(connection, _steps.consume_once, text("consumer", consumer, 64), text("event_no", event_no, 64))


def create_schema(connection: object, preset: Preset = None) -> None:
    """Creates Waybill's tables in a database that has none. The caller commits. `preset` changes nothing."""
    run(connection, _steps.create_schema, preset)
