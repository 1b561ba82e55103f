"""What an operator does over HTTP: who may, what changes, what is written down."""

import json
import sqlite3
import unittest

from tests.command.serve.world import TOKENS, World, event


class OperateTest(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def put_failed(self, count, **more):
        self.world.put([event(number, **more) for number in range(count)])
        with sqlite3.connect(self.world.folder / "events.db") as db:
            db.execute("UPDATE biz_outbox_event SET publish_status = 3, retry_count = max_retry_count")
        db.close()

    def count(self, status):
        return len(self.world.lines("list", "--limit", "0", "--status", status))

    def test_roles(self):
        self.put_failed(1)
        self.world.serve(tokens=True)
        cancel = {"event_no": ["E0"]}
        for role, get, post in [(None, 401, 401), ("ingest", 403, 403), ("read", 200, 403), ("operate", 200, 200)]:
            with self.subTest(role):
                self.assertEqual(self.world.ask("GET", "/api/v1/session", role=role).status, get)
                self.assertEqual(self.world.ask("POST", "/api/v1/cancel", cancel, role).status, post)
                self.assertEqual(self.count("cancelled"), 1 if post == 200 else 0)
        self.assertEqual(self.world.ask("GET", "/api/v1/session", role="read").json["name"], "the-read-one")
        almost = {"Authorization": f"Bearer {TOKENS['operate'][:-1]}"}
        self.assertEqual(self.world.ask("GET", "/api/v1/session", headers=almost).status, 401)

    def test_pages_of_other_origins_are_refused(self):
        self.put_failed(1)
        self.world.serve()
        own = f"127.0.0.1:{self.world.port}"
        for headers, status in [({"Host": "rebound.example"}, 403),
                                ({"Host": f"rebound.example:{self.world.port}"}, 403),
                                ({"Origin": "http://elsewhere.example"}, 403), ({"Origin": "null"}, 403),
                                ({"Sec-Fetch-Site": "cross-site"}, 403), ({"Sec-Fetch-Site": "same-site"}, 403),
                                ({"Origin": f"http://{own}", "Sec-Fetch-Site": "same-origin"}, 200)]:
            with self.subTest(**headers):
                self.assertEqual(self.world.ask("GET", "/api/v1/events", headers=headers).status, status)
                answer = self.world.ask("POST", "/api/v1/cancel", {"all": True}, headers=headers)
                self.assertEqual(answer.status, status)
                self.assertEqual(self.count("cancelled"), 1 if status == 200 else 0)

    def test_retry_and_cancel_by_filter(self):
        self.put_failed(30, topic="a")
        self.world.put([event(f"b{number}", topic="b") for number in range(4)])
        self.world.serve()
        dead = {"filter": {"status": ["dead"], "topic": "a", "created_until": "0s"}}
        done = {"changed": 30, "dry_run": False, "more": False, "refused": []}
        self.assertEqual(self.world.post("retry", {**dead, "dry_run": True}), {**done, "dry_run": True})
        self.assertEqual(self.count("dead"), 30)
        self.assertEqual(self.world.post("retry", dead), done)
        self.assertEqual(self.count("pending"), 34)
        self.assertEqual(self.world.post("retry", dead), {**done, "changed": 0})
        self.assertEqual(self.world.post("cancel", {"filter": {"topic": "b"}, "reason": "so be it", "dry_run": True}),
                         {**done, "changed": 4, "dry_run": True})
        self.assertEqual(self.world.post("cancel", {"filter": {"topic": "b"}, "reason": "so be it"}),
                         {**done, "changed": 4})
        cancelled = self.world.lines("list", "--status", "cancelled")
        self.assertEqual({one["fail_reason"] for one in cancelled}, {"so be it"})
        self.assertEqual(self.world.post("archive", {"older_than": "0s"}), {**done, "changed": 4})
        self.assertEqual(self.world.post("cancel", {"all": True}), done)

    def test_by_number_each_refusal_has_its_reason(self):
        self.put_failed(2)
        self.world.put([event(2)])
        self.world.serve()
        answer = self.world.post("retry", {"event_no": ["E0", "E2", "E1", "no-such"]})
        self.assertEqual(answer["changed"], 2)
        self.assertEqual(answer["refused"], [{"event_no": "E2", "reason": "it is pending"},
                                             {"event_no": "no-such", "reason": "there is no such event"}])

    def test_nothing_is_changed_by_a_body_that_is_not_clear(self):
        self.put_failed(2)
        self.world.serve()
        for body in ["", "[]", "{", {}, {"all": False}, {"event_no": []}, {"filter": {}}, {"filter": {"topic": ""}},
                     {"filter": {"topic": None}}, {"filter": "dead"}, {"filter": {"topik": "a"}}, {"al": True},
                     {"all": True, "filter": {"topic": "a"}}, {"all": True, "dry-run": True},
                     {"all": True, "dry_run": 1},
                     {"filter": {"status": "dead", "limit": 1}}, {"event_no": ["E0"] * 1001}]:
            with self.subTest(body):
                answer = self.world.ask("POST", "/api/v1/cancel", body)
                self.assertEqual((answer.status, answer.json["error"]["code"]), (400, "invalid"))
        self.assertEqual(self.world.ask("POST", "/api/v1/retry", {"all": True, "reason": "none"}).status, 400)
        self.assertEqual(self.count("failed"), 2)

    def test_a_call_changes_a_bounded_number(self):
        self.put_failed(10_010)
        self.world.serve()
        for dry_run in (True, False):
            answer = self.world.post("cancel", {"all": True, "dry_run": dry_run})
            self.assertEqual((answer["changed"], answer["more"]), (10_000, True))
        answer = self.world.post("cancel", {"all": True})
        self.assertEqual((answer["changed"], answer["more"]), (10, False))

    def test_each_operation_is_written_down(self):
        self.put_failed(3)
        self.world.serve("--audit", "audit.ndjson", tokens=True)
        bodies = [("retry", {"event_no": ["E0"]}), ("retry", {"all": True, "dry_run": True}),
                  ("cancel", {"filter": {"status": ["dead"], "topic": "order.paid"}}), ("cancel", {"all": True}),
                  ("archive", {"older_than": "0s"})]
        for operation, body in bodies:
            self.assertEqual(self.world.ask("POST", "/api/v1/" + operation, body, "operate").status, 200)
        self.assertEqual(self.world.ask("POST", "/api/v1/cancel", {"all": True}, "read").status, 403)
        lines = [json.loads(line) for line in (self.world.folder / "audit.ndjson").read_text().splitlines()]
        for line in lines:
            self.assertRegex(line.pop("time"), r"^\d{4}-.*Z$")
            self.assertEqual(line.pop("name"), "the-operate-one")
        self.assertEqual(lines, [
            {"operation": "retry", "filter": {"event_no": ["E0"]}, "count": 1},
            {"operation": "cancel", "filter": {"status": ["dead"], "topic": "order.paid"}, "count": 2},
            {"operation": "cancel", "filter": {"all": True}, "count": 1},
            {"operation": "archive", "filter": {"older_than": "0s"}, "count": 3}])

    def test_an_audit_file_that_cannot_be_written_is_told_at_the_start(self):
        with self.assertRaisesRegex(AssertionError, "audit file no/such/folder"):
            self.world.waybill("serve", "--listen", "0", "--audit", "no/such/folder")


if __name__ == "__main__":
    unittest.main()
