"""Which tables of a pattern are followed: a new shard joins, and a table with copied or older rows is asked about."""

import unittest

from tests.integration.log.case import FILE, KIND, MEMORY, only_on
from tests.integration.log.shard_case import BOTH, ShardCase

SHARDS = {"tables": "shop*"}
IS_POSTGRES = KIND == "postgres"


class Members(ShardCase):
    def setUp(self):
        super().setUp()
        self.create("shop_1", "shop_2")
        self.write("shop_1", [1, 2, 3])
        self.expect([1, 2, 3], **SHARDS)

    def move(self, table, condition):
        self.create(table)
        self.sql.each(f"INSERT INTO {table} SELECT * FROM shop_1 WHERE {condition}",
                      f"DELETE FROM shop_1 WHERE {condition}")

    def test_copied_and_moved_rows_are_not_sent_and_the_other_tables_go_on(self):
        self.create("shop_backup")
        self.sql("INSERT INTO shop_backup SELECT * FROM shop_1 WHERE id = 3")
        self.move("shop_history", "id < 3")
        self.sql.each("CREATE TABLE shop_0 AS SELECT * FROM shop_1", "CREATE TABLE shop_00 (n integer PRIMARY KEY)",
                      "INSERT INTO shop_00 VALUES (1)")
        self.write("shop_2", [4])
        self.expect([4], says="consumed", **SHARDS)
        for table in "shop_backup", "shop_history", "shop_0", "shop_00":
            self.assertRegex(self.said, rf"other_tables=\w+\.{table} .*own_tables=\w+\.{table};")
        self.assertNotIn("may be lost", self.said)
        self.sql("INSERT INTO shop_history SELECT * FROM shop_1")
        self.write("shop_2", [5])
        self.expect([5], **SHARDS)
        self.expect([], other_tables="shop_backup,shop_h*,shop_0*", **SHARDS)
        self.assertNotIn("warning", self.said)

    def test_rows_moved_out_of_a_shard_a_second_time_are_not_sent_again(self):
        self.move("shop_january", "id = 1")
        self.move("shop_february", "id = 2")
        self.expect([], says="shop_february are not sent", **SHARDS)

    def test_the_options_own_tables_and_new_rows_of_send_all_or_only_new_rows_of_a_table_with_copied_rows(self):
        self.move("shop_all", "id < 3")
        self.create("shop_new")
        self.sql("INSERT INTO shop_new SELECT * FROM shop_1")
        self.expect([], **SHARDS)
        self.write("shop_all", [4])
        answers = {"own_tables": "shop_all", "new_rows_of": "shop_new", "existing": "skip", **SHARDS}
        self.assertEqual(self.drained(MEMORY, slot="memory", **answers), [1, 2, 4])
        self.assertEqual(self.drained(MEMORY, slot="memory", **answers), [])
        self.write("shop_all", [5])
        self.write("shop_new", [6])
        self.assertEqual(self.drained(MEMORY, slot="memory", **SHARDS), [5, 6])
        self.assertNotIn("warning", self.said)

    def test_a_history_table_created_during_a_gap_in_the_log_is_not_sent_but_a_new_shard_is(self):
        self.move("shop_history", "id < 3")
        self.create("shop_3")
        self.write("shop_3", [4])
        self.lose_log()
        for store in BOTH:
            self.assertLessEqual({4}, (sent := set(self.drained(store, slot=store[:6], **SHARDS))))
            self.assertFalse({1, 2} & sent)
            self.assertIn("shop_history are not sent", self.said)

    def test_old_rows_of_a_table_that_is_renamed_into_the_pattern_are_not_sent(self):
        self.create("archive")
        self.write("archive", [7])
        self.sql("ALTER TABLE archive RENAME TO shop_archive")
        self.write("shop_2", [4])
        self.expect([4], says="shop_archive.*not sent.*other_tables=", **SHARDS)

    def test_a_dropped_scratch_table_is_ignored_and_the_rows_of_a_dropped_shard_are_still_delivered(self):
        self.sql.each("CREATE TABLE shop_scratch (n integer PRIMARY KEY)", "INSERT INTO shop_scratch VALUES (1)",
                      "DROP TABLE shop_scratch", "BEGIN")
        self.create("shop_3")
        self.sql.each(*[f"ALTER PUBLICATION {store[:6]} ADD TABLE shop_3" for store in BOTH] * IS_POSTGRES, "COMMIT")
        self.write("shop_3", [4])
        self.sql("DROP TABLE shop_3")
        self.expect([4], **SHARDS)
        self.expect([], **SHARDS)
        self.assertNotIn("warning", self.said)

    def test_other_tables_excludes_a_table_that_matches_the_pattern(self):
        self.write("shop_1", [4])
        self.write("shop_2", [5])
        self.expect([4], other_tables="shop_2", **SHARDS)

    def test_check_reports_a_table_of_moved_rows_until_that_table_is_dropped(self):
        self.start_relay(FILE, slot="sqlite", **SHARDS)
        self.wait_for_log("consuming")
        self.move("shop_history", "id < 3")
        self.wait(lambda: "other_tables=" in self.waybill("check", "--store", FILE, status=None).stdout)
        self.write("shop_2", [4])
        self.wait_for([4])
        self.sql("DROP TABLE shop_history")
        self.wait(lambda: "other_tables=" not in self.waybill("check", "--store", FILE, status=None).stdout)
        self.assertEqual(self.arrived, [4])

    @only_on("postgres")
    def test_a_table_that_holds_copied_rows_is_not_added_to_the_publication(self):
        self.move("shop_history", "id < 3")
        self.expect([], **SHARDS)
        self.assertEqual(self.sql("SELECT FROM pg_publication_tables WHERE tablename = 'shop_history'"), [])


class Times(ShardCase):
    def follow(self):
        (self.folder / "source.toml").write_text(
            f'[[source]]\nurl = "{self.url(table=None, time_zone="UTC", **SHARDS)}"\n[source.table]\nname = "shop"\n'
            'columns = {event_payload = "body", create_time = "made"}')
        return [event["event_payload"] for event in self.drain(FILE, "--config", "source.toml")]

    def test_a_new_table_whose_first_row_predates_the_table_is_reported_and_not_sent(self):
        now = "extract(epoch FROM now())" if IS_POSTGRES else "unix_timestamp()"
        for table, key, age, sent in ("shop_1", 1, 0, [1]), ("shop_2", 2, 0, [2]), ("shop_old", 3, 86400, []):
            self.sql.each(f"CREATE TABLE {table} (id bigint PRIMARY KEY, body text, made bigint)",
                          f"INSERT INTO {table} VALUES ({key}, '{key}', {now} - {age})")
            self.assertEqual(self.follow(), sent)
        self.assertIn("older than itself", self.said)
        self.sql(f"INSERT INTO shop_2 VALUES (4, '4', {now} - 86400)")
        self.assertEqual(self.follow(), [4])


if __name__ == "__main__":
    unittest.main()
