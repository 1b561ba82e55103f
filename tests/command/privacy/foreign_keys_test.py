"""The application's foreign keys keep only their own events, whichever way events are removed, on every store."""

import contextlib
import json
import os
import sqlite3
import subprocess
import unittest

from tests.command.privacy.case import Case, changed, event, sql, unique_name

ALL = [f"E{n}" for n in range(1, 9)]
KEPT = ["E1", "E2", "E5"]
REMOVALS = {"purge": ("purge", "--older-than", "0s", "--batch", "2"),
            "archive": ("archive", "--older-than", "0s", "--batch", "2"),
            "erasure": ("purge", "--aggregate", "USER/ada")}


class OnEveryStore:
    id_type = "bigint"

    def sql(self, *statements):
        return [sql(self.owner, statement) for statement in statements][-1]

    def setUp(self):
        super().setUp()
        self.owner = self.url
        self.put(*(event(number, "ada") for number in ALL))

    def deliver(self, *words):
        return self.ask("relay", "--drain", "--to", "stdout:", *words).stdout.splitlines()

    def left(self, table="biz_outbox_event"):
        return [number for (number,) in self.sql(f"SELECT event_no FROM {table} ORDER BY event_no")]

    def refer(self, child, numbers, action="", parent="biz_outbox_event"):
        self.sql(f"CREATE TABLE {child} (id {self.id_type} PRIMARY KEY, "
                 f"FOREIGN KEY (id) REFERENCES {parent} (id) {action})",
                 f"INSERT INTO {child} SELECT id FROM {parent} WHERE event_no IN ({str(numbers)[1:-1]})")

    def protect(self):
        """Two keys refuse a delete, one of them behind a cascade."""
        self.refer("receipt", ["E1", "E2"])
        self.refer("scan", ["E3", "E5"], "ON DELETE CASCADE")
        self.sql(f"CREATE TABLE stamp (scan {self.id_type}, FOREIGN KEY (scan) REFERENCES scan (id))",
                 "INSERT INTO stamp SELECT max(id) FROM scan", "INSERT INTO stamp VALUES (NULL)")

    def check_removal(self, name):
        done = self.ask(*REMOVALS[name], status=1 if name == "erasure" else 0)
        self.assertEqual(self.left(), KEPT)
        self.assertRegex(done.stdout, r"\b5 events")
        self.assertEqual(name == "erasure", "3 events could not be purged" in done.stderr)

    def test_a_purge_passes_over_protected_events_and_takes_them_once_they_are_free(self):
        self.deliver()
        self.protect()
        self.assertRegex(self.ask(*REMOVALS["purge"], "--dry-run").stdout, r"\b5 events")
        self.check_removal("purge")
        self.sql("DROP TABLE receipt", "DELETE FROM stamp")
        self.ask(*REMOVALS["purge"])
        self.assertEqual(self.left(), [])

    def test_archiving_passes_over_protected_events_and_so_does_a_purge_of_the_archive(self):
        self.deliver()
        self.protect()
        self.check_removal("archive")
        self.refer("note", ["E3"], parent="biz_outbox_event_archive")
        self.ask(*REMOVALS["purge"])
        self.assertEqual(self.left("biz_outbox_event_archive"), ["E3"])

    def test_an_erasure_takes_the_other_events_and_says_how_many_are_left(self):
        self.deliver()
        self.protect()
        self.check_removal("erasure")

    def test_events_that_are_deleted_on_delivery_are_sent_once(self):
        self.protect()
        self.ask("rules", "purge-after=1s")
        self.assertEqual((len(self.deliver()), self.deliver()), (len(ALL), []))
        self.assertEqual(self.sql("SELECT count(*) FROM biz_outbox_event WHERE publish_status <> 2")[0][0], 0)

    def test_a_purge_does_not_cascade_to_an_event_that_is_not_delivered(self):
        self.deliver()
        self.put(event("E9", "grace"))
        reference = "REFERENCES biz_outbox_event (id) ON DELETE CASCADE"
        self.sql(f"ALTER TABLE biz_outbox_event ADD cause {self.id_type}" +
                 (f", ADD FOREIGN KEY (cause) {reference}" if self.server else f" {reference}"))
        [(first,)] = self.sql("SELECT min(id) FROM biz_outbox_event")
        self.sql(f"UPDATE biz_outbox_event SET cause = {first} WHERE event_no = 'E9'")
        self.ask(*REMOVALS["purge"])
        self.assertEqual(self.left(), ["E1", "E9"])

    def check_existing_table(self, mapping):
        self.sql(f"CREATE TABLE task (id {self.id_type} PRIMARY KEY, event_no varchar(9), body text, "
                 "state varchar(9) DEFAULT 'NEW', changed bigint DEFAULT 1700000000)",
                 "INSERT INTO task (id, event_no, body) SELECT id, event_no, '1' FROM biz_outbox_event")
        (self.folder / "task.toml").write_text(f'[table]\nname = "task"\n{mapping}')
        self.ask("init", "--config", "task.toml")
        self.assertEqual(len(self.deliver("--config", "task.toml")), len(ALL))
        self.refer("receipt", KEPT, parent="task")
        self.ask("purge", "--before", "2100-01-01T00:00:00Z", "--batch", "2", "--config", "task.toml")
        self.assertEqual(self.left("task"), KEPT)

    def test_a_purge_of_an_existing_table_passes_over_protected_rows(self):
        self.check_existing_table('status = {pending = "NEW", succeeded = "DONE"}\ncolumns = {event_payload = "body", '
                                  'publish_status = "state", update_time = "changed"}')

    def test_a_purge_of_an_existing_table_without_a_status_passes_over_protected_rows(self):
        self.check_existing_table('columns = {event_payload = "body"}')


