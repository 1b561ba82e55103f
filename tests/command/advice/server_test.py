"""server_test.py mariadb|mysql9|postgres: what `doctor` advises about a server's settings and its log works."""

import json
import re
import shlex
import sys
import unittest
from contextlib import ExitStack

from tests.command.advice.shop import PAGES, Shop, add_tests
from tests.support.testkit import LOG_OPTIONS, Server, changed, eventually, steps_of

PUBLISH = "CREATE PUBLICATION theirs FOR TABLE outboxevent"
RELAY = "waybill relay --to stdout:?format=payload"


def restart(shop):
    shop.process.stop()
    shop.process.start()


def use_their_publication(shop):
    shop.follow_log(publication="theirs")


def updates_stay_published(shop):
    shop.stack.callback(lambda: shop.assertEqual(shop.sql("SELECT pubupdate FROM pg_publication"), [(True,)]))


def hide_the_rows(shop):
    shop.use_new_account("outboxevent")
    shop.sql(f"ALTER ROLE {shop.name} REPLICATION", "ALTER TABLE outboxevent ENABLE ROW LEVEL SECURITY")


def retire_another_source(shop):
    shop.values["URL"] = url = shlex.quote(changed(shop.url, table="debezium", slot="retired"))
    shop.do("waybill init --store sqlite:retired.db", f"waybill consume {url} --store sqlite:retired.db --drain")


# For each fault: the finding, and the steps that bring it about. Findings that begin with "log-" are about a source.
OF_MYSQL = {
    "a log of statements": ("writes", ["SET GLOBAL binlog_format = STATEMENT"]),
    "a log without names": ("log-metadata", ["SET GLOBAL binlog_row_metadata = MINIMAL"]),
    "a short log": ("log-retention", ["SET GLOBAL binlog_expire_logs_seconds = 3600"]),
}
OF_POSTGRES = {
    "dead rows": ("bloat", [
        "ALTER TABLE biz_outbox_event SET (autovacuum_enabled = off)",
        "BEGIN; INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
        "publish_channel, event_payload) SELECT generate_series(0, 100000), 'A', '1', 'T', 's', 'MQ', '0'; ROLLBACK"]),
    "an old function": ("function", [
        "UPDATE pg_proc SET prosrc = replace(prosrc, 'public', 'gone') WHERE proname = 'waybill_append'"]),
    "a low level": ("log-level", ["ALTER SYSTEM SET wal_level = replica", restart]),
    "no free slot": ("log-slots", ["ALTER SYSTEM SET max_replication_slots = 0", restart]),
    "the slot of a retired source": ("log-other-slot", [retire_another_source]),
    "an unlogged table": ("log-table", ["ALTER TABLE outboxevent SET UNLOGGED"]),
    "a policy": ("log-row-security", [hide_the_rows, PUBLISH, use_their_publication]),
    "a publication without the table": ("log-publication", ["CREATE PUBLICATION theirs", use_their_publication]),
    "a publication without inserts": ("log-publication", [f"{PUBLISH} WITH (publish = 'update')",
                                                          use_their_publication, updates_stay_published]),
}


