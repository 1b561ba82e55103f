"""What `doctor` and `check` say of ids that the writers give. own_tables_test.py runs these on each database."""

import tempfile
import time
from pathlib import Path

OUTBOX = "biz_outbox_event"


class WritersIds:
    def test_explicit_ids_that_contradict_the_order_of_writing_fail_the_check_for_a_day(self):
        self.waybill("init")
        self.insert("first", id=9 << 50, create_time=self.time(0.1), publish_status=2)
        self.insert("backdated", create_time=self.time(0.05), publish_status=2)
        self.insert("of another", id=7 << 50, aggregate_id="2", create_time=self.time(0.2), publish_status=2)
        self.assertEqual(self.findings(), {})
        self.insert("second", id=8 << 50, create_time=self.time(0.3), publish_status=2)
        self.assertRegex(self.findings()["id-order"], "second of ORDER 1 was written after first.*Snowflake")
        self.assertRegex(self.waybill("check", status=1).stdout, "second of ORDER 1 was written after first")
        self.sql(f"UPDATE {OUTBOX} SET create_time = '{self.time(-24 * 3600)}' WHERE event_no = 'second'")
        self.assertEqual(self.findings(), {})

    def test_doctor_warns_when_auto_increment_ids_are_mixed_with_snowflake_ids(self):
        self.waybill("init")
        for number, own_id in (("first", 9 << 50), ("twin", (9 << 50) + 1), ("own", (9 << 50) + (1 << 22))):
            self.insert(number, id=own_id, create_time=self.time(0.1), publish_status=2)
        self.assertEqual(self.findings(), {})
        self.insert("given", id=(9 << 50) + (1 << 22) + 1, create_time=self.time(5), publish_status=2)
        self.assertRegex(self.findings()["mixed-ids"], "event own has an id of its writer's own.* id of given")

    def create_follows(self, has_status=True, order="", key="BIGINT PRIMARY KEY"):
        """Creates a table with counts of microseconds as its times, and returns the flags that name it."""
        self.sql("DROP TABLE IF EXISTS follows")
        self.sql(f"CREATE TABLE follows (id {key}, who INT, body TEXT, made BIGINT, sent INT DEFAULT 0)")
        config = Path(self.enterContext(tempfile.TemporaryDirectory())) / "waybill.toml"
        config.write_text(f'[table]\nname = "follows"\n{order}\n[table.columns]\nevent_payload = "body"\n'
                          'aggregate_id = "who"\ncreate_time = "made"\n' +
                          'publish_status = "sent"\n[table.status]\npending = 0\nsucceeded = 1\n' * has_status)
        return "--config", config

    def follow_and_unfollow(self, keys=(7 << 60, 2 << 60)):
        for key, body, minutes_ago in zip(keys, ("1", "2"), (40, 1), strict=True):
            self.sql("INSERT INTO follows (id, who, body, made) VALUES (?, 7, ?, ?)", key, body,
                     int((time.time() - 60 * minutes_ago) * 1e6))

    def bodies(self, config):
        return self.waybill("relay", "--drain", "--to", "stdout:?format=payload", *config).stdout.split()

    def test_the_first_init_asks_for_the_order_if_the_writers_keys_would_reverse_waiting_rows(self):
        for key, keys in ("BIGINT PRIMARY KEY", (9, 3)), (self.generated_key, (7 << 60, 2 << 60)):
            config = self.create_follows(key=key)
            self.follow_and_unfollow(keys)
            for words in (), ("--print-sql",):
                self.assertRegex(self.waybill("init", *config, *words, status=1).stderr, "written after.*order = ")
        config = self.create_follows(order='order = "made"')
        self.follow_and_unfollow()
        self.waybill("init", *config)
        self.assertEqual(self.bodies(config), ["1", "2"])
        self.assertNotIn("order = ", self.waybill("doctor", *config, status=None).stdout)

    def test_rows_without_a_status_are_first_copied_by_their_time_if_the_writers_give_the_keys(self):
        config = self.create_follows(has_status=False)
        self.follow_and_unfollow()
        self.waybill("init", *config)
        self.assertEqual(self.bodies(config), ["1", "2"])

    def test_keys_that_the_writers_give_get_a_warning_and_fail_the_check_once_they_reverse_an_aggregate(self):
        config = self.create_follows()
        self.assertIn("which the database does not generate", self.waybill("init", *config).stderr)
        self.waybill("check", *config)
        self.follow_and_unfollow()
        self.bodies(config)
        self.assertIn("was written after row", self.waybill("check", *config, status=1).stdout)

    def test_keys_that_the_database_gives_keep_their_order_whatever_the_times_say(self):
        config = self.create_follows(key=self.generated_key)
        self.follow_and_unfollow((2, 1))
        self.assertNotIn("order = ", self.waybill("init", *config).stderr)
        self.assertEqual(self.bodies(config), ["2", "1"])
        self.waybill("check", *config)
