"""connections_test.py postgres|mariadb|mysql9: the connections of a relay for handlers, counted at the server."""

import json
import subprocess
import sys
import time
import unittest
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from testkit import NO_SYNC_OPTIONS, WAYBILL, Events, Server, Session, changed, eventually, unique_name  # noqa: E402
from testkit import waybill  # noqa: E402


class Connections(unittest.TestCase):
    def setUp(self):
        self.database = unique_name()
        admin(f"CREATE DATABASE {self.database}")
        self.url = changed(server.url, database=self.database)

    def start(self, *preset):
        """As a client package does, but maintenance begins at once and is frequent."""
        waybill("init", self.url, *preset)
        self.relay = self.enterContext(subprocess.Popen(
            [WAYBILL, "relay", "--handlers", "--upkeep-every", "100ms"], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.addCleanup(self.relay.kill)
        self.send(kind="start", protocol=1, store=self.url, types=["*"])
        self.receive("ready")

    def send(self, **message):
        self.relay.stdin.write(json.dumps(message).encode() + b"\n")
        self.relay.stdin.flush()

    def receive(self, wanted):
        while (message := json.loads(self.relay.stdout.readline()))["kind"] != wanted:
            continue
        self.relay.stdout.read(message.get("bytes", 0))
        return message

    def handle_an_event(self):
        Events().put(self.url, [1])
        self.send(kind="done", call=self.receive("call")["call"], handled=1)

    def ask_for_status(self):
        self.send(kind="status")
        status = self.receive("status")
        self.assertIn("backlog", status)

    def count_open(self, waiting=False):
        rows, wait = (("pg_stat_activity WHERE backend_type = 'client backend' AND datname", "wait_event_type = 'Lock'")
                      if kind == "postgres" else ("information_schema.processlist WHERE db", "state LIKE '%lock'"))
        return admin(f"SELECT COUNT(*) FROM {rows} = '{self.database}' AND {wait if waiting else 'TRUE'}")[0][0]

    def count_opened(self):
        if kind == "postgres":
            return server.logged().count("connection received")
        return int(admin("SHOW GLOBAL STATUS LIKE 'Connections'")[0][1])

    def assert_three_that_stay(self):
        # A machine that stalls for a second may cost one look a connection, so one calm period is enough.
        def stays_calm():
            opened, most = self.count_opened(), 0
            for _ in range(20):
                self.ask_for_status()
                most = max(most, self.count_open())
                time.sleep(0.06)
            seen.append((most, self.count_opened() - opened))
            return seen[-1] == (3, 0)

        seen = []
        eventually(stays_calm, lambda: f"3 open connections and no new one, not {seen}")

    def test_an_idle_relay_keeps_three(self):
        self.start("--preset", "production")
        self.handle_an_event()
        self.assert_three_that_stay()

    def test_maintenance_that_waits_holds_up_neither_events_nor_answers(self):
        self.start()
        with Session(self.url) as other:
            other.each("BEGIN", "LOCK TABLE waybill_stat_day" + ("" if kind == "postgres" else " WRITE"))
            self.handle_an_event()
            eventually(lambda: self.count_open(waiting=True))
            opened = self.count_opened()
            eventually(lambda: self.ask_for_status() or self.count_opened() > opened)
        self.assert_three_that_stay()


if __name__ == "__main__":
    kind = sys.argv.pop(1)
    with ExitStack() as stack:
        logged = ["--log-connections=on"] if kind == "postgres" else []
        server = Server.of(stack, kind, *NO_SYNC_OPTIONS[kind], *logged).start()
        admin = stack.enter_context(server.session())
        unittest.main()
