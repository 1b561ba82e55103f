"""What the tests of this folder begin and end with. Those of one file share a server of WAYBILL_TEST_DATABASE."""

import atexit
import contextlib
import functools
import json
import os
import re
import signal
import subprocess
import unittest
import uuid

from tests.support.testkit import LOG_OPTIONS, PATIENCE, WAYBILL, Receiver, Server, changed, eventually, new_folder, run

KIND = os.environ.get("WAYBILL_TEST_DATABASE", "postgres")
FILE, MEMORY = "sqlite:events.db", "memory:"


def new_server(stack, *options):
    """The shared servers of other tests write no log that can be followed. This one is not started yet."""
    return Server.of(stack, KIND, *LOG_OPTIONS[KIND], *options)


@functools.cache
def shared_server():
    stack = contextlib.ExitStack()
    atexit.register(stack.close)
    return new_server(stack).start()


def only_on(*kinds):
    """Leaves a test out where it makes no sense, without reporting it as skipped."""
    return lambda test: test if KIND in kinds else None


class Case(unittest.TestCase):
    """Has a database with Debezium's table. The event numbered n is `En`, and its payload is {"n": n}."""

    def setUp(self):
        self.stack = self.enterContext(contextlib.ExitStack())
        self.folder, self.database = new_folder(self.stack), f"shop_{uuid.uuid4().hex[:8]}"
        self.use(shared_server())
        self.waybill("init", "--store", FILE)

    def use(self, server):
        self.server = server
        server.sql(f"CREATE DATABASE {self.database}" + " CHARACTER SET utf8mb4" * (KIND != "postgres"))
        self.sql = self.session()
        self.create_outbox()
        if server is shared_server() and KIND == "postgres":  # Or the next test's CREATE DATABASE is decoded for them.
            self.stack.callback(self.drop_slots)

    def drop_slots(self):
        with shared_server().session() as session:
            eventually(lambda: session("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots") == [],
                       despite=self.server.errors)

    def lose_log(self):
        if KIND == "postgres":
            return self.drop_slots()
        self.sql("FLUSH BINARY LOGS")
        (self.folder / "log").touch()
        self.wait(lambda: len(self.sql.each(f"PURGE BINARY LOGS TO '{self.sql('SHOW BINARY LOGS')[-1][0]}'",
                                            "SHOW BINARY LOGS")) == 1)

    def create_outbox(self):
        self.sql("CREATE TABLE outboxevent (id varchar(36) PRIMARY KEY, aggregatetype varchar(255) NOT NULL, "
                 f"aggregateid varchar(255) NOT NULL, type varchar(255), payload {self.server.json})")

    def session(self):
        return self.stack.enter_context(self.server.session(self.database))

    urls_serve_stores = False

    def url(self, login=None, **options):
        # Nothing else orders the rows of Debezium's table there.
        if KIND != "postgres" and "table" not in options and not self.urls_serve_stores:
            options = {"order": "id", **options}
        options = {name: value for name, value in {"table": "debezium", **options}.items() if value is not None}
        return changed(self.server.url, user=login, database=self.database, **options)

    def insert(self, numbers, session=None, note=""):
        rows = [(f"E{n:05}", str(n % 3), json.dumps({"n": n, "note": note})) for n in numbers]
        (session or self.sql)("INSERT INTO outboxevent (id, aggregatetype, aggregateid, type, payload) VALUES " +
                              ",".join(["(%s, 'Order', %s, 'Paid', %s)"] * len(rows)), *sum(rows, ()))

    def waybill(self, *words, status=0):
        return run(WAYBILL, *words, status=status, cwd=self.folder)

    def drain(self, store=FILE, *words, status=0, **options):
        """Returns the events that one run delivers, and keeps its log in `said`."""
        source = words or ("--from", self.url(**options))
        done = self.waybill("relay", *source, "--store", store, "--to", "stdout:?format=event", "--drain",
                            status=status)
        self.said = done.stderr
        return [json.loads(line) for line in done.stdout.splitlines()]

    def drained(self, store=FILE, **how):
        return [event["event_payload"]["n"] for event in self.drain(store, **how)]

    def start(self, *words, program=WAYBILL, stdout=subprocess.DEVNULL):
        with (self.folder / "log").open("a") as log:
            process = subprocess.Popen([program, *map(str, words)], cwd=self.folder, stdin=subprocess.DEVNULL,
                                       stdout=stdout, stderr=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def start_relay(self, store, *words, answer=lambda n: 200, **options):
        """Its destination answers for each event's n, and `arrived` lists those that it took."""
        self.arrived = getattr(self, "arrived", [])

        def take(request):
            number = json.loads(request.body)["data"]["n"]
            if (status := answer(number)) == 200:
                self.arrived.append(number)
            return status

        receiver = self.stack.enter_context(Receiver(take, keeps=False))
        return self.start("relay", "--from", self.url(**options), "--store", store,
                          "--to", receiver.url + "?mode=structured&reject_on=400", *words)

    def stop(self, process):
        process.send_signal(signal.SIGTERM)
        self.assertEqual(process.wait(PATIENCE), 0, self.log())

    def log(self):
        return (self.folder / "log").read_text()

    def wait(self, condition, what="a condition", **how):
        return eventually(condition, lambda: f"{what}; the log:\n{self.log()}", **how)

    def wait_for_log(self, pattern, times=1):
        self.wait(lambda: len(re.findall(pattern, self.log())) >= times, pattern)

    def wait_for(self, numbers):
        self.wait(lambda: set(numbers) <= set(self.arrived), "the events")

    def stats(self):
        return json.loads(self.waybill("stats", "--store", FILE, "--json").stdout)

    def doctor(self, status, **options):
        lines = self.waybill("doctor", "--from", self.url(**options), "--json", status=status).stdout.splitlines()
        return {finding["name"]: finding for finding in map(json.loads, lines)}

    def assert_loss(self, words):
        """The last drain has logged it, and the store's views show it."""
        self.assertRegex(self.said, "messages may be lost: .*" + words)
        self.assertIn("may be lost", self.waybill("stats", "--store", FILE).stdout)
        self.assertIn("may be lost", self.waybill("check", "--store", FILE, status=1).stdout)
