"""Turns an event into a row of parameters, by the limits of the C++ library, and compares it with another."""

import sys
from collections.abc import Callable, Iterable, Sequence
from typing import Any
from uuid import UUID

from . import _json
from ._errors import InvalidEventError, of_event, refusal
from ._options import OutboxOptions
from ._time import checked_due
from ._types import Event, RawJSON

Row = Sequence[Any]

COLUMNS = (
    "event_no aggregate_type aggregate_id event_type event_version event_source publish_channel topic routing_key "
    "event_payload event_headers trace_id remark max_retry_count next_retry_time id"
).split()
PAYLOAD, HEADERS, TRACE_ID, DUE, ID = 9, 10, 11, 14, 15
_MAX_HEADERS = 64 * 1024


def text(column: str, value: object, limit: int, required: bool = True) -> str:
    """Returns the value as a plain str, or refuses it."""
    if type(value) is str and 0 < len(value) <= limit and value.isascii() and "\0" not in value:
        return value
    if not isinstance(value, str):
        raise refusal(column, f"must be text, not {type(value).__name__}")
    if required and not value:
        raise refusal(column, "is required and must not be empty")
    try:
        size = len(value.encode())
    except UnicodeError:
        raise refusal(column, f"is not valid UTF-8 ({len(value.encode(errors='surrogatepass'))} bytes)") from None
    if len(value) > limit:
        raise refusal(column, f"is {len(value)} characters long, the limit is {limit}")
    if "\0" in value:
        raise refusal(column, f"holds a NUL character ({size} bytes)")
    # Some drivers would bind the member of an enumeration by its name.
    return str.__str__(value)


def _integer(column: str, value: object, smallest: int, largest: int = 2**31 - 1) -> str:
    if not isinstance(value, int) or isinstance(value, bool):
        raise refusal(column, f"must be an integer, not {type(value).__name__}")
    if value < smallest:
        raise refusal(column, f"is {value:d}, the smallest value is {smallest}")
    if value > largest:
        raise refusal(column, f"is {value:d}, the largest value is {largest}")
    return int.__repr__(value)


def event_id(value: object) -> str:
    return _integer("id", value, 1, 2**63 - 1)


def _aggregate_id(value: object) -> str:
    if type(value) is int and -(2**63) <= value < 2**64:
        return str(value)
    if isinstance(value, int) and not isinstance(value, bool):
        value = int.__repr__(value)
    elif not isinstance(value, str):
        if not isinstance(value, UUID):
            raise refusal("aggregate_id", f"must be text, an integer or a UUID, not {type(value).__name__}")
        value = str(value)
    return text("aggregate_id", value, 64)


def _encoded(data: object, encoder: Callable[[Any], str | bytes]) -> RawJSON:
    try:
        encoded = encoder(data)
    except Exception as error:
        # The encoder's own message may quote the payload.
        raise refusal("event_payload", f"can't be serialised: the encoder raised {type(error).__name__}") from error
    if not isinstance(encoded, str | bytes):
        raise refusal("event_payload", f"needs JSON text from the encoder, not {type(encoded).__name__}")
    return RawJSON(encoded)


def _payload(data: object, options: OutboxOptions) -> str:
    if options.encoder and not isinstance(data, RawJSON):
        data = _encoded(data, options.encoder)
    if isinstance(data, RawJSON) and not data.text:
        raise refusal("event_payload", "is required and must not be empty")
    payload = _json.to_text("event_payload", data, options.max_payload, "valid JSON")
    _json.check_binary_body(payload)
    return payload


def _headers(value: object) -> str:
    headers = _json.to_text("event_headers", value, _MAX_HEADERS, "a valid JSON object")
    if not headers.lstrip(_json.BLANKS).startswith("{"):
        raise refusal("event_headers", f"is not a valid JSON object ({len(headers.encode())} bytes)")
    return headers


def _with_trace(headers: str | None, span: Any) -> tuple[str | None, str | None]:
    """Returns the headers with the context of a span of OpenTelemetry, and its trace id."""
    own = _json.parse(headers) if headers else {}
    if "traceparent" in own:
        return headers, None
    trace_id = f"{span.trace_id:032x}"
    added = {"traceparent": f"00-{trace_id}-{span.span_id:016x}-{span.trace_flags:02x}"}
    if span.trace_state and "tracestate" not in own:
        added["tracestate"] = span.trace_state.to_header()
    traced = _json.serialise(added)
    if headers and own:
        # Joining the texts keeps the caller's own as it is.
        traced = headers.rstrip(_json.BLANKS)[:-1] + "," + traced[1:]
    # A valid event must not be refused because it was traced.
    return traced if len(traced.encode()) <= _MAX_HEADERS else headers, trace_id


def _to_row(event: Event, options: OutboxOptions) -> list[Any]:
    if not isinstance(event.aggregate, (tuple, list)) or len(event.aggregate) != 2:
        raise refusal("aggregate_type", "and aggregate_id must be given as a pair")
    version, attempts = event.version, event.max_attempts
    row: list[Any] = [
        text("event_no", event.no, 64),
        text("aggregate_type", event.aggregate[0], 64),
        _aggregate_id(event.aggregate[1]),
        text("event_type", event.type, 64),
        "1" if type(version) is int and version == 1 else _integer("event_version", version, -(2**31)),
        text("event_source", options.source if event.source is None else event.source, 64),
        text("publish_channel", options.channel if event.channel is None else event.channel, 32),
        None if event.topic is None else text("topic", event.topic, 128, False),
        None if event.routing_key is None else text("routing_key", event.routing_key, 128, False),
        None,
        None,
        None if event.trace_id is None else text("trace_id", event.trace_id, 128, False),
        None if event.remark is None else text("remark", event.remark, 500, False),
        "40" if type(attempts) is int and attempts == 40 else _integer("max_retry_count", attempts, 0),
        None if event.delay is None and event.not_before is None else checked_due(event.delay, event.not_before),
        None if event.id is None else event_id(event.id),
    ]
    # What needs parsing comes last, so that an event with two faults is refused for the same one as in C++.
    row[PAYLOAD] = _payload(event.data, options)
    if event.headers is not None:
        row[HEADERS] = _headers(event.headers)
    return row


def to_rows(events: Iterable[Event], options: OutboxOptions) -> list[list[Any]]:
    """Returns the values of COLUMNS for each event, as text or None. The due time is still a delay or an instant."""
    # No span can be current unless the application has imported OpenTelemetry.
    tracing = sys.modules.get("opentelemetry.trace")
    rows = []
    for event in events:
        try:
            row = _to_row(event, options)
        except InvalidEventError as error:
            raise of_event(event.no, error) from error.__cause__
        if tracing and (span := tracing.get_current_span().get_span_context()).is_valid:
            row[HEADERS], trace_id = _with_trace(row[HEADERS], span)
            row[TRACE_ID] = trace_id if event.trace_id is None else row[TRACE_ID]
        rows.append(row)
    return rows


def difference(new: Row, stored: Row) -> str | None:
    """Returns the first column that makes a repeated event a conflict."""
    for column, ours, theirs in zip(COLUMNS[:PAYLOAD], new, stored, strict=False):
        if ours != theirs:
            return column
    if not _json.same(new[PAYLOAD], stored[PAYLOAD] or ""):
        return "event_payload"
    if not _json.same(new[HEADERS] or "{}", stored[HEADERS] or "{}", ("traceparent", "tracestate")):
        return "event_headers"
    return None
