"""The private Kafka and its topics."""

import contextlib
import itertools
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from .events import Record
from .segments import Segment
from .system import PATIENCE_SECONDS, TOOLS, Failure, Relay, private_server, run

PARTITIONS = 3


@dataclass(frozen=True)
class Topic:
    address: str  # of its broker
    name: str
    segments: list[Segment]

    def count(self) -> int:
        return sum(segment.count() for segment in self.segments)

    def await_count(self, wanted: int, relay: Relay, step: float = 0.01) -> None:
        """Looks every `step` seconds, until the topic has at least so many records."""
        count, deadline = 0, time.monotonic() + PATIENCE_SECONDS
        while (found := self.count()) < wanted:
            if found > count:
                count, deadline = found, time.monotonic() + PATIENCE_SECONDS
            elif time.monotonic() > deadline:
                raise Failure(f"only {count} of {wanted} events have arrived, and none for {PATIENCE_SECONDS} s")
            relay.check_alive()
            time.sleep(step)

    def records(self) -> Iterator[Record]:
        return itertools.chain.from_iterable(segment.records() for segment in self.segments)


class Broker:
    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._address = f"127.0.0.1:{(folder / 'port').read_text()}"
        self._numbers = itertools.count(1)
        self.pid = int((folder / "pid").read_text())

    @contextlib.contextmanager
    def topic(self) -> Iterator[Topic]:
        """A new topic, which is deleted afterwards."""
        name = f"race-{next(self._numbers)}"
        self._ask("create", name)
        files = [self._folder / f"data/{name}-{partition}/{0:020}.log" for partition in range(PARTITIONS)]
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not all(file.exists() for file in files):
            if time.monotonic() > deadline:
                raise Failure(f"the broker has made no files for the topic {name}")
            time.sleep(0.02)
        yield Topic(self._address, name, [Segment(file) for file in files])
        self._ask("delete", name)

    def warm_up(self) -> None:
        """With a client that is no contender, so that it prefers none."""
        with self.topic() as topic:
            self._ask("warm", topic.name)

    def _ask(self, verb: str, topic: str) -> None:
        run(TOOLS / "broker-server", "python", Path(__file__).with_name("kafka_client.py"), self._address, verb, topic,
            str(PARTITIONS), patience=PATIENCE_SECONDS)


@contextlib.contextmanager
def running_broker(folder: Path) -> Iterator[Broker]:
    with private_server("broker-server", folder, "kafka", folder):
        yield Broker(folder)
