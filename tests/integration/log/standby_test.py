"""Of two relays that follow one log, only the reader delivers."""

import json
import signal
import threading
import time
import unittest

from tests.integration.log.case import FILE, KIND, MEMORY, Case
from tests.support.testkit import Receiver

LONGEST_UNREAD = 10  # After so many seconds without reading, a source closes its stream.


class Standby(Case):
    def setUp(self):
        super().setUp()
        self.is_up, self.was_tried = threading.Event(), threading.Event()

    def answer(self, _number):
        self.was_tried.set()
        return 200 if self.is_up.is_set() else 429

    def end_other_sessions(self):
        if KIND == "postgres":
            self.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
                     "WHERE datname = current_database() AND pid <> pg_backend_pid()")
            return
        for (one,) in self.sql("SELECT id FROM information_schema.processlist "
                               "WHERE db = DATABASE() AND id <> CONNECTION_ID()"):
            self.sql(f"KILL {one}")

    def assert_each_once_in_order(self, count):
        for aggregate in range(3):
            self.assertEqual([n for n in self.arrived if n % 3 == aggregate], list(range(aggregate, count, 3)))

    def test_a_standby_does_not_take_over_from_a_reader_whose_buffer_is_full(self):
        self.insert(range(300), note="x" * 8000)  # The buffer fills while the table is read.
        self.start_relay(MEMORY, answer=self.answer, buffer="1MiB")
        self.wait(self.was_tried.is_set)
        self.start_relay(MEMORY)
        self.wait_for_log(r"another relay follows this log with slot=\w+: \S+")
        self.insert(range(300, 400), note="x" * 8000)
        time.sleep(LONGEST_UNREAD + 6)  # A standby tries every five seconds.
        self.assertEqual(self.arrived, [])
        self.is_up.set()
        self.wait_for(range(400))
        self.assert_each_once_in_order(400)

    def test_a_frozen_reader_repeats_nothing_that_its_successor_has_delivered(self):
        """It has a route and a subscription, and its successor is gone again when it wakes."""
        subscribed = []

        def take(request):
            if (status := self.answer(None)) == 200:
                subscribed.append(json.loads(request.body)["data"]["n"])
            return status

        url = self.stack.enter_context(Receiver(take, keeps=False)).url
        (self.folder / "first.toml").write_text(f'[[subscription]]\nname = "one"\nto = "{url}?mode=structured"\n')
        first = self.start_relay(MEMORY, "--config", "first.toml", answer=self.answer)
        self.wait_for_log("consuming")
        self.insert(range(9))
        self.wait_for_log("is unavailable", times=2)
        first.send_signal(signal.SIGSTOP)
        self.end_other_sessions()
        second = self.start_relay(MEMORY)
        self.insert(range(9, 18))
        self.wait_for(range(18))
        self.stop(second)
        time.sleep(3)  # The lease and the breaker's pause run out.
        self.is_up.set()
        first.send_signal(signal.SIGCONT)
        self.insert([18])
        self.wait(lambda: 18 in self.arrived and 18 in subscribed)
        self.assert_each_once_in_order(19)
        self.assertEqual(subscribed, [18])
        self.assertNotIn("may be lost", self.log())

    def test_a_relay_of_another_store_on_the_same_slot_is_an_error_and_not_a_standby(self):
        self.start_relay("sqlite:other.db", "--create-tables")
        self.wait_for_log("consuming")
        self.start_relay(FILE)
        self.wait_for_log("feeds another store.*other.db")
        self.wait(lambda: "another store" in self.waybill("check", "--store", FILE, status=None).stdout)


if __name__ == "__main__":
    unittest.main()
