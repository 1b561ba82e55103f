"""own_tables_test.py WAYBILL DIALECT [unittest's arguments]: what other programs do to waybill's own tables."""

import contextlib
import json
import os
import re
import sqlite3
import subprocess
import sys
import tempfile
import unittest
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import urlsplit

import psycopg2

from tests import ROOT
from tests.stores.sql.refused_rows import RefusedRows
from tests.stores.sql.true_rows import TrueRows
from tests.stores.sql.writers_ids import WritersIds
from tests.support.testkit import Session, changed

COMMAND, DIALECT = sys.argv[1:3]
OUTBOX, ARCHIVE, JOBS = "biz_outbox_event", "biz_outbox_event_archive", "biz_message_event"
INSERT_TIME = "insert_time DATETIME(6) DEFAULT CURRENT_TIMESTAMP(6)"
LATELY = datetime.now(UTC).replace(microsecond=0) - timedelta(minutes=30)


class Store(unittest.TestCase):
    url = table = ""
    command, unique_key = COMMAND, "uk_event_no"

    def waybill(self, *words, stdin="", status=0):
        done = subprocess.run([COMMAND, *words, "--store", self.url + self.table], input=stdin, capture_output=True,
                              text=True, check=False)
        if status is not None:
            self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done

    def insert(self, number, table=OUTBOX, **more):
        row = {"event_no": number, "event_type": "T", "event_source": "shop", "event_payload": "{}"}
        row |= ({"aggregate_type": "ORDER", "aggregate_id": "1", "publish_channel": "MQ"} if table == OUTBOX
                else {"biz_type": "ORDER", "biz_id": "1"}) | more
        self.sql(f"INSERT INTO {table} ({', '.join(row)}) VALUES ({', '.join('?' * len(row))})", *row.values())

    def put(self, number):
        self.waybill("put", stdin=json.dumps({"event_no": number, "aggregate_type": "ORDER", "aggregate_id": "1",
                                              "event_type": "T", "event_payload": {}}))

    def deliver(self, *more, status=0):
        out = self.waybill("relay", "--drain", *(more or ("--to", "stdout:")), status=status).stdout
        return [json.loads(line)["id"] for line in out.splitlines()]

    def archive(self):
        self.waybill("archive", "--before", "2200-01-01T00:00:00Z")

    def findings(self):
        lines = map(json.loads, self.waybill("doctor", "--json", status=None).stdout.splitlines())
        return {one["name"]: "{level}: {detail} -> {advice}".format(**one)
                for one in reversed(list(lines)) if one["level"] != "ok"}

    def mend(self):
        """Runs init, after a dry run that changes nothing and announces as many changes. Returns what it said."""
        before = self.everything()
        planned = self.waybill("init", "--dry-run").stdout.splitlines()
        self.assertEqual(self.everything(), before)
        said = [line for line in self.waybill("init").stderr.splitlines() if " is ready" not in line]
        self.assertEqual(len(said), len(planned), (said, planned))
        self.assertEqual(self.waybill("init", "--dry-run").stdout, "")
        self.assertEqual(self.findings(), {})
        return "\n".join(said)


