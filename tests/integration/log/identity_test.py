"""Different rows are different events, and each keeps its place, whatever its key and its size."""

import time
import unittest

from tests.integration.log.case import FILE, MEMORY
from tests.integration.log.shard_case import BOTH, ShardCase

SMALL = "?max_payload=2000"


class Identity(ShardCase):
    def configure(self, *urls, more="}"):
        (self.folder / "source.toml").write_text("".join(
            f'[[source]]\nurl = "{url}"\n[source.table]\nname = "shop"\n'
            f'columns = {{aggregate_id = "aggregateid", event_payload = "payload"{more}\n' for url in urls))
        return "--config", "source.toml"

    def test_equal_ids_of_shards_and_after_truncate_are_delivered_in_order(self):
        self.create("shop_1", "shop_2")
        self.expect([], tables="shop_*")
        self.write("shop_1", [1, 2])
        self.write("shop_2", [1])
        self.write("shop_2", [2, 3], plus=10)
        self.sql("TRUNCATE TABLE shop_2")
        self.write("shop_2", [1, 4])
        self.assertEqual(self.drained(MEMORY, slot="memory", tables="shop_*"), [1, 2, 1, 12, 13, 1, 4])
        events = self.drain(slot="sqlite", tables="shop_*")
        self.assertRegex(" ".join(event["event_no"] for event in events), r"^1 2 1~\w+ 2~\w+ 3 1~\w+ 4$")
        self.assertEqual({event["event_headers"] for event in events}, {None})
        self.waybill("consume", self.url(slot="sqlite", tables="shop_*"), "--store", FILE, "--seek", "table")
        self.assertEqual(self.drained(slot="sqlite", tables="shop_*"), [])

    def test_equal_rows_of_two_databases_are_two_events_and_both_are_deleted(self):
        urls, sessions = [], []
        for _ in range(2):
            self.database += "x"
            self.use(self.server)
            self.create("shop")
            self.write("shop", range(50))
            urls.append(self.url(table=None))
            sessions.append(self.sql)
        straight = self.configure(*(f"{url}{'&' if '?' in url else '?'}slot=m{at}" for at, url in enumerate(urls)))
        self.assertEqual(len(self.drain(MEMORY, *straight)), 100)
        events = self.drain(FILE, *self.configure(*(f"{url}{'&' if '?' in url else '?'}delete_after=0s"
                                                    for url in urls)))
        self.assertEqual(len({event["event_no"] for event in events}), 100)
        self.assertEqual([sql("SELECT id FROM shop") for sql in sessions], [[], []])

    def test_equal_numbers_of_two_databases_are_two_events_unless_they_are_random_uuids(self):
        urls = []
        for cents in 100, 200:
            self.database += "x"
            self.use(self.server)
            for number, payload in ("PLACED:17", 1), ("PAID:17", cents), ("0b9e5a1c-52f3-4d0e-9a57-6c1f0e8d2b44", 2):
                self.sql("INSERT INTO outboxevent VALUES (%s, 'Order', '17', 'Paid', %s)",
                         number, f'{{"n": {payload}}}')
            urls.append(self.url())
        self.assertEqual([sorted(event["event_payload"]["n"] for event in self.drain(FILE, "--from", url))
                          for url in urls], [[1, 2, 100], [1, 200]])
        self.assertEqual(self.drained(slot="another"), [])
        self.assertIn("seen before 3, kept as dead 0", self.said)

    def test_the_inbox_does_not_treat_equal_ids_from_two_shards_as_duplicates(self):
        self.create("shop_1", "shop_2")
        self.write("shop_1", [1])
        self.write("shop_2", [1], plus=1)
        done = self.waybill("consume", self.url(tables="shop_*"), "--store", FILE, "--inbox", "billing", "--drain")
        self.assertEqual(done.stdout.count("\n"), 2)

    def test_an_oversized_row_blocks_its_aggregate_and_is_delivered_in_order_after_a_reread(self):
        self.expect([])
        self.insert([1, 2], note="x" * 3000)
        self.insert([3, 4, 5])
        self.assertEqual(self.drained(MEMORY + SMALL, slot="memory", status=1), [3])
        self.assertEqual(self.drained(FILE + SMALL, slot="sqlite", status=3), [3])
        self.waybill("retry", "--store", FILE + SMALL, "E00001")
        self.assertEqual(self.drained(FILE + SMALL, slot="sqlite"), [1, 4])
        for store, status in (FILE + SMALL, 3), (FILE, 0):
            self.waybill("consume", self.url(slot="sqlite"), "--store", store, "--reread", status=status)
        self.assertEqual(self.drained(slot="sqlite"), [2, 5])

    def test_unreadable_row_is_never_sent_and_holds_back_its_aggregate_until_it_is_cancelled(self):
        self.drain()
        self.sql("INSERT INTO outboxevent VALUES ('untyped', 'Order', '1', NULL, '{}')")
        self.insert([1, 2])
        self.assertEqual(self.drained(status=3), [2])
        number = "unreadable" + self.said.partition("unreadable")[2].partition(":")[0]
        for words in ("retry", number), ("retry", "--status", "dead"), ("send", number):
            self.assertIn("--reread", self.waybill(*words, "--store", FILE, status=None).stderr)
        self.assertEqual(self.drained(), [])
        self.waybill("cancel", "--store", FILE, number)
        self.assertEqual(self.drained(), [1])

    def test_a_row_with_a_reused_event_number_is_dead_until_it_is_reread(self):
        self.drain()
        for note in "first", "second":
            self.insert([1], note=note)
            self.sql("DELETE FROM outboxevent")
        self.assertEqual(self.drained(status=3), [1])
        self.waybill("consume", self.url(), "--store", FILE, "--reread")
        self.assertEqual([event["event_payload"]["note"] for event in self.drain()], ["second"])

    def test_a_scheduled_row_deleted_before_it_is_read_is_cancelled_and_can_be_sent_by_hand(self):
        def follow(store):
            more = (', publish_status = "state", next_retry_time = "due"}\n'
                    'status = {pending = "NEW", succeeded = "OK"}')
            words = self.configure(self.url(table=None, slot=store[:6]), more=more)
            return [event["event_no"] for event in self.drain(store, *words)]

        self.sql("CREATE TABLE shop (id integer PRIMARY KEY, aggregateid text, payload text, state text, due bigint)")
        for store in BOTH:
            follow(store)
        due = int(time.time()) + 4
        self.sql(f"INSERT INTO shop VALUES (1, 'a', '1', 'NEW', {due}), (2, 'a', '1', 'NEW', NULL)")
        self.sql("DELETE FROM shop")
        time.sleep(max(0, due + 0.1 - time.time()))
        for store in BOTH:
            self.assertEqual(follow(store), ["shop:2"])
            self.assertIn("cancelled 1 delayed event; shop:1", self.said)
        self.assertEqual(self.stats()["by_status"]["cancelled"], 1)
        self.waybill("send", "--store", FILE, "--again", "shop:1")
        self.assertEqual(follow(FILE), ["shop:1"])


if __name__ == "__main__":
    unittest.main()
