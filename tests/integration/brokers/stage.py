"""A store beside a broker, and the books of what went from one to the other."""

import contextlib
import http.client
import json
import os
import re
import sqlite3
from pathlib import Path

from tests.integration.interop.world import WAYBILL, World, event, stop  # noqa: F401
from tests.support.testkit import PATIENCE, Delivery, Judge, Receiver, Reply, describe, eventually  # noqa: F401

SUCCEEDED, FAILED = 2, 3


def peak_megabytes(process):
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1]) * 1024 / 1e6


def state_of(process):
    return "still running" if process.poll() is None else f"ended with status {process.returncode}"


class Stage(World):
    def run(self, verb, *words, store="sqlite:events.db", **more):
        """Starts the command in the background. With store=None, it gets no --store."""
        with (self.folder / "log").open("a") as log:
            return self.start(WAYBILL, verb, *["--store", store] * bool(store), *words, stderr=log, **more)

    def get(self, path):
        """Returns the status and the text of a page of the process that has last named its port in the log."""
        self.wait(lambda: "health on port" in self.log())
        port = int(re.findall(r"health on port (\d+)", self.log())[-1])
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()

    def metric(self, name):
        """Returns the values by the text of their labels."""
        samples = re.findall(rf"(?m)^{name}\{{(.*)\}} (\S+)$", self.get("/metrics")[1])
        return {labels: float(value) for labels, value in samples}

    def deliver(self, url, *words):
        (self.folder / "relay.toml").write_text(f'[[route]]\nto = {json.dumps(url)}\nbreaker = "200ms,1s"\n')
        return self.run("relay", "--config", "relay.toml", *words)

    def log(self):
        return "".join(file.read_text() for file in self.folder.glob("log"))

    def rows(self, columns, condition="1", *values):
        with contextlib.closing(sqlite3.connect(f"file:{self.folder}/events.db?mode=ro", PATIENCE, uri=True)) as store:
            return store.execute(f"SELECT {columns} FROM biz_outbox_event WHERE {condition} ORDER BY id",
                                 values).fetchall()

    def execute(self, statement):
        with contextlib.closing(sqlite3.connect(self.folder / "events.db", PATIENCE)) as store, store:
            store.execute(statement)

    def make_room(self):
        """In one transaction, so that a consumer can't add events meanwhile."""
        self.execute(f"UPDATE biz_outbox_event SET publish_status = {SUCCEEDED} WHERE publish_status = 0")

    def count(self, condition="1", *values):
        return self.rows("count(*)", condition, *values)[0][0]

    def wait(self, condition, seconds=PATIENCE):
        def what():
            states = "".join(f"{' '.join(one.args[1:2])}: {state_of(one)}\n" for one in self.running)
            return f"a condition.\n{states}The log ends with:\n{self.log()[-3000:]}"

        eventually(condition, what, seconds=seconds)

    def wait_for_delivery(self, but=0):
        self.wait(lambda: self.count("publish_status <> ?", SUCCEEDED) == but)

    def crash_after(self, event_no, peer):
        """Signals the server itself: its script takes so long to start that a backlog could be gone by then."""
        self.wait(lambda: self.count("event_no = ? AND publish_status = ?", event_no, SUCCEEDED))
        os.kill(peer.number("pid"), peer.crash_signal)
        peer.stop()

    def books(self, peer, messages):
        """The faults, and the number of repetitions. Each delivered event is expected, byte for byte."""
        expected = {number: (payload.encode(), (kind, aggregate), at) for at, (number, payload, kind, aggregate)
                    in enumerate(self.rows("event_no, event_payload, aggregate_type, aggregate_id",
                                           "publish_status = ?", SUCCEEDED))}

        def delivery_of(message):
            try:
                number = peer.attribute(message, "id")
            except KeyError:
                return Delivery(message, is_readable=False)
            payload, aggregate, at = expected.get(number, (None, None, 0))
            return Delivery(number, aggregate, at, is_intact=message.body == payload)

        judge = Judge(map(delivery_of, messages))
        charged = self.rows("event_no", "publish_status <> ? AND retry_count > 0", FAILED)
        return judge.verdict(expected) + describe({"charged an attempt": charged}), judge.repeated
