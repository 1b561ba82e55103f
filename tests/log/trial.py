"""Follows a log while relays and the server are killed, and on MySQL through a failover to a replica.

One writer inserts events into Debezium's table and deletes them in the same transaction, so only the log has them. Two
relays deliver them: one straight through, and one by a SQLite file. Each must deliver every event, and the first copies
of an aggregate's events in order.
"""

import argparse
import contextlib
import json
import random
import subprocess
import sys
import threading
import time

import pymysql
from servers import WAYBILL, Server, eventually, new_folder, run

AGGREGATES, BATCH = 997, 100
DURABLE = ("--sync-binlog=1", "--innodb-flush-log-at-trx-commit=1")
SEMI_SYNCHRONOUS = ("--plugin-load-add=semisync_source.so;semisync_replica.so", "--rpl-semi-sync-replica-enabled=ON",
                    "--rpl-semi-sync-source-timeout=4294967295")


class Database:
    """A primary, and on MySQL a replica that has each acknowledged commit. A link leads to the primary's socket."""

    def __init__(self, stack, kind, folder):
        self.link, self.replica = folder / "socket", None
        options = {"postgres": (), "mariadb": DURABLE,
                   "mysql9": (*DURABLE, *SEMI_SYNCHRONOUS, "--rpl-semi-sync-source-enabled=ON")}[kind]
        self.primary = Server.of(stack, kind, *options).start()
        self.link.symlink_to(self.primary.folder / "socket")
        if kind == "mysql9":
            self.replica = Server.of(stack, kind, *SEMI_SYNCHRONOUS, "--server-id=2").start()
            with self.replica.session() as sql:
                sql.each(f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_USER = 'waybill', "
                         f"SOURCE_PORT = {int((self.primary.folder / 'port').read_text())}, SOURCE_CONNECT_RETRY = 1, "
                         "SOURCE_PASSWORD = 'waybill', SOURCE_SSL = 1, SOURCE_AUTO_POSITION = 1, "
                         "SOURCE_RETRY_COUNT = 0", "START REPLICA")
        with self.primary.session() as sql:
            sql.each("CREATE TABLE outboxevent (id varchar(36) PRIMARY KEY, aggregatetype varchar(255), "
                     f"aggregateid varchar(255), type varchar(255), payload {self.primary.json})",
                     "CREATE TABLE written (id integer PRIMARY KEY, n integer)", "INSERT INTO written VALUES (1, 0)")

    def url(self, **options):
        where = {} if self.primary.kind == "postgres" else {"socket": self.link}
        return self.primary.url(self.primary.first_database, table="debezium", **where, **options)

    def restart(self):
        self.primary.kill()
        self.primary.start()

    def fail_over(self):
        self.primary.kill()
        with self.replica.session() as sql, sql.connection.cursor(pymysql.cursors.DictCursor) as cursor:
            sql("STOP REPLICA IO_THREAD")
            cursor.execute("SHOW REPLICA STATUS")
            sql("DO WAIT_FOR_EXECUTED_GTID_SET(%s)", cursor.fetchone()["Retrieved_Gtid_Set"])
            sql.each("STOP REPLICA", "RESET REPLICA ALL")
        self.primary, self.replica = self.replica, None
        self.link.with_name("next").symlink_to(self.primary.folder / "socket")
        self.link.with_name("next").replace(self.link)


class Writer(threading.Thread):
    """After an error it reads from the database how far it has come. It writes no further than `allowed`."""

    def __init__(self, database, events):
        super().__init__(daemon=True)
        self.database, self.events, self.written, self.allowed = database, events, 0, 0

    def run(self):
        while self.written < self.events:
            try:
                with self.database.primary.session() as sql:
                    [(self.written,)] = sql("SELECT n FROM written FOR UPDATE")
                    while self.written < self.events:
                        self.write(sql) if self.written < self.allowed else time.sleep(0.01)
            except self.database.primary.errors:
                time.sleep(0.1)

    def write(self, sql):
        end = min(self.written + BATCH, self.events)
        rows = ",".join(f"('E{n}', 'Order', '{n % AGGREGATES}', 'Paid', '[{n}]')" for n in range(self.written, end))
        sql.each("BEGIN", f"INSERT INTO outboxevent VALUES {rows}", "DELETE FROM outboxevent",
                 f"UPDATE written SET n = {end}", "COMMIT")
        self.written = end


