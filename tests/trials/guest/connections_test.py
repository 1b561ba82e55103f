"""connections_test.py postgres|mariadb|mysql9: the connections of a relay and of `serve`, counted at the server."""

import json
import re
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

from tests.support.testkit import (NO_SYNC_OPTIONS, WAYBILL, Events, Server, Session, changed, eventually, unique_name,
                                   Receiver, new_folder, waybill)
from tests.support.testkit.prometheus import get


class Connections(unittest.TestCase):
    def setUp(self):
        self.database = unique_name()
        admin(f"CREATE DATABASE {self.database}")
        self.url = changed(server.url, database=self.database)

    def start(self):
        """As a client package does, but maintenance begins at once and is frequent."""
        waybill("init", self.url)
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

    def test_an_idle_relay_keeps_three_database_connections(self):
        self.start()
        self.handle_an_event()
        self.assert_three_that_stay()

    def test_blocked_maintenance_delays_neither_events_nor_status_requests(self):
        self.start()
        with Session(self.url) as other:
            other.each("BEGIN", "LOCK TABLE waybill_stat_day" + ("" if kind == "postgres" else " WRITE"))
            self.handle_an_event()
            eventually(lambda: self.count_open(waiting=True))
            opened = self.count_opened()
            eventually(lambda: self.ask_for_status() or self.count_opened() > opened)
        self.assert_three_that_stay()

    def run_verb(self, verb, *words):
        """Returns a function that reads its log."""
        log = new_folder(self.enterContext(ExitStack())) / "log"
        process = self.enterContext(subprocess.Popen([WAYBILL, verb, "--store", self.url, *words],
                                                     stderr=self.enterContext(log.open("w"))))
        self.addCleanup(process.kill)
        return log.read_text

    def end_all_connections(self):
        if kind == "postgres":
            return admin(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{self.database}'")
        for session, in admin(f"SELECT id FROM information_schema.processlist WHERE db = '{self.database}'"):
            with suppress(*admin.errors):  # It may have ended by itself.
                admin(f"KILL {session}")

    def test_many_routes_and_subscriptions_share_a_few_connections_also_after_failures(self):
        routes, customers = 40, 30
        receiver = self.enterContext(Receiver())
        waybill("init", self.url)
        for n in range(customers):
            waybill("subscriptions", self.url, "add", f"c{n}", "--to", f"{receiver.url}/c{n}", "--topic", f"t{n}")
        # Every fourth route only leaves its events to the subscriptions, and asks the store whether there are any.
        to = [f"--to=t{n}={f'{receiver.url}/r{n}' if n % 4 else 'subscriptions:'}" for n in range(routes)]
        said = self.run_verb("relay", *to, "--allow-destination", receiver.url + "/*", "--lease", "5s")
        eventually(lambda: json.loads(waybill("who", self.url, "--json").stdout)["relays"], said)
        paths = [f"/r{n}" for n in range(routes) if n % 4] + [f"/c{n}" for n in range(customers)]
        for turn in range(3):
            opened = self.count_opened()
            waybill("put", self.url, stdin="".join(
                json.dumps({"event_no": f"{turn}-{n}", "aggregate_type": "ORDER", "aggregate_id": str(n),
                            "topic": f"t{n}", "event_type": "PAID", "event_payload": {}}) + "\n"
                for n in range(routes)))
            expected = {(path, f"{turn}-{path[2:]}") for path in paths}
            eventually(lambda due=expected: due <= {(one.path, one.headers["ce-id"]) for one in receiver.requests},
                       said)
            self.assertLess(self.count_opened() - opened, customers)
            # Eight for the workers, and one each for heartbeat, maintenance, subscriptions and destinations.
            eventually(lambda: self.count_open() <= 12, lambda: f"12 connections, not {self.count_open()}")
            self.end_all_connections()

    def test_a_burst_of_requests_opens_at_most_sixteen_database_connections(self):
        waybill("init", self.url)
        said = self.run_verb("serve", "--listen", "0", "--upkeep-every", "never")
        port = eventually(lambda: re.search(r"listening on \S+:(\d+)", said()), said)[1]
        eventually(lambda: get(port, "/api/v1/stats")[0] == 200, said)
        opened = self.count_opened()
        with ThreadPoolExecutor(40) as clients:
            with Session(self.url) as other:
                other.each("BEGIN", "LOCK TABLE biz_outbox_event" + ("" if kind == "postgres" else " WRITE"))
                answers = [clients.submit(get, port, "/readyz") for _ in range(40)]
                eventually(lambda: self.count_open(waiting=True) >= 16)
                eventually(lambda: all(answer.running() for answer in answers))
                self.assertEqual(get(port, "/livez")[0], 200)
                self.assertLessEqual(self.count_opened() - opened, 16 + 1)  # The one is the test's own.
            self.assertEqual({answer.result()[0] for answer in answers}, {200})
        # Eight stay, beside one for appends and one for the counts.
        eventually(lambda: self.count_open() <= 10)


if __name__ == "__main__":
    kind = sys.argv.pop(1)
    with ExitStack() as stack:
        logged = ["--log-connections=on"] if kind == "postgres" else []
        server = Server.of(stack, kind, *NO_SYNC_OPTIONS[kind], *logged).start()
        admin = stack.enter_context(server.session())
        unittest.main()
