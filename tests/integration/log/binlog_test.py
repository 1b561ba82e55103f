"""The binary logs of MySQL and MariaDB, as they are operated."""

import unittest

from tests.integration.log.case import FILE, KIND, MEMORY, Case, new_server, only_on
from tests.support.testkit import VirtualAddress, changed, eventually

IS_MARIADB = KIND == "mariadb"


class Binlog(Case):
    def set_globally(self, name, value):
        [(before,)] = self.sql(f"SELECT @@global.{name}")
        self.stack.callback(self.session(), f"SET GLOBAL {name} = %s", before)
        self.sql(f"SET GLOBAL {name} = %s", value)

    def purge(self):
        def has_one_file():
            self.sql(f"PURGE BINARY LOGS TO '{self.sql('SHOW BINARY LOGS')[-1][0]}'")
            return len(self.sql("SHOW BINARY LOGS")) == 1

        self.sql("FLUSH BINARY LOGS")
        (self.folder / "log").touch()
        self.wait(has_one_file)

    def prepare(self, name, numbers, **how):
        session = self.session()
        session(f"XA START '{name}'")
        self.insert(numbers, session, **how)
        session.each(f"XA END '{name}'", f"XA PREPARE '{name}'")
        return session

    def test_xa_transaction_is_delivered_at_its_commit_also_after_a_restart(self):
        self.drain()
        large = range(100, 400)
        sessions = [self.prepare("a", [1]), self.prepare("b", [2]), self.prepare("c", large, note="x" * 9000)]
        self.insert([3])
        self.assertEqual(self.drained(), [3])
        for session, end in zip(sessions, ["ROLLBACK 'a'", "COMMIT 'b'", "COMMIT 'c'"], strict=True):
            session(f"XA {end}")
        self.sql("XA START 'd'")
        self.insert([4])
        self.sql.each("XA END 'd'", "XA COMMIT 'd' ONE PHASE")
        self.assertEqual(self.drained(), [2, *large, 4])
        self.assertEqual(self.drained(), [])
        self.assertIn("seen before 0", self.said)

    def test_first_start_waits_for_a_prepared_transaction(self):
        session = self.prepare("early", [1])
        self.drain(status=1)
        self.assertIn("XA RECOVER", self.said)
        session("XA COMMIT 'early'")
        self.assertEqual(self.drained(), [1])

    @only_on("mariadb")  # MySQL 9 takes them out of its log.
    def test_rows_rolled_back_to_a_savepoint_are_not_delivered_though_the_binlog_has_them(self):
        self.sql("CREATE TABLE untransacted (n integer) ENGINE = MyISAM")
        self.drain()
        self.sql("BEGIN")
        self.insert([1])
        self.sql("SAVEPOINT Here")
        self.insert(range(100, 400), note="x" * 9000)
        self.sql.each("INSERT INTO untransacted VALUES (1)", "ROLLBACK TO here")
        self.insert([2])
        self.sql("COMMIT")
        file = self.sql("SHOW BINARY LOGS")[-1][0]
        self.assertIn("ROLLBACK TO `here`", [event[-1] for event in self.sql(f"SHOW BINLOG EVENTS IN '{file}'")])
        self.assertEqual(self.drained(), [1, 2])

    def test_rows_are_delivered_across_binlog_compression_rotation_and_disabled_checksums(self):
        self.drain()
        if IS_MARIADB:
            self.set_globally("log_bin_compress", 1)
        else:
            self.sql("SET binlog_transaction_compression = ON")
        self.insert(range(400), note="x" * 9000)
        self.set_globally("binlog_checksum", "NONE")
        self.sql(f"ALTER TABLE outboxevent ADD COLUMN extra text COMMENT '{'x' * 900}' FIRST")
        self.insert([400], note="x" * 900)
        self.sql("FLUSH BINARY LOGS")
        self.insert([401])
        self.assertEqual(self.drained(), list(range(402)))

    @only_on("mariadb")
    def test_a_host_whose_innodb_is_read_only_is_passed_over_for_the_next_of_the_url(self):
        writer = self.url()
        self.insert([1])
        reader = new_server(self.stack).start()
        self.use(reader)
        reader.stop()
        reader.start("--innodb-read-only")
        events = self.drain(MEMORY, "--from", writer.replace("@", f"@{reader.host},"))
        self.assertEqual([event["event_no"] for event in events], ["E00001"])

    def test_the_read_of_existing_rows_outlasts_the_servers_write_timeout(self):
        self.use(new_server(self.stack, "--net-write-timeout=1").start())
        for first in range(0, 600, 50):  # More than the network's buffers hold.
            self.insert(range(first, first + 50), note="x" * 50_000)
        status = 429
        self.start_relay(MEMORY, answer=lambda _n: status, buffer="1MiB")
        self.wait(lambda: self.sql("SELECT 1 FROM information_schema.processlist WHERE time >= 3 AND info LIKE %s",
                                   "SELECT%outboxevent%"), "a query that has waited for its reader")
        status = 200
        self.wait_for(range(600))
        self.assertEqual(len(self.arrived), 600)

    def test_purged_log_is_a_loss_and_what_is_left_is_read(self):
        self.drain()
        self.insert([1, 2])
        self.sql("DELETE FROM outboxevent WHERE id = 'E00001'")
        self.purge()
        self.insert([3])
        self.sql("DELETE FROM outboxevent WHERE id = 'E00003'")
        self.assertEqual(self.drained(), [2, 3])
        self.assert_loss("no longer has its binary log")
        self.purge()
        self.drain()
        self.assertNotIn("may be lost", self.said)

    @only_on("mysql9")
    def test_a_server_without_gtids_is_followed_by_file_and_a_reset_is_reported_as_a_loss(self):
        self.use(new_server(self.stack, "--gtid-mode=OFF").start())
        self.assertIn("gtid_mode", self.doctor(1)["log-gtids"]["detail"])
        self.drain()
        for number in 1, 2:
            self.sql("FLUSH BINARY LOGS")
            self.insert([number])
            self.assertEqual(self.drained(), [number])
        self.sql.each("RESET BINARY LOGS AND GTIDS", "FLUSH BINARY LOGS", "FLUSH BINARY LOGS", "FLUSH BINARY LOGS")
        self.insert(range(3, 50))
        self.assertEqual(self.drained(), list(range(3, 50)))
        self.assert_loss("")

    def test_gtids_with_tags_or_domains_are_followed_without_repetition(self):
        self.drain()
        for number, tag in enumerate(["billing", "shop", "billing"]):
            self.sql(f"SET gtid_domain_id = {len(tag)}" if IS_MARIADB else f"SET gtid_next = 'AUTOMATIC:{tag}'")
            self.insert([number])
            self.assertEqual(self.drained(), [number])
            self.assertIn("seen before 0", self.said)
        self.assertEqual(self.drained(MEMORY, slot="new", existing="skip"), [])

    def test_incomplete_row_images_become_dead_events_and_statement_format_is_reported_as_a_loss(self):
        self.sql("ALTER TABLE outboxevent ALTER COLUMN type SET DEFAULT 'Paid'")
        self.sql("CREATE TABLE copies LIKE outboxevent")
        self.drain()
        self.sql.each("SET binlog_row_image = 'MINIMAL'",
                      "INSERT INTO outboxevent (id, aggregatetype, aggregateid, payload) VALUES ('E1', 'O', '1', '1')",
                      "SET binlog_format = 'STATEMENT'", "INSERT INTO copies SELECT * FROM outboxevent")
        self.assertEqual(self.drain(status=3), [])
        self.assertIn("binlog_row_image is not FULL", self.said)
        self.assertNotIn("may be lost", self.said)
        self.sql(f"/* by hand */ INSERT IGNORE `{self.database}`.outboxevent VALUES ('E2', 'O', '1', 'T', '2')")
        self.drain()
        self.assertRegex(self.said, "may be lost: .*binlog_format is not ROW")

    def test_table_of_the_same_name_in_another_database_is_ignored(self):
        self.drain()
        self.sql.each(f"CREATE DATABASE {self.database}_2", f"CREATE TABLE {self.database}_2.outboxevent (n integer)",
                      f"INSERT INTO {self.database}_2.outboxevent VALUES (1)")
        self.insert([1])
        self.assertEqual(self.drained(), [1])

    def alter_twice(self):
        for number, change in enumerate(["first integer FIRST", "second integer AFTER id"]):
            self.sql(f"ALTER TABLE outboxevent ADD COLUMN {change}")
            self.insert([number])

    def test_a_source_that_is_two_alter_tables_behind_asks_for_the_column_order_instead_of_guessing(self):
        self.drain()
        self.alter_twice()
        self.assertEqual(self.drained(status=1), [])
        self.assertIn("columns=", self.said)
        self.assertEqual(self.drained(columns="first,id,aggregatetype,aggregateid,type,payload"), [0, 1])

    def test_old_rows_are_not_decoded_with_the_current_column_order_after_columns_were_moved(self):
        self.drain()
        self.sql.each("CREATE TABLE IF NOT EXISTS outboxevent (n integer)",
                      "CREATE INDEX by_type ON outboxevent (type)")
        self.insert([1])
        move = "ALTER TABLE outboxevent MODIFY aggregateid varchar(255) NOT NULL AFTER "
        self.sql(move + "type")
        self.insert([2])
        self.assertEqual([(one["aggregate_id"], one["event_type"]) for one in self.drain()],
                         [("1", "Paid"), ("2", "Paid")])
        for number, column in (3, "id"), (4, "aggregatetype"):
            self.sql(move + column)
            self.insert([number])
        self.sql(move + "id")
        self.assertEqual(self.drained(status=1), [])
        self.assertIn("columns=", self.said)

    def test_statement_is_read_in_its_own_sql_mode(self):
        """In each, a backslash stands before a closing quote and escapes nothing."""
        self.drain()
        cases = [("sql_mode = 'NO_BACKSLASH_ESCAPES'", r"COMMENT = 'C:\'"),
                 ("sql_mode = 'ANSI_QUOTES'", r'ADD INDEX "by\" (type)'),
                 ("sql_mode = '', NAMES gbk", "COMMENT = '\u20ac\\'")]  # The euro's last byte pairs with it in GBK.
        for number, (settings, front) in enumerate(cases):
            after = "aggregatetype" if number % 2 else "type"
            self.session().each(f"SET {settings}", f"ALTER TABLE outboxevent {front}, "
                                f"MODIFY aggregateid varchar(255) NOT NULL AFTER {after}")
            self.insert([number])
            self.assertEqual([(one["aggregate_id"], one["event_type"]) for one in self.drain()],
                             [(str(number), "Paid")], settings)

    def test_a_relay_of_another_database_with_the_same_slot_name_is_an_error_and_not_a_standby(self):
        self.start_relay(MEMORY, slot="shared")
        self.wait_for_log("consuming")
        self.database += "x"
        self.use(self.server)
        self.drain(status=1, slot="shared")
        self.assertIn("no relay of this database", self.said)

    def test_with_full_row_metadata_any_number_of_alter_tables_can_be_followed(self):
        self.set_globally("binlog_row_metadata", "FULL")
        self.drain()
        self.alter_twice()
        self.assertEqual(self.drained(), [0, 1])

    def test_appended_columns_and_a_swapped_table_are_followed_without_row_metadata(self):
        self.drain()
        for number in range(3):
            self.sql(f"ALTER TABLE outboxevent ADD COLUMN extra{number} integer")
            self.insert([number])
        self.assertEqual(self.drained(), [0, 1, 2])
        self.sql.each("CREATE TABLE ghost LIKE outboxevent", "ALTER TABLE ghost MODIFY type varchar(255) AFTER id",
                      "INSERT INTO ghost (id, aggregatetype, aggregateid) SELECT id, '', '' FROM outboxevent",
                      "RENAME TABLE outboxevent TO old, ghost TO outboxevent")
        self.insert([3])
        self.assertEqual([(one["event_type"], one["aggregate_type"]) for one in self.drain()], [("Paid", "Order")])

    @only_on("mysql9")
    def test_relay_stops_at_a_table_rename_that_reaches_the_binlog_before_it_is_committed(self):
        # The server then sends each statement to its readers half a second before it commits.
        self.set_globally("sync_binlog", 0)
        self.set_globally("binlog_group_commit_sync_delay", 500_000)
        for statement in "ALTER TABLE outboxevent RENAME TO sales", "RENAME TABLE outboxevent TO sales":
            (self.folder / "log").write_text("")
            relay = self.start_relay(FILE)
            self.wait_for_log("consuming")
            self.sql(statement)
            self.wait_for_log("no such table")
            self.stop(relay)
            self.sql("RENAME TABLE sales TO outboxevent")
            self.drain()

    def test_a_rename_during_the_first_start_is_reported_and_not_skipped(self):
        self.drain(MEMORY, slot="other")
        holder = self.session()
        holder("LOCK TABLES waybill_log_position WRITE")  # The relay waits here, after it has seen its table.
        self.start_relay(FILE, slot="new", existing="skip")
        self.wait(lambda: "metadata lock" in str(self.sql("SHOW PROCESSLIST")))
        self.sql("RENAME TABLE outboxevent TO sales")
        holder("UNLOCK TABLES")
        self.wait_for_log("no such table")

    def test_old_rows_keep_their_character_set_and_hidden_columns_are_passed_over(self):
        self.sql.each("ALTER TABLE outboxevent MODIFY type varchar(255) CHARACTER SET latin1, ADD COLUMN note text",
                      "CREATE UNIQUE INDEX by_note ON outboxevent " + ("(note)" if IS_MARIADB else "((length(note)))"))
        self.drain()
        for number in 1, 2:
            self.sql(f"INSERT INTO outboxevent VALUES ('E{number}', 'O', '1', 'Größe €', '1', NULL)")
            self.sql("ALTER TABLE outboxevent MODIFY type varchar(255) CHARACTER SET utf8mb4")
        self.assertEqual([one["event_type"] for one in self.drain()], ["Größe €"] * 2)

    def test_the_statements_that_doctor_advises_are_enough_for_an_account_to_follow_the_binlog(self):
        name = self.database
        self.sql.each(f"CREATE USER {name} IDENTIFIED BY 'secret'", f"GRANT SELECT ON outboxevent TO {name}")
        self.insert([1])
        self.set_globally("binlog_format", "MIXED")
        self.set_globally("binlog_row_image", "MINIMAL")
        login = {"login": f"{name}:secret"}
        errors = [one for one in self.doctor(2, **login).values() if one["level"] == "error"]
        self.assertEqual([one["name"] for one in errors], ["log-format", "log-image", "log-rights"])
        self.drain(status=1, **login)
        self.assertIn("binlog_format is MIXED", self.said)
        for one in errors:
            self.sql(one["advice"].partition(";")[0].partition(", and")[0].replace("PERSIST", "GLOBAL"))
        self.assertEqual(self.drained(MEMORY, status=1, **login), [])
        self.assertIn("position_file=", self.said)
        self.assertEqual(self.drained(MEMORY, position_file="position", **login), [1])
        self.insert([2])
        self.assertEqual(self.drained(MEMORY, position_file="position", **login), [2])
        self.assertEqual(self.sql("SHOW TABLES"), [("outboxevent",)])
        self.waybill("consume", self.url(position_file="position", **login), "--store", FILE, "--remove")
        self.assertFalse((self.folder / "position").exists())

    def test_a_position_found_by_gtids_stays_valid_after_moving_to_a_replica(self):
        primary = new_server(self.stack).start()
        replica = new_server(self.stack, "--server-id=2", "--log-slave-updates").start().follow(primary)
        replica.sql("SET GLOBAL read_only = ON")
        self.use(primary)
        address = VirtualAddress(self.folder / "address")
        address.move_to(primary)
        url = changed(address.socket_url, database=self.database, table="debezium")
        self.sql.each(*["FLUSH LOCAL BINARY LOGS"] * 3)
        for number in 1, 2:
            self.insert([number])
            self.assertEqual(len(self.drain(FILE, "--from", url)), 1)
        eventually(lambda: replica.transactions() == primary.transactions(), "the replica to catch up")
        address.move_to(replica)
        for _ in range(3):
            said = self.waybill("consume", url, "--store", FILE, "--drain").stderr
            self.assertIn("consumed 0 events, dropped as seen before 0", said)
            self.assertNotIn("may be lost", said)
            self.assertNotIn(":4)", self.waybill("consume", url, "--store", FILE, "--position").stdout)


if __name__ == "__main__":
    unittest.main()
