"""Steps that need a product which tools/versions-trial fetches, and names in the environment."""

import json
import os
import re
import socket
import subprocess
import urllib.request
from pathlib import Path

from tests import ROOT
from tests.integration.log.admin.shop import EVENTS
from tests.integration.log.admin.steps import catch_up_replica, promote, step, with_replica
from tests.support.testkit import Delivery, Session, changed, errors_of, eventually, postgres_program, run, sql

NEWER_POSTGRES = os.environ.get("WAYBILL_NEWER_POSTGRES")  # The folder of its programs.
OLDER_MYSQL = os.environ.get("WAYBILL_OLDER_MYSQL")  # As WAYBILL_MYSQL_PREFIX.
PATRONI = os.environ.get("WAYBILL_PATRONI")  # The program.
JARS = os.environ.get("WAYBILL_DEBEZIUM_JARS")
AS_OWNER = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"] * (os.geteuid() == 0)


def has_failover_slots():
    folder = os.environ.get("WAYBILL_POSTGRES_BINDIR")
    return folder and int(re.search(r"\d+", run(Path(folder, "postgres"), "--version").stdout)[0]) >= 17


def from_older_version(shop):
    server = shop.new_server()
    if shop.kind == "mysql9":
        server.launcher = ["env", f"WAYBILL_MYSQL_PREFIX={OLDER_MYSQL}"]
    shop.use(server.start())


def upgrade_postgres(shop):
    """It keeps the slots from version 17 on, and refuses unless they have been read to their end."""
    new = shop.new_server()
    new.launcher = ["env", f"WAYBILL_POSTGRES_BINDIR={NEWER_POSTGRES}"]
    new.start().stop()
    for way in shop.ways:
        way.relays.start(way.store, "--config", way.config, "--drain")
        assert way.relays.processes.pop().wait() == 0
    # The second source's record is in the first one's log.
    shop.sql("SELECT pg_replication_slot_advance('memory', pg_current_wal_lsn())")
    shop.primary.stop()
    old, settings = shop.primary.folder / "data", "-c wal_level=logical"
    if "checksum version:           0" in run(postgres_program("pg_controldata"), old).stdout:
        run(*AS_OWNER, Path(NEWER_POSTGRES, "pg_checksums"), "--disable", new.folder / "data", status=None)
    run(*AS_OWNER, Path(NEWER_POSTGRES, "pg_upgrade"), "--no-sync", "--username=postgres",
        f"--old-bindir={postgres_program('')}", f"--old-datadir={old}", f"--new-datadir={new.folder / 'data'}",
        f"--old-options={settings}", f"--new-options={settings}", cwd=new.folder / "socket")
    shop.use(new.start())
    shop.expects_loss = not has_failover_slots()


@step("postgres " * bool(NEWER_POSTGRES) + "mysql9" * bool(OLDER_MYSQL), set_up=from_older_version,
      keeps_rows="" if has_failover_slots() else "postgres")
def major_upgrade(shop):
    with shop.relays_away():
        if shop.kind == "postgres":
            upgrade_postgres(shop)
        else:
            shop.write()
            shop.primary.stop()
            shop.primary.launcher = []
            shop.primary.start()
        shop.write()


@step("postgres", set_up=with_replica, when=has_failover_slots())
def failover_with_slots(shop):
    """The settings are those that `doctor` names."""
    advice = shop.file.waybill("doctor", status=1).stdout
    settings = {"sync_replication_slots": "on", "hot_standby_feedback": "on", "primary_slot_name": "standby"}
    shop.sql("SELECT pg_create_physical_replication_slot('standby', true)")
    for name, value in settings.items():
        shop.replica.set(name, value)
    shop.primary.set("synchronized_standby_slots", "standby")
    assert all(name in advice for name in [*settings, "synchronized_standby_slots"]), advice
    shop.file.waybill("doctor")

    def has_both_slots():
        shop.sql("SELECT pg_log_standby_snapshot()")
        shop.write()
        return shop.replica.sql("SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary") == [(2,)]
    eventually(has_both_slots, "the standby's copies of the slots")
    shop.await_events()
    shop.begin_writing()
    with shop.closed:
        catch_up_replica(shop)
        shop.primary.kill()
        promote(shop)
    shop.expects_loss = False


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as held:
        return held.getsockname()[1]


