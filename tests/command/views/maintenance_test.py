"""maintenance_test.py WAYBILL sqlite|mariadb|mysql9|postgres [TEST...]: what a pass of maintenance reads at two sizes
of the store, and that it misses nothing for all that it skips. Each pass is a new process, except in running()."""

import contextlib
import functools
import os
import subprocess
import sys
import tempfile
import time
import unittest
from collections import Counter
from datetime import datetime, timedelta, timezone
from pathlib import Path

from tests.support.testkit import eventually
from tests.command.views import meters

COMMAND, KIND = sys.argv[1:3]
SIZES = 6_000, 60_000  # A table below 5,000 rows is always read whole.
NOW = datetime.now(timezone.utc).replace(microsecond=0)
EVENTS = "biz_outbox_event"


def days_ago(days, as_text=KIND != "sqlite"):
    then = NOW - timedelta(days=days)
    return f"{'' if KIND == 'sqlite' else 'TIMESTAMP '}'{then:%F %T}'" if as_text else int(then.timestamp()) * 10**6


def numbers(first, count):
    return f"WITH RECURSIVE numbers (n) AS (SELECT {first} UNION ALL SELECT n + 1 FROM numbers " \
           f"WHERE n < {first + count - 1})"


class Maintenance(unittest.TestCase):
    database = None
    stores = 0

    def create(self, existing_key=None, primary="id"):
        Maintenance.stores += 1
        self.url, self.next = self.database.create(f"kept_{self.stores}"), 1
        self.sql = self.database.run
        if KIND != "sqlite":
            self.sql("SET TIME ZONE 'UTC'" if KIND == "postgres" else "SET time_zone = '+00:00'")
        if existing_key:
            self.sql(f"CREATE TABLE outbox (id {existing_key}, business_id VARCHAR(64), message_type "
                     "VARCHAR(64), payload TEXT, status VARCHAR(16) NOT NULL, retry_count INT DEFAULT 0, "
                     f"create_time TIMESTAMP, update_time TIMESTAMP, PRIMARY KEY ({primary}))")
            self.sql("CREATE INDEX by_status ON outbox (status)")
            self.url += "&table=outbox" if "?" in self.url else "?table=outbox"
        self.waybill("init")

    def waybill(self, line):
        """Returns how much it has read."""
        before = self.database.read(None)
        with subprocess.Popen([COMMAND, *line.split(), "--store", self.url], stdout=subprocess.DEVNULL,
                              stderr=subprocess.PIPE, text=True) as process:
            said = process.stderr.read()
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)  # Until it is reaped, /proc has its counters.
            cost = self.database.read(process.pid) - before
        self.assertEqual(process.returncode, 0, said)
        self.assertNotIn("it is tried again every", said)
        return cost

    @contextlib.contextmanager
    def running(self, flags):
        self.database.settle()
        with subprocess.Popen([COMMAND, "relay", "--to", "stdout:", *flags.split(), "--store", self.url],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as relay:
            try:
                yield relay
                self.assertIsNone(relay.poll())
            finally:
                relay.kill()

    def create_paused(self):
        """A paused route claims nothing, so what is read is not for delivery."""
        self.create()
        self.make_pass("--upkeep-every never")
        self.waybill("pause --all")

    def assert_calms_down(self, relay, **most_per_second):
        """Waits for two seconds in which the relay reads little, though others commit. Load only lowers the rate."""
        rates = []

        def is_calm():
            begun, before = time.monotonic(), self.database.read(relay.pid)
            for _ in range(4):
                self.database.forget()
                time.sleep(0.5)
            rates.append(round((self.database.read(relay.pid) - before) / (time.monotonic() - begun)))
            return rates[-1] < most_per_second[self.database.unit]

        eventually(is_calm, lambda: f"fewer {self.database.unit} a second than {rates}", step=lambda: None)
        print(self.id(), *rates, self.database.unit, "a second", flush=True)

    def make_pass(self, flags="--purge-after 7d"):
        return self.waybill(f"relay --to stdout: --drain {flags}")

    def cost_of_pass(self, flags):
        return self.make_pass(flags) - self.make_pass("--upkeep-every never")

    def add(self, count, age=0, status=2, first=None):
        """The ids are even, unless `first` is given. A pending event is due tomorrow."""
        self.sql(f"""
            INSERT INTO {EVENTS} (id, event_no, aggregate_type, aggregate_id, event_type, event_source, publish_channel,
                event_payload, publish_status, next_retry_time, create_time, update_time) {numbers(self.next, count)}
            SELECT 2 * n + {first - 2 * self.next if first else 0}, 1000000 + n, 'ORDER', 'a',
                CASE WHEN n % 3 = 0 THEN 'ORDER PAID' ELSE 'SENT' END, 'shop', 'MQ', '{{}}', {status},
                {days_ago(-1) if status == 0 else 'NULL'}, {days_ago(age)}, {days_ago(age)} FROM numbers""")
        self.next += count

    def add_existing(self, count, when, key="n"):
        self.sql(f"INSERT INTO outbox {numbers(self.next, count)} "
                 f"SELECT {key}, 'a', 'PAID', '{{}}', 'SENT', 0, {when}, {when} FROM numbers")
        self.next += count

    def count(self, table=EVENTS):
        return self.sql(f"SELECT COUNT(*) FROM {table}")[0][0]

    def assert_counted(self):
        day = "date(create_time / 1000000, 'unixepoch')" if KIND == "sqlite" else "CAST(create_time AS DATE)"
        present = Counter()
        for table in (EVENTS, EVENTS + "_archive"):
            present.update({row[:3]: row[3] for row in self.sql(
                f"SELECT {day}, event_type, publish_status, COUNT(*) FROM {table} WHERE deleted = 0 GROUP BY 1, 2, 3")})
        counted = self.sql("SELECT stat_date, event_type, publish_status, event_count - purged_count "
                           "FROM biz_event_stat WHERE event_count <> purged_count")
        self.assertEqual({row[:3]: row[3] for row in counted}, dict(present))

    def assert_flat(self, costs):
        print(self.id(), *costs, self.database.unit, flush=True)
        self.assertLess(costs[1], 1.3 * costs[0] + self.database.slack)

    def test_maintenance_reads_only_new_or_due_rows_and_not_the_whole_history(self):
        costs = []
        for size in SIZES:
            self.create()
            self.add(300, age=12)
            self.add(300, age=6)
            self.add(size)
            self.make_pass("--archive-after 20d --purge-after 30d")
            self.add(10)
            self.database.settle()
            costs.append(self.cost_of_pass("--archive-after 3d --purge-after 9d"))
            self.assertEqual((self.count(), self.count(EVENTS + "_archive")), (size + 10, 300))
            self.assert_counted()
        self.assert_flat(costs)

    def test_a_purge_does_not_reread_unfinished_events_at_the_front_of_the_table(self):
        costs = []
        for size in SIZES:
            self.create()
            self.add(size, age=12, status=3)
            self.add(1000, age=12)
            self.make_pass("--purge-after 30d")
            self.database.settle()
            counting = self.make_pass("--purge-after 30d")  # It lists the ids of unfinished events.
            costs.append(self.make_pass() - counting)
            self.assertEqual(self.count(), size)
            self.assert_counted()
        # The purge takes ten steps or more. Meanwhile the relay may count its backlog again.
        self.assertLess(costs[1] - costs[0], 3 * self.database.size(size))

    def test_a_purge_of_an_existing_table_reads_only_the_ranges_with_due_rows(self):
        costs = []
        for size in SIZES:
            self.create("BIGINT")
            self.add_existing(size, days_ago(1, True))
            self.add_existing(300, days_ago(12, True))
            self.database.settle()
            first = self.make_pass("--purge-after 30d")
            idle = self.make_pass("--purge-after 30d")  # On SQLite, each new connection checks all statuses.
            costs.append(self.make_pass() - idle)
            self.assertEqual(self.count("outbox"), size)
        self.assertGreater(first - idle, self.database.size(size) / 3)
        self.assert_flat(costs)

    def test_a_purge_finds_due_rows_all_over_a_table_with_text_or_binary_keys(self):
        keys = {"VARCHAR(20)": self.database.number} | {
            "sqlite": {"BLOB": "randomblob(16)"}, "postgres": {"uuid": "md5(n::text)::uuid", "bytea": "int4send(n)"},
        }.get(KIND, {"BINARY(16)": "RANDOM_BYTES(16)"})
        for column, key in keys.items():
            self.create(column)
            self.add_existing(6000, f"CASE WHEN n % 50 = 0 THEN {days_ago(12, True)} ELSE {days_ago(1, True)} END", key)
            self.make_pass("--purge-after 30d")
            self.make_pass()
            self.assertEqual(self.count("outbox"), 5880, column)

    def test_a_purge_with_a_composite_key_reads_only_the_ranges_with_due_rows(self):
        costs = []
        for size in SIZES:
            self.create("BIGINT, tenant VARCHAR(8)", "tenant, id")
            for tenant in "ab":
                self.add_existing(size // 2, days_ago(1, True), f"n, '{tenant}'")
                self.add_existing(150, days_ago(12, True), f"n, '{tenant}'")
            self.database.settle()
            self.make_pass("--purge-after 30d")
            idle = self.make_pass("--purge-after 30d")
            costs.append(self.make_pass() - idle)
            self.assertEqual(self.count("outbox"), size)
        self.assert_flat(costs)

    def test_a_purge_finds_due_rows_all_over_a_table_with_a_composite_key(self):
        parts = {"INT": "n % 3 - 1", "VARCHAR(8)": "CASE n % 3 WHEN 0 THEN 'z' WHEN 1 THEN 'a' ELSE 'A' END"}
        if KIND in ("mariadb", "mysql9"):
            parts["ENUM('z', 'a')"] = "1 + n % 2"
        for column, part in parts.items():
            self.create(f"BIGINT, part {column}", "part, create_time, id" if column == "INT" else "part, id")
            self.add_existing(6000, f"CASE WHEN n % 25 = 0 THEN {days_ago(12, True)} ELSE {days_ago(1, True)} END",
                              f"n + {2**60}, {part}")
            self.make_pass("--purge-after 30d")
            self.make_pass()
            self.assertEqual(self.count("outbox"), 5760, column)

    def test_old_rows_of_the_job_table_are_purged_and_recorded_in_the_daily_counts(self):
        self.create()
        for first, count, age in ((1, 300, 12), (301, 6000, 1)):
            self.sql("INSERT INTO biz_message_event (event_no, event_type, event_source, biz_type, biz_id, "
                     f"event_payload, event_status, create_time, update_time) {numbers(first, count)}"
                     f" SELECT n, 'MAIL', 'shop', 'ORDER', 'a', '{{}}', 2, {days_ago(age)}, {days_ago(age)} "
                     "FROM numbers")
        self.url += ("&" if "?" in self.url else "?") + "table=biz_message_event"
        self.make_pass("--purge-after 30d")
        self.make_pass()
        self.assertEqual(self.sql("SELECT event_count, purged_count FROM biz_message_stat ORDER BY stat_date"),
                         [(300, 300), (6000, 0)])

    def test_events_kept_for_a_subscription_are_purged_once_it_is_removed(self):
        self.create()
        self.waybill("subscriptions add billing --to stdout:")
        self.waybill("subscriptions pause billing")
        self.add(6000, age=12)
        flags = "--purge-after 7d --allow-destination stdout:"
        self.make_pass(flags)
        self.assertEqual(self.count(), 6000)
        self.waybill("subscriptions remove billing")
        self.make_pass(flags)
        self.assertEqual(self.count(), 0)

    def test_a_purge_notices_rows_whose_times_were_set_back_by_hand(self):
        self.create()
        self.add(8000, age=1)
        self.make_pass()
        self.sql(f"UPDATE {EVENTS} SET update_time = {days_ago(12)} WHERE id % 100 = 0")
        self.make_pass()
        self.assertEqual(self.count(), 8000 - 160)
        self.assert_counted()

    def test_the_daily_counts_follow_changes_that_others_make_to_old_rows(self):
        self.create()
        self.add(1500, age=5)
        self.add(50, age=3, status=0)
        self.add(12_000, age=3)
        self.make_pass()
        changes = {
            "a late commit": lambda: self.add(1, first=2 * self.next - 2001),
            "finished": lambda: self.sql(f"UPDATE {EVENTS} SET publish_status = 4 WHERE id = 3010"),
            "deleted": lambda: self.sql(f"DELETE FROM {EVENTS} WHERE id = 3012"),
            "hidden": lambda: self.sql(f"UPDATE {EVENTS} SET deleted = 1 WHERE id = 3014"),
            "revived": lambda: self.sql(f"UPDATE {EVENTS} SET publish_status = 3 WHERE id = 9000"),
            "archived": lambda: self.waybill("archive --older-than 4d"),
            "purged": lambda: self.waybill("purge --older-than 4d"),
            "queued": lambda: self.sql.each(f"UPDATE {EVENTS} SET publish_status = 4 WHERE id = 11000",
                                            f"INSERT INTO waybill_stat_day VALUES ('{NOW - timedelta(days=3):%F}')"),
            "counted by hand": lambda: (self.add(1, age=3, first=7001), self.waybill("rollup")),
            "spoilt notes": lambda: self.sql("UPDATE waybill_note SET value = SUBSTR(value, 3, 70) "
                                             "WHERE name IN ('count blocks', 'due for purge')"),
            "an old id, a day later": lambda: (self.add(1, age=3, first=7003), self.make_audit_due()),
            "the next old id": lambda: self.add(1, age=3, first=13001),
        }
        for name, change in changes.items():
            with self.subTest(name):
                change()
                self.add(2, age=3)
                self.make_pass()
                self.assert_counted()

    def test_a_running_relay_does_not_rescan_the_table_in_each_maintenance_run(self):
        self.create("BIGINT")
        self.add_existing(SIZES[1], days_ago(1, True))
        due = (NOW - datetime.now(timezone.utc)) / timedelta(days=1) + 7
        for second in range(200):  # In each second, rows all over the table become due.
            ids = ", ".join(map(str, range(second + 1, SIZES[1], 2000)))
            self.sql(f"UPDATE outbox SET update_time = {days_ago(due - second / 86400, True)} WHERE id IN ({ids})")
        with self.running("--purge-after 7d --upkeep-every 200ms") as relay:
            eventually(lambda: not self.sql("SELECT id FROM outbox WHERE id = 1"), "the first purge")
            self.assert_calms_down(relay, rows=8000, pages=150)

    def test_a_running_relay_does_not_list_a_large_backlog_in_each_maintenance_run(self):
        self.create_paused()
        self.add(SIZES[1], status=0)
        with self.running("--upkeep-every 200ms") as relay:
            eventually(lambda: self.count("biz_event_stat"), "the first rollup")
            self.assert_calms_down(relay, rows=10_000, pages=250)

    def test_detecting_a_clock_change_does_not_repeatedly_read_events_that_share_one_due_time(self):
        self.create()
        empty = self.make_pass("--upkeep-every never")
        self.add(10_000, status=0)
        self.database.settle()
        self.assertLess(self.make_pass("--upkeep-every never") - empty, 15 * self.database.size(10_000))

    def test_scans_for_subscription_events_become_rarer_when_idle_and_still_find_late_rows(self):
        self.create_paused()
        self.add(6000, status=0)
        self.waybill("subscriptions add billing --to stdout:")
        self.waybill("subscriptions pause billing")
        with self.running("--upkeep-every never --allow-destination stdout:") as relay:
            self.add(1)
            eventually(lambda: self.count("waybill_subscription_queue") == 1, "the first delivery")
            self.assert_calms_down(relay, rows=12_000, pages=250)
            self.add(1, first=7001)  # Another program has finished it.
            self.sql(f"UPDATE {EVENTS} SET event_no = 'takes a used id', next_retry_time = NULL WHERE id = 9000")
            eventually(lambda: self.count("waybill_subscription_queue") == 3, "the late events")

    def test_the_cost_of_adding_a_first_subscription_is_linear_in_the_backlog(self):
        costs = []
        for size in 2000, 10_000:
            self.create()
            self.add(size, status=0)
            self.database.settle()
            costs.append(self.waybill("subscriptions add billing --to stdout:") / size)
        self.assertLess(costs[1], 1.5 * costs[0])

    def make_audit_due(self):
        words = self.sql("SELECT value FROM waybill_note WHERE name = 'count blocks'")[0][0].split(" ")
        text = " ".join([words[0], str(days_ago(1.1, False)), *words[2:-1], ""])
        fnv = functools.reduce(lambda sum, byte: (sum ^ byte) * 0x100000001B3 % 2**64, text.encode(),
                               0xCBF29CE484222325)
        self.sql(f"UPDATE waybill_note SET value = '{text}{fnv:016x}' WHERE name = 'count blocks'")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="waybill-views.", dir="/tmp") as folder:  # A socket's path must be short.
        os.chmod(folder, 0o711)  # Root's PostgreSQL runs as another user.
        with meters.started(KIND, Path(folder)) as Maintenance.database:
            unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
