"""verdict_test.py sqlite|mariadb|postgres [SITUATION...]: every view gives the same verdict on each situation."""

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

from tests.support.testkit import (LOG_OPTIONS, WAYBILL, Receiver, Server, Session, changed, eventually, new_folder,
                                   run, sql, unique_name, waybill)
from tests.support.testkit.prometheus import get, samples

LEVELS = OK, WARNING, CRITICAL, UNKNOWN = "ok", "warning", "critical", "unknown"


def ago(minutes):
    return f"{datetime.now(UTC) - timedelta(minutes=minutes):%Y-%m-%dT%H:%M:%S.000000Z}"


class Shop(contextlib.ExitStack):
    """A new store. Its methods bring a situation about, and can be chained."""

    def __init__(self, server):
        super().__init__()
        self.server, self.folder, self.name = server, new_folder(self), unique_name()
        self.url = self.relay_url = changed(server.url, database=self.name) if server else f"sqlite:{self.folder}/a.db"
        self.receiver = self.enter_context(Receiver())
        self.config = self.folder / "waybill.toml"
        self.config.touch()
        self.process = self.port = None
        self.events = 0
        if server:
            server.sql(f"CREATE DATABASE {self.name}")
        self.do("init")

    def ask(self, verb, *words):
        return waybill(verb, self.url, "--config", self.config, *words, status=None)

    def do(self, *words):
        run(WAYBILL, *words, "--store", self.url)
        return self

    def sql(self, statement):
        sql(self.url, statement)
        return self

    def put(self, count=1, age=0, **fields):
        events = [{"event_no": f"E{n}", "aggregate_type": "ORDER", "aggregate_id": str(n), "event_type": "PAID",
                   "topic": "hook", "event_payload": {}, "create_time": ago(age), **fields}
                  for n in range(self.events, self.events + count)]
        self.events += count
        waybill("put", self.url, stdin="".join(json.dumps(one) + "\n" for one in events))
        return self

    def dead(self, count=1):
        return self.put(count).sql("UPDATE biz_outbox_event SET publish_status = 3, retry_count = max_retry_count")

    def history(self):
        return self.put(age=50_000).sql("UPDATE biz_outbox_event SET publish_status = 2, update_time = create_time")

    def note(self, name, value):
        return self.sql(f"INSERT INTO waybill_note (name, value) VALUES ('{name}', '{json.dumps(value)}')")

    def loss(self, age):
        return self.note("waybill.source_losses", {"orders": {"messages": 2, "last_time": ago(age)}})

    def answering(self, status):
        self.receiver.status = status
        return self

    def subscribe(self):
        return self.do("subscriptions", "add", "crm", "--to", self.receiver.url + "/")

    def source(self, url):
        """In the URL, {closed} stands for an address that refuses connections."""
        closed = self.enter_context(socket.socket())
        closed.bind(("127.0.0.1", 0))
        with self.config.open("a") as file:
            file.write(f'[[source]]\nurl = "{url.format(closed=f"127.0.0.1:{closed.getsockname()[1]}")}"\n')
        return self

    def start(self, *words, first_line=""):
        """Returns the process and its port."""
        log = self.folder / f"{words[0]}.log"
        process = self.enter_context(subprocess.Popen(
            [WAYBILL, *words, "--config", self.config, "--listen", "127.0.0.1:0"], text=True, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, stderr=self.enter_context(log.open("w"))))
        self.callback(process.kill)
        print(first_line, file=process.stdin, flush=True)
        return process, eventually(lambda: re.search(r"(?:on port |listening on \S+:)(\d+)", log.read_text()),
                                   log.read_text)[1]

    def relay(self, to=None):
        """One process has all views of a relay. The test plays its service, whose handlers get the topic `job`."""
        start = {"kind": "start", "protocol": 1, "store": self.relay_url, "types": ["MAIL"], "match": "job"}
        self.process, self.port = self.start(
            "relay", "--handlers", "--to", f"hook={to or self.receiver.url}", "--allow-destination",
            self.receiver.url + "/*", first_line=json.dumps(start))
        assert json.loads(self.process.stdout.readline())["kind"] == "ready"
        return self

    def other_relay(self, route):
        self.callback(self.enter_context(subprocess.Popen([WAYBILL, "relay", "--store", self.url, "--to", route],
                                                          stderr=subprocess.DEVNULL)).kill)
        return self

    def end(self, how="terminate"):
        getattr(self.process, how)()
        self.process.wait()
        self.process = None
        return self

    def until(self, text):
        eventually(lambda: text in str(sql(self.url, "SELECT value FROM waybill_note")), f"a note with {text}")
        return self

    def since(self, minutes, condition):
        """Ends the relay once it has noted that condition, and dates the failures back."""
        self.until(f'"condition":"{condition}"').end()
        for name, value in sql(self.url, "SELECT name, value FROM waybill_note"):
            older = re.sub(r'("first"|"failing_since"):"[^"]*"', rf'\1:"{ago(minutes)}"', value)
            sql(self.url, "UPDATE waybill_note SET value = ? WHERE name = ?", older, name)
        return self

    def frozen(self):
        """Stops the relay between two transactions, and dates its start back."""
        self.until('"routes"')
        with Session(self.url) as writer:
            writer("BEGIN IMMEDIATE")
            self.process.send_signal(signal.SIGSTOP)
            os.waitpid(self.process.pid, os.WUNTRACED)
            writer("UPDATE waybill_note SET value = json_set(value, '$[0].started', ?) WHERE name = 'relays'", ago(2))
            writer("COMMIT")
        self.process = None
        return self

    def queued(self, minutes):
        return self.sql(f"UPDATE waybill_subscription_held SET queued = queued - {minutes * 60_000_000}")

    def refuse(self, change):
        """SQLite has no rights, so a trigger fails with an overflow."""
        return self.sql(f"CREATE TRIGGER refusal BEFORE {change} BEGIN SELECT abs(-1 << 63); END")

    def account(self):
        """The relay gets an account of its own, with its rights table by table."""
        is_postgres = self.server.kind == "postgres"
        self.sql(f"CREATE USER {self.name} {'PASSWORD' if is_postgres else 'IDENTIFIED BY'} 'secret'")
        schema = "public" if is_postgres else self.name
        for table, in sql(self.url, f"SELECT table_name FROM information_schema.tables WHERE table_schema='{schema}'"):
            self.sql(f"GRANT SELECT, INSERT, UPDATE, DELETE ON {table} TO {self.name}")
        self.relay_url = changed(self.url, user=f"{self.name}:secret")
        return self

    def revoke(self, right):
        return self.sql(f"REVOKE {right} FROM {self.name}")