class PatroniNode:
    """It has what a Shop needs of a Server."""

    serial = "bigserial"

    def __init__(self, shop, name, raft_ports):
        folder, self.api, port = shop.folder / name, free_port(), free_port()
        self.name, self.url = name, f"postgres://postgres@127.0.0.1:{port}/postgres"
        addresses = [f"127.0.0.1:{one}" for one in raft_ports]
        folder.mkdir()
        self.config = folder / "patroni.yml"
        self.config.write_text(json.dumps({
            "scope": "shop", "name": name, "watchdog": {"mode": "off"},
            "restapi": dict.fromkeys(["listen", "connect_address"], f"127.0.0.1:{self.api}"),
            "raft": {"data_dir": str(folder / "raft"), "self_addr": addresses[0], "partner_addrs": addresses[1:]},
            "bootstrap": {"dcs": {"loop_wait": 1, "postgresql": {"parameters": {"wal_level": "logical"}}},
                          "initdb": [{"encoding": "UTF8"}, {"locale": "C"}, "no-sync"]},
            "postgresql": {**dict.fromkeys(["listen", "connect_address"], f"127.0.0.1:{port}"),
                           "data_dir": str(folder / "data"), "bin_dir": str(postgres_program("")),
                           "pgpass": str(folder / "pgpass"), "basebackup": {"checkpoint": "fast"},
                           "authentication": dict.fromkeys(["superuser", "replication"], {"username": "postgres"}),
                           "parameters": {"unix_socket_directories": str(folder), "fsync": "off"},
                           "pg_hba": ["local all all trust", "local replication all trust",
                                      "host all,replication all 127.0.0.1/32 trust"]}}))
        if AS_OWNER:
            run("chown", "-R", "nobody", folder)
        with (shop.folder / f"{name}.log").open("w") as log:
            process = subprocess.Popen([*AS_OWNER, PATRONI, self.config], cwd=folder, stdout=log, stderr=log)
        shop.stack.callback(process.wait)
        shop.stack.callback(process.terminate)

    def ask(self, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        with urllib.request.urlopen(f"http://127.0.0.1:{self.api}/{path}", data, timeout=120) as answer:
            return answer.status

    def is_in(self, role):
        try:
            return self.ask(role) == 200
        except OSError:
            return False

    def session(self):
        return Session(self.url)

    def sql(self, *statements):
        return [sql(self.url, statement) for statement in statements][-1]


def under_patroni(shop):
    ports = [free_port(), free_port()]
    nodes = [PatroniNode(shop, "one", ports), PatroniNode(shop, "two", ports[::-1])]
    shop.primary, shop.replica = (eventually(lambda role=role: next((one for one in nodes if one.is_in(role)), None),
                                             f"Patroni's {role}") for role in ("primary", "replica"))
    shop.url = changed(shop.primary.url, hosts=[node.url.split("@")[1].split("/")[0] for node in nodes])


@step("postgres", set_up=under_patroni, when=PATRONI)
def patroni(shop):
    """After the command that `doctor` prints, a restart and a switchover lose nothing."""
    for way in shop.ways:
        [command] = re.findall("-> patronictl (.*)", way.waybill("doctor", status=1).stdout)
        run(PATRONI + "ctl", "-c", shop.primary.config, *command.split(), "--force")

    def has_both_slots():
        shop.write()
        return shop.replica.is_in("replica") and len(shop.replica.sql(
            "SELECT 1 FROM pg_replication_slots WHERE plugin IS NOT NULL")) == 2
    eventually(has_both_slots, "the standby's copies of the slots", despite=errors_of(shop.url))
    shop.begin_writing()
    shop.primary.ask("restart", {})
    shop.write()
    shop.await_events()
    assert "Patroni has kept slot" in eventually(lambda: not (done := shop.memory.waybill("doctor", status=None))
                                                 .returncode and done.stdout, "doctor to be content")
    eventually(lambda: shop.replica.is_in("replica"), "the standby")
    shop.begin_writing()
    shop.primary.ask("switchover", {"leader": shop.primary.name, "candidate": shop.replica.name})
    shop.primary, shop.replica = shop.replica, shop.primary


class Connector:
    """Debezium's engine, which sends the outbox's inserts in the place of one way."""

    def __init__(self, shop, way, name):
        self.way, self.file = way, way.folder / f"{name}.ndjson"
        self.offsets, self.name, port = way.folder / f"{name}.offsets", name, shop.primary.host.split(":")[1]
        settings = {"name": name, "topic.prefix": name, "database.hostname": "127.0.0.1", "database.port": port,
                    "snapshot.mode": "no_data", "skipped.operations": "u,d", "key.converter.schemas.enable": "false",
                    "offset.storage.file.filename": self.offsets, "offset.flush.interval.ms": 200}
        if shop.kind == "postgres":
            settings |= {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "slot.name": name,
                         "database.user": "postgres", "database.dbname": "postgres", "plugin.name": "pgoutput",
                         "table.include.list": "public.outbox", "message.key.columns": "public.outbox:n"}
        else:
            settings |= {"connector.class": "io.debezium.connector.mysql.MySqlConnector", "database.user": "waybill",
                         "database.password": "waybill", "database.server.id": 100 + free_port(),
                         "table.include.list": "waybill.outbox", "message.key.columns": "waybill.outbox:n",
                         "include.schema.changes": "false", "database.include.list": "waybill",
                         "schema.history.internal": "io.debezium.storage.file.history.FileSchemaHistory",
                         "schema.history.internal.file.filename": way.folder / f"{name}.history"}
        with self.file.open("w") as output, self.file.with_suffix(".log").open("w") as log:
            self.process = subprocess.Popen(
                ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{JARS}/*",
                 ROOT / "tests/trials/guest/debezium/Capture.java",
                 *(f"{key}={value}" for key, value in settings.items())],
                stdout=output, stderr=log)
        shop.stack.callback(self.kill)

    def numbers(self):
        assert self.process.poll() in (None, -9), self.file.with_suffix(".log").read_text()[-2000:]
        return [json.loads(line)["n"] for line in self.file.read_text().split("\n")[:-1]]

    def kill(self):
        self.process.kill()
        self.process.wait()

    def hand_to_judge(self):
        """What the relay has sent too counts as no repetition, since the manual says that they overlap."""
        judge = self.way.relays.judge
        for number in self.numbers():
            if number not in judge.seen:
                judge.add(Delivery(number, EVENTS.aggregate_of(number), number))


def to_debezium(shop, suffix):
    connectors = [Connector(shop, way, way.name + suffix) for way in shop.ways]
    eventually(lambda: all(one.numbers() for one in connectors), "Debezium to stream", step=shop.write)
    shop.begin_writing()
    for way in shop.ways:
        way.stop()
        way.relays.start(way.store, "--config", way.config, "--drain")
        assert way.relays.processes.pop().wait() == 0
        way.relays.delivered()
        way.waybill("consume", "--remove")
    shop.write()
    eventually(lambda: all(shop.writer.allowed - 1 in one.numbers() for one in connectors), "Debezium to keep up")
    return connectors


def from_debezium(shop, connectors):
    shop.begin_writing()
    for one in connectors:
        one.kill()
        one.hand_to_judge()
        if shop.kind == "postgres":
            one.way.options = {"slot": one.name, "publication": "dbz_publication", "existing": "skip"}
        else:
            offset = json.loads(re.search(rb'\{[^{}]*"pos"[^{}]*\}', one.offsets.read_bytes())[0])
            one.way.waybill("consume", "--seek", f"{offset['file']}:{offset['pos']}")
    shop.write()
    shop.start_relays()
    shop.await_events()


@step("postgres mysql9", when=JARS)
def debezium(shop):
    """The switches of docs/recipes/replace-debezium.md, there and back, and again from a slot that was Debezium's."""
    for suffix in "_one", "_two":
        from_debezium(shop, to_debezium(shop, suffix))