class OnEachDatabase(RefusedRows, WritersIds):
    def test_a_healthy_store_gets_no_warning_and_a_dry_run_of_init_creates_nothing(self):
        before = self.everything()
        self.assertIn("would create table biz_outbox_event\n", self.waybill("init", "--dry-run").stdout)
        self.assertEqual(self.everything(), before)
        self.assertRegex(self.waybill("init").stderr, r"\Ainit: .* is ready.*\n\Z")
        self.put("E1")
        self.assertEqual(self.mend(), "")
        self.assertEqual(self.deliver(), ["E1"])
        self.assertIn("WAYBILL OK", self.waybill("check").stdout)

    def test_a_dry_run_of_init_for_an_existing_table_changes_nothing(self):
        self.sql("CREATE TABLE outboxevent (id VARCHAR(36) PRIMARY KEY, aggregatetype VARCHAR(255), "
                 "aggregateid VARCHAR(255), type VARCHAR(255), payload TEXT)")
        self.table = "?table=debezium"
        trigger = "" if DIALECT == "postgres" else "a trigger"  # There the dry run lists only the delivery table.
        before = self.everything()
        self.assertRegex(self.waybill("init", "--dry-run").stdout, f"(?s)create table waybill_delivery.*{trigger}")
        self.assertEqual(self.everything(), before)
        self.waybill("init")
        self.assertNotIn("table", self.waybill("init", "--dry-run").stdout)

    def test_rows_with_a_null_status_are_reported_and_init_makes_them_pending(self):
        self.waybill("init")
        self.alter_as_an_orm(OUTBOX)
        self.put("own")
        self.insert("plain", topic="t" * 200)
        self.assertRegex(self.findings()["null-rows"], "error: .* 1 row without publish_status, such as event plain")
        self.assertRegex(self.findings()["columns"], f"error: .*publish_status[^;]*: NULL allowed.*{self.tool}")
        self.assertIn("without publish_status", self.waybill("check", status=2).stdout)
        self.waybill("check", "--table-crit", "0", status=1)
        self.assertIn("without publish_status", self.waybill("stats").stderr)
        relay = self.waybill("relay", "--drain", "--to", "stdout:")
        self.assertIn('"own"', relay.stdout)
        self.assertEqual(relay.stderr.count("without publish_status"), 1)
        self.assertIn("changed publish_status of biz_outbox_event from NULL to its default in 1 row", self.mend())
        self.insert("PLAIN")
        self.assertEqual(self.deliver(), ["plain", "PLAIN"])
        self.archive()
        self.assertEqual(self.sql(f"SELECT topic FROM {ARCHIVE} WHERE event_no = 'plain'"), [("t" * 200,)])

    def test_init_also_repairs_a_job_queue_that_an_orm_has_altered(self):
        self.waybill("init")
        self.alter_as_an_orm(JOBS)
        self.insert("J1", JOBS)
        self.assertIn("without event_status", self.findings()["null-rows"])
        self.assertIn("column event_status of biz_message_event", self.mend())
        self.table = "?table=" + JOBS
        self.assertEqual(self.deliver(), ["J1"])

    def test_init_recreates_a_dropped_unique_key_only_after_duplicate_event_numbers_are_removed(self):
        self.waybill("init")
        key = self.unique_key
        self.drop_key(key)
        self.sql(f"CREATE INDEX {key} ON {OUTBOX} (event_no)")
        self.assertIn(f"{key} was changed", self.waybill("check", status=2).stdout)
        self.assertIn(f"replaced index {key}", self.mend())
        self.drop_key(key)
        self.insert("twice")
        self.insert("twice")
        self.assertRegex(self.findings()["keys"], f"{key} is missing.*such as twice")
        self.assertIn("such as twice", self.waybill("init", status=1).stderr)
        self.sql(f"DELETE FROM {OUTBOX} WHERE id = 2")
        self.assertIn(f"created index {key}", self.mend())

    def test_an_event_whose_number_is_already_in_the_archive_is_not_delivered_again(self):
        self.waybill("init")
        long = "事" * 64
        for number in ("same", long):
            self.insert(number)
        self.deliver()
        self.archive()
        self.insert("same")
        self.insert(long, event_payload="1")
        self.insert("new")
        self.assertEqual(self.deliver(status=3), ["new"])
        self.assertEqual(self.sql(f"SELECT event_no, publish_status FROM {OUTBOX} ORDER BY id"),
                         [("same#3", 4), (long[:62] + "#4", 3), ("new", 2)])
        self.assertIn("conflict with the archived event", self.waybill("list", "--status", "dead", "--json").stdout)
        self.waybill("retry", "--status", "dead")
        self.assertEqual(self.deliver(), [long[:62] + "#4"])

    def test_an_event_number_in_the_archive_is_not_delivered_again_as_a_job_or_to_a_subscription(self):
        self.waybill("init")
        self.waybill("subscriptions", "add", "all", "--to", "stdout:", "--allow-destination", "stdout:")
        for table, to in ((OUTBOX, ("--to", "subscriptions:", "--allow-destination", "stdout:")), (JOBS, ())):
            self.table = "" if table == OUTBOX else "?table=" + JOBS
            for new in ("E2", "E3"):
                self.insert("E1", table)
                self.insert(new, table)
                self.assertEqual(self.deliver(*to), ["E1", "E2"] if new == "E2" else ["E3"])
                self.archive()
        self.insert("E1", JOBS, event_payload="1")
        self.assertEqual(self.deliver(status=3) + self.deliver(), [])
        self.assertIn("conflict with the archived event", self.waybill("list", "--status", "dead", "--json").stdout)
        self.alter_as_an_orm(JOBS)
        self.assertIn("biz_message_event was altered", self.waybill("check", status=2).stdout)

    def test_the_archive_keeps_rows_whose_id_or_event_number_it_already_has(self):
        self.waybill("init")
        for table, status in ((OUTBOX, "publish_status"), (JOBS, "event_status")):
            self.table = "" if table == OUTBOX else "?table=" + JOBS
            for batch in ([(1, "A"), (2, "B")], [(1, "C"), (3, "A"), (4, "D"), (2, "B")]):
                for key, number in batch:
                    self.insert(number, table, id=key, remark=f"{len(batch)} {key}", **{status: 2})
                self.archive()
            self.assertEqual(self.sql(f"SELECT id FROM {table}"), [])
            self.assertEqual(self.sql(f"SELECT event_no, remark FROM {table}_archive ORDER BY remark"),
                             [("A", "2 1"), ("B", "2 2"), ("C", "4 1"), ("B#2", "4 2"), ("A#3", "4 3"), ("D", "4 4")])

    def test_init_raises_the_next_id_above_the_archive_after_a_truncate(self):
        self.waybill("init")
        self.insert("old", id=70, publish_status=2)
        self.archive()
        self.truncate()
        self.assertIn("TRUNCATE", self.findings()["ids"])
        self.assertIn("raised the next id", self.mend())
        self.put("new")
        self.assertEqual(self.sql(f"SELECT id FROM {OUTBOX}"), [(71,)])

    def test_an_aggregate_id_bound_as_a_float_gets_a_warning_but_a_version_number_does_not(self):
        self.waybill("init")
        for version in ("2.0", "2.1", "3.0"):
            self.insert(version, aggregate_type="RELEASE", aggregate_id=version)
        self.assertEqual(self.findings(), {})
        self.insert("placed", aggregate_id="17.0")
        self.assertRegex(self.findings()["aggregate-ids"], "ORDER 17.0 .*better-sqlite3")

    def test_the_statements_of_print_sql_can_run_one_by_one_inside_a_migration_tools_transaction(self):
        script = self.waybill("init", "--print-sql").stdout
        self.assertNotRegex(script, r"(?m)/\*|--|^(BEGIN|COMMIT)")
        statements = script.strip().split(";\n\n")
        self.assertEqual(len(statements), re.sub(r"(?s)(\$\w*\$|').*?\1", "", script).count(";"))
        for statement in ["BEGIN", *statements, "COMMIT"]:
            self.sql(statement)
        self.put("E1")
        self.assertEqual(self.deliver(), ["E1"])
        self.assertEqual(self.waybill("init", "--dry-run").stdout, "")
        self.sql("INSERT INTO biz_event_inbox (consumer, event_no) VALUES ('billing', 'E1')")


