"""The values that callers pass and receive."""

import json
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any
from uuid import UUID


@dataclass(frozen=True, slots=True)
class RawJSON:
    """A whole payload, or all headers, as JSON text or its UTF-8. It is validated and stored unchanged."""

    text: str | bytes


@dataclass(slots=True)
class Event:
    """An event to append."""

    no: str
    """The idempotency key, of 1 to 64 characters."""
    aggregate: tuple[str, str | int | UUID]
    """The type and id of the entity that the event is about, which are its ordering key."""
    type: str
    data: object
    """The payload: a value to serialise, or RawJSON. A str is a value, and becomes a JSON string."""
    _: KW_ONLY
    topic: str | None = None
    routing_key: str | None = None
    headers: Mapping[str, object] | RawJSON | None = None
    delay: timedelta | None = None
    """The time until the event is due, by the database's clock."""
    not_before: datetime | None = None
    """The instant at which the event is due. It needs a time zone, and excludes `delay`."""
    version: int = 1
    source: str | None = None
    """None stands for the outbox's source."""
    channel: str | None = None
    """None stands for the outbox's channel."""
    max_attempts: int = 5
    """The number of failed deliveries after which the event is dead."""
    trace_id: str | None = None
    remark: str | None = None


class Status(StrEnum):
    INSERTED = "inserted"
    """The event is new."""
    DUPLICATE = "duplicate"
    """The number exists with the same content, which is not an error."""
    CONFLICT = "conflict"
    """The number exists with other content. The stored event is unchanged."""


@dataclass(frozen=True, slots=True)
class AppendResult:
    status: Status
    field: str | None = None
    """For a conflict, the first column that differs."""


@dataclass(frozen=True, slots=True)
class StoredEvent:
    """A row of the outbox, for tests. The payload and headers are the JSON text that the database returns."""

    no: str
    aggregate_type: str
    aggregate_id: str
    type: str
    version: int
    source: str
    channel: str
    topic: str | None
    routing_key: str | None
    raw_data: str
    raw_headers: str | None
    trace_id: str | None
    remark: str | None
    max_attempts: int
    not_before: datetime | None

    @property
    def data(self) -> Any:
        return json.loads(self.raw_data)

    @property
    def headers(self) -> Any:
        return json.loads(self.raw_headers or "{}")
