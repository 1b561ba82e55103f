"""Verifies a request as Standard Webhooks describes."""

import hmac
import re
from base64 import b64decode
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from datetime import timedelta

from ._errors import Refusal, RefusedRequestError

_SHORTEST_SECRET, _ED25519_KEY = 24, 32
# Each Ed25519 signature costs a pass over the body.
_MOST_ED25519 = 8

Key = Callable[[bytes, Mapping[bytes, list[bytes]]], bool]
"""Tells whether one of the signatures, which are listed by version, was made of the content."""


def from_base64(text: str) -> bytes:
    """Raises ValueError for what is not base64. The padding is optional."""
    digits = text.rstrip("=")
    return b64decode(digits + "=" * (-len(digits) % 4), validate=True)


def _shared_key(secret: bytes) -> Key:
    def has_signed(content: bytes, signatures: Mapping[bytes, list[bytes]]) -> bool:
        wanted = hmac.digest(secret, content, "sha256")
        return any(hmac.compare_digest(signature, wanted) for signature in signatures[b"v1"])

    return has_signed


def _public_key(raw: bytes) -> Key:
    try:
        from cryptography.exceptions import InvalidSignature
        from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
    except ImportError as error:
        raise ImportError("a whpk_ key among the secrets needs the package cryptography; install it") from error
    key = Ed25519PublicKey.from_public_bytes(raw)

    def has_signed(content: bytes, signatures: Mapping[bytes, list[bytes]]) -> bool:
        for signature in signatures[b"v1a"][:_MOST_ED25519]:
            with suppress(InvalidSignature):
                key.verify(signature, content)
                return True
        return False

    return has_signed


def _key(secret: str, place: int) -> Key:
    kind, _, encoded = secret.partition("_")
    with suppress(ValueError):
        raw = from_base64(encoded)
        if kind == "whsec" and len(raw) >= _SHORTEST_SECRET:
            return _shared_key(raw)
        if kind == "whpk" and len(raw) == _ED25519_KEY:
            return _public_key(raw)
    raise ValueError(
        f"secret {place} must be whsec_ and the base64 of at least {_SHORTEST_SECRET} bytes, "
        "or whpk_ and that of an Ed25519 public key"
    )


def read_keys(secrets: str | Iterable[str]) -> list[Key]:
    lines = secrets.splitlines() if isinstance(secrets, str) else secrets
    keys = [_key(line.strip(), place) for place, line in enumerate(lines, 1) if line.strip()]
    if not keys:
        raise ValueError("receive needs secrets, or else unverified=True")
    return keys


def _is_signed(content: bytes, entries: bytes, keys: list[Key]) -> bool:
    signatures: dict[bytes, list[bytes]] = {b"v1": [], b"v1a": []}
    for entry in entries.split():
        version, _, encoded = entry.partition(b",")
        with suppress(KeyError, ValueError):
            signatures[version].append(b64decode(encoded, validate=True))
    return any(has_signed(content, signatures) for has_signed in keys)


def origin_of(headers: Mapping[str, bytes], keys: list[Key] | None) -> str | None:
    """Returns the sender's origin if it can be believed. With keys, the request must have been verified."""
    origin = headers.get("waybill-origin", b"")
    if not re.fullmatch(rb"[A-Za-z0-9._:/@-]{1,64}", origin):
        return None
    # Covering the request's signature keeps an origin from being moved to another request.
    entries = headers.get("waybill-origin-signature", b"")
    if keys and not _is_signed(origin + b" " + headers["webhook-signature"], entries, keys):
        return None
    return origin.decode()


def verify(headers: Mapping[str, bytes], body: bytes, keys: list[Key], tolerance: timedelta, now: float) -> None:
    """Raises RefusedRequestError unless the request is signed and recent. The headers' names are in lower case."""
    id_, timestamp, entries = (headers.get(f"webhook-{name}") for name in ("id", "timestamp", "signature"))
    if not (id_ and timestamp and entries):
        fault = "the request lacks webhook-id, webhook-timestamp or webhook-signature"
        raise RefusedRequestError(Refusal.UNSIGNED, fault)
    if not _is_signed(b".".join((id_, timestamp, body)), entries, keys):
        fault = "no signature matches; check the secrets, and pass the body as it came"
        raise RefusedRequestError(Refusal.BAD_SIGNATURE, fault)
    seconds = tolerance.total_seconds()
    if not (re.fullmatch(rb"\d{1,12}", timestamp) and abs(now - int(timestamp)) <= seconds):
        raise RefusedRequestError(Refusal.BAD_TIME, f"webhook-timestamp is not within {seconds:g} s of the clock")
