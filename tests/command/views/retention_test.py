"""retention_test.py sqlite|mariadb|mysql9|postgres: purging goes on, or `check` says why not."""

import json
import sys
import unittest
from contextlib import ExitStack

from tests.support.testkit import NO_SYNC_OPTIONS, Server, changed, new_folder, sql, unique_name, waybill

LONG_TYPE = "com.example.order.domain.event.OrderPaymentConfirmedIntegrationEvent"
LONG_AGO = "2020-01-01T12:00:00Z"


class Retention(unittest.TestCase):
    def setUp(self):
        if server:
            name = unique_name()
            server.sql(f"CREATE DATABASE {name}")
            self.url = changed(server.url, database=name)
        else:
            self.url = f"sqlite:{new_folder(self.enterContext(ExitStack()))}/a.db"
        self.do("init")

    def do(self, *words, **how):
        return waybill(words[0], self.url, *words[1:], **how)

    def put(self, prefix, count, **fields):
        self.do("put", stdin="".join(
            json.dumps({"event_no": f"{prefix}{n}", "aggregate_type": "ORDER", "aggregate_id": f"{prefix}{n}",
                        "event_type": "PAID", "event_payload": {}, "create_time": LONG_AGO, **fields}) + "\n"
            for n in range(count)))

    def finish_long_ago(self, count):
        self.put("E", count)
        sql(self.url, "UPDATE biz_outbox_event SET publish_status = 2, update_time = create_time "
                      "WHERE event_no LIKE 'E%'")

    def maintain(self, *flags):
        """Returns the log of one pass."""
        return self.do("relay", "--to", "stdout:", "--drain", "--upkeep-every", "1h", *flags).stderr

    def count_rows(self, table="biz_outbox_event"):
        return sql(self.url, f"SELECT COUNT(*) FROM {table}")[0][0]

    def count_days(self):
        return sql(self.url, "SELECT COALESCE(SUM(event_count), 0) FROM biz_event_stat")[0][0]

    def verdict(self):
        """Returns the exit status of `check`, and its line."""
        done = self.do("check", status=None)
        return done.returncode, done.stdout

    def assert_warns(self, *words):
        status, line = self.verdict()
        self.assertEqual(status, 1, line)
        for view in (line, self.do("stats").stdout, self.do("doctor", status=1).stdout):
            for word in words:
                self.assertIn(word, " ".join(view.split()))

    def refuse_deletion(self):
        sql(self.url, {"sqlite": "CREATE TRIGGER keep BEFORE DELETE ON biz_outbox_event BEGIN "
                                 "SELECT RAISE(ABORT, 'kept for audit'); END",
                       "postgres": "CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS "
                                   "$$BEGIN RAISE 'kept for audit'; END$$; CREATE TRIGGER keep BEFORE DELETE ON "
                                   "biz_outbox_event FOR EACH ROW EXECUTE FUNCTION keep()"}.get(
            kind, "CREATE TRIGGER keep BEFORE DELETE ON biz_outbox_event FOR EACH ROW "
                  "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'kept for audit'"))

    def test_check_warns_about_events_older_than_purge_after_until_they_are_purged(self):
        self.finish_long_ago(3)
        self.assert_warns("purge-after is 7d, but at least 3 events finished over 8d18h ago")
        self.maintain()
        self.assertEqual(self.verdict()[0], 0)

    def test_check_shows_the_error_of_a_failing_purge_until_a_purge_succeeds(self):
        self.put("S", 150, next_retry_time="2100-01-01T00:00:00Z")  # These fill the table's front.
        self.finish_long_ago(3)
        self.refuse_deletion()
        self.maintain()
        self.assert_warns("are not purged", "kept for audit")
        sql(self.url, "DROP TRIGGER keep" + (" ON biz_outbox_event" if kind == "postgres" else ""))
        self.maintain()
        self.assertEqual(self.verdict()[0], 0)

    def test_a_failing_purge_is_reported_even_if_only_a_flag_sets_the_retention(self):
        self.do("rules", "purge-after=")
        self.finish_long_ago(3)
        self.assertEqual(self.verdict()[0], 0)
        self.refuse_deletion()
        self.maintain("--purge-after", "30d")
        self.assert_warns("purge-after is 30d", "kept for audit")

    def test_check_names_a_column_missing_from_the_archive_until_init_adds_it(self):
        self.do("rules", "archive-after=1d", "purge-after=never")
        self.finish_long_ago(3)
        sql(self.url, "ALTER TABLE biz_outbox_event ADD tenant int DEFAULT 7")
        self.maintain()
        self.assert_warns("are not archived", "column tenant")
        self.do("init")
        self.maintain()
        self.assertEqual((self.count_rows("biz_outbox_event_archive"), self.verdict()[0]), (3, 0))

    def test_overdue_events_in_the_archive_also_cause_a_warning(self):
        self.finish_long_ago(3)
        self.do("archive", "--older-than", "1d")
        self.assert_warns("at least 3 events")

    def test_events_that_a_subscription_still_needs_are_not_overdue(self):
        self.do("subscriptions", "add", "crm", "--to", "stdout:")
        self.do("subscriptions", "pause", "crm")
        self.finish_long_ago(3)
        self.maintain()
        self.assertEqual(self.count_rows(), 3)
        self.assertNotIn("purge-after", self.verdict()[1])

    def test_a_purge_goes_on_without_the_table_of_daily_counts(self):
        self.finish_long_ago(3)
        sql(self.url, "ALTER TABLE biz_event_stat RENAME TO gone")
        self.assertRegex(self.maintain(), "maintenance: rollup.*biz_event_stat")
        self.assertEqual(self.count_rows(), 0)

    def test_an_event_type_too_long_for_the_daily_counts_table_is_still_purged_and_counted(self):
        if kind == "postgres":
            sql(self.url, 'ALTER TABLE biz_outbox_event ALTER event_type TYPE varchar(255) COLLATE "C"')
        else:
            collation = sql(self.url, "SHOW FULL COLUMNS FROM biz_outbox_event LIKE 'event_type'")[0][2]
            sql(self.url, f"ALTER TABLE biz_outbox_event MODIFY event_type varchar(255) COLLATE {collation} NOT NULL")
        self.finish_long_ago(2)
        self.put("S", 2, next_retry_time="2100-01-01T00:00:00Z")
        sql(self.url, f"UPDATE biz_outbox_event SET event_type = '{LONG_TYPE}', update_time = update_time "
                      "WHERE event_no IN ('E0', 'S0')")
        self.assertNotIn("tried again", self.maintain())
        self.assertEqual((self.count_rows(), self.count_days()), (2, 4))
        self.do("rollup")
        days = self.do("stats", "--daily", "--type", LONG_TYPE).stdout
        self.assertRegex(days, rf"2020-01-01 +{LONG_TYPE[:47]}\S+ +1 +0 +1 ")
        self.assertEqual(self.count_days(), 4)

    def test_the_daily_count_is_unchanged_when_events_are_deleted_by_hand_and_one_is_sent_again(self):
        self.do("rules", "purge-after=never")
        self.finish_long_ago(6000)  # So many are counted by blocks.
        self.maintain()
        for pattern, count in (("E1%", self.maintain), ("E2%", lambda: self.do("rollup")), ("E3%", self.maintain)):
            sql(self.url, f"DELETE FROM biz_outbox_event WHERE event_no LIKE '{pattern}'")
            self.do("send", "--again", "E0")
            count()
            self.assertEqual(self.count_days(), 6000, pattern)
            self.maintain()
        self.do("purge", "--older-than", "1d")
        self.maintain()
        self.assertEqual((self.count_rows(), self.count_days()), (1, 6000))


if __name__ == "__main__":
    kind = sys.argv.pop(1)
    with ExitStack() as stack:
        server = None if kind == "sqlite" else Server.of(stack, kind, *NO_SYNC_OPTIONS[kind]).start()
        if not server:  # SQLite can't widen a column.
            del Retention.test_an_event_type_too_long_for_the_daily_counts_table_is_still_purged_and_counted
        unittest.main()
