"""The events of the race, each a function of its number, and the check of what has arrived."""

import random
import string
from array import array
from collections.abc import Iterable
from dataclasses import dataclass

from .system import Failure

AGGREGATES = 10_000
PAYLOAD_BYTES = 256
_LETTERS = "".join(random.Random(0).choices(string.ascii_letters, k=1024 + PAYLOAD_BYTES))
_BEFORE_NUMBER = len('{"n":')

# When the broker appended it, in Unix milliseconds; its key; its value; its headers, still encoded.
Record = tuple[int, bytes, bytes, bytes]


def event_id(number: int) -> str:
    """A UUID of version 7, so that rows are added at the end of the table's key."""
    return f"019b0000-0000-7000-8000-{number:012x}"


def aggregate(number: int) -> int:
    return number % AGGREGATES


def payload(number: int) -> str:
    """Its keys are in the order in which both databases keep them."""
    start = number % 1024
    return f'{{"n":{number},"text":"{_LETTERS[start:start + PAYLOAD_BYTES]}'[:PAYLOAD_BYTES - 2] + '"}'


@dataclass(frozen=True)
class Arrivals:
    first: int  # the number of the first event
    milliseconds: "array[int]"  # for each event, when its first copy was appended
    repeats: int

    def seconds(self, numbers: range) -> list[float]:
        """Unix times. The broker cuts them to milliseconds, so the middle of one is the best guess."""
        chosen = self.milliseconds[numbers.start - self.first:numbers.stop - self.first]
        return [(each + 0.5) / 1000 for each in chosen]


def verify(records: Iterable[Record], expected: range) -> Arrivals:
    """Fails unless exactly the expected events have come, whole, and their first copies in order per aggregate.

    `records` has one partition after the other.
    """
    times = array("q", bytes(8 * len(expected)))
    newest = [-1] * AGGREGATES
    repeats = 0
    for appended, key, value, headers in records:
        text = value.replace(b" ", b"").decode(errors="replace")  # PostgreSQL's jsonb adds blanks.
        digits = text[_BEFORE_NUMBER:text.find(",")]
        if not digits.isdecimal() or (number := int(digits)) not in expected:
            raise Failure(f"a record is none of the expected events: {value[:60]!r}")
        owner = aggregate(number)
        if text != payload(number) or key != b"%d" % owner or event_id(number).encode() not in headers:
            raise Failure(f"event {number} has arrived with another payload, key or id")
        if times[number - expected.start]:
            repeats += 1
        elif number < newest[owner]:
            raise Failure(f"event {number} has arrived after event {newest[owner]} of its aggregate")
        else:
            times[number - expected.start] = appended
            newest[owner] = number
    if missing := times.count(0):
        raise Failure(f"{missing} of {len(expected)} events are missing, the first is {expected[times.index(0)]}")
    return Arrivals(expected.start, times, repeats)
