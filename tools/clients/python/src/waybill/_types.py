"""The values that callers pass and receive."""

import json
import os
import time
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any
from uuid import UUID


@dataclass(frozen=True, slots=True)
class RawJSON:
    """A whole payload, or all headers, as JSON text or its UTF-8, which is validated and stored unchanged."""

    text: str | bytes


def _uuid7() -> str:
    """Returns a UUID of version 7 (RFC 9562), which begins with the time in milliseconds."""
    bits = int.from_bytes(os.urandom(10)) & ~(0xF << 76 | 0x3 << 62) | 0x7 << 76 | 0x2 << 62
    return str(UUID(int=time.time_ns() // 1_000_000 << 80 | bits))


_ABSENT: Any = object()


@dataclass(slots=True, init=False)
class Event:
    """An event to append."""

    no: str
    """The idempotency key, of 1 to 64 characters. An event that is made without one gets a UUIDv7."""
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
    """The instant at which the event is due, with a time zone. Excludes `delay`."""
    version: int = 1
    source: str | None = None
    """None stands for the outbox's source."""
    channel: str | None = None
    """None stands for the outbox's channel."""
    max_attempts: int = 40
    """The number of failed deliveries after which the event is dead. 40 leaves it to the relay's retry policy."""
    trace_id: str | None = None
    remark: str | None = None
    id: int | None = None
    """The row's id, from 1 to 2**63 - 1. None leaves it to the outbox's generator, or else to the database."""

    # A generated __init__ can't have a default for the first argument alone.
    def __init__(
        self,
        no: str = _ABSENT,
        aggregate: tuple[str, str | int | UUID] = _ABSENT,
        type: str = _ABSENT,
        data: object = _ABSENT,
        *,
        topic: str | None = None,
        routing_key: str | None = None,
        headers: Mapping[str, object] | RawJSON | None = None,
        delay: timedelta | None = None,
        not_before: datetime | None = None,
        version: int = 1,
        source: str | None = None,
        channel: str | None = None,
        max_attempts: int = 40,
        trace_id: str | None = None,
        remark: str | None = None,
        id: int | None = None,
    ) -> None:
        if aggregate is _ABSENT or type is _ABSENT or data is _ABSENT:
            raise TypeError("an Event needs aggregate, type and data; without a number, pass them by name")
        self.no = _uuid7() if no is _ABSENT else no
        self.aggregate, self.type, self.data = aggregate, type, data
        self.topic, self.routing_key, self.headers = topic, routing_key, headers
        self.delay, self.not_before, self.version = delay, not_before, version
        self.source, self.channel, self.max_attempts = source, channel, max_attempts
        self.trace_id, self.remark, self.id = trace_id, remark, id


class Status(StrEnum):
    INSERTED = "inserted"
    """The event is new."""
    DUPLICATE = "duplicate"
    """The number exists with the same content, which is not an error."""
    CANCELLED = "cancelled"
    """The number exists with the same content, but that event was cancelled, and stays so."""


@dataclass(frozen=True, slots=True)
class AppendResult:
    status: Status


class ChangeResult(StrEnum):
    """The answer of `cancel` and `reschedule`."""

    DONE = "done"
    """Once the transaction commits, nobody gets the event at its old time."""
    TOO_LATE = "too_late"
    """The event does not wait for its time any more, and is unchanged."""
    UNKNOWN = "unknown"
    """No event has the number."""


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
    id: int = 0

    @property
    def data(self) -> Any:
        return json.loads(self.raw_data)

    @property
    def headers(self) -> Any:
        return json.loads(self.raw_headers or "{}")


@dataclass(frozen=True, slots=True, kw_only=True)
class ReceivedEvent:
    """An event as `receive` reads it."""

    no: str
    """The event's number, which the signature covers in every mode."""
    origin: str | None = None
    """The name of the store that sent it, within which the number is unique. None if that is unknown."""
    type: str
    source: str
    aggregate_type: str | None
    aggregate_id: str | None
    topic: str | None
    content_type: str
    body: bytes
    """The payload's JSON text exactly as it came, or the bytes of a binary body."""
    attributes: Mapping[str, str]
    """The CloudEvent's attributes as text, such as `time`, `eventversion` and the event's headers."""

    @property
    def data(self) -> Any:
        """The body, parsed as JSON."""
        return json.loads(self.body)
