"""What an operator does and sees is the same for a subscription as for a route."""

import subprocess
import unittest

from tests.command.serve.server import WAYBILL, Receiver
from tests.command.serve.world import World, event, eventually


class Destinations(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def say(self, *words, status=0):
        return self.world.waybill(*words, status=status).stdout

    def subscription(self, name):
        return self.world.lines("subscriptions", "list", name)[0]

    def test_a_subscription_can_be_paused_by_name_and_resume_all_leaves_it_paused(self):
        for name in ("billing", "audit"):
            self.say("subscriptions", "add", name, "--to", "stdout:")
        self.assertEqual(self.say("pause", "billing", "--reason", "moving"), "subscription billing is paused\n")
        self.assertEqual(self.subscription("billing")["paused"]["reason"], "moving")
        self.assertIn("stays paused", self.say("try", "billing", status=1))
        self.say("relay", "--drain", "--to", "audit=stdout:")
        self.assertIn("subscription:audit subscription:billing", self.say("resume", "--all"))
        self.assertIn("did you mean 'billing'", self.world.waybill("resume", "billing", "biling", status=2).stderr)
        self.assertTrue(self.subscription("billing")["paused"])
        answer = self.world.lines("pause", "audit")[0]
        self.assertEqual((answer["routes"][0]["pattern"], answer["left_out"]), ("audit", ["audit"]))
        self.assertFalse(self.subscription("audit")["paused"])
        self.say("pause", "subscription:audit")
        self.assertTrue(self.subscription("audit")["paused"])
        self.world.serve()
        self.assertEqual(self.world.post("routes/resume", {"route": "billing"}), {
            "changed": 1, "routes": [], "subscriptions": [{"name": "billing", "changed": True, "paused": None}]})

    def test_try_probes_a_subscription_that_is_down(self):
        receiver = Receiver()
        self.addCleanup(receiver.close)
        receiver.status = 429
        self.say("subscriptions", "add", "hook", "--to", receiver.url, "--breaker", "1h,1h")
        self.world.put([event(1)])
        self.world.start(WAYBILL, "relay", "--store", "sqlite:events.db", "--allow-destination", receiver.url,
                         stderr=subprocess.DEVNULL)
        eventually(lambda: self.subscription("hook")["figures"]["down_since"])
        self.assertNotIn("no relay or consumer", self.say("show", "E1"))
        receiver.status = 200
        self.assertIn("is tried now", self.say("try", "hook"))
        eventually(lambda: self.subscription("hook")["figures"]["delivered"] == 1)

    def test_dead_deliveries_are_shown_grouped_and_retried(self):
        for name in ("a.b", "c"):
            self.say("subscriptions", "add", name, "--to", "exec:false", "--attempts", "1")
        self.world.put([event(1), event(2, 2)])
        self.say("relay", "--drain", "--allow-destination", "exec:false", status=3)
        self.assertIn("not delivered to a.b (dead), c (dead)", self.say("show", "E1"))
        self.assertNotIn("no relay or consumer", self.say("show", "E1"))
        groups = {one["subscription"]: one for one in self.world.lines("list", "--group-by", "reason")}
        self.assertEqual({name: (one["count"], one["destination"]["values"]) for name, one in groups.items()},
                         {name: (2, [f"subscription:{name}"]) for name in ("a.b", "c")})
        self.say("retry", "--group", groups["a.b"]["group"], "--subscription", "c", status=2)
        self.assertEqual(self.say("retry", "--group", groups["a.b"]["group"]), "2 events requeued for a.b\n")
        self.assertRegex(self.say("show", "E1"), r"(?s)a.b \(waiting\), c \(dead\).*no relay or consumer")

    def test_show_list_and_cancel_find_a_subscriptions_event_behind_10000_that_no_relay_has_seen(self):
        self.say("subscriptions", "add", "a", "--to", "stdout:", "--topic", "late")
        self.world.put([event(number, topic="late" if number == 10_001 else "early") for number in range(10_002)])
        self.assertIn("waiting", self.say("show", "E10001"))
        self.assertIn("E10001", self.say("list", "--subscription", "a", "--status", "waiting"))
        for more in (["--dry-run"], []):
            self.assertEqual(self.world.lines("cancel", "--subscription", "a", "--all", *more)[0]["cancelled"], 1)


if __name__ == "__main__":
    unittest.main()
