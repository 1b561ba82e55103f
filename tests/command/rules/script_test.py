"""The SQL of `init --print-sql` leaves what `init` leaves: in a new store, an older one, and beside a user's table."""

import json
import os
import re
import unittest

from tests.command.rules import upgrade_test
from tests.support.testkit import Session, changed, sql, unique_name

ZONES = ["", "time_zone=UTC", "time_zone=%2B08:00", "time_zone=America/New_York"]
OUTBOX = "biz_outbox_event"
MAILS = '[table]\nname = "mails"\ncolumns = {{event_payload = "body"{}}}\n{}'
WITH_STATUS = MAILS.format(', publish_status = "state"', "status = {pending = 0, succeeded = 1, failed = 2}")


class OnEveryStore:
    maxDiff = None

    def notes(self):
        """Returns them without the times at which rules were set."""
        notes = dict(sql(self.url, "SELECT name, value FROM waybill_note"))
        for name, text in notes.items():
            if name.startswith("rules"):
                notes[name] = {rule: (one["value"], one["origin"]) for rule, one in json.loads(text).items()}
        return notes

    def state(self):
        return {"schema": self.schema(), "notes": self.notes(),
                "versions": sql(self.url, "SELECT version, name FROM waybill_schema ORDER BY version"),
                "events": sql(self.url, f"SELECT id, publish_status FROM {OUTBOX} ORDER BY id")}

    def apply(self, script):
        """Runs each statement by itself, as migration tools do."""
        statements = [one for one in script.strip().split(";\n\n") if one]
        without_bodies = re.sub(r"(?s)(\$\w*\$|').*?\1|; END", "", script)
        self.assertEqual(len(statements), without_bodies.count(";"))
        self.write("BEGIN", *statements, "COMMIT")

    def compare(self, prepare=lambda: None, *words, query=""):
        """Prepares two stores alike, and brings one up to date with `init`, and the other with the script."""
        self.new_store()
        prepare()
        self.ask("init", *words, query=query)
        by_init = self.state()
        self.new_store()
        prepare()
        before = self.schema()
        script = self.ask("init", "--print-sql", *words, query=query).stdout
        self.assertEqual(self.schema(), before)
        self.apply(script)
        self.assertEqual(self.state(), by_init)
        if "--origin" not in words:
            self.assertEqual(self.ask("init", "--print-sql", *words, query=query).stdout, "")

    def config(self, text):
        (self.folder / "waybill.toml").write_text(text)
        return "--config", self.folder / "waybill.toml"

    def create_mails(self):
        self.write("CREATE TABLE mails (id INT PRIMARY KEY, body VARCHAR(20), state INT)",
                   "INSERT INTO mails VALUES (1, '1', 0), (2, '2', 2)")

    def test_a_new_store_in_each_zone(self):
        for zone in ZONES:
            with self.subTest(zone):
                self.compare(query=zone)

    def test_a_new_store_with_a_preset_an_origin_and_all_indexes(self):
        self.compare(lambda: None, "--preset", "production", "--origin", "shop-7", "--indexes", "full")

    def test_stores_of_older_formats(self):
        # These have between them all that `init` adds or changes.
        for name in "first", "PostgreSQL and waybill_room", "insert_time":
            format_ = upgrade_test.FORMATS[name]

            def prepare(format_=format_):
                self.make_older_store(format_, has_preset=bool(format_.preset))
                self.write(self.event("old"))

            if format_.has_postgres or not self.url.startswith("postgres"):
                with self.subTest(name):
                    self.compare(prepare)

    def test_an_older_store_that_gets_a_preset_and_a_zone(self):
        self.compare(self.make_older_store, "--preset", "production", query="time_zone=Europe/Berlin")

    def test_a_store_that_has_lost_tables_and_is_a_version_behind(self):
        def prepare():
            self.ask("init")
            (newest,), = sql(self.url, "SELECT MAX(version) FROM waybill_schema")
            lost = "biz_message_event", "waybill_attempt", f"{OUTBOX}_archive"
            self.write(*(f"DROP TABLE {table}" for table in lost),
                       f"ALTER TABLE {OUTBOX} ADD tenant INT", f"DELETE FROM waybill_schema WHERE version = {newest}")

        self.compare(prepare)

    def test_an_existing_table_in_a_new_store_and_in_one_that_is_there(self):
        for has_store in False, True:
            def prepare(has_store=has_store):
                self.create_mails()
                if has_store:
                    self.ask("init")

            with self.subTest(has_store=has_store):
                self.compare(prepare, *self.config(WITH_STATUS), query="time_zone=%2B08:00")

    def test_a_table_without_a_status_gets_its_trigger_from_the_script_for_a_store_that_is_there(self):
        self.create_mails()
        self.ask("init")
        words = self.config(MAILS.format("", ""))
        self.apply(self.ask("init", "--print-sql", *words).stdout)
        self.assertEqual(self.ask("init", "--print-sql", *words).stdout, "")
        self.write("INSERT INTO mails VALUES (3, '3', 0)", "DELETE FROM mails")
        self.assertEqual(self.ask("relay", "--drain", "--to", "stdout:?format=payload", *words).stdout.split(),
                         ["1", "2", "3"])

    def test_events_that_are_written_between_printing_and_running_count_as_older(self):
        self.make_older_store()
        script = self.ask("init", "--print-sql").stdout
        self.write(self.event("old five", topic="bad"))
        self.apply(script)
        self.write(self.event("new five", topic="bad", max_retry_count=5))
        self.relay()
        self.assertEqual(self.limits(), {"old five": 12, "new five": 5})


