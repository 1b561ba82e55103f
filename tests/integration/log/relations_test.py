"""Each row of a log becomes an event, is known to be another table's, or waits until the source is told."""

import unittest

from tests.integration.log.case import FILE, KIND, MEMORY, Case, new_server, only_on

COLUMNS = "id text NOT NULL, aggregatetype text NOT NULL, aggregateid text NOT NULL, type text, payload jsonb"
REVERSED = ", ".join(reversed(COLUMNS.split(", ")))


def row(number, kind="a", table="outboxevent"):
    return (f"INSERT INTO {table} (id, aggregatetype, aggregateid, type, payload) "
            f"VALUES ('E{number}', '{kind}', '1', 'Paid', '{{\"n\": {number}}}')")


def partition(kind, parent="outboxevent"):
    return f"CREATE TABLE {parent}_{kind} PARTITION OF {parent} FOR VALUES IN ('{kind}')"


def parted(name):
    return f"CREATE TABLE {name} ({COLUMNS}, PRIMARY KEY (id, aggregatetype)) PARTITION BY LIST (aggregatetype)"


@only_on("postgres")
class Children(Case):
    """The slot and the publication are another program's, so rows are logged under the names of their partitions."""

    def create_outbox(self):
        self.sql.each(parted("outboxevent"), partition("a"))

    def make_plain(self):
        self.sql("DROP TABLE outboxevent")
        super().create_outbox()

    def publish(self, what="ALL TABLES"):
        self.sql.each(f"CREATE PUBLICATION theirs FOR {what}",
                      "SELECT pg_create_logical_replication_slot('theirs', 'pgoutput')")

    def url(self, login=None, **options):
        return super().url(login, **{"slot": "theirs", "existing": "skip", **options})

    def assert_delivers(self, numbers, store=FILE, **options):
        self.assertEqual(sorted(self.drained(store, **options)), numbers, self.said)
        self.assertNotIn("may be lost", self.said)

    def test_rows_of_nested_partitions_are_delivered_in_any_order_of_columns(self):
        self.publish("TABLE outboxevent")
        self.sql.each(partition("b") + " PARTITION BY LIST (id)", f"CREATE TABLE deep ({REVERSED})",
                      "ALTER TABLE outboxevent_b ATTACH PARTITION deep DEFAULT", row(1), row(2, "b"), row(3),
                      "ALTER TABLE deep RENAME TO deeper", row(4, "b"), "DELETE FROM outboxevent")
        self.assert_delivers([1, 2, 3, 4])
        self.sql.each(row(5), "ALTER PUBLICATION theirs SET (publish_via_partition_root = true)", row(6, "b"))
        self.assert_delivers([5, 6])

    def test_rows_of_a_known_partition_are_delivered_after_it_is_dropped_or_detached(self):
        self.sql(partition("b"))
        self.publish()
        self.drain(MEMORY)
        self.sql.each(row(1), row(2, "b"), "DROP TABLE outboxevent_a",
                      "ALTER TABLE outboxevent DETACH PARTITION outboxevent_b", partition("c"), row(3, "c"))
        self.assert_delivers([1, 2, 3], MEMORY)
        self.drain(MEMORY)
        self.sql.each(row(4, "b", "outboxevent_b"), row(5, "c"))
        self.assert_delivers([5], MEMORY)

    def test_rows_of_an_unseen_detached_partition_are_held_back_until_own_tables_names_it(self):
        self.publish()
        self.drain()
        self.sql.each(partition("b"), row(1, "b"), "ALTER TABLE outboxevent DETACH PARTITION outboxevent_b", row(2),
                      f"CREATE TABLE scratch ({COLUMNS})", row(3, "c", table="scratch"), "DROP TABLE scratch", row(4))
        self.assert_delivers([2, 4])
        self.assertIn("own_tables=public.outboxevent_b", self.said)
        self.sql(row(5))
        self.assert_delivers([1, 5], own_tables="outboxevent_*")
        self.assertIn("other_tables=public.scratch", self.said)
        self.assert_delivers([], other_tables="x,public.scratch")
        self.assertNotIn("warning", self.said)

    def test_rows_that_a_table_had_before_it_was_attached_are_not_sent_unasked(self):
        self.publish()
        self.drain()
        self.sql.each("CREATE TABLE filled (LIKE outboxevent)", row(1, "b", "filled"),
                      "ALTER TABLE outboxevent ATTACH PARTITION filled FOR VALUES IN ('b')", row(2, "b"))
        self.assert_delivers([2])
        self.assert_delivers([1], own_tables="filled")

    def test_other_tables_and_other_changes_stop_nothing(self):
        self.publish()
        self.sql.each(parted("archive"), partition("a", "archive"), row(1, table="archive"),
                      "CREATE TABLE twin (LIKE outboxevent INCLUDING ALL)", row(2, table="twin"),
                      "CREATE TYPE mood AS ENUM ('ok')", "CREATE TABLE gone AS SELECT 1 AS id, 'ok'::mood",
                      "TRUNCATE gone", "DROP TABLE gone", row(3), "UPDATE outboxevent SET type = 'x'",
                      "CREATE TABLE later (LIKE archive)", "ALTER TABLE archive ATTACH PARTITION later DEFAULT",
                      row(4, "b", "archive"), "CREATE TABLE scratch (LIKE outboxevent)", row(5, table="scratch"),
                      "DROP TABLE scratch")
        self.assert_delivers([3])
        self.assertNotIn("own_tables=", self.said)

    def test_rows_of_a_dropped_backup_table_that_matched_the_table_pattern_are_not_sent(self):
        self.publish()
        self.sql(row(1))
        self.assert_delivers([1], tables="outbox*")
        self.sql.each("CREATE TABLE outbox_backup AS TABLE outboxevent", "DROP TABLE outbox_backup", row(2))
        self.assertEqual([event["event_no"] for event in self.drain(tables="outbox*")], ["E2"])
        self.assertIn("seen before 0, kept as dead 0", self.said)

    def test_rows_of_a_partition_created_while_the_relay_runs_are_delivered(self):
        self.publish()
        self.start_relay(FILE)
        self.wait_for_log("consuming")
        self.sql.each("BEGIN", partition("b"), row(1, "b"), "DELETE FROM outboxevent", "COMMIT")
        self.wait_for([1])

    def test_a_partition_of_a_shard_is_not_treated_as_another_shard(self):
        self.sql.each(parted("outbox2"), "CREATE TABLE rest PARTITION OF outbox2 DEFAULT")
        self.publish()
        self.sql.each(row(1), row(2, table="outbox2"))
        self.assertEqual(sorted(event["event_source"] for event in self.drain(tables="outbox*")),
                         ["public.outbox2", "public.outboxevent"])
        self.start_relay(FILE, tables="outbox*")
        self.wait_for_log("consuming")
        self.sql.each("BEGIN", parted("outbox3"), "CREATE TABLE more PARTITION OF outbox3 DEFAULT",
                      row(3, table="outbox3"), "DELETE FROM outbox3", "COMMIT")
        self.wait_for([3])
        self.assertNotIn("may be lost", self.log())

    def test_a_partition_that_is_unlogged_or_unpublished_stops_the_source(self):
        self.publish("TABLE outboxevent_a")
        self.sql(row(1))
        self.assert_delivers([1])
        self.sql.each(partition("b").replace("TABLE", "UNLOGGED TABLE"), row(2, "b"))
        for name in "log-table", "log-publication":
            self.drain(status=1)
            self.sql(self.doctor(2)[name]["advice"].removeprefix("as the table's owner: "))
        self.assertEqual(self.drained(), [2])
        self.assertIn("may be lost", self.said)

    def test_rows_of_inheriting_tables_are_delivered_and_a_new_child_is_published(self):
        self.make_plain()
        self.sql("CREATE TABLE child (more text) INHERITS (outboxevent)")
        self.drain()
        self.sql.each(row(1, table="child"), row(2), "DELETE FROM outboxevent",
                      "BEGIN", "CREATE TABLE prompt () INHERITS (child)", "ALTER PUBLICATION theirs ADD TABLE prompt",
                      "COMMIT", row(3, table="prompt"))
        self.assert_delivers([1, 2, 3])
        self.sql.each("CREATE TABLE late () INHERITS (child)", row(4, table="late"))
        self.assertEqual(self.drained(), [4])
        self.assertIn("may be lost", self.said)

    def test_a_publication_with_a_column_list_is_an_error_and_sends_no_partial_rows(self):
        self.publish("TABLE outboxevent_a (id, aggregatetype, aggregateid, type) WHERE (id <> 'x')")
        self.sql(row(1))
        self.assertLessEqual({"log-column-list", "log-row-filter"}, self.doctor(2).keys())
        self.sql("ALTER PUBLICATION theirs SET TABLE outboxevent")
        self.assertEqual(self.drain(status=3), [])
        self.assertIn("the log lacks the column payload", self.said)