class Relay:
    def __init__(self, stack, name, store, url, folder):
        self.name, self.log = name, folder / f"{name}.log"
        self.command = [WAYBILL, "relay", "--from", url, "--store", store, "--to", "stdout:?format=payload", "--order",
                        "aggregate", "--batch", "500", "--lease", "2s"]
        self.seen, self.last, self.repeated, self.out_of_order = set(), {}, 0, []
        self.start()
        stack.callback(self.kill)
        eventually(lambda: "consuming" in self.log.read_text(), self.log.read_text)

    def start(self):
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log)
        self.reader = threading.Thread(target=self.read, args=[self.process.stdout])
        self.reader.start()

    def read(self, lines):
        with lines:
            for [number] in (json.loads(line) for line in lines if line.endswith(b"\n")):
                if number in self.seen:
                    self.repeated += 1
                    continue
                if number < self.last.get(number % AGGREGATES, 0):
                    self.out_of_order.append(number)
                self.last[number % AGGREGATES] = number
                self.seen.add(number)

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.reader.join()

    def restart(self):
        assert self.process.poll() is None, self.log.read_text()
        self.kill()
        self.start()

    def await_events(self, count):
        """Fails only when nothing new arrives for the whole patience."""
        while (before := len(self.seen)) < count:
            eventually(lambda: len(self.seen) > before, lambda: f"{count - before} more events\n{self.log.read_text()}")


def play(options, stack):
    chance, folder = random.Random(options.seed), new_folder(stack)
    database = Database(stack, options.kind, folder)
    run(WAYBILL, "init", "--store", f"sqlite:{folder}/events.db")
    relays = [Relay(stack, name, store, database.url(slot=name), folder)
              for name, store in [("through", "memory:"), ("by_file", f"sqlite:{folder}/events.db")]]
    incidents = [lambda: [relay.restart() for relay in relays]] * options.relay_kills
    incidents += [database.restart] * options.server_kills + [database.fail_over] * bool(database.replica)
    chance.shuffle(incidents)
    writer, share = Writer(database, options.events), options.events // (len(incidents) + 1)
    writer.start()
    for number, incident in enumerate(incidents, 1):
        # Each incident strikes while events are being both written and delivered.
        writer.allowed, moment = (number + 1) * share, number * share - chance.randrange(share // 2)
        for relay in relays:
            relay.await_events(moment)
        incident()
    writer.allowed = options.events
    for relay in relays:
        relay.await_events(options.events)
    for relay in relays:
        relay.kill()
        print(f"{relay.name}: {len(relay.seen):,} events, {relay.repeated:,} repeated, "
              f"{len(relay.out_of_order)} out of order")
        assert relay.seen == set(range(options.events)), "events have arrived that were not written"
        assert not relay.out_of_order, relay.out_of_order[:10]
        assert "may be lost" not in relay.log.read_text(), relay.log.read_text()


def main():
    parser = argparse.ArgumentParser(prog="tools/log-trial", description=__doc__)
    parser.add_argument("kind", choices=["mysql9", "mariadb", "postgres"])
    parser.add_argument("--events", type=int, default=1_000_000)
    parser.add_argument("--relay-kills", type=int, default=20)
    parser.add_argument("--server-kills", type=int, default=5)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    options = parser.parse_args()
    print(f"seed {options.seed}", file=sys.stderr)
    with contextlib.ExitStack() as stack:
        play(options, stack)


if __name__ == "__main__":
    main()
