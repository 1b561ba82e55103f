"""products_test.py sqlite|mariadb|mysql9|postgres [Products.test_...]: other products' tables deliver as they are."""

import json
import re
import subprocess
import tempfile
import threading
from collections import Counter
from datetime import UTC, datetime, timedelta
from pathlib import Path

from tests.stores.other_outboxes import products
from tests.stores.other_outboxes.products import plain
from tests.stores.other_outboxes.shop import PATIENCE, ShopCase, eventually, main

ROWS, EARLIER, BATCH = 1000, 100, 20
LINES_BEFORE_KILLS = (70, 130, 170)  # A relay gets further by what its pipe holds, and must leave the next one enough.
UNRECORDED = re.compile("the outcome is put off|the lease was lost")


class Relay:
    """Its output is a pipe, so it can't get far ahead of who reads it."""

    def __init__(self, shop):
        words = shop.words("relay", "--to", "stdout:", "--batch", BATCH, "--lease", "1s", "--recovery", "200ms",
                           "--retry", "50ms,100ms", "--poll", "50ms", "--log-level", "debug")
        handle, self.log = tempfile.mkstemp(dir=shop.folder)
        with open(handle, "wb") as log:
            self.process = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=log)
        self.watchdog = threading.Timer(PATIENCE, self.process.kill)
        self.watchdog.start()
        self.events = []
        self.reader = threading.Thread(target=self.read_rest)

    def read_until(self, condition):
        while not condition():
            line = self.process.stdout.readline()
            if not line.endswith(b"\n"):
                raise AssertionError(f"the relay has ended or stalled after {len(self.events)} events")
            self.events.append(json.loads(line))

    def read_rest(self):
        with self.process.stdout as rest:
            self.events += [json.loads(line) for line in rest if line.endswith(b"\n")]

    def kill(self):
        """What it has written up to then has arrived."""
        self.watchdog.cancel()
        self.process.kill()
        if self.reader.ident is None:
            self.reader.start()
        self.reader.join()
        self.process.wait()

    def unrecorded(self):
        """Returns how many outcomes the relay says it could not record."""
        return len(UNRECORDED.findall(Path(self.log).read_text()))