def attach(table, kind):
    return f"ALTER TABLE outboxevent ATTACH PARTITION {table} FOR VALUES IN ('{kind}')"


def loaded(table, number, kind):
    return f"CREATE TABLE {table} (LIKE outboxevent)", row(number, kind, table), attach(table, kind)


@only_on("postgres")
class Attached(Case):
    """The publication is the source's own, so the log lacks what a table got before it became a partition."""

    def create_outbox(self):
        self.sql.each(parted("outboxevent"), partition("a"))

    def test_rows_of_an_attached_table_wait_for_an_answer_and_are_then_sent_once(self):
        self.drain(MEMORY)
        self.sql.each(*loaded("alone", 1, "b"), row(2, "b"),
                      "BEGIN", *loaded("at_once", 3, "c"), row(4, "c"), "COMMIT", *loaded("old", 5, "d"),
                      "CREATE TABLE middle (LIKE outboxevent) PARTITION BY LIST (id)",
                      "CREATE TABLE deep PARTITION OF middle DEFAULT", row(6, "e", "middle"), attach("middle", "e"))
        self.assertEqual(self.drained(MEMORY), [2, 4])
        self.assertEqual(self.drained(MEMORY), [])
        for name in "alone", "at_once", "old", "deep":
            self.assertIn(f"own_tables=public.{name}", self.said)
        self.assertEqual(self.drained(MEMORY, own_tables="alone,at_once,deep", other_tables="old"), [1, 3, 6])
        self.assertEqual(self.drained(MEMORY, own_tables="*"), [])
        self.assertNotIn("warning", self.said)

    def test_check_fails_while_the_rows_of_an_attached_table_wait(self):
        relay = self.start_relay(FILE, tables="outbox*")
        self.sql(row(1))
        self.wait_for([1])
        self.sql.each(*loaded("bulk", 2, "b"))
        self.wait(lambda: "own_tables=public.bulk" in self.waybill("check", "--store", FILE, status=None).stdout)
        self.stop(relay)
        self.start_relay(FILE, tables="outbox*", own_tables="bulk*")
        self.wait_for([2])
        self.sql.each(*loaded("bulk_2", 3, "c"))
        self.wait_for([3])
        self.assertEqual(self.arrived, [1, 2, 3])

    def test_nothing_is_asked_about_tables_attached_empty_or_before_the_first_start(self):
        self.sql.each(*loaded("early", 1, "b"))
        self.assertEqual(self.drained(), [1])
        self.assertNotIn("own_tables", self.said)
        with self.server.session(self.database) as older:
            older.each("BEGIN", "SELECT pg_current_xact_id()")
            self.sql.each(partition("c"), "BEGIN", "CREATE TABLE prompt (LIKE outboxevent)", attach("prompt", "d"),
                          "COMMIT", "CREATE TABLE empty (LIKE outboxevent)", attach("empty", "e"), row(2, "e"))
            older.each(row(3, "c"), row(4, "d"), "COMMIT")
        self.assertEqual(self.drained(), [2, 3, 4])
        self.assertNotIn("own_tables", self.said)


