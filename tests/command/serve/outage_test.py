"""Receivers that stay down, as an operator sees them: the pause, its events, and the history of attempts."""

import json
import subprocess
import unittest

from tests.command.serve.running import DaemonTest
from tests.command.serve.server import WAYBILL, Receiver, event, eventually

POLICY = 'breaker = "50ms"\npause_after = "500ms"\n'
NOTICES = '[[route]]\nmatch = "waybill.*"\nto = "stdout:"\n'


class OutageTest(DaemonTest):
    def setUp(self):
        super().setUp()
        self.receiver = self.keep(Receiver())
        self.receiver.status, self.receiver.text = 503, "not now"

    def says(self, verb, *words, status=0):
        done = self.call(verb, *words)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout

    def relay(self):
        with open(self.folder / "log", "ab") as log:
            return self.world.start(WAYBILL, "relay", "--config", "a.toml", "--lease", "2s", "--allow-destination",
                                    self.receiver.url, stdout=subprocess.DEVNULL, stderr=log)

    def told(self):
        """By destination, the changes that events tell of."""
        changes = {}
        for line in self.says("list", "--topic-like", "waybill.*", "--json").splitlines():
            one = json.loads(line)
            changes.setdefault(one["aggregate_id"], []).append(one["event_type"].split(".")[-1])
        return {name: sorted(words) for name, words in changes.items()}

    def test_pause_after_works_alike_for_routes_and_subscriptions_while_relays_are_killed(self):
        url = self.receiver.url
        self.configure(f'{NOTICES}[[route]]\nmatch = "order.*"\nto = "{url}/route"\n{POLICY}'
                       f'[[subscription]]\nname = "own"\nto = "{url}/own"\nfrom = "start"\ntopic = "order.*"\n{POLICY}'
                       '[relay]\nretry = "100ms"\n')
        self.says("subscriptions", "add", "kept", "--to", f"{url}/kept", "--topic", "order.*", "--breaker", "50ms",
                  "--pause-after", "500ms")
        self.receiver.status = 429
        self.world.put([event(number, topic="order.paid") for number in range(3)])
        names = ("route:order.*", "subscription:own", "subscription:kept")
        relays = [self.relay(), self.relay()]
        eventually(lambda: self.told() == dict.fromkeys(names, ["paused"]))
        stats = json.loads(self.says("stats", "--json"))
        self.assertEqual([one["paused"]["by"] for one in stats["routes"][1:] + stats["subscriptions"]], ["waybill"] * 3)
        self.assertEqual(self.says("stats").count("paused by waybill since"), 3)
        self.assertRegex(self.says("check", "--down-crit", "100ms", status=2), "is paused by waybill .*HTTP 429")

        for relay in relays:
            relay.kill()
            relay.wait()
        self.relay(), self.relay()
        self.receiver.text, self.receiver.status = "thanks", 200
        eventually(lambda: self.told() == dict.fromkeys(names, ["paused", "resumed"]))

        def histories():
            return [one["history"] for one in json.loads(self.says("show", "E0", "--json"))["deliveries"]]

        eventually(lambda: [history[-1]["answer"] for history in histories()] == ["HTTP 200: thanks"] * 2)
        self.assertEqual([(history[0]["outcome"], history[0]["status"]) for history in histories()],
                         [("unavailable", 429)] * 2)
        self.assertRegex(self.says("show", "E0"), r"(?m)^kept +\d{4}-.* delivered +\d+ms +HTTP 200: thanks$")

    def test_a_route_that_stays_down_across_drains_is_paused_automatically_and_resume_lifts_the_pause(self):
        self.configure(f'{NOTICES}[[route]]\nto = "{self.receiver.url}"\n{POLICY}')
        self.world.put([event(number, max_retry_count=1000) for number in range(5)])
        eventually(lambda: self.call("relay", "--drain") and self.told() == {"route:*": ["paused"]})
        self.assertIn("is tried now", self.says("try", "*"))
        self.assertIn("is paused", self.says("pause", "*", "--reason", "moving"))
        self.assertIn("moving", self.says("stats"))
        self.assertIn("is resumed", self.says("resume", "*"))
        self.assertNotIn("paused", self.says("stats"))
        self.assertEqual(self.told(), {"route:*": ["paused", "resumed"]})

    def test_the_device_profile_keeps_no_history_of_attempts_unless_the_attempts_option_is_set(self):
        self.receiver.status = 200
        for number, options in enumerate(("", "&attempts=100")):
            self.configure(f'store = "sqlite:events.db?profile=device{options}"\n'
                           f'[[subscription]]\nname = "own"\nto = "{self.receiver.url}"\nfrom = "start"\n')
            self.world.put([event(number)])
            self.says("relay", "--drain")
            delivery, = json.loads(self.says("show", f"E{number}", "--json"))["deliveries"]
            self.assertEqual((delivery["state"], len(delivery["history"])), ("delivered", number))


if __name__ == "__main__":
    unittest.main()
