"""The runs on one database server."""

import contextlib
import os
import shutil
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from .broker import Broker
from .contenders import Entry, enter_debezium, enter_follower, enter_poller
from .databases import WAYBILL_TABLE, Outbox, Server, Session
from .events import verify
from .figures import CPU_EVENTS, PEER, Figures, latencies, rates
from .system import PATIENCE_SECONDS, Failure, Relay, await_quiet, cpu_seconds, say

IDLE_SECONDS, IDLE_COUNT_SECONDS = 60, 20
SUCCEEDED = 2  # as a row's publish_status


@dataclass(frozen=True)
class Plan:
    contenders: list[str]
    events: int
    rounds: int
    steady_seconds: float
    measures_idle: bool
    waybill: Path
    debezium_jars: Path | None  # None unless Debezium takes part


@dataclass(frozen=True)
class Course:
    plan: Plan
    server: Server
    broker: Broker
    folder: Path

    def runs(self) -> Iterator[tuple[str, Figures]]:
        """Each run's contender, with its figures; none if it has failed."""
        if followers := [name for name in self.plan.contenders if name != "polling"]:
            yield from self._follow(followers)
        # Last, or its writes would be in the log that the others read.
        if "polling" in self.plan.contenders:
            for number in range(self.plan.rounds):
                yield "polling", self._poll(number)

    def _follow(self, names: list[str]) -> Iterator[tuple[str, Figures]]:
        """All take their positions first, and then read one backlog. They take turns, as machines drift in speed."""
        outbox = self.server.create_debezium_table()
        folders = {name: [self.folder / f"{name}_{number}" for number in range(self.plan.rounds)] for name in names}
        entries = {}
        if self.plan.debezium_jars:  # first, since it writes events that must be behind all positions
            entries[PEER] = enter_debezium(self.plan.debezium_jars, self.server, outbox, self.broker, folders.pop(PEER))
        with self.broker.topic() as scratch:
            for name, own in folders.items():
                entries[name] = [enter_follower(self.plan.waybill, self.server, scratch, folder, name == "file")
                                 for folder in own]
        backlog = self._write_backlog(outbox, self.server.session)
        for number in range(self.plan.rounds):
            for name in names:
                yield name, self._attempt(entries[name][number], outbox, backlog, measures_idle=False)

    def _poll(self, number: int) -> Figures:
        """Polling uses its backlog up, so each round has one of its own."""
        database = f"polling_{number}"
        self.server.session.ask(f"CREATE DATABASE {database}")
        entry = enter_poller(self.plan.waybill, self.server, database, self.folder / database)
        with contextlib.closing(self.server.connect(database)) as session:
            outbox = Outbox(session, WAYBILL_TABLE)
            figures = self._attempt(entry, outbox, self._write_backlog(outbox, session),
                                    measures_idle=self.plan.measures_idle and number == 0)
        self.server.drop(database)
        return figures

    def _write_backlog(self, outbox: Outbox, session: Session) -> range:
        say(f"{self.server.title}: writing {self.plan.events:,} events")
        backlog = outbox.write(self.plan.events)
        self.server.digest_backlog(session)
        return backlog

    def _attempt(self, entry: Entry, outbox: Outbox, backlog: range, measures_idle: bool) -> Figures:
        try:
            return self._measure(entry, outbox, backlog, measures_idle)
        except Failure as failure:
            say(f"{self.server.title}: {entry.folder.name} has failed: {failure}")
            return {}
        finally:
            shutil.rmtree(entry.folder)

    def _measure(self, entry: Entry, outbox: Outbox, backlog: range, measures_idle: bool) -> Figures:
        # Behind the backlog, the log has the few steady events of earlier runs. The rates don't count them.
        waiting = outbox.next_number - backlog.start
        with self.broker.topic() as topic:
            os.sync()  # or this run's commits would wait for what earlier ones have written
            await_quiet(self.server.pid, self.broker.pid)
            before = {"database_cpu": cpu_seconds(self.server.pid), "broker_cpu": cpu_seconds(self.broker.pid)}
            with Relay(entry.command(topic), entry.folder / "log") as relay:
                topic.await_count(1, relay, step=0.002)
                before["relay_cpu"] = cpu_seconds(relay.pid)
                topic.await_count(waiting, relay)
                settled = None
                if entry.open_store:
                    with contextlib.closing(entry.open_store()) as store:
                        settled = await_settled(store, relay)
                await_quiet(relay.pid, self.server.pid)
                pids = {"relay_cpu": relay.pid, "database_cpu": self.server.pid, "broker_cpu": self.broker.pid}
                figures = {name: (cpu_seconds(pid) - before[name]) * CPU_EVENTS / waiting for name, pid in pids.items()}

                repeated = topic.count() - waiting
                commits = outbox.write_steadily(self.plan.steady_seconds)
                topic.await_count(waiting + repeated + len(commits), relay)
                figures["peak_mib"] = relay.peak_mib()
                if measures_idle:
                    time.sleep(IDLE_SECONDS)
                    figures["idle_statements"] = self.server.count_statements(IDLE_COUNT_SECONDS) / IDLE_COUNT_SECONDS
                    relay.check_alive()
            arrivals = verify(topic.records(), range(backlog.start, outbox.next_number))
        steady = range(backlog.start + waiting, outbox.next_number)
        return (figures | rates(arrivals.seconds(backlog), settled) | latencies(commits, arrivals.seconds(steady))
                | {"repeats": arrivals.repeats})


def await_settled(store: Session, relay: Relay) -> float:
    """Returns the Unix time at which all rows had succeeded.

    It watches the newest unfinished row, which costs next to nothing. Only when that one is written does the query
    pass over the others, and its answer is about the moment at which it began.
    """
    newest, deadline = 2**63 - 1, time.monotonic() + PATIENCE_SECONDS
    deadline += (store.ask("SELECT max(id) FROM biz_outbox_event")[0] or 0) / 1000  # Rows are written much faster.
    while time.monotonic() < deadline:
        asked = time.time()
        row = store.ask(f"SELECT id FROM biz_outbox_event WHERE id <= {newest} AND publish_status <> {SUCCEEDED} "
                        "ORDER BY id DESC LIMIT 1")
        if not row:
            return asked
        newest = row[0]
        relay.check_alive()
        time.sleep(0.02)
    raise Failure(f"the row {newest} stays unfinished")