class OnSqlite(Store, OnEachDatabase):
    tool, generated_key = "Django", "INTEGER PRIMARY KEY"

    def setUp(self):
        self.path = Path(self.enterContext(tempfile.TemporaryDirectory())) / "a.db"
        self.url, self.connection = f"sqlite:{self.path}", None

    def sql(self, text, *values):
        if self.connection is None:
            self.connection = self.enterContext(contextlib.closing(sqlite3.connect(self.path, isolation_level=None)))
        return self.connection.execute(text, values).fetchall()

    def everything(self):
        return self.path.exists() and self.sql("SELECT 1") and list(self.connection.iterdump())

    def time(self, seconds):
        return int(LATELY.timestamp()) * 10**6 + int(seconds * 1e6)

    def drop_key(self, name):
        self.sql(f"DROP INDEX {name}")

    def truncate(self):
        self.sql("DELETE FROM sqlite_sequence")

    def refusals(self, condition):
        return [[f"CREATE TRIGGER refuses AFTER UPDATE ON {OUTBOX} WHEN {condition} "
                 f"BEGIN SELECT RAISE({how}, 'refuses'); END", "DROP TRIGGER refuses"] for how in ("FAIL", "ROLLBACK")]

    def alter_as_an_orm(self, table):
        """No default, no constraint and other names for the types, but the indexes are made again."""
        indexes = self.sql("SELECT sql FROM sqlite_schema WHERE tbl_name = ? AND type = 'index'", table)
        columns = ['"id" integer NOT NULL PRIMARY KEY AUTOINCREMENT', '"event_no" varchar(255) COLLATE NOCASE']
        columns += [f'"{name}" ' + ("varchar(255)" if kind == "TEXT" else "integer")
                    for name, kind in self.sql("SELECT name, type FROM pragma_table_info(?)", table)[2:]]
        self.sql(f"DROP TABLE {table}")
        self.sql(f'CREATE TABLE "{table}" ({", ".join(columns)})')
        for (index,) in indexes:
            self.sql(index)

    def test_a_table_that_init_rebuilds_keeps_the_users_columns_defaults_and_indexes(self):
        self.waybill("init")
        (create,), *indexes = self.sql("SELECT sql FROM sqlite_schema WHERE tbl_name = ? ORDER BY rowid", OUTBOX)
        self.sql(f"DROP TABLE {OUTBOX}")
        create = create.replace(" PRIMARY KEY AUTOINCREMENT", " NOT NULL").replace("NOT NULL DEFAULT 40", "DEFAULT 9")
        self.sql(create[:-1] + ", key TEXT DEFAULT 'a, (b' -- the tenant's\n, twice AS (id * 2), PRIMARY KEY (id), "
                 "CHECK (id > 0))")
        for statement in [*(index for (index,) in indexes), f"CREATE INDEX mine ON {OUTBOX} (key)",
                          f"CREATE TABLE child (event REFERENCES {OUTBOX} (id) ON DELETE CASCADE)",
                          f"CREATE VIEW seen AS SELECT key, twice, max_retry_count FROM {OUTBOX}",
                          f"CREATE TRIGGER told AFTER INSERT ON {OUTBOX} BEGIN INSERT INTO child VALUES (new.id); END"]:
            self.sql(statement)
        self.insert("E1", key="kept")
        self.assertIn("no auto-increment", self.mend())
        self.insert("E2")
        self.assertEqual(self.sql("SELECT * FROM seen"), [("kept", 2, 9), ("a, (b", 4, 9)])
        self.assertEqual(self.sql("SELECT * FROM child"), [(1,), (2,)])
        self.assertEqual(self.sql("SELECT name FROM sqlite_schema WHERE name = 'mine' OR sql LIKE '%former%'"),
                         [("mine",)])
        for refused in ({"id": -1}, {"publish_status": 7}):
            self.assertRaises(sqlite3.IntegrityError, self.insert, "E3", **refused)

    def test_a_dropped_autoincrement_is_not_reported_as_lost_events(self):
        self.waybill("init")
        self.put("E1")
        self.sql("PRAGMA writable_schema = ON")
        self.sql("UPDATE sqlite_schema SET sql = replace(sql, 'AUTOINCREMENT', '') WHERE name = ?", OUTBOX)
        self.sql("PRAGMA writable_schema = RESET")
        self.truncate()
        self.assertEqual(self.deliver(), ["E1"])
        self.assertEqual(list(self.findings()), ["columns"])
        self.mend()

    def test_init_adds_a_default_time_to_the_inbox_of_an_earlier_release(self):
        self.waybill("init")
        self.sql("DROP TABLE biz_event_inbox")
        self.connection.executescript((ROOT / "sql/sqlite/schema/0003_inbox.sql").read_text())
        self.sql("INSERT INTO biz_event_inbox VALUES ('billing', 'E1', 7)")
        self.assertEqual(self.findings(), {})
        self.assertIn("consume_time", self.mend())
        self.sql("INSERT INTO biz_event_inbox (consumer, event_no) VALUES ('billing', 'E2')")
        self.assertEqual(self.sql("SELECT consume_time > 7 FROM biz_event_inbox ORDER BY event_no"), [(0,), (1,)])


