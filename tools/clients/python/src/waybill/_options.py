"""What an outbox is told, with and without asyncio."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, kw_only=True)
class OutboxOptions:
    source: str = "waybill"
    """The producer's name, for events that have none."""
    channel: str = "MQ"
    """The channel of events that have none."""
    max_payload: int = 1024 * 1024
    """The largest payload, in bytes of UTF-8."""
    id_generator: Callable[[], int] | None = None
    """Returns the id for an event that has none. None leaves those ids to the database."""
    encoder: Callable[[Any], str | bytes] | None = None
    """Returns the JSON text of any payload but RawJSON, as `pydantic_core.to_json` does."""
    lock_aggregates: bool = True
    """Whether `append` locks its aggregates until the transaction ends, so that their events are in commit order."""
