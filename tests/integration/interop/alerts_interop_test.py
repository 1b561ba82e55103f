"""The packaged alerts on the metrics of real processes: each way of being stuck fires one, and health fires none."""

import socketserver
import subprocess
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from tests.integration.interop.world import WAYBILL, Receiver, World, event, eventually, free_port, stop
from tests.support.testkit.prometheus import get, samples, series_of, test_alerts  # isort: skip

MINUTES = 70  # The slowest of these alerts, that of a pause, takes an hour.
PENDING = 'waybill_events{status="pending"}'
ROUTE = {"up": "waybill_destination_up", "paused": "waybill_destination_paused", "dead": "waybill_dead_events",
         "owed": "waybill_backlog_events", "failing": "waybill_destination_failing"}
SUBSCRIPTION = {"up": "waybill_subscription_up", "paused": "waybill_subscription_paused",
                "failing": "waybill_subscription_failing",
                "dead": 'waybill_subscription_deliveries{subscription="billing",state="dead"}',
                "owed": 'waybill_subscription_deliveries{subscription="billing",state="waiting"}'}


class QuietBroker(socketserver.StreamRequestHandler):
    """Speaks enough MQTT 5 to accept a subscriber, and never has a message."""

    def handle(self):
        while head := self.rfile.read(2):
            length = head[1] if head[1] < 128 else head[1] - 128 + 128 * self.rfile.read(1)[0]
            body = self.rfile.read(length)
            connect, subscribe, ping = 1, 8, 12
            self.wfile.write({connect: b"\x20\x03\0\0\0", subscribe: b"\x90\x04" + body[:2] + b"\0\x01",
                              ping: b"\xd0\0"}.get(head[0] >> 4, b""))


