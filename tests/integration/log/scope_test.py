"""Which tables a position speaks of, and which of their rows it owes."""

import re
import time
import unittest

from tests.integration.log.case import FILE, KIND, MEMORY, only_on
from tests.integration.log.shard_case import BOTH, ShardCase

SHARDS = {"tables": "shop*"}
ONE = {"table": "shop", "layout": "debezium"}
UNPUBLISHED = "may be lost: table 'public.shop_2'" if KIND == "postgres" else None


class Floor(ShardCase):
    def seek(self, place, **options):
        for store in BOTH:
            self.waybill("consume", self.url(slot=store[:6], **options), "--store", store, "--seek", place)

    def test_refilling_the_first_gap_after_a_seek_sends_no_skipped_row_of_any_shard(self):
        self.create("shop_1", "shop_2")
        self.write("shop_1", range(1, 50))
        self.write("shop_2", [1], plus=100)
        self.seek("end", **SHARDS)
        self.write("shop_1", [50])
        self.write("shop_2", [2], plus=100)
        self.lose_log()
        self.expect([50, 102], says="may be lost", **SHARDS)

    def test_refilling_a_gap_does_not_send_rows_that_a_seek_has_skipped(self):
        self.create("shop")
        self.write("shop", [1])
        self.expect([1], **ONE)
        self.write("shop", [2, 3])
        self.seek("end", **ONE)
        self.write("shop", [4])
        self.expect([4], **ONE)
        self.write("shop", [5])
        self.lose_log()
        self.expect([5], says="may be lost", **ONE)

    def test_keys_that_restart_within_a_gap_stop_the_source_instead_of_being_skipped(self):
        self.create("shop")
        self.write("shop", [7])
        self.seek("end", **ONE)
        self.sql("DROP TABLE shop")
        self.create("shop")
        self.write("shop", [1])
        self.lose_log()
        for _ in range(2):
            self.expect([], says="--seek table", status=1, **ONE)
        self.seek("table", **ONE)
        self.expect([1], says="consumed", **ONE)

    @only_on("mariadb", "mysql9")
    def test_gap_that_cannot_be_told_from_history_stops_the_source_and_both_cures_work(self):
        self.insert([1])
        self.expect([], existing="skip")
        self.insert([2])
        self.lose_log()
        self.insert([3])
        self.expect([], says="--seek table", status=1, existing="skip")
        onward = re.search(r"without them, .* --seek (\S+)`", self.said)[1]
        self.waybill("consume", self.url(slot="memory"), "--seek", onward)
        self.assertEqual(self.drained(MEMORY, slot="memory", existing="skip"), [3])
        self.waybill("consume", self.url(slot="sqlite"), "--store", FILE, "--seek", "table")
        self.assertEqual(self.drained(FILE, slot="sqlite", existing="skip"), [1, 2, 3])

    @only_on("mariadb", "mysql9")
    def test_with_existing_skip_a_log_gap_stops_the_source_if_new_keys_have_been_below_the_skipped_keys(self):
        self.create("shop")
        self.write("shop", [50])
        self.expect([], existing="skip", **ONE)
        self.write("shop", [1])
        self.expect([1], existing="skip", **ONE)
        self.write("shop", [2])
        self.lose_log()
        self.expect([], says="--seek table", status=1, existing="skip", **ONE)

    @only_on("mariadb", "mysql9")
    def test_with_existing_skip_a_log_gap_stops_the_source_if_a_newer_row_has_a_key_in_the_skipped_range(self):
        self.sql.each("CREATE TABLE shop (id bigint PRIMARY KEY, body text, made bigint)",
                      "INSERT INTO shop VALUES (50, '1', unix_timestamp() - 60)")
        (self.folder / "source.toml").write_text(
            f'[[source]]\nurl = "{self.url(table=None, existing="skip")}"\n[source.table]\nname = "shop"\n'
            'columns = {event_payload = "body", create_time = "made"}')
        self.drain(FILE, "--config", "source.toml")
        self.sql("INSERT INTO shop VALUES (2, '1', unix_timestamp() + 3)")
        self.lose_log()
        self.assertEqual(self.drain(FILE, "--config", "source.toml", status=1), [])
        self.assertIn("--seek table", self.said)


