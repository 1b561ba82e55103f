"""Events that together are larger than the memory, and a relay that has nothing to do."""

import contextlib
import signal
import time
import unittest

from tests.trials.device.rig import DEFAULTS, MB, PATIENCE, Rig, eventually, idle_relays, sleeps, wake_ups

EVENTS = 66


class SmallMachine(unittest.TestCase):
    def test_large_events_are_delivered_in_64_mb(self):
        with Rig(DEFAULTS, 65536) as rig:
            rig.fill(EVENTS, MB)
            rig.deliver("http")
            self.assertEqual(len(rig.receiver.requests), EVENTS)

    def test_a_stalled_subscriber_does_not_exhaust_the_relays_memory_and_misses_nothing(self):
        with Rig(DEFAULTS, 65536) as rig:
            rig.fill(1, 256)
            relay, subscriber = rig.relay("zmq+pub"), rig.subscribe("zmq+pub", 1 + EVENTS)
            rig.stall(subscriber)
            rig.fill(EVENTS, MB)
            rig.await_delivery(relay)
            subscriber.send_signal(signal.SIGCONT)
            self.assertEqual(subscriber.wait(timeout=PATIENCE), 0)
            self.assertEqual([one["id"] for one in rig.received()], [f"E{n + 1}" for n in range(rig.last)])

    def test_an_idle_relay_wakes_less_than_once_a_second(self):
        with contextlib.ExitStack() as stack:
            relays = idle_relays(stack, ("stdout", "zmq+pub", "zmq+ack"))
            eventually(lambda: max(wake_ups(relays, 3)) < 0.9, seconds=20)

    def test_a_relay_does_not_keep_polling_after_its_own_commit(self):
        with Rig(DEFAULTS) as rig:
            rig.fill(1, 256)
            relay = rig.relay("stdout")
            rig.await_delivery(relay)
            eventually(lambda: '"success_percent":100' in rig.waybill("stats", "--json").stdout)  # its last commit
            before = sleeps(relay)
            time.sleep(1)
            self.assertLess(sleeps(relay) - before, 20)


if __name__ == "__main__":
    unittest.main()