class OnServer(Store, TrueRows):
    tool, generated_key = "Hibernate", "BIGINT AUTO_INCREMENT PRIMARY KEY"
    server = None

    def setUp(self):
        name = f"waybill_own_{os.getpid()}"
        self.session = self.enterContext(Session(self.server, database=None))
        self.sql(f"CREATE DATABASE {name} CHARACTER SET utf8mb4")
        self.addCleanup(self.sql, f"DROP DATABASE {name}")
        self.sql(f"USE {name}")
        self.url = changed(self.server, database=name)

    def sql(self, text, *values):
        return self.session(text.replace("?", "%s"), *values)

    def everything(self):
        return [self.sql(f"SHOW CREATE TABLE {table}") + self.sql(f"SELECT * FROM {table}")
                for (table,) in self.sql("SHOW TABLES")]

    def time(self, seconds):
        return f"{LATELY + timedelta(seconds=seconds):%F %T.%f}"

    def drop_key(self, name):
        self.sql(f"DROP INDEX {name} ON {OUTBOX}")

    def truncate(self):
        self.sql(f"TRUNCATE {OUTBOX}")

    def has_insert_time(self, table=OUTBOX):
        return "insert_time" in self.sql(f"SHOW CREATE TABLE {table}")[0][1]

    def test_init_removes_the_invisible_insert_time_once_no_transaction_is_in_the_way(self):
        self.waybill("init")
        self.assertFalse(self.has_insert_time())
        self.sql(f"ALTER TABLE {OUTBOX} ADD {INSERT_TIME} INVISIBLE")
        self.insert("sent", publish_status=2)
        self.archive()
        self.assertEqual(self.findings(), {})
        with Session(self.url) as writer:
            writer.each("BEGIN", f"SELECT * FROM {OUTBOX}")
            self.assertRegex(self.waybill("init").stderr, f"insert_time of {OUTBOX} stays")
        self.assertEqual((self.has_insert_time(), self.has_insert_time(ARCHIVE)), (True, False))
        self.sql(f"ALTER TABLE {ARCHIVE} ADD {INSERT_TIME} INVISIBLE")
        self.assertIn("removed the unused column insert_time", self.mend())
        self.assertEqual((self.has_insert_time(), self.has_insert_time(ARCHIVE)), (False, False))

    def test_an_insert_time_that_is_visible_or_in_an_index_is_the_users_and_stays(self):
        self.waybill("init")
        self.sql(f"ALTER TABLE {OUTBOX} ADD {INSERT_TIME} INVISIBLE, ADD KEY mine (topic, insert_time)")
        self.assertEqual(self.mend(), "")
        self.sql(f"ALTER TABLE {OUTBOX} DROP KEY mine, MODIFY {INSERT_TIME} COMMENT 'not invisible'")
        self.insert("sent", publish_status=2)
        self.mend()
        self.archive()
        self.assertEqual(self.sql(f"SELECT COUNT(insert_time) FROM {ARCHIVE}"), [(1,)])

    def refusals(self, condition):
        return [[f"CREATE TRIGGER refuses BEFORE UPDATE ON {OUTBOX} FOR EACH ROW IF {condition} THEN "
                 "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'refuses'; END IF", "DROP TRIGGER refuses"]]

    def alter_as_an_orm(self, table):
        more = "publish_status integer, MODIFY topic varchar(255)" if table == OUTBOX else "event_status integer"
        self.sql(f"ALTER TABLE {table} MODIFY id bigint NOT NULL AUTO_INCREMENT, MODIFY event_no varchar(255), "
                 "MODIFY deleted bit, MODIFY create_time datetime(3), MODIFY update_time timestamp NULL, "
                 f"MODIFY event_payload varchar(255), MODIFY remark varchar(255) CHARACTER SET latin1, MODIFY {more}")

    def test_init_does_not_narrow_the_applications_columns_and_logs_each_change(self):
        script = self.waybill("init", "--print-sql").stdout
        self.sql(next(one for one in script.split(";\n\n") if f"EXISTS {OUTBOX} (" in one))
        self.sql(f"ALTER TABLE {OUTBOX} MODIFY topic VARCHAR(255) COMMENT 'it''s, (\\\\', DROP trace_id, "
                 "MODIFY max_retry_count BIGINT NOT NULL DEFAULT 9, MODIFY publish_status ENUM('NEW', 'SENT'), "
                 "MODIFY create_time DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP")
        before = self.everything()
        self.assertIn("nothing was changed", self.waybill("init", status=1).stderr)
        self.assertEqual(self.everything(), before)
        self.sql(f"ALTER TABLE {OUTBOX} MODIFY publish_status TINYINT NOT NULL DEFAULT 0")
        said = self.waybill("init").stderr
        self.assertEqual(re.findall(rf"(\w+ column \w+) of {OUTBOX}\b", said),
                         ["changed column topic", "created column trace_id", "changed column create_time"])
        self.assertIn(f"created index idx_deleted_create_time of {OUTBOX}", said)
        self.assertNotIn("biz_event_stat", said)
        table = self.sql(f"SHOW CREATE TABLE {OUTBOX}")[0][1]
        self.assertRegex(table, r"`topic` varchar\(255\) .*_bin .*COMMENT 'it''s, \(\\\\'")
        self.assertRegex(table, r"`max_retry_count` bigint.* DEFAULT '?9")
        self.assertEqual(self.findings(), {})

    def test_print_sql_without_a_server_fits_both_mysql_and_mariadb_or_the_named_dialect(self):
        asked = self.waybill("init", "--print-sql").stdout
        self.url = f"mysql://nobody@localhost/shop?socket={self.enterContext(tempfile.TemporaryDirectory())}/none"
        both = self.waybill("init", "--print-sql")
        self.assertIn("--dialect", both.stderr)
        self.assertEqual(both.stdout, self.waybill("init", "--print-sql", "--dialect", "any").stdout)
        kind = "mariadb" if "MariaDB" in self.sql("SELECT VERSION()")[0][0] else "mysql"
        self.assertEqual(self.waybill("init", "--print-sql", "--dialect", kind).stdout, asked)


