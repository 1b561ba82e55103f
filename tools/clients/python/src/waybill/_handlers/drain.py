"""Runs a relay until nothing is due, for a test that handles the calls on its own thread or loop."""

import logging
import sqlite3
from concurrent.futures import Future
from contextlib import closing, nullcontext, suppress
from dataclasses import replace
from datetime import timedelta
from queue import SimpleQueue
from time import monotonic
from typing import Any

from .. import _steps
from .._api import create_schema
from .._drivers import BaseLink
from .._time import to_store
from .._types import StoredEvent
from .call import Call
from .relay import Launch, start_thread
from .supervisor import Supervisor

_COPY = """INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_version,
    event_source, publish_channel, topic, routing_key, event_payload, event_headers, trace_id, next_retry_time)
    VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO NOTHING"""


class Drain:
    """One relay, which starts at once, and is stopped at the deadline. Any thread may use it."""

    def __init__(self, launch: Launch, logger: logging.Logger, deadline: float, stop_timeout: timedelta) -> None:
        self.calls: SimpleQueue[Call | None] = SimpleQueue()
        """Has None after the last call."""
        self.ended: Future[Exception | None] = Future()
        """Has the relay's failure, if any."""
        launch = replace(launch, command=[*launch.command, "--drain"],
                         start_message={**launch.start_message, "drain": True, "concurrency": 1})
        self.supervisor = Supervisor(launch, lambda *_: nullcontext(self.calls.put), logger)
        start_thread("drain", self._run)
        start_thread("deadline", lambda: self._watch(deadline, stop_timeout))

    def _run(self) -> None:
        self.ended.set_result(self.supervisor.run_once())
        self.calls.put(None)

    def _watch(self, deadline: float, stop_timeout: timedelta) -> None:
        for seconds, end in ((deadline - monotonic(), self.supervisor.stop),
                             (stop_timeout.total_seconds(), self.supervisor.kill)):
            with suppress(TimeoutError):
                self.ended.result(seconds)
                return
            end()


def is_hidden_by_django(link: BaseLink) -> _steps.Steps[bool]:
    """Tells whether another process can't see the events. As an algorithm, it runs on the connection's own thread."""
    yield from ()
    return link.in_transaction() or (link.dialect == "sqlite" and bool(link.connection.is_in_memory_db()))


def read_pending(link: BaseLink) -> _steps.Steps[tuple[list[StoredEvent], list[Any]]]:
    """Returns the events that wait, as the test's connection sees them, and the note with the store's rules."""
    rows = yield "SELECT event_no FROM biz_outbox_event WHERE publish_status = 0 AND deleted = 0", None
    pending = {no for no, in rows}
    events = [event for event in (yield from _steps.events(link)) if event.no in pending]
    return events, (yield "SELECT name, value FROM waybill_note WHERE name = 'rules'", None)


def copy_events(path: str, events: list[StoredEvent], notes: list[Any]) -> bool:
    """Writes the events into a store that the relay can open. Returns whether any was new there."""
    rows = [(one.no, one.aggregate_type, one.aggregate_id, one.type, one.version, one.source, one.channel, one.topic,
             one.routing_key, one.raw_data, one.raw_headers, one.trace_id,
             one.not_before and int(to_store(one.not_before, "0", None))) for one in events]
    with closing(sqlite3.connect(path)) as copy, copy:
        copy.execute("PRAGMA synchronous = OFF")
        if not copy.execute("SELECT 1 FROM sqlite_master").fetchall():
            create_schema(copy)
            copy.execute("DELETE FROM waybill_note WHERE name = 'rules'")  # The copy has the store's rules, or none.
            copy.executemany("INSERT INTO waybill_note (name, value) VALUES (?, ?)", notes)
        return copy.executemany(_COPY, rows).rowcount > 0


def mark_delivered(link: BaseLink, numbers: list[str]) -> _steps.Steps[None]:
    for no in numbers:
        yield f"UPDATE biz_outbox_event SET publish_status = 2 WHERE event_no = {link.placeholder.format(1)}", (no,)
