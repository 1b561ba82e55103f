"""Numbers in any unit and texts of any driver, in a SQLite file."""

import json
import sqlite3
import time
import unittest
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo, available_timezones

from tests.stores.times.stores import HOUR, PATIENCE, OnStore

UNITS = {"seconds": 1, "millis": 10**3, "micros": 10**6, "nanos": 10**9}
SHANGHAI = ZoneInfo("Asia/Shanghai")
# Who writes it, and how, given an aware datetime.
FORMS = {
    "go": lambda t: t.strftime("%F %T.%f123 +0000 UTC"),
    "go, local and monotonic": lambda t: t.astimezone(SHANGHAI).strftime("%F %T.%f +0800 CST m=+0.100000001"),
    "mattn": lambda t: t.astimezone(SHANGHAI).isoformat(" "),
    "sequelize": lambda t: t.strftime("%F %T.000 +00:00"),
    "toISOString": lambda t: t.strftime("%FT%T.000Z"),
    "ZonedDateTime": lambda t: t.astimezone(SHANGHAI).isoformat() + "[Asia/Shanghai]",
    "ruby": lambda t: t.strftime("%F %T UTC"),
    "sqlalchemy": lambda t: t.strftime("%F %T.%f"),
    "sqlite": lambda t: t.strftime("%F %T"),
    "slashes": lambda t: t.strftime("%Y/%m/%d %T"),
    "real seconds": lambda t: t.timestamp() + 0.25,
    "julianday": lambda t: t.timestamp() / 86400 + 2440587.5,
    "ticks": lambda t: int(t.timestamp()) * 10**7 + 621_355_968 * 10**9,
    **{unit: lambda t, scale=scale: int(t.timestamp()) * scale for unit, scale in UNITS.items()},
}
ONLY_READ = {
    "Date.toString": lambda t: t.astimezone(SHANGHAI).strftime("%a %b %d %Y %T GMT+0800 (China Standard Time)"),
    "toUTCString": lambda t: t.strftime("%a, %d %b %Y %T GMT"),
    "bytes": lambda t: t.isoformat().encode(),
}


def shape(value):
    if isinstance(value, str):
        return "".join("9" if c.isdigit() else c for c in value.split(" m=")[0]), value.split(" m=")[0][-5:] in "+0800"
    return type(value), len(str(int(value)))


class InFile(OnStore):
    def setUp(self):
        super().setUp()
        self.url = f"sqlite:{self.folder}/a.db"
        self.database = sqlite3.connect(self.folder / "a.db", isolation_level=None, timeout=PATIENCE)
        self.addCleanup(self.database.close)

    def sql(self, text, *values):
        return self.database.execute(text, values).fetchall()


