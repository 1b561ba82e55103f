"""What `stats`, `check` and `doctor` say is stuck, for routes and subscriptions alike."""

import json
import unittest

from tests.command.serve.server import WAYBILL
from tests.command.serve.world import World, event, eventually

HANG = "exec:sh hang?timeout=5m"


class Health(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def say(self, *words, **more):
        return self.world.waybill(*words, **more).stdout

    def kinds(self):
        return [problem["kind"] for problem in self.world.stats().get("problems", [])]

    def statuses(self, of="routes"):
        return [one["status"] for one in self.world.stats()[of]]

    def test_a_backlog_without_a_running_relay_is_reported_by_stats_and_is_a_warning_of_check(self):
        self.world.put([event(1)])
        self.say("relay", "--drain", "--to", "stdout:")
        self.assertEqual((self.statuses(), self.kinds()), (["no_relay"], []))
        self.world.put([event(2, next_retry_time="2099-01-01T00:00:00Z")])
        self.assertEqual(self.kinds(), [])
        self.world.put([event(3)])
        self.assertEqual(self.world.stats()["routes"][0]["destination"], "up")
        for words, status in (["stats"], 0), (["check"], 1), (["doctor"], 0), (["doctor", "--strict"], 1):
            self.assertIn("no relay is seen for the backlog of 1 event", self.say(*words, status=status))

    def relay_that_hangs(self, *words, store="sqlite:events.db"):
        self.say("rules", "write-once=no")
        self.world.put([event(1)])
        (self.world.folder / "hang").write_text("touch taken; while kill -0 $PPID; do sleep 0.2; done\n")
        relay = self.world.start(WAYBILL, "relay", "--store", store, "--lease", "10m", *words)
        self.addCleanup(relay.kill)
        eventually((self.world.folder / "taken").exists)
        return relay

    def test_a_relay_with_the_device_profile_is_detected_by_its_lease(self):
        self.relay_that_hangs("--to", HANG, store="sqlite:events.db?profile=device")
        self.assertEqual((self.statuses(), self.kinds()), (["up"], []))

    def test_no_relay_is_reported_as_running_although_a_killed_relay_still_holds_leases(self):
        self.say("subscriptions", "add", "crm", "--to", HANG)
        relay = self.relay_that_hangs("--to", HANG, "--allow-destination", "exec:sh hang")
        eventually(lambda: self.world.stats()["by_status"]["pending"] == 0)
        relay.kill()
        relay.wait()
        self.assertEqual(self.statuses() + self.statuses("subscriptions"), ["no_relay"] * 2)
        self.assertEqual(self.kinds(), ["no_relay", "relay_lost", "stale_lease", "stale_lease"])
        self.assertIn("no_relay", json.loads(self.say("check", "--json", status=1)))

    def test_doctor_counts_dead_deliveries_as_dead_events(self):
        self.say("subscriptions", "add", "crm", "--to", "exec:false?other=reject")
        self.world.put([event(1), event(2, 2)])
        self.say("relay", "--drain", "--allow-destination", "exec:false", status=3)
        self.assertEqual(self.statuses("subscriptions"), ["no_relay"])
        told = r"(?s)2 deliveries to subscription crm will not be tried again.*--subscription crm`"
        self.assertRegex(self.say("doctor", status=1), told)
        self.assertRegex(self.say("stats"), told)


if __name__ == "__main__":
    unittest.main()
