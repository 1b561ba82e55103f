"""Lists what a test has appended, and delivers it with the real program."""

from . import _steps
from ._deliver import deliver
from ._run import run, run_async
from ._types import StoredEvent

__all__ = ["StoredEvent", "deliver", "events", "events_async"]


def events(connection: object) -> list[StoredEvent]:
    """Returns the events in the outbox in the order of their ids, those of the open transaction included."""
    return run(connection, _steps.events)


async def events_async(connection: object) -> list[StoredEvent]:
    """Returns the same as `events`, on a connection for asyncio."""
    return await run_async(connection, _steps.events)
