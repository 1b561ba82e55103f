"""Turns a request into CloudEvents, by the steps of tests/integration/clients/receiving.md."""

import hashlib
import json
import re
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from datetime import timedelta
from typing import Protocol
from urllib.parse import unquote_to_bytes

from . import _json
from ._errors import Refusal, RefusedRequestError
from ._signature import from_base64, origin_of, read_keys, verify
from ._types import ReceivedEvent

_LONGEST_NUMBER = 64

Pairs = Iterable[tuple[str | bytes, str | bytes]]


class Headers(Protocol):
    def items(self) -> Pairs: ...


def receive(
    headers: Headers | Pairs,
    body: bytes,
    secrets: str | Iterable[str] = (),
    *,
    tolerance: timedelta = timedelta(minutes=5),
    clock: Callable[[], float] = time.time,
    unverified: bool = False,
) -> list[ReceivedEvent]:
    """Verifies a request, and returns its events: one in binary and structured mode, any number in batch mode.

    Pass the framework's headers or the pairs of ASGI, and the body exactly as it came. `secrets` are shared secrets
    (whsec_…) and public keys (whpk_…), or a text with one a line. `clock` returns seconds since 1970.

    Raises RefusedRequestError for a fault of the request, and ValueError for one of the secrets.
    """
    if not isinstance(body, bytes | bytearray | memoryview):
        raise TypeError(f"the body must be the request's bytes, not {type(body).__name__}")
    pairs = headers.items() if hasattr(headers, "items") else headers
    named: dict[str, bytes] = {}
    for name, value in pairs:
        named.setdefault(_as_sent(name).decode("latin-1").lower(), _as_sent(value).strip())
    keys = None if unverified else read_keys(secrets)
    if keys:
        verify(named, body, keys, tolerance, clock())
    try:
        return _events(named, bytes(body), named["webhook-id"] if keys else None, origin_of(named, keys))
    except UnicodeError:
        raise _malformed("an attribute or the JSON is not UTF-8") from None


def _as_sent(text: str | bytes) -> bytes:
    """Undoes the decoding of a header, which is Latin-1 in WSGI, Starlette and http.server."""
    if isinstance(text, bytes):
        return text
    try:
        return text.encode("latin-1")
    except UnicodeError:
        return text.encode(errors="surrogateescape")


def _malformed(fault: str) -> RefusedRequestError:
    return RefusedRequestError(Refusal.MALFORMED, fault)


def _media_type(content_type: str) -> str:
    return content_type.partition(";")[0].strip().lower()


def _events(
    headers: Mapping[str, bytes], body: bytes, signed_id: bytes | None, origin: str | None
) -> list[ReceivedEvent]:
    content_type = headers.get("content-type", b"").decode("latin-1")
    mode = _media_type(content_type)
    if not mode.startswith("application/cloudevents"):
        attributes = {name[3:]: _header_value(value) for name, value in headers.items() if name.startswith("ce-")}
        # The signature does not cover ce-id, so a request that is sent again could carry any.
        no = _header_value(signed_id) if signed_id else None
        if no and len(no) > _LONGEST_NUMBER:
            raise _malformed("webhook-id is too long for an event number; a batch needs its own Content-Type")
        content_type = content_type or attributes.get("datacontenttype") or _type_of(body)
        return [_event(attributes, content_type, body, origin, no)]
    if mode not in ("application/cloudevents+json", "application/cloudevents-batch+json"):
        raise _malformed("of the formats of CloudEvents, only JSON is supported")
    text, is_batch = body.decode(), "batch" in mode
    try:
        objects = [_json.members(one) for one in (_json.elements(text) if is_batch else [text])]
    except (ValueError, RecursionError):
        raise _malformed(f"the body is not a JSON {'array of objects' if is_batch else 'object'}") from None
    return [_from_members(members, origin) for members in objects]


def _type_of(body: bytes) -> str:
    return "application/json" if _json.is_valid(body) else "application/octet-stream"


def _header_value(value: bytes) -> str:
    """Undoes the escapes of CloudEvents' HTTP binding (3.1.3.2), which several of its SDKs do not apply."""
    try:
        whole = value.decode()
    except UnicodeError:
        whole = value.decode("latin-1")
    is_quoted = len(whole) > 1 and whole.startswith('"') and whole.endswith('"')
    text = re.sub(r"\\(.)", r"\1", whole[1:-1]) if is_quoted else whole
    if not re.search("%(?![0-9A-Fa-f]{2})", text):
        with suppress(UnicodeError):
            return unquote_to_bytes(text).decode()
    return whole


def _text_of(value: str) -> str:
    """Returns the value of a JSON string, and the text of any other JSON."""
    return str(json.loads(value)) if value.startswith('"') else value


def _from_members(members: Mapping[str, str], origin: str | None) -> ReceivedEvent:
    present = {name: value for name, value in members.items() if value != "null"}
    attributes = {name: _text_of(value) for name, value in present.items() if name not in ("data", "data_base64")}
    if encoded := present.get("data_base64"):
        if "data" in present or not encoded.startswith('"'):
            raise _malformed("data_base64 is not a string, or has data beside it")
        try:
            body = from_base64(re.sub("[\r\n]", "", _text_of(encoded)))
        except ValueError:
            raise _malformed("data_base64 is not base64") from None
        return _event(attributes, attributes.get("datacontenttype") or "application/octet-stream", body, origin)
    content_type, data = attributes.get("datacontenttype") or "application/json", members.get("data", "")
    is_json = _media_type(content_type).endswith(("/json", "+json"))
    return _event(attributes, content_type, (data if is_json else _text_of(data)).encode(), origin)


def _event(
    attributes: dict[str, str], content_type: str, body: bytes, origin: str | None, no: str | None = None
) -> ReceivedEvent:
    if attributes.get("specversion") != "1.0":
        raise _malformed("the attribute specversion must be 1.0")
    for name in ("id", "source", "type"):
        if not attributes.get(name):
            raise _malformed(f"the attribute {name} is required and must not be empty")
    no = no or attributes.get("waybillno") or attributes["id"]
    encoded = no.encode()
    attributes.pop("datacontenttype", None)
    return ReceivedEvent(
        no=no if len(no) <= _LONGEST_NUMBER else hashlib.sha256(encoded).hexdigest(),
        origin=origin,
        type=attributes["type"],
        source=attributes.get("eventsource") or attributes["source"],
        aggregate_type=attributes.get("aggregatetype"),
        aggregate_id=attributes.get("aggregateid"),
        topic=attributes.get("topic"),
        content_type=content_type,
        body=body,
        attributes=attributes,
    )