class OnServers(OnEveryStore):
    """A relay's account may have rights on Waybill's tables only, and then can't tell which events are protected."""

    def use_narrow_account(self):
        name = unique_name()
        is_postgres = self.server.startswith("postgres")
        self.sql(f"CREATE USER {name} " + ("PASSWORD 'secret'" if is_postgres else "IDENTIFIED BY 'secret'"))
        self.stack.callback(self.sql, *[f"DROP OWNED BY {name}"] * is_postgres, f"DROP USER {name}")
        tables = self.sql("SELECT table_name FROM information_schema.tables WHERE table_schema = " +
                          ("current_schema()" if is_postgres else "DATABASE()"))
        self.sql(*(f"GRANT SELECT, INSERT, UPDATE, DELETE ON {table} TO {name}" for (table,) in tables
                   if table.startswith(("biz_", "waybill_"))))
        self.url = changed(self.url, user=f"{name}:secret")
        return name

    def check_with_narrow_account(self, removal):
        self.deliver()
        self.protect()
        self.use_narrow_account()
        self.check_removal(removal)

    def test_a_purge_passes_over_events_whose_keys_it_cannot_see(self):
        self.check_with_narrow_account("purge")

    def test_archiving_passes_over_events_whose_keys_it_cannot_see(self):
        self.check_with_narrow_account("archive")

    def test_an_erasure_passes_over_events_whose_keys_it_cannot_see(self):
        self.check_with_narrow_account("erasure")

    def test_events_that_are_deleted_on_delivery_are_sent_once_beside_keys_that_the_relay_cannot_see(self):
        self.protect()
        self.ask("rules", "purge-after=1s")
        self.use_narrow_account()
        self.assertEqual((len(self.deliver()), self.deliver()), (len(ALL), []))

    def test_many_refusals_end_a_purge_with_the_grant_that_cures_it(self):
        many = [f"M{n:03}" for n in range(300)]
        self.put(*(event(number, number) for number in [*many, "last"]))
        self.deliver()
        self.refer("receipt", many)
        account = self.use_narrow_account()
        self.assertIn("passed over, grant SELECT", self.ask("purge", "--older-than", "0s", status=1).stderr)
        self.sql(f"GRANT SELECT ON receipt TO {account}")
        if self.server.startswith("mysql"):  # MariaDB shows a key's action only with a privilege on the database.
            self.sql(f"GRANT REFERENCES ON * TO {account}")
        self.ask("purge", "--older-than", "0s")
        self.assertEqual(self.left(), many)


