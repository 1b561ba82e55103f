"""Rows that the log has under another name, or not at all, and events that leave by another way than a route."""

import contextlib
import json
import socket
import threading
import unittest

from tests.integration.log.case import FILE, only_on
from tests.integration.log.shard_case import ShardCase
from tests.support.testkit import changed

ONE = {"table": "shop", "layout": "debezium"}
SHARDS = {"tables": "shop*"}


class Renames(ShardCase):
    def setUp(self):
        super().setUp()
        self.create("shop")

    def rename(self, *names):
        for before, after in zip(names, names[1:], strict=False):
            self.sql(f"ALTER TABLE {before} RENAME TO {after}")

    def test_rows_inserted_while_the_table_is_temporarily_renamed_are_delivered(self):
        self.expect([], **ONE)
        self.rename("shop", "aside", "further")
        for key in 1, 2, 3:
            self.write("further", [key])
        self.sql("DELETE FROM further")
        self.rename("further", "shop")
        self.create("further")
        self.write("further", [99])
        self.waybill("consume", self.url(slot="sqlite", in_flight=1, **ONE), "--store", FILE, "--count", 1, "--drain")
        self.expect([1, 2, 3], **ONE)
        self.rename("shop", "aside")
        self.write("aside", [4])
        self.rename("aside", "sales")
        self.expect([4], table="sales", layout="debezium")

    @only_on("mariadb", "mysql9")
    def test_table_swaps_by_gh_ost_or_pt_online_schema_change_send_no_row_twice(self):
        """These are the swaps of pt-online-schema-change and gh-ost. The original may get copies afterwards."""
        db = f"`{self.database}`"
        swaps = ([f"RENAME TABLE {db}.`shop` TO {db}.`_old`, {db}.`_new` TO {db}.`shop`"],
                 ["rename /* gh-ost */ table shop to _tmp, _new to shop, _tmp to _old"],
                 ["alter /* gh-ost */ table shop rename _old", "alter /* gh-ost */ table _new rename shop"])
        for first, tables in (0, ONE), (3, SHARDS):
            self.expect([], **tables)
            for key, swap in enumerate(swaps, first):
                self.sql.each("CREATE TABLE _new LIKE shop", "INSERT INTO _new SELECT * FROM shop", *swap)
                self.write("shop", [key])
                self.sql.each("REPLACE INTO _old SELECT * FROM shop", "DROP TABLE _old")
            self.expect(range(first, first + 3), **tables)

    def test_rows_inserted_while_a_shard_is_renamed_out_of_the_pattern_are_reported_as_lost(self):
        self.create("shop_2")
        self.expect([], **SHARDS)
        self.rename("shop_2", "aside", "shop_2", "aside")
        self.write("aside", [1])
        self.expect([], **SHARDS)
        self.rename("aside", "shop_3")
        self.expect([], says="may be lost: .*shop_3.*--seek table", **SHARDS)
        self.rename("shop_3", "aside")
        self.write("aside", [2])
        self.rename("aside", "shop_3")
        self.expect([], says="may be lost: .*shop_3", **SHARDS)
        self.waybill("consume", self.url(slot="sqlite", **SHARDS), "--store", FILE, "--seek", "table")
        self.assertEqual(self.drained(slot="sqlite", **SHARDS), [1, 2])
        self.assertNotIn("may be lost", self.said)


@only_on("mariadb", "mysql9")
class Statements(ShardCase):
    def setUp(self):
        super().setUp()
        self.sql.each(
            "CREATE TABLE orders (n integer PRIMARY KEY)", "CREATE TABLE sums (note text)",
            "CREATE VIEW shown AS SELECT * FROM outboxevent",
            "CREATE PROCEDURE emit(n integer) INSERT INTO shown VALUES (n, 'O', '1', 'P', '1')",
            "CREATE FUNCTION pay(n integer) RETURNS integer DETERMINISTIC BEGIN CALL emit(n); RETURN n; END",
            "CREATE TRIGGER paid AFTER UPDATE ON orders FOR EACH ROW CALL emit(NEW.n)", "INSERT INTO orders VALUES (1)")
        self.drain()
        self.sql("SET binlog_format = 'STATEMENT'")

    def test_an_indirect_insert_that_is_logged_as_a_statement_is_reported_as_a_possible_loss(self):
        self.sql.each("UPDATE orders SET n = 2", "INSERT INTO orders VALUES (2) ON DUPLICATE KEY UPDATE n = 3",
                      "SELECT pay(4)", "INSERT INTO sums VALUES ('it\\'s'), (1 + (pay(5)))", "CALL emit(6)")
        self.drain()
        self.assertEqual(self.said.count("may have inserted through"), 5, self.said)
        self.assert_loss("binlog_format")

    def test_logged_statements_that_cannot_insert_events_are_not_reported_as_a_loss(self):
        self.sql.each("INSERT INTO orders VALUES (2)", "REPLACE INTO sums SELECT count(*) FROM orders, shown",
                      "INSERT INTO sums VALUES ('\\' pay(1) \U0001f600')", "DELETE FROM shown")
        self.drain()
        self.assertNotIn("may be lost", self.said)
        self.assertEqual(self.said.count("is logged as a statement"), 1)

    def test_an_account_that_cannot_see_triggers_or_routines_is_warned_about_logged_statements(self):
        name = self.database
        self.server.sql(f"CREATE USER {name} IDENTIFIED BY 'secret'", f"GRANT SELECT ON {name}.outboxevent TO {name}",
                        f"GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO {name}", "FLUSH BINARY LOGS")
        self.sql.each("UPDATE orders SET n = 2", "SELECT pay(3)", "CALL emit(4)")
        file = self.sql("SHOW BINARY LOGS")[-1][0]
        self.assertNotIn("outboxevent", str(self.sql(f"SHOW BINLOG EVENTS IN '{file}'")))
        self.drain(login=f"{name}:secret")
        self.assertIn("is logged as a statement", self.said)