class OnServer(OnEveryStore):
    def test_a_store_that_lacks_the_table_of_locks(self):
        self.compare(lambda: (self.ask("init"), self.write("DROP TABLE waybill_lock")))

    def test_an_account_that_may_not_alter_tables_prints_the_same_upgrade(self):
        self.make_older_store()
        script, user = self.ask("init", "--print-sql").stdout, unique_name()
        self.create_account(user)
        owner, self.url = self.url, changed(self.url, user=f"{user}:secret")
        printed = self.ask("init", "--print-sql").stdout
        self.url = owner
        self.assertEqual(printed, script)


class OnSqlite(upgrade_test.OnOlderStore, OnEveryStore):
    in_days = upgrade_test.OnSqlite.in_days

    def schema(self):
        return sorted(sql(self.url, "SELECT name, sql FROM sqlite_schema"), key=str)


class OnPostgres(upgrade_test.OnOlderStore, OnServer):
    server, in_days = upgrade_test.OnPostgres.server, upgrade_test.OnPostgres.in_days
    create_account = upgrade_test.OnPostgres.create_account

    def schema(self):
        return [sorted(sql(self.url, query), key=str) for query in (
            "SELECT table_name, column_name, data_type, column_default, is_nullable, collation_name "
            "FROM information_schema.columns WHERE table_schema = 'public'",
            "SELECT relname, relpersistence, reloptions, relacl::text FROM pg_class "
            "WHERE relnamespace = 'public'::regnamespace",
            "SELECT indexdef FROM pg_indexes WHERE schemaname = 'public'",
            "SELECT pg_get_triggerdef(oid) FROM pg_trigger",
            "SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = 'public'::regnamespace")]


class OnMysql(OnServer):
    in_days, former_options = upgrade_test.OnMysql.in_days, upgrade_test.OnMysql.former_options
    create_account = upgrade_test.OnMysql.create_account

    def schema(self):
        """Returns the lines of each table's definition. The order of keys, and a note of the tablespace, may differ."""
        with Session(self.url) as session:
            texts = {table: session(f"SHOW CREATE TABLE {table}")[0][1] for table, in session("SHOW TABLES")}
            tables = {table: sorted(re.sub(r"(?m),$| /\*!50100 TABLESPACE .*?\*/", "", text).split("\n"))
                      for table, text in texts.items()}
            return tables, "waybill_lock" in tables and session("SELECT COUNT(*) FROM waybill_lock")

    def test_the_script_moves_the_times_of_an_older_store_to_a_zone(self):
        self.make_older_store()
        self.write(self.event("old", create_time="'2026-01-01 00:00:00.5'"))
        self.apply(self.ask("init", "--print-sql", query="time_zone=%2B08:00").stdout)
        self.assertEqual(sql(self.url, f"SELECT HOUR(create_time) FROM {OUTBOX}"), [(8,)])

    def test_an_outbox_of_the_application_in_each_zone(self):
        def prepare():
            script = self.ask("init", "--print-sql").stdout.split(";\n\n")
            self.write(next(one for one in script if f"EXISTS {OUTBOX} (" in one),
                       f"ALTER TABLE {OUTBOX} MODIFY event_no varchar(99) COLLATE utf8mb4_general_ci NOT NULL, "
                       "MODIFY create_time datetime NOT NULL DEFAULT CURRENT_TIMESTAMP, ADD tenant INT, "
                       "MODIFY update_time datetime NOT NULL DEFAULT CURRENT_TIMESTAMP")

        for query in *ZONES[:3], "convert=true":
            with self.subTest(query):
                self.compare(prepare, query=query)


for number, url in enumerate(os.environ["WAYBILL_TEST_MYSQL"].split()):
    globals()[f"OnMysql{number}"] = type(f"OnMysql{number}", (OnMysql, upgrade_test.OnOlderStore), {"server": url})

if __name__ == "__main__":
    unittest.main()
