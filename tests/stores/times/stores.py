"""A store, the command on it, and another program that writes to it."""

import json
import os
import subprocess
import tempfile
import time
import unittest
from datetime import datetime
from pathlib import Path

from tests.support.testkit import PATIENCE, eventually

HOUR = 3600
JOBS = """[table]
name = "jobs"
status = { pending = 0, succeeded = 1 }
%s
[table.columns]
event_payload = "body"
publish_status = "done"
create_time = "made"
next_retry_time = "due"
published_time = "sent"
"""


def seconds_of(text):
    return datetime.fromisoformat(text).timestamp()


class OnStore(unittest.TestCase):
    """A subclass sets `url`, and has sql()."""

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.config, self.allowed = [], []

    def adopt(self, lines=""):
        (self.folder / "jobs.toml").write_text(JOBS % lines)
        self.config = ["--config", self.folder / "jobs.toml"]

    def words(self, verb, *more, query=""):
        return [os.environ["WAYBILL_COMMAND"], verb, "--store", self.url + (query and "?" + query), *self.config, *more]

    def call(self, *words, query="", lines=None):
        return subprocess.run(self.words(*words, query=query), input=lines, capture_output=True, text=True,
                              timeout=PATIENCE)

    def ok(self, *words, **more):
        done = self.call(*words, **more)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def insert(self, number, table="biz_outbox_event", **columns):
        """The values of `columns` are SQL."""
        row = {"event_no": f"'{number}'", "event_type": "'T'", "event_source": "'shop'", "event_payload": "'{}'"}
        if table == "biz_outbox_event":
            row |= {"aggregate_type": "'O'", "aggregate_id": f"'{number}'", "publish_channel": "'MQ'"}
        else:
            row |= {"biz_type": "'O'", "biz_id": f"'{number}'"}
        row |= columns
        self.sql(f"INSERT INTO {table} ({', '.join(row)}) VALUES ({', '.join(map(str, row.values()))})")

    def put(self, number, query="", **fields):
        event = {"event_no": number, "aggregate_type": "O", "aggregate_id": number, "event_type": "T",
                 "event_payload": {}, **fields}
        self.ok("put", query=query, lines=json.dumps(event) + "\n")

    def deliver(self, query=""):
        """{event number: its CloudEvents time}"""
        lines = self.ok("relay", "--to", "stdout:", "--drain", *self.allowed, query=query).splitlines()
        return {event["id"]: seconds_of(event["time"]) for event in map(json.loads, lines)}

    def subscribe(self):
        self.received = self.folder / "received"
        self.ok("subscriptions", "add", "all", "--to", f"exec:tee -a {self.received}")
        self.allowed = ["--allow-destination", f"exec:tee -a {self.received}"]

    def serve_subscription(self):
        """The numbers of all events that it has got so far."""
        self.ok("relay", "--to", "none=stdout:", "--drain", *self.allowed)  # With a route, events stay pending.
        return [json.loads(line)["id"] for line in self.received.read_text().splitlines()]

    def due_times(self, query=""):
        events = map(json.loads, self.ok("list", "--json", "--limit", "1000", query=query).splitlines())
        return {one["event_no"]: one["next_retry_time"] and seconds_of(one["next_retry_time"]) for one in events}

    def age(self, query=""):
        return json.loads(self.call("check", "--json", query=query).stdout)["oldest"]["value"]

    def told(self, query=""):
        """What `doctor` warns of about times."""
        findings = map(json.loads, self.call("doctor", "--json", query=query).stdout.splitlines())
        return " ".join(f"{one['detail']} {one['advice']}" for one in findings
                        if one["level"] != "ok" and "time" in one["name"])

    def assert_now(self, times, later=0):
        """`times`: {name: seconds since 1970}"""
        self.assertTrue(times)
        for name, seconds in times.items():
            self.assertAlmostEqual(seconds, time.time() + later, delta=120, msg=name)

    def start_relay(self, *more):
        self.log = self.folder / "relay.log"
        with self.log.open("w") as log:
            relay = subprocess.Popen(self.words("relay", "--to", "stdout:", *more), stdout=log, stderr=log)
        self.addCleanup(relay.wait)
        self.addCleanup(relay.terminate)

    def wait_for_log(self, text, meanwhile=lambda: None):
        def step():
            meanwhile()
            time.sleep(0.2)

        eventually(lambda: text in self.log.read_text(), lambda: f"{text} in\n{self.log.read_text()}", step=step)
