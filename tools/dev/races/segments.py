"""Reads a partition from the broker's own file.

A consumer would take CPU from the contenders while it counts, and Python's needs many times as long to read a topic.
The one broker has no replica to wait for, so what is in the file is what it confirms. The format is that of "Record
Batch" in Kafka's documentation.
"""

import os
import struct
from collections.abc import Iterator
from pathlib import Path

from .events import Record
from .system import Failure

# Of a batch's header: the length of all that follows this field, attributes, the latest time, the number of records.
_HEADER = struct.Struct(">8xi9xh12xq14xi")
_BEFORE_LENGTH_COUNTS = 12
_COMPRESSION, _LOG_APPEND_TIME = 0b0111, 0b1000


class Segment:
    """The only file of a partition, to which the broker may be appending."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._counted_bytes = 0
        self._count = 0

    def count(self) -> int:
        """The records in whole batches. It reads only the headers that are new since the last call."""
        size = os.stat(self._path).st_size
        if size > self._counted_bytes:
            with self._path.open("rb", buffering=0) as file:
                while self._counted_bytes + _HEADER.size <= size:
                    length, _, _, records = _HEADER.unpack(os.pread(file.fileno(), _HEADER.size, self._counted_bytes))
                    if self._counted_bytes + _BEFORE_LENGTH_COUNTS + length > size:
                        break
                    self._counted_bytes += _BEFORE_LENGTH_COUNTS + length
                    self._count += records
        return self._count

    def records(self) -> Iterator[Record]:
        self.count()
        with self._path.open("rb") as file:
            while file.tell() < self._counted_bytes:
                length, attributes, appended, count = _HEADER.unpack(file.read(_HEADER.size))
                if attributes & _COMPRESSION or not attributes & _LOG_APPEND_TIME:
                    raise Failure("a batch is compressed, or does not have the broker's time")
                yield from _records(file.read(_BEFORE_LENGTH_COUNTS + length - _HEADER.size), count, appended)


def _records(batch: bytes, count: int, appended: int) -> Iterator[Record]:
    end = 0
    for _ in range(count):
        length, at = _length(batch, end)
        end = at + length
        at += 1  # attributes
        for _ in "time", "offset":
            while batch[at] & 0x80:
                at += 1
            at += 1
        key_length, key = _length(batch, at)
        value_length, value = _length(batch, key + key_length)
        headers = value + value_length
        yield appended, batch[key:key + key_length], batch[value:headers], batch[headers:end]


def _length(data: bytes, at: int) -> tuple[int, int]:
    """A zigzag varint, and where it ends. The length -1, which stands for null, is returned as 0."""
    value = shift = 0
    while (byte := data[at]) & 0x80:
        value |= (byte & 0x7F) << shift
        shift += 7
        at += 1
    value |= byte << shift
    return (0 if value & 1 else value >> 1), at + 1
