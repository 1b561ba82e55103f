"""No event passes an earlier one of its aggregate that was set aside, or that the source has not read yet."""

import json
import unittest
import uuid

from tests.integration.log.case import FILE, MEMORY, only_on
from tests.integration.log.shard_case import ShardCase
from tests.support.testkit import Receiver


class TableRead(ShardCase):
    def pay_and_ship(self, table: str, paid: int, shipped: int) -> None:
        """Only the log has the first of the two rows."""
        self.write(table, [paid])
        self.sql(f"DELETE FROM {table} WHERE id = {paid}")
        self.write(table, [shipped])

    def test_resumed_read_leaves_newer_rows_of_all_tables_to_the_log_whatever_their_keys(self) -> None:
        self.create("shop_1", "shop_2")
        self.write("shop_1", range(1, 41))
        self.write("shop_2", [100, 102])
        self.waybill("consume", self.url(tables="shop_*", in_flight=10), "--store", FILE, "--count", 10)
        self.pay_and_ship("shop_1", 50, 51)
        self.pay_and_ship("shop_2", 103, 101)
        self.sql("UPDATE shop_2 SET type = 'Q' WHERE id = 102")  # It is still an old row, which the log lacks.
        self.assertEqual(self.drained(tables="shop_*"), [*range(1, 41), 100, 102, 50, 51, 103, 101])
        self.assertIn("seen before 0", self.said)

    def test_read_of_the_whole_table_leaves_unread_rows_to_the_log_also_straight_through(self) -> None:
        self.create("shop_1")
        self.write("shop_1", [1])
        self.assertEqual(self.drained(MEMORY, tables="shop_*"), [1])
        self.waybill("consume", self.url(tables="shop_*"), "--store", MEMORY, "--seek", "table")
        self.pay_and_ship("shop_1", 2, 3)
        self.assertEqual(self.drained(MEMORY, tables="shop_*"), [1, 2, 3])

    @only_on("mariadb", "mysql9")
    def test_filling_a_gap_leaves_the_rows_after_it_to_the_log(self) -> None:
        self.create("shop_1")
        self.drain(tables="shop_*")
        self.write("shop_1", [1])
        self.lose_log()
        self.pay_and_ship("shop_1", 2, 3)
        self.assertEqual(self.drained(tables="shop_*"), [1, 2, 3])

    @only_on("mariadb", "mysql9")
    def test_first_start_that_cannot_lock_the_table_leaves_newer_rows_to_the_log(self) -> None:
        self.create("shop_1")
        self.write("shop_1", [1])
        writer = self.session()
        writer("BEGIN")
        self.write("shop_1", [2, 3], session=writer)
        writer("DELETE FROM shop_1 WHERE id = 2")
        self.start_relay(FILE, tables="shop_*")
        asking = "SELECT 1 FROM information_schema.processlist WHERE info LIKE 'LOCK TABLES%%'"
        self.wait(lambda: self.sql(asking))
        self.wait(lambda: not self.sql(asking))
        self.sql("DO SLEEP(0.3)")  # The source has taken the end of the log, and takes its snapshot a second later.
        writer("COMMIT")
        self.wait_for([1, 2, 3])
        self.assertEqual(self.arrived, [1, 2, 3])

    @only_on("postgres")
    def test_table_that_joins_leaves_its_published_rows_to_the_log(self) -> None:
        self.create("shop_1")
        self.start_relay(FILE, tables="shop_*")
        self.wait_for_log("consuming")
        self.sql("CREATE TABLE shop_2 (LIKE shop_1 INCLUDING ALL)")
        writer = self.session()
        writer("BEGIN")
        self.write("shop_2", [1], session=writer)
        self.wait_for_log("once the open transactions")
        self.pay_and_ship("shop_2", 2, 3)
        writer("COMMIT")
        self.wait_for([2, 3])
        self.assertEqual([n for n in self.arrived if n != 1], [2, 3])