class OwnTables(InFile):
    def setUp(self):
        super().setUp()
        self.ok("init")

    def write_in_all_units(self, table):
        now = int(time.time())
        for unit, scale in UNITS.items():
            made = {"create_time": now * scale, "update_time": now * scale}
            self.insert(f"later {unit}", table, next_retry_time=(now + 1800) * scale)
            self.insert(f"later, all {unit}", table, next_retry_time=(now + 1800) * scale, **made)
            self.insert(f"due {unit}", table, next_retry_time=(now - 1) * scale, create_time=now * scale)
            self.insert(f"plain {unit}", table, **made)

    def test_unix_timestamps_in_each_unit_are_read_correctly(self):
        for table in ("biz_outbox_event", "biz_message_event"):
            query = f"table={table}"
            self.write_in_all_units(table)
            self.assert_now({name: due for name, due in self.due_times(query).items() if "later" in name}, 1800)
            self.assertLess(self.age(query), 120)
            self.ok("rollup", query=query)
            days = self.sql(f"SELECT stat_date FROM {'biz_event_stat' if 'outbox' in table else 'biz_message_stat'}")
            self.assertGreater(min(days), ("2020",))

    def test_a_due_time_in_each_unix_unit_is_waited_for(self):
        for table in ("biz_outbox_event", "biz_message_event"):
            self.write_in_all_units(table)
            delivered = self.deliver(f"table={table}")
            self.assertEqual(set(delivered), {f"{kind} {unit}" for kind in ("due", "plain") for unit in UNITS})
            self.assert_now(delivered)

    def test_a_running_relay_handles_due_times_in_another_unit(self):
        self.put("first")
        self.start_relay()
        self.wait_for_log("first")
        self.insert("later", next_retry_time=int(time.time()) + 1800)
        self.insert("soon", next_retry_time=int(time.time() * 1000) + 500)
        self.wait_for_log("soon")
        self.assertNotIn("later", self.log.read_text())

    def test_a_subscription_gets_events_with_times_in_each_unit_once_and_when_due(self):
        self.subscribe()
        self.write_in_all_units("biz_outbox_event")
        expected = [f"{kind} {unit}" for kind in ("due", "plain") for unit in UNITS]
        self.assertCountEqual(self.serve_subscription(), expected)
        self.assertCountEqual(self.deliver(), expected)
        self.assertCountEqual(self.serve_subscription(), expected)

    def test_a_purge_spares_rows_that_were_finished_recently_in_any_unit(self):
        for unit, scale in UNITS.items():
            for days in 1, 9:
                self.sql("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, "
                         "event_source, publish_channel, event_payload, publish_status, update_time) "
                         "VALUES (?, 'ORDER', '1', 'PAID', 'shop', 'MQ', '{}', 4, ?)",
                         f"{unit} {days}", int(time.time() - days * 86400) * scale)
        self.ok("purge", "--older-than", "7d")
        self.assertEqual({no for no, in self.sql("SELECT event_no FROM biz_outbox_event")} - {"nanos 9"},
                         {f"{unit} 1" for unit in UNITS})

    def test_recent_rows_in_seconds_do_not_hide_an_old_one_in_the_archive_from_a_purge(self):
        now = int(time.time())
        self.sql("WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 3000) "
                 "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, "
                 "event_source, publish_channel, event_payload, publish_status, update_time) "
                 "SELECT 'E' || i, 'ORDER', '1', 'PAID', 'shop', 'MQ', '{}', 4, iif(i = 0, ?, ?) FROM n",
                 (now - 9 * 86400) * 10**6, now - 2 * 86400)
        self.ok("archive", "--older-than", "1d")
        self.ok("purge", "--older-than", "7d")
        self.assertEqual(list(self.sql("SELECT count(*), sum(event_no = 'E0') FROM biz_outbox_event_archive")),
                         [(3000, 0)])

    def test_times_written_by_an_unset_clock_are_not_rescaled_to_another_unit(self):
        soon = int(time.time()) + 1800  # As microseconds it is half an hour after the boot.
        self.insert("scheduled", create_time=5_000_000, update_time=5_000_000, next_retry_time=soon)
        self.insert("older", create_time=1_500_000_000, update_time=1_500_000_000, next_retry_time=soon * 1000)
        self.insert("retried", publish_status=3, last_publish_time=soon - 9, update_time=soon - 9, next_retry_time=soon)
        self.insert("released", last_publish_time=soon * 10**6 - 2 * 10**9, next_retry_time=soon)
        delivered = self.deliver()
        self.assertEqual(set(delivered), {"scheduled", "older", "retried", "released"})
        self.assertEqual((delivered["scheduled"], delivered["older"]), (5, 1500))

    def test_a_backlog_created_before_the_clock_was_set_back_still_has_an_age(self):
        self.insert("before the step", create_time=int((time.time() + HOUR - 600) * 1e6))
        self.assertAlmostEqual(self.age(), 600, delta=120)
        self.assertIn("set back", self.told())
        self.deliver()
        self.assertEqual(self.told(), "")