MQTT = "mqtt://{closed}/orders?client_id=shop"
UPDATES = "UPDATE ON biz_outbox_event"
QUEUING = "INSERT ON waybill_subscription_queue"

# name: (do events arrive?, the values that are not ok, is the relay ready? (None: there is none), how it comes about)
ON_SQLITE = {
    "empty": (OK, "", None, lambda s: s),
    "delivering": (OK, "", True, lambda s: s.relay().put(3)),
    "scheduled": (OK, "", True, lambda s: s.put(age=40, next_retry_time=ago(-60)).relay()),
    "no relay": (WARNING, "no_relay", None, lambda s: s.put()),
    "no relay for long": (CRITICAL, "oldest no_relay", None, lambda s: s.put(age=40)),
    "large backlog": (WARNING, "backlog no_relay", None, lambda s: s.put(10_000)),
    "killed relay": (WARNING, "relay_lost", None, lambda s: s.relay().end("kill")),
    "frozen relay": (WARNING, "stalled", None, lambda s: s.relay().frozen().put(age=2)),
    "frozen without work": (OK, "", None, lambda s: s.relay().frozen().put(age=-2)),
    "dead": (WARNING, "dead", True, lambda s: s.dead().relay()),
    "many dead": (CRITICAL, "dead", True, lambda s: s.dead(100).relay()),
    "blocked": (CRITICAL, "oldest dead blocked", True, lambda s: s.dead().put(age=40, aggregate_id="0").relay()),
    "no route": (WARNING, "no_route", True, lambda s: s.put(topic="other").relay()),
    "no handler": (CRITICAL, "oldest down", True, lambda s: s.put(age=40, topic="job").relay()),
    "paused": (OK, "", True, lambda s: s.relay().do("pause", "hook").put()),
    "paused for long": (WARNING, "oldest", True, lambda s: s.relay().do("pause", "hook").put(age=10)),
    "down": (WARNING, "down", True, lambda s: s.answering(401).put().relay()),
    "failing": (WARNING, "failing", True, lambda s: s.answering(500).put(3).relay()),
    "failing for long": (CRITICAL, "failing", True,
                         lambda s: s.answering(500).put(3).relay().since(11, "failing").relay()),
    "suspect": (OK, "", True, lambda s: s.answering(500).put(age=-2).relay().until("suspect")),
    "suspect for long": (WARNING, "suspect", True,
                         lambda s: s.answering(500).put(age=2).relay().since(2, "suspect").relay()),
    "subscription down": (WARNING, "down", True, lambda s: s.subscribe().answering(401).put().relay(to="exec:true")),
    "subscription suspect": (WARNING, "suspect", True, lambda s: s.subscribe().answering(500).put()
                             .relay(to="exec:true").since(2, "suspect").queued(2).relay(to="exec:true")),
    "event from the future": (WARNING, "clock no_relay", None, lambda s: s.put(age=-3000)),
    "lost": (WARNING, "lost", True, lambda s: s.loss(age=1).relay()),
    "lost long ago": (OK, "", True, lambda s: s.loss(age=1500).relay()),
    "altered table": (CRITICAL, "table", None, lambda s: s.sql("DROP INDEX uk_event_no")),
    "purging fails": (WARNING, "retention", True, lambda s: s.history().refuse("DELETE ON biz_outbox_event").relay()),
    "two destinations": (WARNING, "relay_conflict", True, lambda s: s.relay().other_relay("hook=exec:true")),
    "source never started": (WARNING, "source_unread", None, lambda s: s.source(MQTT)),
    "source stopped": (WARNING, "source_unread", None, lambda s: s.note("sources", {"orders": {"stopped": ago(40)}})),
    "source never reached": (WARNING, "source_failing", False, lambda s: s.source(MQTT).relay()),
    "subscriptions refused": (WARNING, "relay_failing", False, lambda s: s.subscribe().refuse(QUEUING).put().relay()),
    "refused no more": (OK, "", True, lambda s: s.subscribe().refuse(QUEUING).put().relay().until("store_error")
                        .sql("DROP TRIGGER refusal")),
}
ON_SERVERS = {
    "own account": (OK, "", True, lambda s: s.account().relay().put(3)),
    "denied": (WARNING, "relay_failing", False, lambda s: s.account().relay().revoke(UPDATES).put()),
    "denied no more": (OK, "", True, lambda s: s.account().relay().revoke(UPDATES).put().until("store_error")
                       .sql(f"GRANT {UPDATES} TO {s.name}")),
    "subscriptions denied": (WARNING, "relay_failing", False,
                             lambda s: s.subscribe().account().revoke(QUEUING).relay().put()),
    "log never reached": (WARNING, "source_failing", False,
                          lambda s: s.source(changed(s.url, hosts=["{closed}"])).relay()),
}