class OnPostgres(Store, OnEachDatabase, TrueRows):
    tool, unique_key = "ORM", "uk_outbox_event_no"
    generated_key = "BIGSERIAL PRIMARY KEY"

    def setUp(self):
        server, name = os.environ["WAYBILL_TEST_POSTGRES"], f"waybill_own_{os.getpid()}"
        admin = self.enterContext(Session(server))
        admin(f"CREATE DATABASE {name}")
        self.addCleanup(admin, f"DROP DATABASE {name} WITH (FORCE)")
        self.url = changed(server, database=name)
        self.session = self.enterContext(Session(self.url, options="-c TimeZone=UTC"))

    def sql(self, text, *values):
        return self.session(text.replace("?", "%s") if values else text, *values)

    def findings(self):
        """The tests' server does not sync, and other tests' snapshots are none of these tests' matter."""
        return {name: text for name, text in super().findings().items() if name not in ("writes", "snapshot")}

    def everything(self):
        return [self.sql(f"SELECT * FROM {table}") for (table,) in
                self.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1")] + [
                    self.sql("SELECT * FROM information_schema.columns WHERE table_schema = 'public' ORDER BY 3, 4"),
                    self.sql("SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY 1")]

    def time(self, seconds):
        return f"{LATELY + timedelta(seconds=seconds):%F %T.%f}Z"

    def drop_key(self, name):
        self.sql(f"DROP INDEX {name}")

    def truncate(self):
        """A sequence that nobody has used yet is no finding, since the writers may bring their own ids."""
        self.sql(f"TRUNCATE {OUTBOX} RESTART IDENTITY; SELECT nextval('{OUTBOX}_id_seq')")

    def refusals(self, condition):
        function = ("CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS "
                    "$$ BEGIN RAISE 'refuses' USING ERRCODE = 'U0001'; END $$")
        check = f"CHECK (NOT ({condition.replace('NEW.', '')})) NOT VALID"
        return [[f"ALTER TABLE {OUTBOX} ADD CONSTRAINT refuses {check}",
                 f"ALTER TABLE {OUTBOX} DROP CONSTRAINT refuses"],
                [f"{function}; CREATE CONSTRAINT TRIGGER refuses AFTER UPDATE ON {OUTBOX} INITIALLY DEFERRED "
                 f"FOR EACH ROW WHEN ({condition}) EXECUTE FUNCTION refuse()", "DROP FUNCTION refuse CASCADE"]]

    def alter_as_an_orm(self, table):
        status = "publish_status" if table == OUTBOX else "event_status"
        more = ", ALTER topic TYPE varchar(255)" if table == OUTBOX else ""
        self.sql(f"ALTER TABLE {table} ALTER {status} TYPE integer, ALTER {status} DROP DEFAULT, "
                 f"ALTER {status} DROP NOT NULL, ALTER event_no TYPE varchar(255), "
                 "ALTER create_time TYPE timestamp(3), ALTER event_payload TYPE varchar(255), "
                 f"ALTER remark TYPE varchar(255){more}")

    def test_columns_changed_to_compatible_types_are_still_delivered(self):
        number = "0f8fad5b-d9cb-469f-a165-70867728950e"
        self.waybill("init")
        self.sql(f"ALTER TABLE {OUTBOX} ALTER event_payload TYPE jsonb, ALTER event_headers TYPE text")
        self.assertEqual(list(self.findings()), ["columns"])
        self.assertRegex(self.mend(), r"\A.* changed column event_headers of biz_outbox_event_archive to text.*\Z")
        self.sql(f"ALTER TABLE {OUTBOX} ALTER event_no TYPE uuid USING NULL, ALTER event_type TYPE char(9), "
                 "ALTER aggregate_id TYPE numeric USING NULL, ALTER event_version TYPE numeric(10), "
                 "ALTER create_time TYPE timestamp")
        self.insert(number, event_payload='{"a": 1.50}', aggregate_id="-10000200.0030", event_version=20000,
                    create_time="2023-11-14 22:13:01")
        sent = self.waybill("relay", "--drain", "--to", "stdout:").stdout
        for value in (number, "1.50}", "-10000200.0030", "20000", "2023-11-14T22:13:01", '"T"'):
            self.assertIn(value, sent)
        self.mend()
        self.archive()
        self.assertEqual(self.sql(f"SELECT event_no, aggregate_id FROM {ARCHIVE}"), [(number, "-10000200.0030")])

    def test_an_unsupported_column_type_stops_the_relay_and_changes_no_event(self):
        self.waybill("init")
        self.insert("E1")
        self.sql(f"ALTER TABLE {OUTBOX} ALTER event_headers TYPE text[] USING '{{a}}'")
        self.assertIn("event_headers of biz_outbox_event has the type text[]",
                      self.waybill("relay", "--drain", "--to", "stdout:", status=1).stderr)
        self.assertIn("event_headers: text[] where json is needed", self.waybill("check", status=2).stdout)
        self.assertEqual(self.sql(f"SELECT publish_status, version FROM {OUTBOX}"), [(0, 0)])

    def test_a_job_whose_success_is_refused_at_the_commit_does_not_block_other_jobs(self):
        self.waybill("init")
        self.table = "?table=" + JOBS
        for number in ("J1", "J2", "J3"):
            self.insert(number, JOBS)
        self.sql(self.refusals("NEW.event_no = 'J2' AND NEW.event_status = 2")[-1][0].replace(OUTBOX, JOBS))
        self.assertEqual(self.deliver(), ["J1", "J2", "J3"])
        self.assertEqual(self.sql(f"SELECT event_status FROM {JOBS} ORDER BY id"), [(2,), (3,), (2,)])

    def test_init_restores_a_dropped_column_and_identity(self):
        self.waybill("init")
        self.insert("E1", id=70)
        self.sql(f"ALTER TABLE {OUTBOX} ALTER id DROP IDENTITY, DROP trace_id")
        self.assertRegex(self.mend(), "(?s)changed column id .*created column trace_id")
        self.insert("E2")
        self.assertEqual(self.deliver(), ["E1", "E2"])

    def test_an_index_left_on_a_renamed_table_is_not_mistaken_for_the_index_of_the_new_outbox(self):
        self.waybill("init")
        self.sql(f"ALTER TABLE {OUTBOX} RENAME TO former; CREATE TABLE {OUTBOX} (LIKE former INCLUDING ALL "
                 "EXCLUDING INDEXES, PRIMARY KEY (id))")
        self.assertIn("uk_outbox_event_no is missing", self.waybill("check", status=2).stdout)
        self.assertIn("created index uk_outbox_event_no of biz_outbox_event", self.mend())
        self.insert("E1")
        self.assertRaises(psycopg2.errors.UniqueViolation, self.insert, "E1")


def load_tests(loader, _tests, _pattern):
    if DIALECT == "postgres":
        return loader.loadTestsFromTestCase(OnPostgres)
    servers = os.environ["WAYBILL_TEST_MYSQL"].split() if DIALECT == "mysql" else []
    kinds = [type(f"OnPort{urlsplit(url).port}", (OnServer, OnEachDatabase), {"server": url}) for url in servers]
    return unittest.TestSuite(map(loader.loadTestsFromTestCase, kinds or [OnSqlite]))


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
