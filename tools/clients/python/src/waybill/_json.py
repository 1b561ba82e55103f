"""Serialises, validates and compares JSON by the rules of the C++ library."""

import dataclasses
import json
import re
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import Enum
from itertools import accumulate
from typing import Any, NoReturn
from uuid import UUID

from ._errors import refusal
from ._types import RawJSON

MAX_DEPTH = 100
BLANKS = " \t\n\r"
_TOO_DEEP = f"deeper than {MAX_DEPTH} levels"
_STRING = re.compile(r'"(?:[^"\\]++|\\.)*+"')
_VALUE_START = re.compile(r"[^ \t\n\r,:]")
_NUMBER = re.compile(r"-?[\d.]+(?:[eE][-+]?\d+)?")
_DIGITS_AS_ZEROS = bytes.maketrans(b"123456789.", b"0" * 10)
_BINARY_START = re.compile(r'\s*\{\s*"(?:waybill:datacontenttype|data_base64)')
_MEDIA_TYPE = re.compile(r"(?=[ -~]{1,255}(?<! )\Z)(?!application/cloudevents)[a-z0-9][^;/]*/[^;]", re.I | re.A)


def _portable(value: object) -> object:
    """Returns the form in which a consumer in any language can read a value that JSON has no type for."""
    if isinstance(value, datetime):
        if value.utcoffset() is None:
            raise ValueError("a datetime has no time zone")
        return value.astimezone(UTC).isoformat().replace("+00:00", "Z")
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, Decimal):
        return format(value, "f") if value.is_finite() else _no_constant("")
    if isinstance(value, UUID):
        return str(value)
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, Mapping):
        return dict(value)
    if dataclasses.is_dataclass(value) and not isinstance(value, type | RawJSON):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    raise TypeError(f"a value of type {type(value).__name__} can't be serialised without an encoder")


def _no_constant(name: str) -> NoReturn:
    raise ValueError("NaN and Infinity are not JSON")


def _integer(literal: str) -> int | float:
    # The length comes first because int() refuses very long literals, which JSON allows.
    return int(literal) if len(literal) <= 20 and -(2**63) <= int(literal) < 2**64 else float(literal)


def _serialiser() -> Callable[[object], str]:
    # A circular value needs no check of its own: it ends as one that is too deep.
    try:
        # JSONEncoder builds this object anew for every value, which is a quarter of the cost of a small one.
        chunks = vars(json.encoder)["c_make_encoder"](
            None, _portable, json.encoder.encode_basestring, None, ":", ",", False, False, False
        )
    except (KeyError, TypeError):
        return json.JSONEncoder(
            ensure_ascii=False, check_circular=False, allow_nan=False, separators=(",", ":"), default=_portable
        ).encode
    return lambda value: "".join(chunks(value, 0))


serialise = _serialiser()
parse = json.JSONDecoder(parse_int=_integer, parse_constant=_no_constant).decode
_checker = json.JSONDecoder(parse_int=len, parse_float=len, parse_constant=_no_constant)


def is_valid(data: bytes) -> bool:
    try:
        _checker.decode(data.decode())
    except (ValueError, RecursionError):
        return False
    return True


def _parts(text: str, opening: str) -> Iterator[str]:
    """Yields the exact texts of an array's values, or of an object's names and values. Raises ValueError."""
    _checker.decode(text)
    text = text.strip(BLANKS)
    if text[0] != opening:
        raise ValueError(f"the JSON does not begin with {opening}")
    end = 1
    while (start := _VALUE_START.search(text, end)) and start.start() < len(text) - 1:
        end = _checker.raw_decode(text, start.start())[1]
        yield text[start.start() : end]


def elements(text: str) -> list[str]:
    return list(_parts(text, "["))


def members(text: str) -> dict[str, str]:
    parts = _parts(text, "{")
    return {json.loads(name): next(parts) for name in parts}


def depth(text: str) -> int:
    """Returns how deeply valid JSON is nested."""
    brackets = re.findall(r"[][{}]", _STRING.sub("", text))
    return max(accumulate(1 if bracket in "[{" else -1 for bracket in brackets), default=0)


