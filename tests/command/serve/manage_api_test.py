"""Subscriptions over the API: who may do what, what is never shown, the audit log, the metrics."""

import json
import unittest

from tests.command.serve.server import Receiver
from tests.command.serve.world import World, event, eventually

ALL = "/api/v1/subscriptions"


class ManageApiTest(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.receiver = Receiver()
        self.addCleanup(self.receiver.close)
        self.world.put([event(1), event(2)])
        self.world.serve("--allow-destination", self.receiver.url, "--audit", "audit", tokens=True)

    def ask(self, method, path, body=None, status=200, role="manage"):
        answer = self.world.ask(method, path, body, role)
        self.assertEqual(answer.status, status, answer.text)
        return answer.json

    def add(self, name="a", **fields):
        return self.ask("POST", ALL, {"name": name, "to": self.receiver.url, **fields}, 201)

    def audited(self):
        return [json.loads(line) for line in (self.world.folder / "audit").read_text().splitlines()]

    def test_only_the_manage_role_changes_subscriptions_and_it_cannot_retry_or_cancel(self):
        self.add()
        calls = [("POST", ALL), ("PATCH", f"{ALL}/a"), ("DELETE", f"{ALL}/a"),
                 *(("POST", f"{ALL}/a/{verb}") for verb in ("pause", "resume", "rotate", "test", "replay"))]
        for role in ("read", "operate", "ingest"):
            for method, path in calls:
                self.ask(method, path, {}, 403, role)
        for path in ("retry", "cancel", "archive", "routes/pause", "events"):
            self.ask("POST", f"/api/v1/{path}", {}, 403)
        manages = [self.ask("GET", "/api/v1/session", role=role)["manages"] for role in ("read", "operate", "manage")]
        self.assertEqual(manages, [False, False, True])
        self.assertEqual(len(self.audited()), 1)

    def test_secrets_appear_neither_in_api_responses_nor_in_metrics_nor_in_the_audit_log(self):
        to = self.receiver.url.replace("//", "//user:hush1@") + "/in?key=hush2"
        first = self.add(to=to, template='{"routing_key":"hush3"}')["secret"]
        second = self.ask("POST", f"{ALL}/a/rotate")["secret"]
        self.assertEqual(self.ask("POST", f"{ALL}/a/test")["outcome"], "delivered")
        self.assertTrue(all(self.receiver.requests[0].is_signed_by(one) for one in (first, second)))
        eventually(lambda: self.ask("GET", f"{ALL}/a")["figures"])
        for path in (ALL, f"{ALL}/a", "/api/v1/stats", "/metrics"):
            self.assertNotRegex(self.world.ask("GET", path, role="read").text, "whsec_|hush")
            self.assertNotRegex(self.world.ask("GET", path, role="manage").text, "whsec_|hush[12]")
        self.assertNotRegex(json.dumps(self.audited()), "whsec_|hush")
        shown = self.ask("GET", f"{ALL}/a")["to"]
        self.assertIn("hidden", self.ask("PATCH", f"{ALL}/a", {"to": shown}, 400)["error"]["message"])

    def test_a_destination_that_is_not_allow_listed_is_neither_saved_nor_tested(self):
        other = Receiver()
        self.addCleanup(other.close)
        self.add()
        self.world.waybill("subscriptions", "add", "program", "--to", "exec:touch ran")
        self.world.waybill("subscriptions", "add", "other", "--to", other.url)
        for to, options in (other.url, None), ("exec:touch ran", None), (self.receiver.url, "header_file=tokens"):
            self.ask("POST", ALL, {"name": "b", "to": to, "options": options}, 400)
            self.ask("PATCH", f"{ALL}/a", {"to": to, "options": options}, 400)
        for name in ("program", "other"):
            self.assertIn("not an allowed", self.ask("POST", f"{ALL}/{name}/test", {}, 400)["error"]["message"])
        self.assertEqual((other.requests, (self.world.folder / "ran").exists()), ([], False))
        self.assertEqual(self.ask("GET", f"{ALL}/a")["to"], self.receiver.url)
        self.world.serve()
        self.ask("POST", ALL, {"name": "b", "to": self.receiver.url}, 400, None)

    def test_an_invalid_request_body_is_refused_with_the_name_of_the_field(self):
        sound = {"name": "a", "to": self.receiver.url}
        for body, message in [
                ({"name": "a"}, "to: "), ({**sound, "topics": "a"}, "did you mean 'topic'"), ("[", "JSON object"),
                ({**sound, "topic": [1]}, "topic: "), ({**sound, "retry": 5}, "retry: "), ("[" * 100, "deeply"),
                ({**sound, "attempts": -1}, "attempts: "), ({**sound, "secret": "short"}, "secret: "),
                ({**sound, "name": None}, "name"), ({**sound, "template": "{{#a"}, "line 1, column 1")]:
            with self.subTest(body):
                self.assertIn(message, self.ask("POST", ALL, body, 400)["error"]["message"])
        self.add()
        for body in ({"name": "b"}, {"from": "start"}, {"to": None}):
            self.ask("PATCH", f"{ALL}/a", body, 400)

    def test_each_change_is_audited(self):
        self.add(topic="order.*")
        self.assertEqual(self.ask("PATCH", f"{ALL}/a", {"rate": "5/s", "topic": None})["topic"], [])
        self.assertEqual(self.ask("POST", f"{ALL}/a/pause", {"reason": "why"})["paused"]["by"], "the-manage-one")
        self.assertIsNone(self.ask("POST", f"{ALL}/a/resume")["paused"])
        for body, queued in (({"all": True, "dry_run": True}, 2), ({"event_no": ["E2", "none"]}, 1)):
            self.assertEqual(self.ask("POST", f"{ALL}/a/replay", body)["queued"], queued)
        self.ask("DELETE", f"{ALL}/a")
        self.assertEqual([(line["operation"], line["filter"], line["count"]) for line in self.audited()], [
            ("subscriptions add", {"subscription": "a", "to": self.receiver.url, "topic": ["order.*"]}, 1),
            ("subscriptions change", {"subscription": "a", "topic": [], "rate": "5/s"}, 1),
            ("subscriptions pause", {"subscription": "a", "reason": "why"}, 1),
            ("subscriptions resume", {"subscription": "a"}, 1),
            ("replay", {"subscription": "a", "events": {"event_no": ["E2", "none"]}}, 1),
            ("subscriptions remove", {"subscription": "a"}, 1)])

    def test_deliveries_are_listed_cancelled_and_counted(self):
        metrics = lambda: self.world.ask("GET", "/metrics", role="read").text  # noqa: E731
        eventually(lambda: "waybill_backlog_events" in metrics())
        self.assertNotIn("subscription", metrics())
        for name in "ab":
            self.add(name, **{"from": "start"})
        for body in ({"event_no": ["E1"], "subscription": "a"}, {"filter": {"subscription": "b", "event_no": "E2"}}):
            self.assertEqual(self.ask("POST", "/api/v1/cancel", body, role="operate")["changed"], 1)
        found = self.ask("GET", "/api/v1/events?subscription=a&status=waiting&payload=true")["events"]
        self.assertEqual([one["event_payload"]["number"] for one in found], [2])
        one = self.ask("GET", "/api/v1/events/E1")
        self.assertEqual([delivery["state"] for delivery in one["deliveries"]], ["cancelled", "waiting"])
        self.assertNotEqual(one["publish_status"], 4)
        eventually(lambda: 'waybill_subscription_finished_total{subscription="b",outcome="cancelled"} 1\n' in metrics())
        self.assertIn('waybill_subscription_deliveries{subscription="a",state="waiting"} 1\n', metrics())


if __name__ == "__main__":
    unittest.main()
