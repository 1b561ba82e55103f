"""Our own HTTP transport to `waybill serve`: an event is the same on both sides, an answer means what it should."""

import json
import sqlite3
import unittest

from tests.command.serve.server import Server, World, event, eventually, stop

CENTRAL = "sqlite:central.db?busy_timeout=100ms"
MODES = ("binary", "structured", "batch")
TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
CARRIED = ("event_no", "aggregate_type", "aggregate_id", "event_type", "event_version", "event_source", "topic",
           "routing_key", "event_payload", "event_headers", "trace_id", "create_time")
RICH = {"event_version": 7, "event_source": "my \"shop\" 100%", "topic": "order/Ü 😀", "routing_key": "eu,west",
        "event_headers": {"traceparent": TRACE, "tracestate": "a=\"1\""}, "trace_id": "4711 x%20y"}


class RelayToServe(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.world.waybill("init", store=CENTRAL)
        self.server = Server(self.world, store=CENTRAL)

    def url(self, mode):
        return f"http://127.0.0.1:{self.server.port}/api/v1/events?mode={mode}"

    def show(self, event_no, store):
        return json.loads(self.world.waybill("show", event_no, "--json", store=store).stdout)

    def test_an_event_arrives_as_it_was_in_every_mode(self):
        for number, mode in enumerate(MODES):
            with self.subTest(mode):
                given = event(f" {number} 'Ü\"%41", 'a/"b" \\ 😀', **RICH)
                self.world.put([given])
                self.world.waybill("relay", "--to", self.url(mode), "--drain")
                device, central = (self.show(given["event_no"], store) for store in ("sqlite:events.db", CENTRAL))
                self.assertEqual({key: central[key] for key in CARRIED}, {key: device[key] for key in CARRIED})

    def test_an_event_that_comes_again_in_another_mode_is_a_duplicate(self):
        self.world.put([event(1, **RICH)])
        for mode in MODES:
            self.world.waybill("relay", "--to", self.url(mode), "--drain")
            self.assertEqual(self.world.stats()["by_status"]["succeeded"], 1)
            with sqlite3.connect(self.world.folder / "events.db") as device:
                device.execute("UPDATE biz_outbox_event SET publish_status = 0")
            device.close()

    def test_a_conflict_that_is_rejected_is_dead_with_its_reason_and_costs_the_others_nothing(self):
        for number, mode in enumerate(MODES):
            with self.subTest(mode):
                numbers = [f"{mode}-a-rather-long-number-{index}" for index in range(30)]
                self.server.post(event(numbers[17], numbers[17], topic="another"))
                self.world.put([event(name, name) for name in numbers])
                self.world.waybill("relay", "--to", self.url(mode) + "&reject_on=409", "--drain", status=3)
                stats = self.world.stats()
                self.assertEqual((stats["by_status"]["succeeded"], stats["dead"]), (29 * (number + 1), number + 1))
                reason = self.show(f"E{numbers[17]}", "sqlite:events.db")["fail_reason"]
                self.assertIn("HTTP 409", reason)
                self.assertIn("topic differs", reason)

    def test_while_the_store_is_busy_events_wait_and_pay_no_attempt(self):
        for number, mode in enumerate(MODES, 1):
            with self.subTest(mode):
                writer = sqlite3.connect(self.world.folder / "central.db", isolation_level=None)
                writer.execute("BEGIN IMMEDIATE")
                self.world.put([event(f"{mode}{index}", f"{mode}{index}") for index in range(100)])
                relay = self.world.relay("--to", self.url(mode))
                routes = lambda: self.world.stats()["routes"]
                eventually(lambda: any(route["destination"] == "down" for route in routes()))
                self.assertIn("HTTP 503", routes()[0]["last_error"])
                writer.execute("COMMIT")
                writer.close()
                eventually(lambda: self.world.stats()["by_status"]["succeeded"] == 100 * number)
                self.assertEqual(self.world.attempts(), 0)
                stop(relay)


if __name__ == "__main__":
    unittest.main(verbosity=2)