class Pattern(ShardCase):
    def test_changing_the_table_to_a_pattern_continues_with_the_same_slot(self):
        self.create("shop", "shop_2")
        self.write("shop", [1])
        self.write("shop_2", [11])
        self.expect([1], **ONE)
        self.write("shop", [2, 3])
        self.sql("DELETE FROM shop WHERE id = 2")
        self.write("shop_2", [12])
        self.expect([2, 3, 11, 12] if KIND == "postgres" else [11, 2, 3, 12], **SHARDS)
        self.write("shop_2", [13])
        self.expect([13], **SHARDS)
        self.write("shop", [4])
        self.expect([4], **ONE)

    def test_a_change_of_the_default_slot_name_is_refused_until_the_old_slot_is_named(self):
        self.create("shop")
        for store, before, after in (FILE, ONE, SHARDS), (MEMORY, {"tables": "sho*"}, SHARDS):
            self.drain(store, **before)
            self.drain(store, status=1, **after)
            self.drain(store, slot=re.search(r"with slot=(\w+)", self.said)[1], **after)


class NewShard(ShardCase):
    def setUp(self):
        super().setUp()
        self.create("shop_1")
        self.write("shop_1", [1])
        self.expect([1], **SHARDS)
        self.write("shop_1", [2])

    def publish(self):
        for store in BOTH:
            self.sql(f"ALTER PUBLICATION {store[:6]} ADD TABLE shop_2")

    def test_open_transactions_do_not_delay_the_rows_of_other_shards(self):
        unrelated, early = self.session(), self.session()
        self.create("shop_2", "shop_3")
        unrelated("BEGIN")
        self.insert([1], unrelated)
        early("BEGIN")
        self.write("shop_2", [11], session=early)
        self.expect([2], **SHARDS)
        early("COMMIT")
        self.write("shop_2", [12])
        self.write("shop_3", [21])
        self.write("shop_1", [3])
        self.expect([21, 3, 11, 12] if KIND == "postgres" else [11, 12, 21, 3], says=UNPUBLISHED, **SHARDS)
        self.sql("ALTER TABLE shop_2 RENAME TO shop_old")
        self.expect([], **SHARDS)

    @only_on("postgres")
    def test_a_shard_created_and_published_in_one_transaction_misses_no_row(self):
        self.sql("BEGIN")
        self.create("shop_2")
        self.publish()
        self.sql("COMMIT")
        self.write("shop_2", [11, 12])
        self.sql("DELETE FROM shop_2 WHERE id = 11")
        self.expect([2, 11, 12], **SHARDS)

    @only_on("postgres")
    def test_a_shard_that_only_its_owner_may_publish_does_not_stop_other_shards(self):
        role = self.database
        self.create("shop_2")
        self.sql.each(f"CREATE ROLE {role} LOGIN REPLICATION", f"GRANT ALL ON ALL TABLES IN SCHEMA public TO {role}")
        self.write("shop_2", [11])
        self.expect([2], says="ADD TABLE .*shop_2", login=role, **SHARDS)
        self.publish()
        self.write("shop_2", [12])
        self.expect([11, 12], says=UNPUBLISHED, login=role, **SHARDS)

    @only_on("postgres")
    def test_a_shard_waits_for_an_open_transaction_without_blocking_others_or_repeating_rows(self):
        early = self.session()
        self.create("shop_2")
        early("BEGIN")
        self.write("shop_2", [11, 12])
        self.write("shop_2", [99], session=early)
        self.publish()
        for key in 3, 5:
            self.sql("BEGIN")
            for one in key, key + 1:
                self.write("shop_2", [one + 10])
                self.write("shop_1", [one])
            self.sql.each("DELETE FROM shop_2 WHERE id > 12", "COMMIT")
        self.expect([2, 3, 4, 5, 6], **SHARDS)
        early("ROLLBACK")  # The log might have its row too, which a restart would then repeat.
        for _ in range(5):
            url = self.url(slot="sqlite", in_flight=1, **SHARDS)
            done = self.waybill("consume", url, "--store", FILE, "--count", 1, "--drain")
            self.assertIn("consumed 1 event, dropped as seen before 0", done.stderr)
        self.expect(range(11, 17), says="consumed", **SHARDS)
        self.write("shop_2", [17])
        self.expect([17], **SHARDS)

    @only_on("postgres")
    def test_other_shards_are_delivered_while_a_new_shards_existing_rows_are_read(self):
        self.create("shop_2")
        self.write("shop_2", range(100, 600))

        def write_at_first(number):
            if number == 100:
                self.write("shop_2", [600])
                self.write("shop_1", [3])
                [(end,)] = self.sql("SELECT pg_current_wal_flush_lsn()")
                self.wait(lambda: self.sql("SELECT 1 FROM pg_stat_replication WHERE sent_lsn >= %s", end),
                          "the server to send the rows")
            return 200

        self.start_relay(MEMORY, answer=write_at_first, slot="memory", buffer="64KiB", **SHARDS)
        self.wait_for([3, 600])
        self.assertLess(self.arrived.index(3), self.arrived.index(599))
        self.arrived.remove(3)
        self.assertEqual(self.arrived, [2, *range(100, 601)])

    def start_mapped(self, mapping, **options):
        (self.folder / "source.toml").write_text(
            f'[[source]]\nurl = "{self.url(table=None, slot="sqlite", **SHARDS, **options)}"\n'
            f'[source.table]\nname = "shop"\n{mapping}')
        return self.start("relay", "--config", "source.toml", "--store", FILE, "--to", "stdout:")

    def wait_for_count(self, delivered):
        self.wait(lambda: self.stats()["by_status"]["succeeded"] == delivered)

    @only_on("postgres")
    def test_other_shards_are_delivered_while_the_query_for_existing_rows_is_slow(self):
        self.create("shop_2")
        self.write("shop_2", [11])
        self.sql("SELECT pg_advisory_lock(11)")
        slow = 'layout = "debezium"\nfilter = "pg_advisory_xact_lock_shared(t.id) IS NOT NULL"'
        relay = self.start_mapped(slow)
        self.wait(lambda: self.sql("SELECT 1 FROM pg_locks WHERE objid = 11 AND NOT granted"))
        self.write("shop_1", [3])
        self.wait_for_count(3)
        self.stop(relay)
        self.assertNotIn("trying again", self.log())
        self.sql("SELECT pg_advisory_unlock(11)")
        self.assertEqual(self.drained(slot="sqlite", **SHARDS), [11])

    @only_on("postgres")
    def test_a_shard_that_cannot_be_published_blocks_no_scheduled_event_and_causes_no_reconnect(self):
        role = self.database
        self.expect([2], **SHARDS)
        self.sql.each("ALTER TABLE shop_1 ADD state text DEFAULT 'NEW', ADD due bigint",
                      "CREATE TABLE shop_2 (LIKE shop_1 INCLUDING ALL)", f"CREATE ROLE {role} LOGIN REPLICATION",
                      f"GRANT ALL ON ALL TABLES IN SCHEMA public TO {role}", f"ALTER TABLE shop_2 OWNER TO {role}",
                      f"GRANT CREATE ON DATABASE {role} TO {role}", "CREATE TABLE shop_3 (LIKE shop_1 INCLUDING ALL)")
        self.start_mapped('status = {pending = "NEW", succeeded = "DONE"}\ncolumns = {event_payload = "payload", '
                          'publish_status = "state", next_retry_time = "due"}', login=role)
        self.wait_for_log("ADD TABLE")
        sender = "SELECT active_pid FROM pg_replication_slots WHERE slot_name = 'sqlite' AND active"
        before = self.wait(lambda: self.sql(sender))
        self.sql(f"INSERT INTO shop_1 (id, payload, due) VALUES (3, '3', {int(time.time()) + 7})")
        self.wait_for_count(3)
        self.assertEqual(self.sql(sender), before)
        self.assertIn("ADD TABLE", self.waybill("check", "--store", FILE, status=None).stdout)


if __name__ == "__main__":
    unittest.main()
