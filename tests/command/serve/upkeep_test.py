"""Retention within `relay` and `serve`, and dry runs."""

import contextlib
import sqlite3
import time
import unittest

from tests.command.serve.running import DaemonTest
from tests.command.serve.server import PATIENCE
from tests.command.serve.world import event, eventually

DAY = 86_400_000_000


class Upkeep(DaemonTest):
    def setUp(self):
        super().setUp()
        self.world.waybill("rules", "purge-after=")
        self.world.put([event(number, event_payload="x" * 8000) for number in range(1, 101)])
        self.file = self.keep(sqlite3.connect(self.folder / "events.db", timeout=PATIENCE, isolation_level=None))
        self.file.execute("UPDATE biz_outbox_event SET publish_status = iif(id = 1, 3, 2), last_publish_time = 1, "
                          f"update_time = update_time - {DAY} * iif(id <= 90, 40, iif(id <= 97, 10, 0))")
        self.file.execute("PRAGMA wal_checkpoint")

    def value(self, query):
        with contextlib.closing(self.file.execute(query)) as rows:
            return rows.fetchone()[0]

    def kept(self):
        return [self.value(f"SELECT count(*) FROM biz_outbox_event{suffix}") for suffix in ("", "_archive")]

    def test_serve_applies_its_retention_and_then_neither_logs_nor_writes(self):
        size = (self.folder / "events.db").stat().st_size
        self.start("serve", 'listen = "0"\narchive-after = "7d"\npurge-after = "30d"\nupkeep-every = "50ms"')
        self.logs("maintenance: 7 events archived, 89 purged")
        self.assertEqual(self.kept(), [4, 7])
        self.assertLess(self.value("PRAGMA page_count") * 4096, size * 0.7)
        turn = "SELECT value FROM waybill_note WHERE name LIKE 'upkeep%'"
        before = self.value(turn)
        time.sleep(0.4)
        self.assertEqual((self.value(turn), self.read("log").count("maintenance")), (before, 1))
        self.end()
        self.assertEqual(self.value(turn), "")

    def test_without_retention_a_relay_updates_the_daily_counts_and_removes_nothing(self):
        self.start("relay", 'to = ["stdout:"]\nupkeep-every = "50ms"')
        eventually(lambda: self.value("SELECT sum(event_count) FROM biz_event_stat") == 100)
        self.end()
        self.assertEqual(self.kept(), [100, 0])
        self.assertEqual(self.value("SELECT count(*) FROM sqlite_schema WHERE name = 'idx_create_time'"), 0)

    def test_a_drain_ends_with_maintenance_and_idle_maintenance_writes_nothing(self):
        drain = ("relay", "--to", "stdout:", "--drain", "--purge-after", "30d")
        self.world.waybill(*drain, "--upkeep-every", "never")
        self.world.waybill(*drain, "--check")
        self.assertEqual(self.kept(), [100, 0])
        self.world.waybill(*drain)
        self.assertEqual(self.kept(), [11, 0])
        self.file.execute("DELETE FROM waybill_note WHERE name LIKE 'upkeep%'")
        self.world.waybill(*drain)
        self.assertEqual(self.value("SELECT count(*) FROM waybill_note WHERE name LIKE 'upkeep%'"), 0)

    def test_a_dry_run_of_archive_or_purge_writes_nothing_and_prints_the_same_count_as_the_real_run(self):
        for verb, age, count in (("archive", "30d", 89), ("purge", "7d", 96)):
            version = self.value("PRAGMA data_version")
            self.assertIn(f"{count} events would be", self.world.waybill(verb, "--older-than", age, "--dry-run").stdout)
            self.assertEqual(self.value("PRAGMA data_version"), version)
            self.assertIn(f"{count} events", self.world.waybill(verb, "--older-than", age).stdout)

    def test_a_purge_age_that_is_likely_a_mistake_is_refused(self):
        for words in (["0s"], ["30"], ["1d", "--archive-after", "7d"], ["1d", "--archive-after", "7d", "--check"]):
            done = self.world.waybill("relay", "--to", "stdout:", "--purge-after", *words, status=2)
            self.assertIn("purge-after", done.stderr)
        self.assertEqual(self.kept(), [100, 0])


if __name__ == "__main__":
    unittest.main()