class RandomKeys(ShardCase):
    def add(self, *aggregates: str, version: int = 4) -> None:
        for n, aggregate in enumerate(aggregates):
            key = str(uuid.uuid4()) if version == 4 else f"0190000{n}-0000-7" + str(uuid.uuid4())[15:]
            self.sql("INSERT INTO outboxevent VALUES (%s, 'Order', %s, 'Paid', %s)", key, aggregate,
                     json.dumps({"n": n}))

    @only_on("mariadb", "mysql9")
    def test_rows_of_one_aggregate_stop_the_first_start_before_any_is_sent_and_both_answers_work(self) -> None:
        self.add("1", "2", "1")
        for store in FILE, MEMORY:
            self.assertEqual(self.drained(store, slot=store[:6], order=None, status=1), [])
            self.assertRegex(self.said, "Order/1.*order=id.*existing=skip")
        self.assertEqual(self.drained(MEMORY, slot="memory", order="aggregateid")[2], 1)
        self.add("3")
        self.assertEqual(self.drained(slot="sqlite", order=None, existing="skip"), [0])

    @only_on("mariadb", "mysql9")
    def test_rows_of_different_aggregates_and_keys_that_begin_with_a_time_need_no_answer(self) -> None:
        self.add("1", "2", "3")
        self.assertEqual(sorted(self.drained(order=None)), [0, 1, 2])
        self.sql("DELETE FROM outboxevent")
        self.add("1", "1", "1", version=7)
        self.assertEqual(self.drained(MEMORY, slot="memory", order=None), [0, 1, 2])

    @only_on("mariadb", "mysql9")
    def test_create_time_orders_the_rows_unless_two_of_an_aggregate_have_the_same(self) -> None:
        self.sql.each("CREATE TABLE timed (id varchar(9) PRIMARY KEY, owner varchar(9), body text, made datetime)",
                      """INSERT INTO timed VALUES ('b', '1', '{"n":1}', '2026-01-01'), """
                      """('a', '1', '{"n":2}', '2026-01-02'), ('c', '1', '{"n":3}', '2026-01-02')""")
        (self.folder / "timed.toml").write_text(
            f'[[source]]\nurl = "{self.url(table=None, time_zone="UTC")}"\n[source.table]\nname = "timed"\n'
            'columns = {aggregate_id = "owner", event_payload = "body", create_time = "made"}')
        self.assertEqual(self.drain(FILE, "--config", "timed.toml", status=1), [])
        self.sql("UPDATE timed SET made = '2026-01-03' WHERE id = 'c'")
        self.assertEqual([one["event_payload"]["n"] for one in self.drain(FILE, "--config", "timed.toml")], [1, 2, 3])

    @only_on("postgres")
    def test_rows_come_as_they_were_written(self) -> None:
        self.add(*"11111111")
        self.assertEqual(self.drained(), list(range(8)))


class SetAside(ShardCase):
    def take_in_a_conflict(self, store: str) -> None:
        """The second of the aggregate's three new rows has the number of a stored event."""
        self.insert([0])
        self.waybill("consume", self.url(), "--store", store, "--drain")
        self.sql("DELETE FROM outboxevent")
        self.insert([3])
        self.sql("""INSERT INTO outboxevent VALUES ('E00000', 'Order', '0', 'Paid', '{"n": 4}')""")
        self.insert([6])
        self.waybill("consume", self.url(), "--store", store, "--drain", status=3)

    def test_reread_row_has_its_turn_in_a_file_and_on_a_server(self) -> None:
        on_server = self.url(table=None)
        self.waybill("init", "--store", on_server)
        for store in FILE, on_server:
            with self.subTest(store=store[:5]):
                self.take_in_a_conflict(store)
                self.assertEqual(self.drained(store), [0, 3])
                self.waybill("consume", self.url(), "--store", store, "--reread")
                self.assertEqual(self.drained(store), [4, 6])
                self.waybill("consume", self.url(), "--store", store, "--remove")
                self.sql("DELETE FROM outboxevent")

    def test_subscription_gets_no_event_before_one_that_was_set_aside(self) -> None:
        arrived: list[int] = []
        receiver = self.stack.enter_context(
            Receiver(lambda request: arrived.append(json.loads(request.body)["data"]["n"]) or 200, keeps=False))
        self.waybill("subscriptions", "add", "billing", "--store", FILE, "--to", receiver.url + "?mode=structured")
        self.take_in_a_conflict(FILE)
        relay = "relay", "--store", FILE, "--allow-destination", receiver.url, "--drain"
        self.waybill(*relay, status=None)
        self.assertEqual(arrived, [0, 3])
        self.waybill("consume", self.url(), "--store", FILE, "--reread")
        self.waybill(*relay)
        self.assertEqual(arrived, [0, 3, 4, 6])


if __name__ == "__main__":
    unittest.main()
