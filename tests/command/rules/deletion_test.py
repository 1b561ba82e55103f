"""Commands that delete or replace something, when what they have read before no longer holds."""

import os
import re
import subprocess
import unittest

from tests.command.rules.rules_test import OnStore
from tests.support.testkit import PATIENCE, WAYBILL, Session, eventually, sql


class Case(OnStore):
    def start(self, verb, *words):
        self.log = self.folder / "log"
        with self.log.open("w") as log:
            process = subprocess.Popen([WAYBILL, verb, "--store", self.url, *words], stderr=log, stdout=log)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def deliver(self, *numbers):
        self.put(*numbers)
        self.ask("relay", "--to", "stdout:", "--drain", "--upkeep-every", "never")

    def count(self, table="biz_outbox_event"):
        return sql(self.url, f"SELECT COUNT(*) FROM {table}")[0][0]


class OnFile(Case):
    def setUp(self):
        super().setUp()
        self.ask("init")

    def test_a_running_server_applies_retention_rules_that_are_changed_after_its_start(self):
        self.ask("rules", "purge-after=1ms")
        self.start("serve", "--listen", "127.0.0.1:0", "--upkeep-every", "100ms")
        eventually(lambda: "listening" in self.log.read_text())
        self.ask("rules", "purge-after=", "archive-after=1ms")
        self.deliver("E1")
        eventually(lambda: self.count() == 0)
        self.assertEqual(self.count("biz_outbox_event_archive"), 1)

    def test_a_manual_purge_overrides_purge_after_but_stops_if_that_rule_is_changed_while_it_runs(self):
        self.ask("rules", "purge-after=7d")
        self.deliver(*range(2000))
        purge = self.start("purge", "--older-than", "0s", "--batch", "1", "--pause", "100ms")
        eventually(lambda: self.count() < 1999)
        self.ask("rules", "purge-after=never")
        self.assertEqual(purge.wait(PATIENCE), 1)
        self.assertIn("changed to purge-after=never", self.log.read_text())

    def test_purge_and_archive_refuse_rules_that_they_cannot_read(self):
        self.deliver("E1")
        sql(self.url, "REPLACE INTO waybill_note (name, value) VALUES ('rules', '{')")
        for verb in "purge", "archive":
            self.assertIn("rules are damaged", self.ask(verb, "--older-than", "0s", status=1).stderr)
        self.assertEqual(self.count(), 1)

    def test_no_file_is_replaced_by_writing_or_loading_a_backup_without_force(self):
        other = self.folder / "other"
        other.write_text("kept")
        self.ask("backup", other, status=1)
        self.assertEqual(other.read_text(), "kept")
        self.ask("backup", other, "--force")
        self.put("E1")
        self.ask("restore", other, status=1)
        self.assertEqual(self.count(), 1)