@only_on("postgres")
class Publications(ShardCase):
    def come_and_go(self, definition):
        self.sql(f"CREATE TABLE brief {definition}")
        self.write("brief", [1])
        self.sql.each("DROP TABLE brief", "ANALYZE outboxevent")

    def test_rows_of_a_dropped_child_table_are_sent_only_once_own_tables_names_it(self):
        self.sql("CREATE PUBLICATION everything FOR ALL TABLES")
        self.drain(slot="everything")
        self.come_and_go("() INHERITS (outboxevent)")
        self.assertEqual(self.drained(slot="everything"), [])
        self.assertIn("own_tables=public.brief", self.said)
        self.assertEqual(self.drained(slot="everything", own_tables="brief"), [1])

    def test_creating_and_dropping_a_copy_of_the_outbox_does_not_stop_the_source(self):
        self.sql("CREATE PUBLICATION everything FOR ALL TABLES")
        self.drain(slot="everything")
        self.come_and_go("(LIKE outboxevent)")
        self.insert([2])
        self.sql.each("CREATE TABLE twin AS TABLE outboxevent", "DROP TABLE twin")
        self.assertEqual(self.drained(slot="everything"), [2])
        self.sql.each("CREATE TABLE twin AS TABLE outboxevent", "DROP TABLE twin", "VACUUM FULL outboxevent")
        self.assertEqual(self.drained(slot="everything"), [])
        self.assertNotIn("warning", self.said)

    def test_a_row_filter_in_the_publication_is_reported_as_a_warning(self):
        self.drain(slot="part")
        self.sql("ALTER PUBLICATION part SET TABLE outboxevent WHERE (aggregateid = '2')")
        self.drain(slot="part")
        self.assert_loss("publication")
        self.insert([1])
        self.come_and_go("() INHERITS (outboxevent)")
        self.assertEqual(self.sql("SELECT FROM pg_logical_slot_peek_binary_changes('part', NULL, NULL, "
                                  "'proto_version', '1', 'publication_names', 'part')"), [])
        self.insert([2])
        self.assertEqual(self.drained(slot="part"), [2])
        self.assertIn("has only the rows WHERE", self.said)
        self.assertNotIn("may be lost", self.said)

    def test_an_unknown_replication_message_stops_the_source_without_skipping_its_row(self):
        self.drain()
        for place, what in (0, "message"), (25, "change"):
            self.insert([place])
            host = start_proxy(self.stack, self.server.host, place)
            self.drain(FILE, "--from", changed(self.url(sslmode="disable"), hosts=[host]), status=1)
            self.assertIn(f"a {what} is of the unknown kind 63", self.said)
            self.assertEqual(self.drained(), [place])


def start_proxy(stack, host, place):
    """Stands before a PostgreSQL, and puts `?` at that place of each message with an insert. Returns its address."""
    listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    stack.callback(listener.shutdown, socket.SHUT_RDWR)

    def in_thread(work, *arguments):
        threading.Thread(target=work, args=arguments, daemon=True).start()

    def pass_requests(client, server):
        with contextlib.suppress(OSError):
            while data := client.recv(65536):
                server.sendall(data)
            server.shutdown(socket.SHUT_RDWR)

    def serve(client):
        server = socket.create_connection(tuple(host.split(":")))
        in_thread(pass_requests, client, server)
        with contextlib.suppress(OSError), client, server, server.makefile("rb") as answers:
            while head := answers.read(5):
                body = bytearray(answers.read(int.from_bytes(head[1:], "big") - 4))
                if head[:1] + body[:1] + body[25:26] == b"dwI":
                    body[place] = ord("?")
                client.sendall(head + body)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                client, _ = listener.accept()
                client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                in_thread(serve, client)

    in_thread(accept)
    return f"127.0.0.1:{listener.getsockname()[1]}"


@only_on("postgres")
class Exits(ShardCase):
    """With delete_after, each stored event has a header that names its row."""

    def setUp(self):
        super().setUp()
        self.sql(f"INSERT INTO outboxevent VALUES ('E1', 'O', '{'a' * 99}', '{'T' * 99}', '1')")
        self.source = self.url(delete_after="1d"), "--store", FILE

    def assert_as_written(self, done):
        self.assertEqual(json.loads(done.stdout)["type"], "T" * 99)
        self.assertNotRegex(done.stdout, "waybill:?(row|long)|~")

    def test_an_inbox_prints_the_event_as_it_was_written(self):
        self.assert_as_written(self.waybill("consume", *self.source, "--inbox", "billing", "--drain"))

    def test_a_zeromq_replay_returns_the_event_as_it_was_written(self):
        url = f"zmq+pub+ipc://{self.folder}/pub"
        self.start("relay", "--from", *self.source, "--to", f"{url}?replay={self.folder}/replay&heartbeat=100ms")
        self.wait(lambda: self.stats()["by_status"]["succeeded"] == 1)
        self.assert_as_written(self.waybill("subscribe", url, "--from", "start", "--count", 1))


if __name__ == "__main__":
    unittest.main()