class AdoptedTables(InFile):
    def create(self, kind="DATETIME", lines=""):
        self.sql(f"CREATE TABLE jobs (id INTEGER PRIMARY KEY, body TEXT DEFAULT '{{}}', done INT DEFAULT 0, "
                 f"made {kind}, due {kind}, sent {kind})")
        self.sql("CREATE INDEX by_done ON jobs (done)")
        self.adopt(lines)
        self.ok("init")

    def test_each_time_format_is_read_and_left_unchanged(self):
        self.create()
        now = datetime.now(UTC).replace(microsecond=120000)
        forms = FORMS | ONLY_READ
        for form in forms.values():
            for due in (now - timedelta(seconds=2), now + timedelta(minutes=30)):
                self.sql("INSERT INTO jobs (made, due) VALUES (?, ?)", form(now), form(due))
        before = self.sql("SELECT made, due FROM jobs")
        delivered = self.deliver()
        self.assertEqual(set(delivered), {f"jobs:{2 * n + 1}" for n in range(len(forms))})
        self.assert_now(delivered)
        self.assertEqual(self.sql("SELECT made, due FROM jobs"), before)

    def test_the_sent_time_is_written_in_the_format_of_the_tables_other_times(self):
        self.create()
        now = datetime.now(UTC).replace(microsecond=120000)
        for name, form in FORMS.items():
            self.sql("DELETE FROM jobs")
            self.sql("INSERT INTO jobs (id, made) VALUES (?, ?)", list(FORMS).index(name) + 1, form(now))
            self.deliver()
            (made, sent), = self.sql("SELECT made, sent FROM jobs")
            self.assertEqual(shape(sent), shape(made), name)
            self.assert_now({name: datetime.fromisoformat(json.loads(
                self.ok("list", "--json"))["published_time"]).timestamp()})

    def test_unix_timestamps_in_a_text_column_are_read_as_times(self):
        self.create("TEXT")
        self.sql("INSERT INTO jobs (due) VALUES (?), (?)", int(time.time() * 1000) + 1_800_000, time.time() + 1800)
        self.assert_now(self.due_times(), 1800)

    def test_a_row_with_an_unparsable_due_time_is_reported_by_doctor_and_not_delivered(self):
        self.create()
        values = ["tomorrow", "2030-02-31 10:00:00", "2030-01-31 10:00:00 CST", "", None]
        for value in values:
            self.sql("INSERT INTO jobs (due) VALUES (?)", value)
        self.assertIn("holds no time", self.call("doctor").stdout)
        self.assertEqual(self.call("relay", "--to", "stdout:", "--drain").stdout.count("\n"), 2)
        self.assertEqual(self.sql("SELECT due FROM jobs WHERE done = 0"), [(value,) for value in values[:3]])

    def test_times_without_a_zone_are_read_in_the_configured_time_zone(self):
        self.create()
        local = datetime.now(SHANGHAI).replace(tzinfo=None, microsecond=0)
        for due in (local, local + timedelta(minutes=30)):
            self.sql("INSERT INTO jobs (made, due) VALUES (?, ?)", str(local), str(due))
        self.assertIn("time_zone=+08:00", self.told())
        self.assertLess(self.age(), 120)
        for spelling in ("Asia/Shanghai", "+08:00", "%2B0800", "%2008:00", "GMT+8"):
            self.assert_now({spelling: self.due_times(f"time_zone={spelling}")["jobs:2"]}, 1800)
        self.adopt('time_zone = "Asia/Shanghai"')
        self.assertEqual(self.told("time_zone=UTC"), "")
        self.assertEqual(list(self.deliver("time_zone=UTC")), ["jobs:1"])
        (sent,), = self.sql("SELECT sent FROM jobs WHERE done")
        self.assert_now({"sent": datetime.fromisoformat(sent).replace(tzinfo=SHANGHAI).timestamp()})

    def test_named_time_zones_agree_with_pythons_zoneinfo(self):
        self.create()
        times = [datetime(year, 1, 1, 12) + timedelta(day) for year in (1999, 2027, 2061) for day in range(0, 365, 3)]
        self.database.executemany("INSERT INTO jobs (due) VALUES (?)", [(str(one),) for one in times])
        odd = ["Europe/Dublin", "Australia/Lord_Howe", "America/Santiago", "Asia/Kathmandu", "Africa/Casablanca",
               "America/Nuuk", "Pacific/Chatham", "America/New_York", "Etc/GMT+5"]
        for name in available_timezones().intersection(odd):
            expected = {f"jobs:{n + 1}": one.replace(tzinfo=ZoneInfo(name)).timestamp() for n, one in enumerate(times)}
            self.assertEqual(self.due_times(f"time_zone={name}"), expected, name)

    def test_an_invalid_time_zone_is_refused(self):
        self.create()
        for wrong in ("Asia/Shangai", "+15:00", "+08:0", "../../../etc/passwd", "Asia", "tzdata.zi"):
            self.assertIn("is neither an offset like +08:00", self.call("stats", query=f"time_zone={wrong}").stderr)
        self.adopt('time_zone = "Mars"')
        self.assertIn("is neither an offset like +08:00", self.call("stats").stderr)


if __name__ == "__main__":
    unittest.main()
