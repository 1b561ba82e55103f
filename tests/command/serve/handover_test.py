"""The route `subscriptions:` sends nothing, so the views and the commands go by an event's deliveries."""

import re
import subprocess
import time
import unittest

from tests.command.serve.server import WAYBILL, Receiver
from tests.command.serve.world import World, event, eventually

ALLOWED = ("--allow-destination", "exec:false", "--allow-destination", "stdout:")


class WithSubscriptions(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def say(self, *words, status=0):
        done = self.world.waybill(*words, status=status)
        return done.stdout + done.stderr

    def add(self, name, to, *more):
        self.say("subscriptions", "add", name, "--to", to, "--topic", name, *more)

    def drain(self, *more, status=0):
        """Returns how many events went to stdout."""
        return len(self.world.waybill("relay", "--drain", *ALLOWED, *more, status=status).stdout.splitlines())


class Handover(WithSubscriptions):
    def setUp(self):
        """E0 has arrived, E1 is dead, E2 waits for a retry, E3 is paused, E4 was unwanted, and E5's taker is gone."""
        super().setUp()
        self.add("fine", "stdout:")
        self.add("dead", "exec:false", "--attempts", "1")
        self.add("retried", "exec:false", "--retry", "1h")
        for name in ("paused", "gone"):
            self.add(name, "stdout:")
            self.say("pause", name)
        topics = ("fine", "dead", "retried", "paused", "unwanted", "gone")
        self.world.put([event(number, topic=topic, aggregate_id=topic) for number, topic in enumerate(topics)])
        # The label hides the route's URL from the views.
        (self.world.folder / "relay.toml").write_text('[[route]]\nname = "hooks"\nto = "subscriptions:"\n')
        self.assertEqual(self.drain(status=3), 1)
        self.say("subscriptions", "remove", "gone")

    def drain(self, *more, status=0):
        return super().drain("--config", "relay.toml", *more, status=status)

    def states(self):
        return [one["handover"]["state"] for one in self.world.lines("list")]

    def test_list_show_and_the_api_do_not_report_an_event_as_delivered_before_a_subscription_got_it(self):
        states = ["delivered", "dead", "waiting", "waiting", "none", "none"]
        self.assertEqual(self.states(), states)
        self.assertEqual(re.findall(r"E\d +(succeeded|handed over \(.*?\))", self.say("list")), [
            "succeeded", "handed over (1 dead)", "handed over (1 waiting)", "handed over (1 waiting)",
            "handed over (no delivery)", "handed over (no delivery)"])
        verdicts = [self.say("show", f"E{number}").split("\n\n")[1].splitlines()[0] for number in range(6)]
        self.assertEqual([one.split(":")[0] for one in verdicts], [
            "succeeded", "not delivered to dead (dead)", "not delivered to retried (retrying)",
            "not delivered to paused (waiting)", "no delivery", "no delivery"])
        self.world.serve()
        self.assertEqual([one["handover"]["state"] for one in self.world.get("events")["events"]], states)
        self.assertEqual([self.world.get(f"events/E{number}")["handover"]["state"] for number in range(6)], states)
        self.assertIn("E3: it is handed over to the subscriptions (1 waiting)", self.say("retry", "E3", status=1))
        for name in ("fine", "dead", "retried", "paused"):
            self.say("subscriptions", "remove", name)
        self.assertEqual(self.states(), ["none"] * 6)

    def test_cancel_also_cancels_the_unfinished_deliveries_of_a_finished_event(self):
        self.assertEqual(self.say("cancel", "E1", "E2", "E3", "--dry-run"), "3 deliveries would be cancelled\n")
        self.say("cancel", "E3", "--deliveries", "exclude", status=1)
        self.assertRegex(self.say("cancel", "--topic", "paused"), "(?s)^0 events cancelled.*with --subscription")
        self.assertEqual(self.say("cancel", "E1", "E2", "--reason", "order deleted"), "2 deliveries cancelled\n")
        self.assertIn("given up (order deleted)", self.say("show", "E2"))
        self.world.serve()
        answer = self.world.post("cancel", {"event_no": ["E0", "E3"]})
        self.assertEqual((answer["deliveries"], [one["event_no"] for one in answer["refused"]]), (1, ["E0"]))
        self.assertEqual(self.states(), ["delivered", "cancelled", "cancelled", "cancelled", "none", "none"])
        self.say("resume", "paused")
        self.assertEqual(self.drain(), 0)

    def test_send_again_resends_to_the_events_original_subscriptions_and_fails_if_it_had_none(self):
        self.say("subscriptions", "add", "newcomer", "--to", "stdout:")
        self.assertEqual(self.say("send", "--again", "E0", "--dry-run"), "1 event would be queued\n")
        self.assertEqual(self.drain(), 0)
        self.assertEqual(self.say("send", "--again", "E0"), "1 event queued\n")
        self.assertEqual(self.drain(), 1)
        self.assertIn("its route sends nothing", self.say("send", "--again", "E4", status=1))
        answer = self.world.lines("send", "--again", "--all")[0]
        self.assertEqual((answer["queued"], answer["failed"]), (4, 2))
        self.assertEqual(self.drain(status=3), 1)

    def test_subscriptions_with_problems_are_listed_first_except_in_the_full_json_list(self):
        by_name, by_trouble = ["dead", "fine", "paused", "retried"], ["dead", "paused", "retried", "fine"]
        self.assertEqual([line.split()[0] for line in self.say("subscriptions").splitlines()[1:]], by_trouble)
        self.assertIn("1 more; --offset 3", self.say("subscriptions", "list", "--limit", "3"))
        self.say("subscriptions", "list", "--limit", "few", status=2)
        self.world.serve()
        self.world.metrics()
        self.assertEqual(self.world.ask("GET", "/api/v1/subscriptions", offset=-1).status, 400)
        for query, names, total in (({}, by_name, None), ({"limit": 0}, by_trouble, 4),
                                    ({"limit": 2, "offset": 1}, by_trouble[1:3], 4), ({"offset": 9}, [], 4),
                                    ({"search": "EXEC:"}, ["dead", "retried"], 2), ({"search": "%"}, [], 0)):
            with self.subTest(query):
                answer = self.world.get("subscriptions", **query)
                self.assertEqual([one["name"] for one in answer["subscriptions"]], names)
                self.assertEqual(answer.get("total"), total)
                flags = [f"--{name}={value}" for name, value in query.items()]
                self.assertEqual([one["name"] for one in self.world.lines("subscriptions", "list", *flags)], names)


class Deliveries(WithSubscriptions):
    def test_cancelling_a_failed_event_keeps_its_subscription_deliveries_unless_asked(self):
        self.add("paused", "stdout:")
        self.say("pause", "paused")
        self.world.put([event(number, topic="paused", aggregate_id=str(number)) for number in (1, 2)])
        self.drain("--to", "exec:false")
        self.assertRegex(self.say("cancel", "E1"), "(?s)^1 event cancelled.*left out 1 delivery")
        self.assertEqual(self.say("cancel", "E2", "--deliveries", "include"), "1 event and 1 delivery cancelled\n")
        self.say("resume", "paused")
        self.assertEqual(self.drain("--to", "exec:false"), 1)

    def test_searching_subscriptions_does_not_match_their_bearer_tokens(self):
        self.add("hook", "http://127.0.0.1:9/path", "--bearer-token", "hush")
        self.assertEqual(len(self.world.lines("subscriptions", "list", "--search", "0.1:9")), 1)
        for hidden in "hush", "path":
            self.assertEqual(self.world.lines("subscriptions", "list", "--search", hidden), [])

    def test_the_api_shows_a_subscription_as_down_as_soon_as_the_command_line_does(self):
        receiver = Receiver()
        self.addCleanup(receiver.close)
        receiver.status = 429
        self.add("hook", receiver.url, "--breaker", "1h,1h")
        self.world.serve()
        self.world.metrics()
        self.world.put([event(1, topic="hook")])
        self.world.start(WAYBILL, "relay", "--store", "sqlite:events.db", "--allow-destination", receiver.url,
                         stderr=subprocess.DEVNULL)
        eventually(lambda: self.world.lines("subscriptions", "list")[0]["figures"]["down_since"])
        self.assertTrue(self.world.get("subscriptions/hook")["figures"]["down_since"])
        self.assertEqual(self.world.get("stats")["subscriptions"][0]["status"], "down")
        self.assertEqual(self.world.get("destination", subscription="hook")["status"], "down")
        eventually(lambda: 'waybill_subscription_up{subscription="hook"} 0' in self.world.metrics())


class RouteMaxAge(WithSubscriptions):
    def test_stale_events_are_skipped_and_counted_across_relays(self):
        old = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 7 * 86400))
        (self.world.folder / "relay.toml").write_text('[[route]]\nto = "stdout:"\nmax_age = "1d"\n')
        ways = (["--config", "relay.toml", "--max-age", "30d"], ["--to", "stdout:", "--max-age", "1d", "--write-once"])
        for turn, words in enumerate(ways, 1):
            self.world.put([event(10 * turn, create_time=old), event(10 * turn + 1)])
            said = self.say("relay", "--drain", *words)
            self.assertIn("1 event expired undelivered", said)
            self.assertIn("delivered 1, failed 0, dead 0, expired 1, left 0", said)
            self.assertEqual(self.world.lines("stats")[0]["routes"][0]["expired"], turn)
        self.assertRegex(self.say("stats"), r"expired +2 ")
        self.say("relay", "--drain", "--to", "stdout:", "--max-age", "0s", status=2)


if __name__ == "__main__":
    unittest.main()