def in_check(text):
    report = json.loads(text)
    return report.pop("state").lower(), " ".join(name for name, one in report.items() if one["state"] != "OK")


def in_pages(port, name):
    """Yields what the dashboard and the metrics of a process say."""
    verdict = json.loads(get(port, "/api/v1/stats")[1])["verdict"]
    metrics = {metric: int(value) for metric, _, value in samples(get(port, "/metrics")[1])}
    yield f"{name}'s dashboard", "level", verdict["delivery"]
    yield f"{name}'s dashboard", "causes", " ".join(verdict["causes"])
    yield f"{name}'s metrics", "level", LEVELS[metrics["waybill_delivery_status"]]
    yield f"{name}'s metrics", "overdue", metrics["waybill_retention_overdue"] == 1
    if name == "relay":
        yield "relay's dashboard", "ready", "obstacle" not in verdict
        yield "relay's metrics", "ready", metrics["waybill_relay_ready"] == 1


def views(shop, port_of_serve):
    """Yields each view's name, a question and its answer. The cheap views come first."""
    yield from in_pages(port_of_serve, "serve")
    if shop.process:
        yield from in_pages(shop.port, "relay")
        yield "/readyz", "ready", get(shop.port, "/readyz")[0] == 200
        level, causes = in_check(get(shop.port, "/check?json=true")[1])
        yield from (("/check", "level", level), ("/check", "causes", causes))
        print('{"kind": "status"}', file=shop.process.stdin, flush=True)
        status = json.loads(shop.process.stdout.readline())
        yield from (("handlers", "level", status["state"]), ("handlers", "ready", status["ready"]))
    check = shop.ask("check", "--json")
    yield from (("check", "level", LEVELS[check.returncode]), ("check", "causes", in_check(check.stdout)[1]))
    doctor = shop.ask("doctor", "--strict", "--json")
    findings = {one["name"]: one for one in map(json.loads, doctor.stdout.splitlines())}
    yield "doctor --strict", "level", findings["verdict"]["level"].replace("error", CRITICAL)
    # `doctor` has more to warn of: a pause, and servers that do not sync.
    if not shop.server and " is paused" not in findings["destination"]["detail"]:
        yield "the exit status of doctor --strict", "level", LEVELS[doctor.returncode]


def play(server, name, level, causes, ready, arrange):
    expected, dissent = {"level": level, "causes": causes, "ready": ready, "overdue": "retention" in causes}, None
    with Shop(server) as shop:
        arrange(shop)
        assert (shop.process is None) == (ready is None)
        _, port = shop.start("serve", "--store", shop.url)

        def agree():
            nonlocal dissent
            dissent = next((one for one in views(shop, port) if one[2] != expected[one[1]]), None)
            return dissent is None

        eventually(agree, lambda: f"{expected}, but {dissent}\n{shop.ask('check').stdout}", despite=KeyError)
    print(f"{name}: {level}", flush=True)


def main(kind, *only):
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(4) as pool:
        server = None if kind == "sqlite" else Server.of(stack, kind, *LOG_OPTIONS[kind]).start()
        table = ON_SERVERS if server else ON_SQLITE
        plays = {name: pool.submit(play, server, name, *table[name]) for name in only or table}
        failures = [f"{name}: {one.exception()!r}" for name, one in plays.items() if one.exception()]
    sys.exit("\n".join(failures) or 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
