"""Writers in another zone than UTC, on each server. None of them needs its zone tables."""

import itertools
import json
import os
import time
import unittest
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

from tests.support.testkit import Session, changed
from tests.stores.times.stores import HOUR, OnStore

TABLES = ("biz_outbox_event", "biz_message_event")
NOW = {"create_time": "NOW()", "update_time": "NOW()"}


def offset_of(zone):
    return datetime.now(ZoneInfo(zone)).isoformat()[-6:]


class OnServer(OnStore):
    server = None

    def setUp(self):
        super().setUp()
        self.sql = self.enterContext(Session(self.server, database=None))
        name = f"waybill_times_{os.getpid()}"
        self.sql(f"CREATE DATABASE {name} CHARACTER SET utf8mb4")
        self.addCleanup(self.sql, f"DROP DATABASE {name}")
        self.sql(f"USE {name}")
        self.url = changed(self.server, database=name)
        self.server_offset = self.value("SELECT TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(), NOW())")

    def value(self, text):
        return self.sql(text)[0][0]

    def write_in(self, offset):
        self.sql(f"SET time_zone = '{offset}'")

    def init(self, query=""):
        self.ok("init", query=query)


class Cases:
    def check_the_seeds_statements(self, zone, table):
        """Only `init` is told the zone."""
        query = f"table={table}"
        status, sent = (("publish_status", "published_time") if "outbox" in table else ("event_status", "success_time"))
        self.insert("now", table, **NOW)
        self.insert("defaults", table)
        self.insert("due", table, next_retry_time="NOW()")
        self.insert("later", table, next_retry_time="NOW() + INTERVAL 30 MINUTE", **NOW)
        self.insert("retry", table, **{status: 3}, next_retry_time="NOW()", **NOW)
        self.put("put", query)
        self.put("put later", query, next_retry_time=(datetime.now(UTC) + timedelta(minutes=30)).isoformat())
        self.assertEqual(self.value(f"SELECT COUNT(*) FROM {table} WHERE next_retry_time > NOW()"), 2)
        self.assertLess(self.age(query), 120)
        self.assertEqual(self.told(query), "")
        verdict = json.loads(self.call("check", "--json", query=query).stdout)
        del verdict["state"]
        self.assertEqual([name for name, one in verdict.items() if one["state"] != "OK"], ["no_relay"])
        delivered = self.deliver(query)
        self.assertEqual(set(delivered), {"now", "defaults", "due", "retry", "put"})
        self.assert_now(delivered)
        self.assertLess(self.value(f"SELECT MAX(ABS(TIMESTAMPDIFF(SECOND, {sent}, NOW()))) FROM {table}"), 120)
        for number, hours in (("now", 3), ("due", 1)):
            then = f"NOW() - INTERVAL {hours} HOUR"
            self.sql(f"UPDATE {table} SET {sent} = {then}, update_time = {then} WHERE event_no = '{number}'")
        self.ok("archive", "--older-than", "30m", query=query)
        self.ok("purge", "--older-than", "2h", query=query)
        self.assertEqual(self.sql(f"SELECT event_no FROM {table}_archive"), [("due",)])
        for number, moment in (("eve", "2026-02-28T23:59:59Z"), ("morning", "2026-03-01T00:00:00Z")):
            local = datetime.fromisoformat(moment).astimezone(ZoneInfo(zone))
            self.insert(number, table, **{status: 2}, create_time=local.strftime("'%F %T'"), update_time="create_time")
        self.ok("purge", "--older-than", "2h", query=query)
        self.ok("rollup", query=query)
        counts = "biz_event_stat" if "outbox" in table else "biz_message_stat"
        days = self.sql(f"SELECT CONCAT(stat_date), event_count FROM {counts} WHERE stat_date < '2026-04-01'")
        self.assertEqual(days, [("2026-02-28", 1), ("2026-03-01", 1)])

    def test_rows_written_with_now_are_read_correctly_in_the_configured_time_zone(self):
        for zone in ("Asia/Shanghai", "America/New_York"):
            self.assertIn(f"to {zone}", self.ok("init", "--dry-run", query=f"time_zone={zone}"))
            self.init(f"time_zone={zone}")
            self.assertEqual(self.ok("init", "--dry-run", query=f"time_zone={zone}"), "")
            self.write_in(offset_of(zone))
            for table in TABLES:
                with self.subTest(zone=zone, table=table):
                    self.check_the_seeds_statements(zone, table)
            for (table,) in self.sql("SHOW TABLES"):
                if table not in ("waybill_note", "waybill_schema"):
                    self.sql(f"DELETE FROM {table}")

    def test_any_writer_sets_the_zone_of_a_store_that_no_relay_has_served(self):
        self.init()
        self.put("before")
        self.put("after", "time_zone=+08:00")
        self.ok("stats", query="time_zone=Asia/Shanghai")
        self.assertIn("keeps its times in +08:00", self.call("stats", query="time_zone=UTC").stderr)
        self.assert_now(self.deliver())

    def test_only_init_switches_a_store_in_use_to_another_zone(self):
        self.init()
        self.write_in("+08:00")
        self.subscribe()
        self.insert("offered", **NOW)
        self.put("done")
        self.deliver()
        self.insert("due", next_retry_time="NOW()", **NOW)
        self.insert("default")
        self.insert("retry", publish_status=3, last_publish_time="UTC_TIMESTAMP(6)",
                    next_retry_time="UTC_TIMESTAMP(6) + INTERVAL 30 MINUTE")
        self.insert("due beside a default", next_retry_time="NOW()")
        self.put("reminder", next_retry_time=datetime.fromtimestamp(int(time.time()) + 1800, UTC).isoformat())
        self.insert("waits", **NOW)
        self.assertIn("waits", self.serve_subscription())
        self.assertIn("time_zone=+08:00", self.told())
        self.assertIn("keeps its times in UTC", self.call("retry", "done", query="time_zone=+08:00").stderr)
        self.init("time_zone=+08:00")
        delivered = self.deliver()
        self.assertEqual(set(delivered), {"due", "default", "due beside a default", "waits"})
        self.assert_now(delivered)
        self.assert_now({name: self.due_times()[name] for name in ("retry", "reminder")}, 1800)
        self.insert("new default")
        self.assert_now(self.deliver())
        self.assertEqual(self.told(), "")
        self.ok("purge", "--older-than", "1h")
        self.assertEqual(self.value("SELECT COUNT(*) FROM biz_outbox_event"), 9)
        numbers = self.serve_subscription()
        self.assertEqual(len(numbers), len(set(numbers)), numbers)
        self.init("time_zone=UTC")
        self.assert_now({"retry": self.due_times()["retry"]}, 1800)
        self.insert("in UTC")
        self.assert_now(self.deliver())

    def test_zero_and_invalid_dates_break_neither_a_change_of_time_zone_nor_delivery_nor_purge(self):
        self.init()
        self.sql("SET sql_mode = 'ALLOW_INVALID_DATES'")
        self.insert("zero", create_time="'0000-00-00'", next_retry_time="'0000-00-00'")
        self.insert("odd", create_time="'2026-02-31 10:00:00.5'", next_retry_time="'2026-00-10 00:00:00.5'")
        self.insert("never", next_retry_time="'9999-12-31 23:59:59.999999'")
        self.init("time_zone=Europe/Berlin")
        self.assertEqual(self.sql("SELECT event_no FROM biz_outbox_event WHERE next_retry_time IS NULL"), [])
        self.assertEqual(self.ok("relay", "--to", "stdout:", "--drain").count("\n"), 2)
        self.ok("purge", "--older-than", "0s")
        self.ok("rollup")

    def test_a_writers_utc_offset_is_detected_and_suggested_as_time_zone(self):
        self.init()
        offsets = {"+08:00": 8, "+05:30": 5.5, "+05:45": 5.75}
        for table, (offset, hours) in zip(itertools.cycle(TABLES), offsets.items()):
            if hours * HOUR < self.server_offset:
                continue  # The server's own zone is the likelier one then.
            query = f"table={table}"
            self.sql(f"DELETE FROM {table}")
            self.write_in(offset)
            self.insert(offset, table, create_time="NOW() - INTERVAL 10 MINUTE")
            self.assertIn(f"time_zone={offset}", self.told(query))
            self.assertIn(f"time_zone={offset}", self.call("check", query=query).stdout)
            self.assertAlmostEqual(self.age(query), 600, delta=120)
        self.sql("DELETE FROM biz_outbox_event")
        self.write_in("+12:00")
        for hours in (15, 0):
            self.insert(hours, create_time=f"NOW() - INTERVAL {hours} HOUR")
        self.assertAlmostEqual(self.age(), 15 * HOUR, delta=120)
        self.sql("DELETE FROM biz_outbox_event")
        self.write_in("-03:30")
        for ago in (30, 20, 10):
            self.insert(ago, publish_status=2, create_time=f"NOW() - INTERVAL {ago} MINUTE",
                        last_publish_time=f"UTC_TIMESTAMP(6) - INTERVAL {ago} MINUTE")
        for ago in (2, 1):
            self.insert(f"waits {ago}", create_time=f"NOW() - INTERVAL {ago * 200} SECOND")
        self.assertIn("time_zone=-03:30", self.told())
        self.assertAlmostEqual(self.age(), 400, delta=120)

    def test_a_store_with_correct_times_gets_no_time_zone_warning(self):
        self.init()
        self.insert("reminder", next_retry_time="UTC_TIMESTAMP() + INTERVAL 9 HOUR")
        for hours in (5, 2, 1):
            then = f"UTC_TIMESTAMP() - INTERVAL {hours} HOUR"
            self.insert(hours, create_time=then, update_time=then)
        self.assertEqual(self.told(), "")
        self.assertAlmostEqual(self.age(), 5 * HOUR, delta=120)
        self.deliver()
        self.assertEqual(self.told(), "")

    def test_a_running_relay_warns_about_local_times_and_follows_a_new_time_zone(self):
        self.init()
        self.put("first")
        self.start_relay()
        self.wait_for_log("first")
        numbers = itertools.count()
        for offset in ("-05:00", "+09:00"):
            self.write_in(offset)
            self.wait_for_log(f"time_zone={offset}", lambda: self.insert(next(numbers), **NOW))
        self.init("time_zone=+09:00")
        self.insert("scheduled", next_retry_time="NOW()")
        self.wait_for_log('"scheduled"')
        self.assertEqual(self.log.read_text().count("time_zone=-05:00"), 1)

    def create_jobs(self, made, due, sent, lines=""):
        self.sql(f"CREATE TABLE jobs (id INT AUTO_INCREMENT PRIMARY KEY, body JSON, done BOOL DEFAULT 0, made {made}, "
                 f"due {due}, sent {sent}, KEY (done))")
        self.adopt(lines)
        self.init()

    def test_an_existing_table_is_read_and_written_in_a_named_time_zone(self):
        self.create_jobs("DATETIME", "DATETIME(6)", "DATETIME")
        if self.server_offset > 0:
            self.sql("INSERT INTO jobs (made) VALUES (UTC_TIMESTAMP())")
            self.assertIn("time_zone=+00:00", self.told())
            self.assertLess(self.age(), 120)
            self.sql("TRUNCATE jobs")
        zone = ZoneInfo("Europe/Berlin")
        query = f"time_zone={zone}"
        self.write_in(offset_of(zone.key))
        dues = ["2061-01-15 12:00", "2061-07-15 12:00", "2061-10-30 02:30", "9999-12-31 23:59:59"]
        for due in ("NOW()", *map(repr, dues)):
            self.sql(f"INSERT INTO jobs (made, due) VALUES (NOW(), {due})")
        self.assert_now(self.deliver(query))
        self.assertLess(self.value("SELECT ABS(TIMESTAMPDIFF(SECOND, sent, NOW())) FROM jobs WHERE id = 1"), 120)
        read = self.due_times(query)
        for key, due in enumerate(dues[:3], 2):
            self.assertEqual(read[f"jobs:{key}"], datetime.fromisoformat(due).replace(tzinfo=zone, fold=1).timestamp())
        self.assertEqual(self.sql("SELECT value FROM waybill_note WHERE name = 'time zone'"), [])

    def test_unix_timestamps_of_any_unit_are_read_as_times(self):
        self.create_jobs("BIGINT", "BIGINT UNSIGNED", "BIGINT")
        now = int(time.time())
        for scale in (1, 10**3, 10**6, 10**9):
            self.sql(f"INSERT INTO jobs (made, due) VALUES ({now * scale}, {(now - 1) * scale}), "
                     f"({now * scale}, {(now + 1800) * scale})")
        self.sql(f"INSERT INTO jobs (made, due) VALUES (-5, {2**64 - 1})")
        before = self.sql("SELECT made, due FROM jobs")
        delivered = self.deliver()
        self.assertEqual(set(delivered), {"jobs:1", "jobs:3", "jobs:5", "jobs:7"})
        self.assert_now(delivered)
        self.assertEqual(self.sql("SELECT made, due FROM jobs"), before)
        self.assertEqual(self.sql("SELECT DISTINCT ROUND(sent / made, 3) FROM jobs WHERE done"), [(1,)])


for number, address in enumerate(os.environ["WAYBILL_TEST_MYSQL"].split(), 1):
    globals()[f"Server{number}"] = type(f"Server{number}", (Cases, OnServer), {"server": address})

if __name__ == "__main__":
    unittest.main()
