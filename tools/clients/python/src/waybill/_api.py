"""The calls for connections without asyncio."""

from dataclasses import dataclass

from . import _steps
from ._row import text, to_row
from ._run import run
from ._types import AppendResult, Event


@dataclass(frozen=True, kw_only=True)
class OutboxOptions:
    source: str = "waybill"
    """The producer's name, for events that have none."""
    channel: str = "MQ"
    """The channel of events that have none."""
    max_payload: int = 1024 * 1024
    """The largest payload, in bytes of UTF-8."""


class Outbox(OutboxOptions):
    """Appends events. It holds no connection, and threads may share it."""

    def append(self, connection: object, event: Event) -> AppendResult:
        """Writes the event in the connection's transaction, which the caller commits. A Session is flushed first.

        A duplicate or conflict is a result, and leaves the transaction usable. Raises InvalidEventError,
        NoTransactionError, NoTablesError, or the driver's error.
        """
        return run(connection, True, _steps.append, event, to_row(event, self.source, self.channel, self.max_payload))


def consume_once(connection: object, consumer: str, event_no: str) -> bool:
    """Records in the connection's transaction that the consumer has the event. Returns False if it had it before."""
    return run(connection, True, _steps.consume_once, text("consumer", consumer, 64), text("event_no", event_no, 64))


def create_schema(connection: object) -> None:
    """Creates Waybill's tables in a database that has none. The caller commits."""
    run(connection, False, _steps.create_schema)
