"""Replaces a real Debezium by doing only what `waybill setup` prints, beside a writer that inserts and deletes. No
event is lost or first seen out of order, no old row is sent again, and Waybill's records equal the connector's."""

import argparse
import contextlib
import json
import shlex
import subprocess
import sys
import threading
import time
import uuid
from urllib.parse import urlsplit

from tests.support.testkit import LOG_OPTIONS, TOOLS, WAYBILL, Server, eventually, run, run_trial

DEBEZIUM = "3.7.1"
STRING, JSON = "org.apache.kafka.connect.storage.StringConverter", "org.apache.kafka.connect.json.JsonConverter"
CASES = {"postgres": ("postgres", STRING), "partitioned": ("postgres", JSON), "mysql9": ("mysql9", STRING)}
BROKER_SERVER, TOPIC = TOOLS / "broker-server", "outbox.event.order"
AGGREGATES = 7  # All events of one aggregate have the same payload, so that the two senders' records can be compared.
HISTORY = 20  # So many rows stay in the table.
ROUND = 100


class Switch:
    def __init__(self, stack, folder, name):
        self.stack, self.folder, self.name, self.written = stack, folder, name, 0
        kind, self.converter = CASES[name]
        self.server = Server.of(stack, kind, *LOG_OPTIONS[kind], folder=folder / "db").start()
        stack.callback(run, BROKER_SERVER, "kill", folder / "kafka", status=None)
        self.kafka = run(BROKER_SERVER, "start", "kafka", folder / "kafka").stdout.strip()
        run(BROKER_SERVER, "topic", folder / "kafka", TOPIC)
        self.sql, self.ends = stack.enter_context(self.server.session()), threading.Event()
        self.sql(f"CREATE TABLE outboxevent (id {'uuid' if kind == 'postgres' else 'char(36)'} PRIMARY KEY, "
                 "aggregatetype varchar(255) NOT NULL, aggregateid varchar(255) NOT NULL, type varchar(255) NOT NULL, "
                 f"payload {self.server.json})" + " PARTITION BY RANGE (id)" * (name == "partitioned"))

    def write(self):
        number, key = self.written, str(uuid.UUID(int=self.written))
        if self.name == "partitioned" and number % ROUND == 0:
            self.sql(f"CREATE TABLE outboxevent_{number} PARTITION OF outboxevent "
                     f"FOR VALUES FROM ('{key}') TO ('{uuid.UUID(int=number + ROUND)}')")
        payload = json.dumps({"order": number % AGGREGATES, "note": 'Grüße, "世界"', "items": [1, None, True]})
        self.sql("BEGIN")
        self.sql("INSERT INTO outboxevent VALUES (%s, 'order', %s, 'Paid', %s)", key, str(number % AGGREGATES), payload)
        if number >= HISTORY:
            self.sql("DELETE FROM outboxevent WHERE id = %s", key)
        self.sql("COMMIT")
        self.written += 1

    def keep_writing(self):
        while not self.ends.wait(0.02):
            self.write()

    def start(self, log, *words):
        with (self.folder / log).open("w") as file:
            process = self.stack.enter_context(subprocess.Popen(words, cwd=self.folder, stdout=file, stderr=file))
        self.stack.callback(process.kill)
        return process

    def start_connector(self, jars):
        url = urlsplit(self.server.url)
        worker = {"bootstrap.servers": urlsplit(self.kafka).netloc, "listeners": "http://127.0.0.1:0",
                  "plugin.discovery": "service_load", "offset.storage.file.filename": "offsets",
                  "offset.flush.interval.ms": 1000, "key.converter": self.converter, "value.converter": self.converter,
                  "key.converter.schemas.enable": "false", "value.converter.schemas.enable": "false"}
        connector = {"name": "shop", "topic.prefix": "shop", "database.hostname": url.hostname,
                     "database.port": url.port, "database.user": url.username, "database.password": url.password,
                     "table.include.list": ".*[.]outboxevent.*", "transforms": "router",
                     "transforms.router.type": "io.debezium.transforms.outbox.EventRouter"}
        if self.server.kind == "postgres":
            connector |= {"connector.class": "io.debezium.connector.postgresql.PostgresConnector",
                          "database.dbname": url.path[1:], "plugin.name": "pgoutput"}
        else:
            connector |= {"connector.class": "io.debezium.connector.mysql.MySqlConnector", "database.server.id": 2,
                          "driver.connectionTimeZone": "UTC", "include.schema.changes": "false",
                          "schema.history.internal": "io.debezium.storage.file.history.FileSchemaHistory",
                          "schema.history.internal.file.filename": "schema-history"}
        files = {"worker.properties": worker, "connector.properties": connector}
        for file, settings in files.items():
            (self.folder / file).write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        return self.start("connector.log", "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
                          "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{jars}/*",
                          "org.apache.kafka.connect.cli.ConnectStandalone", *files)

    def records(self):
        """Returns for each the event's number, whether the connector has sent it, and all else that a consumer sees."""
        lines = run("kcat", "-C", "-b", urlsplit(self.kafka).netloc, "-t", TOPIC, "-e", "-q", "-J",
                    "-Xfetch.wait.max.ms=1").stdout.splitlines()
        records = []
        for record in map(json.loads, lines):
            headers = dict(zip(record["headers"][::2], record["headers"][1::2], strict=True))
            number = uuid.UUID(headers["id"]).int
            others = [(name, value.replace(str(uuid.UUID(int=number)), "ID")) for name, value in headers.items()
                      if not name.startswith("__debezium.context.")]
            records.append((number, len(others) < len(headers),
                            (record["partition"], record["key"], record["payload"], *others)))
        return records

    def await_event(self, number):
        """The last event of each aggregate stands for its partition."""
        last = set(range(number + 1)[-AGGREGATES:])
        eventually(lambda: last <= {one[0] for one in self.records()}, f"event {number}", step=lambda: time.sleep(1))

    def follow_setup(self, connector):
        said = run(WAYBILL, "setup", "--store", self.server.url, "--to", self.kafka, cwd=self.folder).stdout
        print(said, file=sys.stderr)
        *steps, relay = map(str.strip, said.partition("Next:\n")[2].splitlines())
        for step in steps:
            if "until it has sent all" in step:
                self.await_event(self.written)
            elif "stop the connector" in step:
                connector.terminate()
                connector.wait()
            else:
                run(WAYBILL, *shlex.split(step)[1:], cwd=self.folder)
        assert connector.poll() is not None, "setup has not said when to stop the connector"
        unsent = self.written + ROUND
        eventually(lambda: self.written > unsent, "events that only the log has")
        self.start("relay.log", WAYBILL, *shlex.split(relay)[1:])

    def play(self, jars):
        for _ in range(HISTORY):
            self.write()
        connector = self.start_connector(jars)
        self.await_event(HISTORY - 1)
        writer = threading.Thread(target=self.keep_writing)
        writer.start()
        try:
            self.await_event(ROUND)
            self.follow_setup(connector)
            self.await_event(self.written + 2 * ROUND)
        finally:
            self.ends.set()
            writer.join()
        self.await_event(self.written - 1)
        run(WAYBILL, "check", "-c", "waybill.toml", cwd=self.folder)

    def faults(self):
        records = self.records()
        theirs, ours = ([one for one in records if one[1] == by_connector] for by_connector in (True, False))
        firsts = list(dict.fromkeys(number for number, _, _ in records))
        print(f"{self.name}: {self.written} written, {len(firsts)} arrived; {len(theirs)} records by Debezium and "
              f"{len(ours)} by Waybill", flush=True)
        for aggregate in range(AGGREGATES):
            if [n for n in firsts if n % AGGREGATES == aggregate] != [*range(self.written)[aggregate::AGGREGATES]]:
                yield f"events of aggregate {aggregate} are lost or out of order"
        # The connector's snapshot has blanks in MySQL's JSON, unlike all that it reads from the log.
        before, after = ({(number % AGGREGATES, seen) for number, _, seen in part if number >= HISTORY}
                         for part in (theirs, ours))
        if before != after:
            yield f"the records differ: {sorted(before - after)[:1]} and {sorted(after - before)[:1]}"
        if any(number < HISTORY for number, _, _ in ours):
            yield "old rows are sent again"


def play(_stack, folder, options):
    jars, faults = run(TOOLS / "dev/debezium-jars", DEBEZIUM).stdout.strip(), []
    for name in options.only or CASES:
        (folder / name).mkdir(mode=0o711)
        with contextlib.ExitStack() as stack:
            switch = Switch(stack, folder / name, name)
            switch.play(jars)
            faults += [f"{name}: {fault}" for fault in switch.faults()]
    return faults


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="tools/dev/trial takeover", description=__doc__)
    parser.add_argument("--only", action="append", choices=CASES, help="this case; repeat for more (default: all)")
    sys.exit(run_trial(play, parser.parse_args(namespace=argparse.Namespace(seed="none"))))
