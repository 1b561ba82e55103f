"""What administrators and deployments do to a database while its producers and relays go on."""

import json
import unittest
from concurrent.futures import ThreadPoolExecutor

from tests.stores.postgres_operation.case import Case, shared_database
from tests.support.testkit import Writer, changed, postgres_program, run, sql, waybill


class Maintenance(Case):
    def start_traffic(self, url):
        self.relays.start(url, "--batch", "10")
        self.writer = Writer.inserting(self.stack, url, self.events, batch=2)

    def add_traffic(self):
        """Returns while it flows."""
        self.writer.allowed += 200
        self.relays.await_count(self.writer.allowed - 190)

    def finish(self):
        self.add_traffic()
        self.expect(range(self.writer.allowed))
        self.assertEqual(self.writer.errors, [])
        self.stop_relays()

    def test_a_dump_taken_during_writes_restores_to_a_working_store(self):
        url, copy = self.new_store(), shared_database(self.stack)
        self.start_traffic(url)
        self.add_traffic()
        dump = run(postgres_program("pg_dump"), url).stdout
        self.finish()
        run(postgres_program("psql"), "--no-psqlrc", "--set=ON_ERROR_STOP=1", copy, stdin=dump)
        sql(copy, "UPDATE biz_outbox_event SET lock_until = now() WHERE publish_status = 1")
        sql(copy, self.events.insert(range(500)))
        self.relays.start(copy, "--retry", "100ms")
        self.expect(range(500), repetitions=True)
        self.relays.await_settlement(copy)

    def test_a_repeated_init_waits_for_no_writer_and_no_dump(self):
        url = self.new_store()
        self.start_traffic(url)
        application = self.session(url)
        application("BEGIN")
        for (table,) in application("SELECT tablename FROM pg_tables WHERE schemaname = 'public'"):
            application(f"LOCK TABLE {table} IN ROW EXCLUSIVE MODE")  # as an open INSERT does
        self.add_traffic()
        waybill("init", url)
        self.finish()

    def test_several_first_inits_at_once_all_succeed(self):
        url = shared_database(self.stack)
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda _: waybill("init", url), range(4)))
        self.events.put(url, range(5))

    def test_delivery_continues_through_reindex_vacuum_full_and_alter_table(self):
        url = self.new_store()
        self.start_traffic(url)
        for statement in ("REINDEX TABLE CONCURRENTLY biz_outbox_event", "VACUUM FULL biz_outbox_event", "ANALYZE",
                          "ALTER TABLE biz_outbox_event ADD tenant text",
                          "ALTER TABLE biz_outbox_event ALTER remark TYPE text"):
            self.add_traffic()
            sql(url, statement)
        self.finish()

    def test_events_are_delivered_after_truncate_restart_identity_reuses_their_ids(self):
        url = self.new_store()
        self.webhook.subscribe(url)
        self.relays.start(url, *self.webhook.flags)
        sql(url, self.events.insert(range(100)))
        self.expect(range(100), subscribed=True)
        self.relays.await_settlement(url)
        sql(url, "TRUNCATE biz_outbox_event RESTART IDENTITY")
        sql(url, self.events.insert(range(100, 110)))
        self.expect(range(110), subscribed=True)

    def test_put_does_not_drop_a_new_event_as_a_duplicate_when_the_id_sequence_is_behind(self):
        """A sequence lags behind its table after logical replication, or a restore of the rows alone."""
        url = self.new_store()
        sql(url, self.events.insert(range(10)))
        sql(url, "ALTER TABLE biz_outbox_event ALTER id RESTART")
        done = self.events.put(url, range(10, 13), status=None)
        self.assertIn((done.returncode, sql(url, "SELECT count(*) FROM biz_outbox_event")[0][0]), [(0, 13), (1, 10)],
                      done.stderr)

    def test_all_tables_can_be_published_for_logical_replication(self):
        """The server then refuses UPDATE and DELETE on a table without a primary key."""
        url = self.new_store()
        sql(url, "CREATE PUBLICATION everything FOR ALL TABLES")
        for (table,) in sql(url, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'"):
            sql(url, f"DELETE FROM {table} WHERE false")

    def test_doctor_names_a_slot_that_nobody_reads(self):
        url = self.server("primary").start().url
        waybill("init", url)
        self.assertNotIn("pg_drop", waybill("doctor", url, status=None).stdout)
        sql(url, "SELECT pg_create_physical_replication_slot('debezium', true)")
        found = next(one for one in map(json.loads, waybill("doctor", url, "--json", status=None).stdout.splitlines())
                     if one["name"] == "slots")
        self.assertRegex("{level}: {detail}".format(**found), "warning: .* debezium, which holds .* of WAL")
        sql(url, found["advice"].partition(", run ")[2])
        self.assertEqual(sql(url, "SELECT slot_name FROM pg_replication_slots"), [])

    def test_commands_on_a_store_leave_the_events_of_a_store_in_another_schema_untouched(self):
        url = self.new_store()
        sql(url, 'CREATE SCHEMA "Other Shop"')
        other = changed(url, schema="Other%20Shop")
        waybill("init", other)
        self.events.put(url, range(500, 505))
        self.tour(other)
        self.assertEqual(self.stats(url)["by_status"]["pending"], 5)


if __name__ == "__main__":
    unittest.main()
