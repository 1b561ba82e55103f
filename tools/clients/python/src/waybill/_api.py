"""The calls for connections without asyncio."""

from collections.abc import Iterable
from datetime import datetime, timedelta

from . import _change, _steps
from ._append import append_all
from ._options import OutboxOptions
from ._row import to_rows
from ._run import run
from ._sql import Preset
from ._types import AppendResult, ChangeResult, Event, ReceivedEvent


class Outbox(OutboxOptions):
    """Appends events. An outbox holds no connection, and threads may share it."""

    def append(self, connection: object, event: Event) -> AppendResult:
        """Writes the event in the connection's transaction, which the caller commits. A Session is flushed first.

        It waits for any other transaction that has appended to the same aggregate, unless `lock_aggregates` is off.
        A repeat of a stored event is a result. Raises EventConflictError if another event has the number, which leaves
        the transaction usable, and InvalidEventError, NoTransactionError, NoTablesError, or the driver's error.
        """
        return run(connection, append_all, self, to_rows((event,), self))[0]

    def append_all(self, connection: object, events: Iterable[Event]) -> list[AppendResult]:
        """Validates all events, then writes them in order, and answers for each as `append` would.

        The first conflict is raised when all other events are written. An error of the database may leave a part of
        the list in the transaction, so roll back after one.
        """
        return run(connection, append_all, self, to_rows(events, self))

    def cancel(self, connection: object, event_no: str) -> ChangeResult:
        """Cancels an event that is not due yet, in the connection's transaction. Cancelling it again is DONE too.

        Raises InvalidEventError, NoTransactionError, NoTablesError, or the driver's error.
        """
        return run(connection, _change.cancel, event_no)

    def reschedule(
        self, connection: object, event_no: str, *, delay: timedelta | None = None, not_before: datetime | None = None
    ) -> ChangeResult:
        """Gives an event that is not due yet another time: a delay from now, or an instant. It raises as `cancel`."""
        return run(connection, _change.reschedule, event_no, delay, not_before)


def consume_once(connection: object, consumer: str, event: ReceivedEvent | str, origin: str | None = None) -> bool:
    """Records in the connection's transaction that the consumer has the event. Returns False if it had it before.

    Pass a received event, or else a number and its store's origin. A number alone stands for its events in all stores.
    """
    return run(connection, _steps.consume_once, *_steps.identity(consumer, event, origin))


def create_schema(connection: object, preset: Preset = None) -> None:
    """Creates Waybill's tables in a database that has none. The caller commits. `preset` changes nothing."""
    run(connection, _steps.create_schema, preset)
