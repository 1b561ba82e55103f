"""server_test.py mariadb|mysql9|postgres: what `doctor` advises about a server's settings and its log works."""

import json
import sys
import unittest
from contextlib import ExitStack

from shop import Shop, add_tests
from testkit import LOG_OPTIONS, Server, changed, eventually

PUBLISH = "CREATE PUBLICATION theirs FOR TABLE outboxevent"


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
    "a forgotten slot": ("log-other-slot", ["SELECT pg_create_logical_replication_slot('old', 'pgoutput')"]),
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
        source = changed(self.url if self.login.startswith("sqlite:") else self.login, table="debezium", **options)
        self.login, self.option = f"sqlite:{self.folder}/events.db", ""
        self.configure(f"[[source]]\nurl = {json.dumps(source)}")

    def advice(self, name):
        """A finding that is "ok" may have a command in its detail."""
        return [one["advice"] or one["detail"] for one in self.doctor()
                if one["name"] == name and (one["level"] != "ok" or "`waybill " in one["detail"])]

    def doctor_cures(self, fault):
        name, steps = fault
        if is_of_log := name.startswith("log-"):
            self.create("no-status")
            self.follow_log()
            self.shell("waybill init --preset production")
        else:
            self.open()
        self.do(Shop.write, *steps)
        advice, = eventually(lambda: self.advice(name), self.doctor)  # PostgreSQL's statistics come a little late.
        self.follow(advice)
        if "restart the server" in advice:
            restart(self)
        self.assertEqual(self.advice(name), [])
        for _ in range(2):  # A source reads the table first, and then the log.
            relay = "waybill relay --to stdout:?format=payload" + " --sources" * is_of_log
            self.assertEqual(self.drain(relay), self.written[-2:])
            self.write()
        if is_of_log:
            self.shell("waybill consume --remove")


if __name__ == "__main__":
    OwnServer.kind = sys.argv.pop(1)
    add_tests(OwnServer, OwnServer.doctor_cures, OF_POSTGRES if OwnServer.kind == "postgres" else OF_MYSQL)
    unittest.main()