@only_on("mariadb", "mysql9")
class Binlog(Case):
    def test_rows_that_are_exchanged_into_a_partition_are_reported_and_a_seek_sends_them(self):
        self.sql.each("CREATE TABLE bulk LIKE outboxevent", "ALTER TABLE outboxevent PARTITION BY RANGE COLUMNS (id) "
                      "(PARTITION low VALUES LESS THAN ('E5'))", row(1))
        exchange = "ALTER TABLE outboxevent EXCHANGE PARTITION `low` WITH TABLE bulk"
        self.assertEqual(self.drained(), [1])
        self.sql(exchange)
        self.drain()
        self.assertNotIn("may be lost", self.said)
        self.sql.each(row(2, table="bulk"), exchange)
        self.assertEqual(self.drained(), [])
        self.assert_loss("partition low")
        self.waybill("consume", self.url(), "--store", FILE, "--seek", "table")
        self.assertEqual(self.drained(), [2])
        if KIND == "mariadb":
            self.sql.each(row(6, table="bulk"),
                          "ALTER TABLE outboxevent CONVERT TABLE bulk TO PARTITION high VALUES LESS THAN ('F')")
            self.drain()
            self.assert_loss("partition high")

    def test_partitioned_tables_are_followed_and_create_table_as_select_is_ignored(self):
        self.sql("ALTER TABLE outboxevent PARTITION BY KEY (id) PARTITIONS 3")
        self.drain()
        self.insert([1, 2, 3])
        self.sql.each("CREATE TABLE twin AS SELECT * FROM outboxevent", "FLUSH BINARY LOGS", row(4))
        self.assertEqual(sorted(self.drained()), [1, 2, 3, 4])

    @only_on("mariadb")
    def test_an_insert_wrapped_in_another_logged_statement_is_reported_as_a_possible_loss(self):
        self.drain()
        self.sql("SET binlog_format = 'STATEMENT'")
        for statement in ("SET STATEMENT max_statement_time = 60 FOR " + row(1), "ANALYZE FORMAT=JSON " + row(2),
                          "CREATE TABLE twin AS SELECT * FROM outboxevent",
                          "CREATE OR REPLACE TABLE outboxevent (PRIMARY KEY (id)) AS SELECT * FROM twin"):
            self.sql(statement)
            self.drain()
            self.assertEqual("may be lost" in self.said, "TABLE twin" not in statement, statement)

    @only_on("mariadb")  # MySQL can't change this setting once it has data.
    def test_table_names_match_in_any_case_when_the_server_ignores_case(self):
        self.database = "Ärger"
        self.use(new_server(self.stack, "--lower-case-table-names=1").start())
        self.sql("RENAME TABLE outboxevent TO ÜBER")
        self.drain(layout="debezium", table="Über")
        self.sql(row(1, table="übeR"))
        self.assertEqual(self.drained(layout="debezium", table="Über"), [1])


if __name__ == "__main__":
    unittest.main()
