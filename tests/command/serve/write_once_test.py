"""What operators see of `relay --write-once`: relays that conflict, and the delivery records of release 0.6.0."""

import contextlib
import json
import os
import sqlite3
import threading
import unittest

from tests.command.serve.server import WAYBILL, Receiver, stop
from tests.command.serve.world import World, event, eventually
from tests.support.testkit import run

SENT = 1_600_000_000_000_000  # microseconds


def fingerprint(number):
    """Returns it in base 36, as a delivery record holds it."""
    state = 0xCBF29CE484222325
    for byte in number.encode():
        state = (state ^ byte) * 0x100000001B3 % 2**64
    value, text = (state ^ state >> 32) % 2**32, ""
    while value:
        value, digit = divmod(value, 36)
        text = "0123456789abcdefghijklmnopqrstuvwxyz"[digit] + text
    return text


class WriteOnceTest(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def say(self, *words, **more):
        return self.world.waybill(*words, **more).stdout

    def problems(self):
        return [(one["kind"], one["name"]) for one in self.world.stats().get("problems", [])]


class Relays(WriteOnceTest):
    def setUp(self):
        super().setUp()
        self.say("rules", "preset=")  # Only in a store without rules can relays differ in their order.

    def start(self, owner, patterns, *words, **environment):
        routes = [word for pattern in patterns.split() for word in ("--to", f"{pattern}=exec:tee -a sent")]
        with (self.world.folder / owner).open("w") as log:
            relay = self.world.start(WAYBILL, "relay", "--store", "sqlite:events.db", "--owner", owner, *routes, *words,
                                     stderr=log, env={**os.environ, **environment})
        eventually(lambda: owner in self.modes())
        return relay

    def modes(self):
        return {one["owner"]: one["write_once"] for one in self.world.lines("who")[0]["relays"]}

    def warnings(self, owner):
        return [line for line in (self.world.folder / owner).read_text().splitlines() if "may deliver events" in line]

    def test_write_once_can_be_set_by_flag_file_or_variable_and_compatible_relays_get_no_warning(self):
        (self.world.folder / "a.toml").write_text("[relay]\nwrite-once = true\n")
        relays = {"flag": self.start("flag", "order.* 订单?", "--write-once"),
                  "file": self.start("file", "order.* 订单?", "--config", "a.toml"),
                  "variable": self.start("variable", "MQ:bill.*", WAYBILL_WRITE_ONCE="true"),
                  "usual": self.start("usual", "HTTP:bill.* order 订单?? 计*")}
        self.assertEqual(self.modes(), {"flag": True, "file": True, "variable": True, "usual": False})
        self.assertEqual(self.say("who").count("running, write-once"), 3)
        self.assertEqual(self.problems(), [])
        for owner, relay in relays.items():
            stop(relay)
            self.assertEqual(self.warnings(owner), [])

    def test_relays_with_and_without_write_once_repeat_nothing_and_get_no_warning(self):
        self.start("once", "order.*", "--write-once", "--batch", "10")
        self.world.put([event(number, topic="order.paid") for number in range(100)])
        self.start("usual", "*.paid")
        self.world.put([event(number, topic="order.paid") for number in range(100, 200)])
        eventually(lambda: self.world.stats()["by_status"]["succeeded"] == 200)
        self.assertEqual((self.problems(), self.warnings("once"), self.warnings("usual")), ([], [], []))
        self.assertEqual(len((self.world.folder / "sent").read_text().splitlines()), 200)

    def test_a_conflict_of_order_is_logged_once_and_shown_by_stats_check_and_doctor(self):
        usual = self.start("usual", "order.*", "--order", "none")
        once = self.start("once", "order.*", "--write-once")
        eventually(lambda: self.warnings("once"))
        self.assertEqual(self.problems(), [("relay_conflict", "usual, once")])
        told = "may deliver events out of order: only once has --order aggregate"
        self.assertIn(told, self.say("stats"))
        self.assertIn(told, self.say("check", status=1))
        self.assertIn(told, self.say("doctor"))
        self.assertIn(told, self.say("doctor", "--strict", status=1))
        stop(usual)
        self.assertEqual(self.problems(), [])
        stop(once)
        self.assertEqual(sum(told in line for line in self.warnings("once")), 1)


class DeliveryRecords(WriteOnceTest):
    def record(self, first_id, numbers):
        """Leaves a delivery record, as a relay of 0.6.0 does that is stopped in a burst."""
        value = f"1 {SENT} {first_id}:" + " ".join(fingerprint(event(n)["event_no"]) for n in numbers)
        with contextlib.closing(sqlite3.connect(self.world.folder / "events.db")) as database, database:
            database.execute("INSERT INTO waybill_note (name, value) VALUES (?, ?)",
                             (f"delivered {SENT}.{first_id} {len(numbers)}", value))

    def test_no_kind_of_relay_repeats_their_events(self):
        for first, flag in (1, "--write-once"), (7, "--write-once=false"):
            self.world.put([event(n) for n in range(first, first + 6)])
            self.record(first, [first, first + 1])
            self.record(first + 2, range(first + 2, first + 5))
            sent = self.say("relay", "--drain", "--to", "stdout:", flag).splitlines()
            self.assertEqual([json.loads(line)["id"] for line in sent], [event(first + 5)["event_no"]])
            self.assertEqual(self.world.stats()["by_status"]["succeeded"], first + 5)


class FullBuffer(unittest.TestCase):
    def test_an_event_that_is_being_delivered_is_not_counted_as_dropped(self):
        for bound, padding in ("max_events=300", 0), ("max_bytes=1MiB", 2000):
            gate = threading.Event()
            with (self.subTest(bound), contextlib.closing(World()) as world,
                  Receiver(lambda _, gate=gate: gate.wait() and 200) as receiver, contextlib.ExitStack() as stack):
                stack.callback(gate.set)
                store = ("--store", f"sqlite:events.db?on_full=drop_oldest&{bound}")

                def put(numbers, store=store, world=world, padding=padding):
                    lines = (json.dumps(event(n) | {"event_payload": "x" * padding}) for n in numbers)
                    run(WAYBILL, "put", *store, "--batch", "10", stdin="\n".join(lines), cwd=world.folder)

                put(range(300))
                relay = world.start(WAYBILL, "relay", *store, "--to", receiver.url, "--drain", "--batch", "20")
                eventually(lambda: receiver.requests)
                put(range(300, 500))
                gate.set()
                self.assertEqual(relay.wait(), 0)
                self.assertGreater(dropped := world.stats()["dropped"], 0)
                self.assertEqual(len({one.headers["ce-id"] for one in receiver.requests}) + dropped, 500)


if __name__ == "__main__":
    unittest.main()