class OwnServer(Shop):
    @classmethod
    def setUpClass(cls):
        # An option of PostgreSQL's command line would win over ALTER SYSTEM.
        options = ["--fsync=off"] if cls.kind == "postgres" else LOG_OPTIONS[cls.kind]
        cls.process = Server.of(cls.enterClassContext(ExitStack()), cls.kind, *options).start()
        cls.server = cls.process.url
        if cls.kind == "postgres":
            cls.process.sql("ALTER SYSTEM SET wal_level = logical")
            restart(cls)

    def follow_log(self, **options):
        if self.kind != "postgres":  # Nothing else orders the rows of Debezium's table there.
            options["order"] = "id"
        source = changed(self.url if self.login.startswith("sqlite:") else self.login, table="debezium", **options)
        self.login, self.option = f"sqlite:{self.folder}/events.db", ""
        self.configure(f"[[source]]\nurl = {json.dumps(source)}")

    def open_log(self):
        self.create("no-status")
        self.follow_log()
        self.shell("waybill init")

    def read_some_log(self):
        self.open_log()
        self.stack.callback(self.shell, "waybill consume --remove")
        self.assert_events_arrive()

    def assert_events_arrive(self):
        self.write()
        self.assertEqual(self.drain(RELAY), self.written[-2:])

    def advice(self, name):
        """A finding that is "ok" may have a command in its detail."""
        return [one["advice"] or one["detail"] for one in self.doctor()
                if one["name"] == name and (one["level"] != "ok" or "`waybill " in one["detail"])]

    def doctor_cures(self, fault):
        name, steps = fault
        if is_of_log := name.startswith("log-"):
            self.open_log()
        else:
            self.open()
        self.do(Shop.write, *steps)
        advice, = eventually(lambda: self.advice(name), self.doctor)  # PostgreSQL's statistics come a little late.
        self.follow(advice)
        if "restart the server" in advice:
            restart(self)
        self.assertEqual(self.advice(name), [])
        for _ in range(2):  # A source reads the table first, and then the log.
            self.assertEqual(self.drain(RELAY), self.written[-2:])
            self.write()
        if is_of_log:
            self.shell("waybill consume --remove")

    def a_retired_source_is_forgotten(self, advice_of):
        self.read_some_log()
        self.stack.callback(self.follow_log)
        self.configure()
        self.values["NAME"] = json.loads(self.said("waybill stats --json"))["sources"][0]["source"]
        said = self.see("is not read", "waybill check --age-warn 1us --down-warn 1us")
        self.shell(self.filled(next(one for one in steps_of(advice_of(said)) if one.startswith("waybill consume")
                                    and "--forget" in one)))
        self.shell("waybill check --age-warn 1us --down-warn 1us")

    def test_after_the_store_file_is_lost_the_command_in_the_error_lets_a_new_store_follow_the_log(self):
        self.read_some_log()
        self.do("DELETE FROM outboxevent", "rm events.db*", "waybill init", Shop.write)
        self.values = {"URL": shlex.quote(changed(self.url, table="debezium")), "STORE": self.store()}
        command, = steps_of(self.shell(f"{RELAY} --drain", status=None).stderr)
        self.assertIn(f"`{command}`", PAGES)
        self.shell(self.filled(command))
        self.assertEqual(self.drain(RELAY), self.written[-2:])
        self.assert_events_arrive()

    def write_and_await_source(self):
        self.write()
        self.see(f"E{self.written[-1]}", "waybill list")

    def gtids_are_turned_on(self, modes):
        self.do(*(f"SET GLOBAL gtid_mode = {mode}" for mode in modes), "SET GLOBAL enforce_gtid_consistency = OFF")
        self.open_log()
        source = self.spawn("consume")
        self.write_and_await_source()
        self.follow(*self.advice("log-gtids"))
        self.assertEqual(self.advice("log-gtids"), [])
        self.write_and_await_source()
        source.terminate()
        source.wait()
        self.write()
        self.assertEqual(self.drain(RELAY), self.written)

    def the_log_of_a_replica_is_read(self, options):
        primary = Server.of(self.stack, self.kind, *options).start()
        replica = Server.of(self.stack, self.kind, *options, "--server-id=77", "--log-slave-updates=OFF").start()
        replica.follow(primary).sql("SET GLOBAL read_only = ON")
        self.url, self.login = primary.url, replica.url
        self.open_log()
        eventually(lambda: replica.sql("SHOW TABLES LIKE 'outboxevent'"), "the replica to get the table")
        setting = re.match(r"put (\w+) into its configuration and restart it", self.advice("log-replica")[0])[1]
        replica.stop()
        replica.start(f"--{setting}")
        eventually(lambda: not self.advice("log-replica"), self.doctor)
        self.spawn("consume")
        for is_promoted in False, True:
            self.write_and_await_source()
            self.write_and_await_source()  # The first events may have come from the table.
            replica.sql("STOP REPLICA")
            said = self.see("replication has stopped", "waybill stats --json")
            start, reset = steps_of(re.search(r'replication has stopped[^"]*', said)[0])
            replica.sql(reset if is_promoted else start)
            eventually(lambda: "has stopped" not in self.said("waybill stats --json"), "the source to be up")
        self.url = replica.url
        self.write_and_await_source()
        self.configure()  # The source is still being read.
        self.assertEqual(self.drain(), self.written)


if __name__ == "__main__":
    OwnServer.kind = sys.argv.pop(1)
    add_tests(OwnServer, OwnServer.doctor_cures, OF_POSTGRES if OwnServer.kind == "postgres" else OF_MYSQL)
    add_tests(OwnServer, OwnServer.a_retired_source_is_forgotten,
              {"by check": lambda said: said, "by the runbook": lambda _: PAGES})
    if OwnServer.kind != "postgres":
        add_tests(OwnServer, OwnServer.the_log_of_a_replica_is_read, {OwnServer.kind: LOG_OPTIONS[OwnServer.kind]})
    if OwnServer.kind == "mysql9":
        add_tests(OwnServer, OwnServer.gtids_are_turned_on, {"online": ("ON_PERMISSIVE", "OFF_PERMISSIVE", "OFF")})
    unittest.main()