class OnServer:
    waiting = ""  # This query finds a session of the database that waits for a lock.

    def await_lock_wait(self):
        eventually(lambda: sql(self.url, self.waiting))

    def test_a_restore_without_force_deletes_no_row_that_is_committed_meanwhile(self):
        self.ask("init")
        self.put("E1")
        backup = self.folder / "backup"
        self.ask("backup", backup)
        self.assertIn("has rows", self.ask("restore", backup, status=1).stderr)
        sql(self.url, "DELETE FROM biz_outbox_event")
        with Session(self.url) as writer:
            writer.each("BEGIN", "INSERT INTO biz_event_inbox (consumer, event_no) VALUES ('billing', 'E0')")
            restore = self.start("restore", backup)
            self.await_lock_wait()
            writer("COMMIT")
        self.assertEqual(restore.wait(PATIENCE), 1)
        self.assertEqual((self.count(), self.count("biz_event_inbox")), (0, 1))

    def test_restoring_a_damaged_backup_fails_and_leaves_the_store_unchanged(self):
        self.ask("init")
        self.put("E1")
        backup = self.folder / "backup"
        self.ask("backup", backup)
        self.put("E2")
        backup.write_text(backup.read_text().replace("PAID", "PAIN"))
        self.assertIn("damaged", self.ask("restore", backup, "--force", status=1).stderr)
        self.assertEqual(self.count(), 2)

    def test_a_restore_is_refused_while_a_relay_runs_on_the_outbox_or_the_job_queue(self):
        self.ask("init")
        backup = self.folder / "backup"
        self.ask("backup", backup)
        for query in "", "table=biz_message_event":
            self.put("E1")
            url = self.url + ("&" if "?" in self.url else "?") + query if query else self.url
            with subprocess.Popen([WAYBILL, "relay", "--store", url, "--to", "exec:true", "--quiet"]) as relay:
                try:
                    eventually(lambda query=query: str(relay.pid) in self.ask("who", query=query).stdout)
                    self.assertIn("is in use", self.ask("restore", backup, "--force", status=1).stderr)
                finally:
                    relay.kill()
            self.assertEqual(self.count(), 1)
            self.ask("restore", backup, "--force")
            self.assertEqual(self.count(), 0)

    def init_debezium(self):
        sql(self.url, "CREATE TABLE outboxevent (id varchar(36) PRIMARY KEY, aggregatetype varchar(99), "
                      "aggregateid varchar(99), type varchar(99), payload text)")
        return self.ask("init", query="table=debezium").stderr

    def test_restoring_a_table_with_a_copy_trigger_needs_no_force(self):
        self.init_debezium()
        sql(self.url, "INSERT INTO outboxevent VALUES ('E1', 'Order', '1', 'Paid', '{}')")
        self.ask("backup", self.folder / "backup", query="table=debezium")
        for table in "outboxevent", "waybill_delivery_copy":
            sql(self.url, f"DELETE FROM {table}")
        self.ask("restore", self.folder / "backup", query="table=debezium")
        self.assertEqual(self.count("waybill_delivery_copy"), 1)

    def test_init_drops_no_trigger_of_the_application_that_is_named_like_its_own(self):
        said = self.init_debezium()
        name = re.search(r"new trigger (\w+)", said)[1][:-8] + "20240131"
        self.create_trigger(name)
        self.ask("relay", "--to", "stdout:", "--drain", query="table=debezium")
        self.assertNotIn("trigger", self.ask("init", query="table=debezium").stderr)
        self.assertTrue(sql(self.url, "SELECT 1 FROM information_schema.triggers WHERE trigger_name = %s", name))


class OnPostgres(Case, OnServer):
    server = os.environ["WAYBILL_TEST_POSTGRES"].split()[0]
    waiting = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"

    def create_trigger(self, name):
        sql(self.url, f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'")
        sql(self.url, f"CREATE TRIGGER {name} AFTER INSERT ON outboxevent FOR EACH ROW EXECUTE FUNCTION {name}()")

    def test_a_backup_replaces_no_file_that_appears_while_it_runs(self):
        self.ask("init")
        target = self.folder / "backup"
        with Session(self.url) as holder:
            holder.each("BEGIN", "LOCK TABLE biz_event_inbox")
            backup = self.start("backup", target)
            self.await_lock_wait()
            target.write_text("kept")
            holder("COMMIT")
        self.assertEqual((backup.wait(PATIENCE), target.read_text()), (1, "kept"))


class OnMysql(OnServer):
    waiting = ("SELECT 1 FROM information_schema.processlist WHERE db = DATABASE() AND id <> CONNECTION_ID() AND "
               "info REGEXP '^DELETE.*inbox|inbox.*FOR UPDATE'")

    def create_trigger(self, name):
        sql(self.url, f"CREATE TRIGGER {name} AFTER INSERT ON outboxevent FOR EACH ROW SET @seen = 1")

    def test_a_preset_does_not_enable_purge_for_the_applications_table_named_biz_outbox_event(self):
        self.ask("init")
        sql(self.url, "ALTER TABLE biz_outbox_event MODIFY event_no varchar(64) COLLATE utf8mb4_general_ci NOT NULL, "
                      "MODIFY create_time datetime NOT NULL DEFAULT CURRENT_TIMESTAMP, "
                      "MODIFY update_time datetime NOT NULL DEFAULT CURRENT_TIMESTAMP")
        self.ask("init", "--preset", "production")
        self.assertEqual(self.rules()["purge-after"]["value"], "never")


for number, url in enumerate(os.environ["WAYBILL_TEST_MYSQL"].split()):
    globals()[f"OnMysql{number}"] = type(f"OnMysql{number}", (Case, OnMysql), {"server": url})

if __name__ == "__main__":
    unittest.main()