class OnSqlite(OnEveryStore, Case):
    def as_application(self, script):
        """Runs SQL on a connection with a collation and a function of its own, which stays open and keeps the WAL."""
        database = self.enterContext(contextlib.closing(sqlite3.connect(self.folder / "store.db")))
        database.create_collation("backwards", lambda one, other: (one < other) - (one > other))
        database.create_function("mirror", 1, lambda text: text[::-1], deterministic=True)
        database.executescript(script)
        return database

    def erase_beside(self, script, status=0):
        self.as_application(script)
        self.put(event("E9", "grace", event_payload="a-secret-of-grace"))
        self.deliver()
        return self.ask("purge", "--aggregate", "USER/grace", "--json", status=status)

    def files_with_secret(self):
        return [path.name for path in self.folder.glob("store.db*") if not path.name.endswith("-shm")
                and b"a-secret-of-grace" in self.read_elsewhere(path)]

    @staticmethod
    def read_elsewhere(path):
        """To close the file in this process would end its locks."""
        return subprocess.run(["cat", path], capture_output=True, check=True).stdout

    def test_an_erasure_leaves_no_byte_in_the_file_or_its_wal(self):
        self.assertNotIn("unused space", self.erase_beside("CREATE TABLE t (id INTEGER PRIMARY KEY)").stdout)
        self.assertEqual(self.files_with_secret(), [])

    def test_an_erasure_names_the_copy_that_a_reader_keeps_in_the_wal(self):
        self.url += "?busy_timeout=100ms"
        self.assertIn("unused space", self.erase_beside("BEGIN; SELECT count(*) FROM biz_outbox_event").stdout)
        self.assertNotEqual(self.files_with_secret(), [])

    def check_erasure_beside_index(self, key):
        done = self.erase_beside(f"CREATE TABLE t (id INTEGER PRIMARY KEY, name); CREATE INDEX i ON t ({key}); "
                                 "INSERT INTO t (name) VALUES ('a'), ('b')")
        self.assertEqual((json.loads(done.stdout)["purged"], self.left()), (1, ALL))
        self.assertRegex(done.stdout, "unused space.*collations")
        self.assertNotIn("store.db-wal", self.files_with_secret())

    def test_an_erasure_beside_an_index_with_the_applications_collation_names_the_unused_space(self):
        self.check_erasure_beside_index("name COLLATE backwards")

    def test_an_erasure_beside_an_index_with_the_applications_function_names_the_unused_space(self):
        self.check_erasure_beside_index("mirror(name)")

    def test_an_erasure_whose_cascade_needs_the_applications_function_says_so(self):
        done = self.erase_beside("CREATE TABLE t (id REFERENCES biz_outbox_event ON DELETE CASCADE, name); "
                                 "CREATE INDEX i ON t (mirror(name))", status=1)
        self.assertRegex(done.stderr, "mirror.*only your program has it")
        self.assertNotIn("waybill init", done.stderr)


class OnPostgres(OnServers, Case):
    server = os.environ.get("WAYBILL_TEST_POSTGRES", "postgres://missing").split()[0]

    def test_deferred_keys_and_keys_of_other_schemas_keep_only_their_own_events(self):
        self.deliver()
        self.sql('CREATE SCHEMA "Shop"')
        self.refer('"Shop"."a ""b?"', ["E1", "E2"], "DEFERRABLE INITIALLY DEFERRED")
        self.refer("hint", ["E5"], "ON DELETE SET NULL")
        self.assertRegex(self.ask(*REMOVALS["purge"], "--dry-run").stdout, r"\b5 events")
        self.sql("DROP TABLE hint")
        self.refer("receipt", ["E5"], "ON DELETE RESTRICT")
        self.use_narrow_account()
        self.check_removal("purge")


for number, url in enumerate(os.environ.get("WAYBILL_TEST_MYSQL", "mysql://missing").split()):
    globals()[f"OnMysql{number}"] = type(f"OnMysql{number}", (OnServers, Case),
                                         {"server": url, "id_type": "bigint unsigned"})

if __name__ == "__main__":
    unittest.main()