def to_text(column: str, value: object, max_bytes: int, kind: str) -> str:
    """Returns the JSON text of a value or of RawJSON, or refuses it as not being of that `kind`."""
    try:
        if isinstance(value, RawJSON):
            text = value.text if isinstance(value.text, str) else str(value.text, "utf-8")
        else:
            text = serialise(value)
        size = len(text) if text.isascii() else len(text.encode())
        if size <= max_bytes:
            if isinstance(value, RawJSON):
                _checker.decode(text)
            # Counting brackets rules out nearly every text, at a fraction of the cost of finding its depth.
            if text.count("{") + text.count("[") > MAX_DEPTH and depth(text) > MAX_DEPTH:
                raise ValueError(_TOO_DEEP)
            return text
    except UnicodeError:
        raise refusal(column, f"is not {kind}: it is not valid UTF-8") from None
    except RecursionError:
        raise refusal(column, f"is not {kind}: {_TOO_DEEP}") from None
    except (ValueError, TypeError, OverflowError) as error:
        raise refusal(column, f"is not {kind}: {error}") from None
    raise refusal(column, f"is {size} bytes long, the limit is {max_bytes}")


def check_binary_body(payload: str) -> None:
    """Refuses a payload that announces a binary body which the relay could not decode."""
    if not _BINARY_START.match(payload):
        return
    members = json.loads(payload, object_pairs_hook=list, parse_int=len)
    if sorted(key for key, _ in members) != ["data_base64", "waybill:datacontenttype"]:
        return
    (_, base64), (_, media_type) = sorted(members)
    if not isinstance(media_type, str) or not _MEDIA_TYPE.match(media_type):
        fault = "waybill:datacontenttype must be a media type such as application/x-protobuf"
        raise refusal("event_payload", fault, ": ")
    digits = re.sub("[\r\n]", "", base64).rstrip("=") if isinstance(base64, str) else "?"
    if len(digits) % 4 == 1 or re.search("[^A-Za-z0-9+/]", digits):
        raise refusal("event_payload", "data_base64 is not base64", ": ")


def has_half_a_pair(text: str) -> bool:
    """Tells whether valid JSON escapes a surrogate without its partner."""
    return any(re.search("[\ud800-\udfff]", json.loads(string)) for string in _STRING.findall(text))


def has_long_digits(text: str) -> bool:
    """A quick test that rules out most texts for `is_rounded`. Any 15 digits fit into a float."""
    return b"0" * 16 in text.encode().translate(_DIGITS_AS_ZEROS)


def is_rounded(text: str) -> bool:
    """Tells whether valid JSON has a number that is neither a 64-bit integer nor the shortest spelling of a float."""
    for number in _NUMBER.findall(_STRING.sub("", text)):
        if len(number) > 15:
            kept = _integer(number) if number.lstrip("-").isdigit() else float(number)
            if _significant_digits(repr(kept)) != _significant_digits(number):
                return True
    return False


def _significant_digits(number: str) -> str:
    return number.lower().partition("e")[0].replace(".", "").strip("-0")


def _same_value(a: Any, b: Any) -> bool:
    # Python's own == takes True for 1, and compares an integer with a float exactly.
    if type(a) is not type(b):
        return {type(a), type(b)} == {int, float} and float(a) == float(b)
    if isinstance(a, dict):
        return a.keys() == b.keys() and all(_same_value(a[key], b[key]) for key in a)
    if isinstance(a, list):
        return len(a) == len(b) and all(map(_same_value, a, b))
    return bool(a == b)


def same(a: str, b: str, ignored_keys: tuple[str, ...] = ()) -> bool:
    """Tells whether two texts hold the same value. A column that another writer filled may hold anything."""
    if a == b:
        return True
    try:
        values = parse(a), parse(b)
        for value in values:
            for key in ignored_keys if isinstance(value, dict) else ():
                value.pop(key, None)
        return _same_value(*values)
    except (ValueError, RecursionError):
        return False
