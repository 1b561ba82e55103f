"""Follows a log while relays and the server are killed, and on MySQL through a failover to a replica.

One writer inserts events into Debezium's table and deletes them in the same transaction, so only the log has them. Two
relays deliver them: one straight through, and one by a SQLite file. Each must deliver every event, and the first copies
of an aggregate's events in order.
"""

import argparse
import random
import sys

from tests.support.testkit import (LOG_OPTIONS, Events, Relays, Server, SqlLane, VirtualAddress, Writer, changed,
                                   run_trial, waybill)

EVENTS = Events(aggregates=997, payload="[%d]")
DURABLE = ("--sync-binlog=1", "--innodb-flush-log-at-trx-commit=1")
SEMI_SYNCHRONOUS = ("--plugin-load-add=semisync_source.so;semisync_replica.so", "--rpl-semi-sync-replica-enabled=ON",
                    "--rpl-semi-sync-source-timeout=4294967295")


class Database:
    """A primary, and on MySQL a replica that has each acknowledged commit. `url` leads to the primary."""

    def __init__(self, stack, kind, folder):
        def start(name, *options):
            return Server.of(stack, kind, *LOG_OPTIONS[kind], *options, folder=folder / name).start()

        options = {"postgres": (), "mariadb": DURABLE,
                   "mysql9": (*DURABLE, *SEMI_SYNCHRONOUS, "--rpl-semi-sync-source-enabled=ON")}[kind]
        self.primary, self.replica = start("primary", *options), None
        self.url = self.primary.url
        if kind == "mysql9":
            self.replica = start("replica", *SEMI_SYNCHRONOUS, "--server-id=2").follow(self.primary)
            self.address = VirtualAddress(folder / "address")
            self.address.move_to(self.primary)
            self.url = self.address.socket_url
        self.primary.sql("CREATE TABLE outboxevent (id varchar(36) PRIMARY KEY, aggregatetype varchar(255), "
                         f"aggregateid varchar(255), type varchar(255), payload {self.primary.json})",
                         "CREATE TABLE written (id integer PRIMARY KEY, n integer)",
                         "INSERT INTO written VALUES (1, 0)")

    def restart(self):
        self.primary.kill()
        self.primary.start()

    def fail_over(self):
        self.primary.kill()
        self.replica.promote()
        self.primary, self.replica = self.replica, None
        self.address.move_to(self.primary)


def insert_and_delete(sql, numbers):
    """No row stays to show that a commit in doubt took effect, so the table `written` tells how far the writer is."""
    [(written,)] = sql.each("BEGIN", "SELECT n FROM written FOR UPDATE")
    if rows := ",".join(f"('E{n}', 'Order', '{EVENTS.aggregate_of(n)}', 'Paid', '{EVENTS.payload % n}')"
                        for n in range(written, numbers.stop)):
        sql.each(f"INSERT INTO outboxevent VALUES {rows}", "DELETE FROM outboxevent",
                 f"UPDATE written SET n = {numbers.stop}")
    sql("COMMIT")


def start_relay(stack, folder, store, url):
    """The folder's name is that of its slot."""
    relays = Relays(stack, folder, EVENTS.parse_payload)
    source = changed(url, table="debezium", slot=folder.name)
    relays.start(store, "--from", source, "--batch", "500", "--lease", "2s")
    relays.wait_until("the relay to consume", lambda: "consuming" in relays.logged())
    return relays


def play(stack, folder, options):
    chance, database = random.Random(options.seed), Database(stack, options.kind, folder)
    stores = {"through": "memory:", "by_file": f"sqlite:{folder}/events.db"}
    waybill("init", stores["by_file"])
    ways = {name: start_relay(stack, folder / name, store, database.url) for name, store in stores.items()}

    def restart_relays():
        for relays in ways.values():
            relays.restart(*relays.processes)

    def await_count(count):
        for relays in ways.values():
            relays.await_count(count)

    incidents = [restart_relays] * options.relay_kills
    incidents += [database.restart] * options.server_kills + [database.fail_over] * bool(database.replica)
    chance.shuffle(incidents)
    writer = Writer(stack, [database.url], [SqlLane(insert_and_delete, batch=100)])
    share = options.events // (len(incidents) + 1)
    for number, incident in enumerate(incidents, 1):
        # Each incident strikes while events are being both written and delivered.
        writer.allowed = (number + 1) * share
        await_count(number * share - chance.randrange(share // 2))
        incident()
    writer.allowed = options.events
    await_count(options.events)
    return [f"{name}: {fault}" for name, relays in ways.items() for fault in close_books(name, relays, options.events)]


def close_books(name, relays, events):
    """Returns the faults."""
    relays.kill_all()
    judge = relays.judge
    print(f"{name}: {relays.delivered():,} events, {judge.repeated:,} repeated, {len(judge.overtaken)} out of order")
    return judge.verdict(range(events)) + [line for line in relays.logged().splitlines() if "may be lost" in line]


def parse():
    parser = argparse.ArgumentParser(prog="tools/dev/trial log", description=__doc__)
    parser.add_argument("kind", choices=["mysql9", "mariadb", "postgres"])
    parser.add_argument("--events", type=int, default=1_000_000)
    parser.add_argument("--relay-kills", type=int, default=20)
    parser.add_argument("--server-kills", type=int, default=5)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(run_trial(play, parse()))