class Products(ShopCase):
    def relay(self, shop):
        relay = Relay(shop)
        self.addCleanup(relay.kill)
        return relay

    def check_events(self, shop, events, numbers):
        """These have arrived and no others, each with what its row says."""
        expected = {event["id"]: event for event in map(shop.form.expected, numbers)}
        self.assertEqual({event["id"] for event in events}, set(expected))
        for event in events:
            seen = event | {"time": datetime.fromisoformat(event["time"])}
            self.assertEqual({name: seen.get(name) for name in expected[event["id"]]}, expected[event["id"]])

    def deliver_through_kills(self, shop):
        """Returns the relays. Rows are written between the kills, too."""
        lives = []
        for first, lines in zip(range(EARLIER, ROWS, 300), LINES_BEFORE_KILLS, strict=True):
            relay = self.relay(shop)
            shop.write(range(first, first + 300))
            relay.read_until(lambda relay=relay, lines=lines: len(relay.events) >= lines)
            relay.kill()
            lives.append(relay)
        relay, seen = self.relay(shop), {event["id"] for life in lives for event in life.events}
        relay.read_until(lambda: len(seen.union(event["id"] for event in relay.events)) >= ROWS)
        relay.reader.start()  # Repeats may follow, and are not settled before they are read.
        eventually(lambda: not shop.unfinished(), "the last settlement")
        relay.kill()
        return [*lives, relay]

    def delivers_each_row_once_through_kills(self, form):
        shop = self.shop(form)
        shop.write(range(EARLIER), may_delete=False)
        earlier = shop.rows()
        shop.waybill("init")
        lives = self.deliver_through_kills(shop)
        events = [event for life in lives for event in life.events]
        self.check_events(shop, events, range(ROWS))
        self.check_repetitions(lives)
        self.check_order(shop, events)
        self.assertEqual((shop.unfinished(), shop.drain()), (0, []))
        if shop.form.marked:
            self.assertEqual(shop.rows("count(*)", shop.form.marked), [(ROWS,)])
        else:
            self.assertLessEqual(set(map(repr, earlier)), set(map(repr, shop.rows())))
        shop.waybill("doctor", statuses=(0, 1))

    def check_repetitions(self, lives):
        """A crash repeats the last batch, and the outcomes that a relay names (docs/concepts/delivery.md)."""
        counts = Counter(event["id"] for life in lives for event in life.events)
        last_batches = Counter(event["id"] for life in lives[:-1] for event in life.events[-BATCH:])
        beyond = counts - Counter(set(counts)) - last_batches
        self.assertLessEqual(beyond.total(), sum(life.unrecorded() for life in lives), beyond)

    def check_order(self, shop, events):
        """Rows that were there before `init` have an order only if a column tells it."""
        places = {shop.form.expected(number)["id"]: number for number in range(ROWS)}
        latest = {}
        for number, subject in dict.fromkeys((places[event["id"]], event["subject"]) for event in events):
            place = max(number, EARLIER - 1) if type(shop.form) is products.Debezium else number
            self.assertGreaterEqual(place, latest.get(subject, 0), subject)
            latest[subject] = place

    def test_debeziums_table_delivers_each_row_once_despite_kills(self):
        self.delivers_each_row_once_through_kills(products.Debezium)

    def test_debeziums_quarkus_table_delivers_each_row_once_despite_kills(self):
        self.delivers_each_row_once_through_kills(products.Quarkus)

    def test_the_table_of_modulith_1_delivers_each_row_once_despite_kills(self):
        self.delivers_each_row_once_through_kills(products.Modulith1)

    def test_the_table_of_modulith_2_delivers_each_row_once_despite_kills(self):
        self.delivers_each_row_once_through_kills(products.Modulith2)

    def test_the_jpa_table_of_modulith_delivers_each_row_once_despite_kills(self):
        self.delivers_each_row_once_through_kills(products.ModulithJpa)

    def test_the_table_of_cap_delivers_each_row_once_despite_kills(self):
        self.delivers_each_row_once_through_kills(products.Cap)

    def test_the_table_of_masstransit_delivers_each_row_once_despite_kills(self):
        self.delivers_each_row_once_through_kills(products.MassTransit)

    def test_rows_that_debezium_has_sent_can_be_skipped(self):
        shop = self.shop(products.Debezium)
        shop.url += "&existing=skip"
        shop.write(range(3))
        shop.waybill("init")
        shop.write(range(3, 5))
        shop.waybill("init")
        self.check_events(shop, shop.drain(), range(3, 5))

    def test_a_modulith_2_row_is_pending_by_its_completion_date_whatever_its_status(self):
        shop = self.shop(products.Modulith2)
        shop.write([0], STATUS=None, COMPLETION_DATE=plain(products.START))
        shop.write([1], STATUS=None)
        shop.write([2], STATUS="FAILED")
        shop.waybill("init")
        self.check_events(shop, shop.drain(), [1, 2])

    def test_a_delayed_message_of_cap_waits_for_its_time(self):
        shop, local = self.shop(products.Cap), datetime.now(UTC) + timedelta(hours=8)
        shop.write([0], StatusName="Delayed", ExpiresAt=plain(local + timedelta(minutes=10)))
        shop.write([1], StatusName="Queued", ExpiresAt=plain(local - timedelta(minutes=10)))
        shop.waybill("init")
        self.check_events(shop, shop.drain(), [1])
        self.assertEqual(shop.rows(shop.names("StatusName")), [("Delayed",), ("Succeeded",)])

    def test_a_delayed_message_waits_before_cap_has_set_its_time(self):
        shop, added = self.shop(products.Cap), datetime.now(UTC).replace(microsecond=0) - timedelta(minutes=10)
        delays = {"00:20:00": 1200, "2.03:04:05.6000000": 183_845, "99999.00:00:00": 99999 * 86400,
                  "00:05:00": None, "soon": None, "99:99:99": None, "99999999999999.00:00:00": None}
        for n, delay in enumerate(delays):
            shop.write([n], Added=plain(added + timedelta(hours=8)),
                       Content=json.dumps({"Headers": {"cap-delaytime": delay}, "Value": n}))
        shop.waybill("init")
        self.assertEqual([event["data"] for event in shop.drain()], [3, 4, 5, 6])
        pending = map(json.loads, shop.waybill("list", "--status", "pending", "--json").splitlines())
        self.assertEqual(sorted(datetime.fromisoformat(event["next_retry_time"]) for event in pending),
                         [added + timedelta(seconds=delay) for delay in delays.values() if delay])

    def test_cap_deletes_no_message_that_is_dead(self):
        """Its collector takes what is Succeeded or Failed and has an ExpiresAt that has passed."""
        shop = self.shop(products.Cap)
        shop.write([0], StatusName="Queued", ExpiresAt=plain(products.START), Retries=4)
        shop.waybill("init")
        shop.waybill("relay", "--to", "exec:false", "--retry", "1m;attempts=5", "--drain", statuses=range(9))
        self.assertEqual(shop.rows(shop.names("StatusName", "ExpiresAt")), [("Failed", None)])

    def test_masstransit_rows_of_consumers_and_rows_that_are_not_due_are_not_delivered(self):
        shop = self.shop(products.MassTransit)
        for first in (0, 10):  # before `init` and after it
            shop.write([first], OutboxId=None, InboxMessageId=shop.form.guid(0), InboxConsumerId=shop.form.guid(1))
            shop.write([first + 3], EnqueueTime=plain(datetime.now(UTC) + timedelta(minutes=10)))
            shop.write([first + 6], EnqueueTime=plain(datetime.now(UTC) - timedelta(minutes=10)))
            shop.waybill("init")
        self.assertEqual({(event["id"], event["aggregatetype"]) for event in shop.drain()},
                         {(shop.form.guid(n), f"OutboxMessage@{shop.form.guid(n)}") for n in (6, 16)})


if __name__ == "__main__":
    main()