class Story:
    """A store with `serve` and other processes. What they report becomes cases for promtool."""

    def __init__(self, name):
        self.name = name
        self.world = World()
        self.cases = []
        self.serve = self.start("serve")[0]

    def start(self, verb, *words, store="sqlite:events.db"):
        port = free_port()
        return port, self.world.start(WAYBILL, verb, "--store", store, "--listen", port, *words,
                                      stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    @staticmethod
    def page(port, wanted):
        """Returns the first page on which the series that begin with each key of `wanted` have its value."""
        pages = []

        def has_all():
            pages.append(get(port, "/metrics")[1])
            rows = [line.rsplit(" ", 1) for line in pages[-1].splitlines()]
            return all({number for series, number in rows if series == start or series.startswith(start + "{")}
                       == {str(value)} for start, value in wanted.items())

        eventually(has_all, lambda: f"{wanted} in\n{pages[-1]}")
        return pages[-1]

    def expect(self, what, alerts, pages, gone=None, other_job=None):
        """The pages stay as they are. The target of the page `gone` disappears after 10 minutes."""
        targets = [("a", page, f"x{MINUTES}") for page in pages]
        targets += [("a", gone, "x10 stale")] if gone else []
        targets += [("b", other_job, f"x{MINUTES}")] if other_job else []
        series = [one for instance, (job, page, course) in enumerate(targets)
                  for one in series_of(page, course, job, instance)]
        firing = [{"labels": f'{{alertname="Waybill{name}"}}', "value": 1} for name in alerts]
        query = {"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": f"{MINUTES}m",
                 "exp_samples": firing}
        self.cases.append({"name": f"{self.name}: {what}", "interval": "1m", "input_series": series,
                           "promql_expr_test": [query]})

    def expect_of_each(self, what, alerts, port, wanted):
        """The process and `serve` each fire the alerts alone, and together they fire each once."""
        own, served = self.page(port, wanted), self.page(self.serve, wanted)
        for who, pages in (("itself", [own]), ("serve", [served]), ("both", [own, served])):
            self.expect(f"{what}, as seen by {who}", alerts, pages)
        return own, served


def destination_story(story, names):
    world, hook = story.world, Receiver()
    url = hook.url + "/"
    try:
        if names is ROUTE:
            words, chosen = ("--to", url + "?reject_on=400"), ()
            pause, resume = ("pause", "--all"), ("resume", "--all")
        else:
            world.waybill("subscriptions", "add", "billing", "--to", url + "?reject_on=400")
            words, chosen = ("--allow-destination", url + "*"), ("--subscription", "billing")
            pause, resume = ("subscriptions", "pause", "billing"), ("subscriptions", "resume", "billing")
        world.put([event(1)])
        owed = {names["owed"]: 1, PENDING: 1}
        story.expect("no relay has ever run", ["RelayMissing"], [story.page(story.serve, owed)])

        port, relay = story.start("relay", "--poll", "100ms", *words)
        well = {"waybill_relays_running": 1, "waybill_backlog_events": 0, names["up"]: 1, names["owed"]: 0}
        own, served = story.expect_of_each("healthy", [], port, well)
        story.expect("the relay's target is gone", ["RelayMissing"], [], gone=own)
        story.expect("the relay's target is gone, and others are left", ["RelayMissing"], [served], own, other_job=own)
        story.expect("the relay has moved to another address", [], [own], gone=own)

        world.waybill(*pause)
        story.expect_of_each("paused", ["DestinationPaused"], port, {names["paused"]: 1})
        world.waybill(*resume)
        hook.status = 500
        world.put([event(number, number) for number in (11, 12, 13)])
        story.expect_of_each("failing", ["DestinationFailing"], port, {names["paused"]: 0, names["failing"]: 1})
        hook.status = 200
        world.waybill("retry", "--status", "failed")
        story.expect_of_each("mended", [], port, {**well, names["failing"]: 0})
        hook.status = 400
        world.put([event(2)])
        story.expect_of_each("dead", ["DeadEvents"], port, {names["paused"]: 0, names["dead"]: 1})

        hook.status = 401
        world.waybill("retry", "--status", "dead", *chosen)
        story.expect_of_each("down", ["DestinationDown"], port, {names["dead"]: 0, names["up"]: 0})

        relay.kill()
        relay.wait()  # A relay that saw the next event would hold it behind the refused one, which is another alert.
        world.put([event(3)])
        lost = {"waybill_relays_running": 0, names["owed"]: 2}
        story.expect("the relay was killed", ["RelayMissing", "DestinationDown"], [story.page(story.serve, lost)])
    finally:
        hook.close()


def source_story(story, _):
    story.expect("serve is idle", [], [story.page(story.serve, {"waybill_relays_running": 0})])
    port, consumer = story.start("consume", f"nats://127.0.0.1:{free_port()}/x")
    down = {"waybill_source_up": 0, "waybill_relays_running": 0}
    story.page(story.serve, down)
    eventually(lambda: any(name == "waybill_source_lag_seconds" and value > 0
                           for name, _, value in samples(get(story.serve, "/metrics")[1])))
    story.expect_of_each("the broker is down", ["SourceDown", "SourceLagging"], port, down)
    stop(consumer)

    broker = socketserver.ThreadingTCPServer(("127.0.0.1", 0), QuietBroker)
    broker.daemon_threads = True
    threading.Thread(target=broker.serve_forever, args=(0.05,), daemon=True).start()
    try:
        port, consumer = story.start("consume", f"mqtt://127.0.0.1:{broker.server_address[1]}/x?client_id=test")
        well = {"waybill_source_up": 1, "waybill_source_lag_seconds": 0, "waybill_relays_running": 0}
        own, _ = story.expect_of_each("healthy", [], port, well)
        story.expect("the consumer's target is gone", ["SourceDown", "RelayMissing"], [], gone=own)
        story.world.put([event(1)])
        story.expect_of_each("only a consumer runs", ["RelayMissing"], port, {**well, PENDING: 1})

        story.start("relay", "--to", "stdout:", "--write-once=false", store="sqlite:events.db?profile=device")
        story.expect_of_each("a device's relay runs", [], port,
                             {**well, "waybill_relays_running": 1, PENDING: 0, "waybill_backlog_events": 0})
        consumer.kill()
        story.expect("the consumer was killed", ["SourceDown"], [story.page(story.serve, {"waybill_source_up": 0})])
    finally:
        broker.shutdown()
        broker.server_close()


class Alerts(unittest.TestCase):
    def test_each_kind_of_stuck_delivery_fires_its_alert_and_a_healthy_relay_fires_none(self):
        def tell(name, plot, names):
            story = Story(name)
            try:
                plot(story, names)
            finally:
                story.world.close()
            test_alerts(story.cases)

        stories = [("routes", destination_story, ROUTE), ("subscriptions", destination_story, SUBSCRIPTION),
                   ("sources", source_story, None)]
        with ThreadPoolExecutor() as pool:  # Most of a story is waiting for the next count.
            for (name, *_), told in zip(stories, [pool.submit(tell, *one) for one in stories], strict=True):
                with self.subTest(name):
                    told.result()


if __name__ == "__main__":
    unittest.main()
