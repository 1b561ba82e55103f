"""PostgreSQL's slots and publications, as they are operated."""

import unittest

from tests.integration.log.case import FILE, MEMORY, Case, new_server
from tests.support.testkit import LOG_OPTIONS, postgres_program


class Slot(Case):
    def slots(self):
        return [name for (name,) in self.sql("SELECT slot_name FROM pg_replication_slots")]

    def test_the_source_waits_for_the_lock_of_a_reader_that_is_shutting_down(self):
        """A real session can't be ended in time on a busy machine, so the lock's function refuses every other call."""
        self.sql(f"""
            CREATE SEQUENCE tries;
            CREATE FUNCTION pg_try_advisory_lock(integer, integer) RETURNS boolean LANGUAGE sql
                AS $$SELECT mod(nextval('tries'), 2) = 0$$;
            ALTER DATABASE {self.database} SET search_path = public, pg_catalog""")
        self.insert([1])
        self.assertEqual(self.drained(), [1])
        self.waybill("consume", self.url(), "--store", FILE, "--remove")
        self.assertEqual((self.slots(), self.sql("SELECT last_value FROM tries")), ([], [(4,)]))

    def test_removing_the_source_deletes_its_slot_publication_and_saved_position(self):
        self.insert(range(30))
        self.waybill("consume", self.url(in_flight=5), "--store", FILE, "--count", 5)
        self.assertEqual(len(self.slots()), 1)
        self.waybill("consume", self.url(), "--store", FILE, "--remove")
        self.assertEqual((self.slots(), self.sql("SELECT * FROM pg_publication")), ([], []))
        self.assertEqual(self.sql("SELECT * FROM waybill_log_position"), [])
        self.assertEqual(len(self.drained()), 30)
        self.assertNotIn("may be lost", self.said)
        self.assertEqual(len(self.slots()), 1)

    def test_removing_the_source_keeps_slots_and_publications_that_others_have_created(self):
        self.sql("CREATE PUBLICATION ours FOR TABLE outboxevent")
        for kind, argument in ("logical", "pgoutput"), ("physical", True):
            self.sql(f"SELECT pg_create_{kind}_replication_slot('ours_first', %s)", argument)
            self.insert([len(kind)])
            self.assertIn(len(kind), self.drained(slot="ours"))
            self.waybill("consume", self.url(slot="ours"), "--store", FILE, "--remove")
            self.assertEqual(self.sql("SELECT slot_name FROM pg_replication_slots"), [("ours_first",)])
            self.assertEqual(self.sql("SELECT pubname FROM pg_publication"), [("ours",)])
            self.drop_slots()

    def test_application_can_update_a_table_without_a_replica_identity(self):
        self.drain()
        self.insert([1])
        self.sql.each("ALTER TABLE outboxevent REPLICA IDENTITY NOTHING", "UPDATE outboxevent SET type = 'x'",
                      "DELETE FROM outboxevent")
        self.assertEqual(self.drained(), [1])

    def test_slot_that_is_gone_is_a_loss_and_the_table_is_read_again(self):
        for store in MEMORY, FILE:
            self.drain(store, slot=store[:6])
            self.insert([len(store)])
            self.drop_slots()
            self.assertIn(len(store), self.drained(store, slot=store[:6]))
            self.assertRegex(self.said, "may be lost: slot .* is gone")
        self.assert_loss("is gone")
        self.drain(slot="sqlite")
        self.assertNotIn("may be lost", self.said)

    def test_slot_that_another_program_holds_is_no_standby(self):
        self.drain(slot="held")
        other = self.start("--dbname", self.url(table=None), "--slot=held", "--start", "--no-loop", "--file=/dev/null",
                           "--option=proto_version=1", "--option=publication_names=held",
                           program=postgres_program("pg_recvlogical"))
        self.wait(lambda: self.sql("SELECT 1 FROM pg_replication_slots WHERE active"))
        self.start_relay(FILE, slot="held")
        self.wait(lambda: "(pg_recvlogical)" in self.waybill("check", "--store", FILE, status=None).stdout)
        self.assertNotEqual(self.waybill("check", "--store", FILE, status=None).returncode, 0)
        self.assertIn("no relay", self.doctor(1, slot="held")["log-slot-reader"]["detail"])
        other.kill()
        self.insert([1])
        self.wait_for([1])
        self.assertNotIn("log-slot-reader", self.doctor(0, slot="held"))

    def test_an_invalidated_slot_is_reported_as_a_loss_and_the_table_is_read_again(self):
        self.use(new_server(self.stack, "--max-slot-wal-keep-size=1MB", "--wal-keep-size=0").start())
        self.drain()
        for number in range(4):
            self.insert([number])
            self.sql.each("SELECT pg_switch_wal()", "CHECKPOINT")
        self.assertIn("given up", self.doctor(2)["log-slot"]["detail"])
        self.assertEqual(self.drained(), [0, 1, 2, 3])
        self.assert_loss("max_slot_wal_keep_size")

    def test_restoring_a_store_to_before_its_slot_is_reported_as_a_loss(self):
        self.drain()
        self.waybill("backup", "--store", FILE, "old.db")
        self.insert([1])
        self.drain()
        for file in self.folder.glob("events.db*"):
            file.unlink()
        (self.folder / "old.db").rename(self.folder / "events.db")
        self.assertEqual(self.drained(), [1])
        self.assert_loss("ahead of the store's position")

    def test_a_table_recreated_while_the_relay_runs_is_published_again(self):
        self.start_relay(FILE)
        self.wait_for_log("consuming")
        self.insert([1])
        self.sql("DROP TABLE outboxevent")
        self.create_outbox()
        self.insert([2])
        self.wait_for_log("may be lost: .*not in its publication")
        self.insert([3])
        self.wait_for([2, 3])

    def test_debeziums_slot_can_be_taken_over_and_its_publication_survives_consume_remove(self):
        self.insert([1])
        self.sql.each("CREATE PUBLICATION dbz_publication FOR ALL TABLES",
                      "SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')",
                      "CREATE TABLE other (n integer PRIMARY KEY)", "INSERT INTO other VALUES (1)")
        self.insert([2])
        self.sql("DELETE FROM outboxevent")
        self.assertIn("slot=debezium", self.doctor(1)["log-other-slot"]["advice"])
        self.drain(slot="debezium", status=1)
        self.assertIn("publication=", self.said)
        self.assertEqual(self.drained(slot="debezium", publication="dbz_publication", existing="skip"), [2])
        self.waybill("consume", self.url(slot="debezium", publication="dbz_publication"), "--remove")
        self.assertEqual((self.slots(), self.sql("SELECT pubname FROM pg_publication")), ([], [("dbz_publication",)]))

    def test_an_unused_foreign_slot_starts_with_the_existing_rows_and_a_used_one_does_not(self):
        self.insert([1])
        for slot in "fresh", "used":
            self.sql.each(f"CREATE PUBLICATION {slot} FOR TABLE outboxevent",
                          f"SELECT pg_create_logical_replication_slot('{slot}', 'pgoutput')")
        self.insert([2])
        self.sql("SELECT FROM pg_logical_slot_get_binary_changes('used', NULL, NULL, 'proto_version', '1', "
                 "'publication_names', 'used')")
        self.insert([3])
        self.assertEqual(self.drained(MEMORY, slot="fresh"), [1, 2, 3])
        self.assertEqual(self.drained(MEMORY, slot="used"), [3])
        self.assertIn("--seek table", self.said)

    def test_recreating_the_table_of_a_slot_without_a_stored_position_is_reported_as_a_loss(self):
        self.drain(MEMORY)
        self.sql("DROP TABLE outboxevent, waybill_log_position")
        self.create_outbox()
        self.insert([1])
        self.assertEqual(self.drained(MEMORY), [1])
        self.assertIn("may be lost", self.said)

    def test_a_role_that_cannot_store_a_position_tracks_the_initial_read_with_a_second_slot(self):
        role = self.database
        self.sql.each(f"CREATE ROLE {role} LOGIN REPLICATION", f"GRANT SELECT ON outboxevent TO {role}",
                      "REVOKE CREATE ON SCHEMA public FROM PUBLIC", "CREATE PUBLICATION own FOR TABLE outboxevent")
        self.insert(range(3), note="x" * 3000)
        self.drain(MEMORY + "?max_payload=2000", status=1, login=role, slot="own")
        self.assertEqual(sorted(self.slots()), ["own", "own_first"])
        self.assertEqual(self.drained(MEMORY, login=role, slot="own"), [0, 1, 2])
        self.assertEqual((self.slots(), self.drained(MEMORY, login=role, slot="own")), (["own"], []))
        self.assertIn("lacks the rights", self.doctor(0, login=role, slot="own")["log-record"]["detail"])

    def test_the_position_table_is_not_created_if_another_publication_would_replicate_it(self):
        self.sql("CREATE PUBLICATION everything FOR ALL TABLES")
        self.insert([1])
        self.assertEqual(self.drained(), [1])
        self.assertEqual(self.sql("SELECT to_regclass('waybill_log_position')"), [(None,)])
        self.assertIn("publication everything", self.doctor(0)["log-record"]["detail"])

    def test_existing_rows_with_random_uuid_keys_are_delivered_in_insertion_order(self):
        self.sql("ALTER TABLE outboxevent ALTER id SET DEFAULT gen_random_uuid()")
        for first in range(0, 30, 3):
            self.sql("BEGIN; " + "".join("INSERT INTO outboxevent (aggregatetype, aggregateid, type, payload) VALUES "
                                         f"('Order', '1', 'Paid', '{{\"n\": {n}}}'); " for n in range(first, first + 3))
                     + "COMMIT")
        for _ in range(3):
            self.waybill("consume", self.url(in_flight=4), "--store", FILE, "--count", 4)
        self.assertEqual(self.drained(), list(range(30)))
        self.assertRegex(self.said, "(?s)may not be the order of their commits.*seen before 0")

    def test_a_swapped_or_newly_partitioned_table_is_followed_with_a_publication_of_all_tables(self):
        self.sql("CREATE PUBLICATION everything FOR ALL TABLES")
        self.drain(MEMORY, publication="everything")
        self.insert([1])
        self.sql.each("CREATE TABLE fresh (LIKE outboxevent INCLUDING ALL)",
                      "INSERT INTO fresh SELECT * FROM outboxevent",
                      "ALTER TABLE outboxevent RENAME TO old", "ALTER TABLE fresh RENAME TO outboxevent")
        self.insert([2])
        self.sql("INSERT INTO old SELECT * FROM outboxevent WHERE id = 'E00002'")
        self.insert([3])
        self.assertEqual(self.drained(MEMORY, publication="everything"), [1, 2, 3])
        self.sql.each("DROP TABLE outboxevent",
                      "CREATE TABLE outboxevent (LIKE old INCLUDING ALL) PARTITION BY LIST (id)",
                      "CREATE TABLE rest PARTITION OF outboxevent DEFAULT")
        self.insert([4])
        self.insert([5])
        self.assertEqual(self.drained(MEMORY, publication="everything"), [4, 5])
        self.assertIn("may be lost", self.said)

    def test_doctor_names_what_keeps_rows_or_columns_out_of_the_log(self):
        role = self.database
        self.sql.each("CREATE PUBLICATION part FOR TABLE outboxevent (id, aggregatetype, aggregateid, payload) "
                      "WHERE (id <> 'x')", f"CREATE ROLE {role} LOGIN REPLICATION",
                      "ALTER TABLE outboxevent ENABLE ROW LEVEL SECURITY", f"GRANT SELECT ON outboxevent TO {role}")
        findings = self.doctor(2, publication="part", login=role)
        self.assertIn("lacks the column type", findings["log-column-list"]["detail"])
        self.assertLessEqual({"log-row-filter", "log-row-security"}, findings.keys())
        self.sql.each("DROP PUBLICATION part", "ALTER TABLE outboxevent SET UNLOGGED")
        self.assertIn("SET LOGGED", self.doctor(2)["log-table"]["advice"])

    def test_prepared_transaction_is_delivered_at_its_commit(self):
        self.drain()
        for number in 1, 2:
            self.sql("BEGIN")
            self.insert([number])
            self.sql(f"PREPARE TRANSACTION 'x{number}'")
        self.insert([3])
        self.assertEqual(self.drained(), [3])
        self.sql.each("ROLLBACK PREPARED 'x1'", "COMMIT PREPARED 'x2'")
        self.assertEqual(self.drained(), [2])

    def test_first_start_waits_for_an_open_transaction_and_says_so(self):
        writer = self.session()
        writer("BEGIN")
        self.insert([1], writer)
        self.drain(timeout="1s", status=1)
        self.assertIn("open transactions", self.said)
        writer("COMMIT")
        self.assertEqual(self.drained(), [1])
        self.assertNotIn("may be lost", self.said)

    def test_a_partitioned_table_is_followed_with_quoted_names_and_escaped_bytea_output(self):
        self.sql.each("CREATE SCHEMA \"Sales\"", f"ALTER DATABASE {self.database} SET bytea_output = 'escape'",
                      "CREATE TABLE \"Sales\".\"Outbox\" (id integer PRIMARY KEY, body bytea) PARTITION BY RANGE (id)",
                      "CREATE TABLE low PARTITION OF \"Sales\".\"Outbox\" FOR VALUES FROM (0) TO (10)")
        (self.folder / "source.toml").write_text(f'[[source]]\nurl = "{self.url(table=None)}"\n[source.table]\n'
                                                 'name = "Sales.Outbox"\ncolumns = {event_payload = "body"}')
        self.drain(FILE, "--config", "source.toml")
        self.sql.each("CREATE TABLE high PARTITION OF \"Sales\".\"Outbox\" DEFAULT",
                      "INSERT INTO \"Sales\".\"Outbox\" VALUES (1, 'é'), (11, '[2]')")
        self.assertEqual([one["event_payload"] for one in self.drain(FILE, "--config", "source.toml")],
                         ["é", [2]])

    def test_the_statements_that_doctor_advises_are_enough_for_a_role_to_follow_the_wal(self):
        self.use(new_server(self.stack, "--wal-level=replica").start())
        self.sql("CREATE ROLE reader LOGIN")
        self.insert([1])
        lines = self.waybill("doctor", "--from", self.url(login="reader"), status=2).stdout
        advice = [line.partition("-> ")[2] for line in lines.splitlines() if "-> " in line]
        self.assertEqual(len(advice), 4, lines)
        self.assertIn("wal_level = logical", advice[0])
        self.sql.each(*(one.removeprefix("as the table's owner: ") for one in advice[1:]))
        self.server.stop()
        self.server.options = LOG_OPTIONS["postgres"]
        self.server.start()
        self.assertEqual(self.drained(MEMORY, login="reader"), [1])
        self.assertRegex(self.doctor(0, login="reader")["log-slot"]["detail"], r"holds \d+ \w+ of log")

    def test_the_source_never_acts_as_a_synchronous_standby(self):
        settings = "--synchronous-standby-names=*", "--synchronous-commit=local"
        self.use(new_server(self.stack, *settings).start())
        self.assertIn("log-synchronous", self.doctor(1))
        # The periodic status also clears flush_lsn. With this timeout it comes too late to hide a fault.
        self.start_relay(FILE, timeout="1h")
        self.insert([1])
        self.wait_for([1])
        self.wait(lambda: self.sql("SELECT 1 FROM pg_replication_slots HAVING count(*) = 1"))
        end = self.sql("SELECT pg_current_wal_insert_lsn()")[0][0]
        self.insert([2])
        self.wait(lambda: self.sql("SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn > %s", end))
        self.wait(lambda: self.sql("SELECT 1 FROM pg_stat_replication WHERE write_lsn > '0/0' AND flush_lsn IS NULL"))

    def test_a_stuck_event_does_not_block_server_shutdown_and_a_failover_without_a_slot_is_reported(self):
        self.use(new_server(self.stack).start())
        self.drain()
        relay = self.start_relay(MEMORY, "--retry", "1h", answer=lambda n: 500 if n == 1 else 200, slot="held")
        self.wait_for_log("consuming")
        self.insert([1, 2])
        self.wait_for([2])
        standby = new_server(self.stack).follow(self.server)
        self.server.stop()
        self.assertIn("database system is shut down", self.server.logged())
        self.stop(relay)
        standby.promote()
        self.server = standby
        self.assertEqual(self.drained(), [1, 2])
        self.assert_loss("as after a failover")


if __name__ == "__main__":
    unittest.main()
