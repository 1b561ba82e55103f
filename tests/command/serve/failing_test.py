"""A receiver that can be reached, but refuses all events or just one, as the command and the relay's log show it."""

import json
import re
import threading
import time
import unittest

from tests.command.serve.server import WAYBILL, Receiver, Reply
from tests.command.serve.world import World, event, eventually
from tests.support.testkit import sql
from tests.support.testkit.prometheus import get

STORE = "sqlite:events.db"


class Failing(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def say(self, *words, status=0):
        return self.world.waybill(*words, status=status).stdout

    def relay(self, *words):
        with open(self.world.folder / "log", "a") as log:
            return self.world.start(WAYBILL, "relay", "--store", STORE, "--poll", "50ms", *words, stderr=log)

    def log(self):
        return (self.world.folder / "log").read_text()

    def fail_and_recover(self, receiver, words, destination):
        """`destination` picks the route or the subscription from `stats --json`."""
        def state():
            found = destination(json.loads(self.say("stats", "--json")))
            return found and (found[0]["status"], found[0].get("figures", found[0]).get("success_percent"))

        receiver.status, receiver.text = 500, "pool exhausted"
        relay = self.relay("--retry", "1h", *words)
        self.world.put([event(1)])
        eventually(lambda: state() == ("up", 0), state)
        self.assertIn("did not take an event: HTTP 500", self.log())
        self.world.put([event(2, 2), event(3, 3)])
        eventually(lambda: state() == ("failing", 0), state)
        self.assertIn("is failing: HTTP 500: pool exhausted", self.log())
        self.assertRegex(self.say("check", status=1), "is failing for .*pool exhausted -> .*retry .*--status failed")
        self.assertIn("is failing for", self.say("doctor", "--strict", status=1))
        self.assertIn("is failing for", self.say("show", "E2"))

        relay.terminate()
        relay.wait()
        self.relay("--retry", "1h", *words)
        eventually(lambda: state() == ("failing", 0), state)
        receiver.status = 204
        self.assertRegex(self.say("retry", "--all"), "^3 (events|deliveries) requeued")
        eventually(lambda: state() == ("up", 100), state)
        self.assertNotIn("failing", self.say("check"))

    def test_stats_and_metrics_show_a_rate_lowered_by_429_responses_as_overloaded(self):
        accepted = {}

        def hundred_a_second(request):
            return 204 if accepted.setdefault(time.monotonic_ns() // 10**7, request.number) == request.number else 429

        with Receiver(hundred_a_second) as receiver:
            self.say("subscriptions", "add", "hook", "--to", receiver.url)
            self.relay("--to", receiver.url, "--allow-destination", receiver.url, "--listen", "127.0.0.1:0")
            self.world.put(event(n, n) for n in range(2000))

            def reasons():
                stats = json.loads(self.say("stats", "--json"))
                shown = stats["routes"] + [one["figures"] for one in stats["subscriptions"]]
                return [limit["reason"] for one in shown for limit in one.get("limits", []) if limit["per_second"] > 0]

            eventually(lambda: reasons() == ["overloaded"] * 2, reasons)
            eventually(lambda: re.search(r"limited to \d+ a second: it says that it is overloaded", self.say("stats")))
            port = eventually(lambda: re.search(r"on port (\d+)", self.log()))[1]
            for name in ("destination", "subscription"):
                sample = rf'waybill_{name}_limit{{.*reason="overloaded"}} \d'
                eventually(lambda sample=sample: re.search(sample, get(int(port), "/metrics")[1]))

    def test_a_route_whose_receiver_fails_every_event_is_reported_as_failing(self):
        with Receiver() as receiver:
            self.fail_and_recover(receiver, ("--to", receiver.url), lambda stats: stats["routes"])

    def test_a_subscription_whose_receiver_fails_every_event_is_reported_as_failing(self):
        with Receiver() as receiver:
            self.say("subscriptions", "add", "crm", "--to", receiver.url + "/", "--retry", "1h")
            self.fail_and_recover(receiver, ("--allow-destination", receiver.url + "/*"),
                                  lambda stats: stats["subscriptions"])

    def test_try_and_a_corrected_url_send_what_waits_for_a_retry(self):
        receiver = self.enterContext(Receiver(lambda one: 204 if one.path in working else 404))
        working = {"/right"}
        for name in "moved", "mended":
            self.say("subscriptions", "add", name, "--to", f"{receiver.url}/{name}", "--retry", "1h")
        self.world.put([event(1)])
        self.relay("--retry", "1h", "--to", f"{receiver.url}/route", "--allow-destination", receiver.url)
        for words in (), ("--subscription", "moved"), ("--subscription", "mended"):
            eventually(lambda words=words: "HTTP 404" in self.say("list", *words))
        working |= {"/mended", "/route"}
        self.say("subscriptions", "change", "moved", "--to", f"{receiver.url}/right")
        self.assertEqual(self.say("try", "mended", "*").count("is tried now"), 2)
        eventually(lambda: {one.path for one in receiver.requests[3:]} == working)

    def test_a_subscription_that_refuses_its_only_event_for_a_minute_is_stalled_in_every_view(self):
        receiver = self.enterContext(Receiver(lambda _: 404))
        self.say("subscriptions", "add", "acme", "--to", receiver.url, "--retry", "1h")
        self.world.put([event(1)])
        self.relay("--to", "subscriptions:", "--allow-destination", receiver.url)
        eventually(lambda: "HTTP 404" in self.say("list", "--subscription", "acme"))
        self.assertRegex(self.say("subscriptions", "list"), "acme +up")
        sql(f"sqlite:{self.world.folder}/events.db", "UPDATE waybill_subscription_held SET queued = queued - 61000000")
        self.world.serve()
        self.assertIn('waybill_subscription_failing{subscription="acme"} 1', self.world.metrics())
        self.assertRegex(self.say("subscriptions", "list"), "acme +stalled")
        self.assertEqual([self.world.get(path)["subscriptions"][0]["status"] for path in ("stats", "subscriptions")],
                         ["stalled"] * 2)
        self.say("check", status=1)

    def test_check_names_only_a_few_of_many_and_who_counts_deliveries_under_way(self):
        answered = threading.Event()
        self.addCleanup(answered.set)
        receiver = self.enterContext(Receiver(lambda _: answered.wait() and 401))
        for number in range(6):
            self.say("subscriptions", "add", f"s{number}", "--to", f"{receiver.url}/?timeout=5m")
        self.world.put([event(1)])
        self.relay("--to", "subscriptions:", "--allow-destination", receiver.url)
        eventually(lambda: [one["leases"] for one in json.loads(self.say("who", "--json"))["relays"]] == [6])
        answered.set()
        eventually(lambda: self.say("subscriptions", "list").count(" down ") == 6)
        self.assertRegex(self.say("check", status=1), r"(; also down: subscription s\d){3}; and 2 more")

    def test_retry_includes_deliveries_that_are_not_dead_yet_unless_told_otherwise(self):
        self.say("subscriptions", "add", "crm", "--to", "exec:false", "--retry", "1h")
        self.world.put([event(1), event(2, 2)])
        self.say("relay", "--allow-destination", "exec:false", "--drain")
        for words, said in ((["--all"], "2 deliveries"), (["--status", "failed"], "2 deliveries"),
                            (["E1"], "1 delivery"), (["--status", "dead"], "0 events"),
                            (["--all", "--deliveries", "exclude"], "0 events")):
            self.assertEqual(self.say("retry", "--dry-run", *words), f"{said} would be requeued\n")

    def test_one_event_that_always_gets_a_pausing_http_status_does_not_block_others(self):
        def answer(request):
            is_bad = request.headers["ce-id"] == "E" + request.path[1:]
            return Reply(int(request.path[1:]), headers={"Location": "/"}) if is_bad else 204

        statuses = 301, 401, 404, 410, 429
        with Receiver(answer) as receiver:
            (self.world.folder / "a.toml").write_text("".join(
                f'[[route]]\nmatch = "t{status}"\nto = "{receiver.url}/{status}?wait_on=404"\n'
                'breaker = "200ms"\n' for status in statuses))
            self.relay("--config", "a.toml")
            self.world.put([event(status, status, topic=f"t{status}") for status in statuses])
            eventually(lambda: len({request.path for request in receiver.requests}) == len(statuses))
            self.world.put([event(1000 * n + status, n, topic=f"t{status}") for n in (1, 2, 3) for status in statuses])
            eventually(lambda: len(self.world.lines("list", "--status", "succeeded")) == 3 * len(statuses), self.log)
            for status in statuses:
                eventually(lambda n=status: f"takes other events, but not E{n}: HTTP {n}" in self.log(), self.log)
            self.assertEqual({one["retry_count"] for one in self.world.lines("list")}, {0})


if __name__ == "__main__":
    unittest.main()
