"""What `waybill serve` says about events, beside what the command line says about the same store."""

import sqlite3
import threading
import time
import unittest

from tests.command.serve.world import World, event, eventually


def make_varied(folder):
    """Every status, dead and due ones, an expired lease."""
    with sqlite3.connect(folder / "events.db") as db:
        hour = 3_600_000_000  # µs
        now = db.execute("SELECT max(create_time) FROM biz_outbox_event").fetchone()[0]
        db.execute("UPDATE biz_outbox_event SET max_retry_count = 4")
        db.execute("UPDATE biz_outbox_event SET publish_status = id % 5, create_time = create_time - id * ?", (hour,))
        db.execute("UPDATE biz_outbox_event SET locked_by = 'x', lock_until = ? + (id % 2) * 9 * ? "
                   "WHERE publish_status = 1", (now, hour))
        db.execute("UPDATE biz_outbox_event SET retry_count = 1 + id % 5, next_retry_time = "
                   "CASE id % 4 WHEN 0 THEN ? WHEN 1 THEN ? + 9 * ? END WHERE publish_status = 3", (now, now, hour))
    db.close()


class ReadTest(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def test_filters_find_what_list_finds(self):
        self.world.put([event(number, aggregate=number % 7, event_type=f"T{number % 3}", topic=f"t{number % 4}",
                              trace_id=f"trace{number % 6}", publish_channel=f"C{number % 2}")
                        for number in range(200)])
        make_varied(self.world.folder)
        self.world.serve()
        same = [
            ({}, []),
            ({"status": "failed"}, ["--status", "failed"]),
            ({"status": ["failed", "pending"]}, ["--status", "failed", "--status", "pending"]),
            ({"status": "failed,succeeded"}, ["--status", "failed", "--status", "succeeded"]),
            ({"status": "dead"}, ["--status", "dead"]),
            ({"status": "due"}, ["--status", "due"]),
            ({"status": "expired"}, ["--status", "expired"]),
            ({"event_no": "E17"}, ["--event-no", "E17"]),
            ({"event_type": "T1", "topic": "t2"}, ["--type", "T1", "--topic", "t2"]),
            ({"publish_channel": "C1"}, ["--channel", "C1"]),
            ({"aggregate_type": "ORDER", "aggregate_id": "3"}, ["--aggregate", "ORDER/3"]),
            ({"aggregate_type": "ORDER"}, ["--aggregate", "ORDER"]),
            ({"trace_id": "trace5"}, ["--trace", "trace5"]),
            ({"created_from": "50h"}, ["--since", "50h"]),
            ({"created_from": "90h", "created_until": "50h"}, ["--since", "90h", "--until", "50h"]),
            ({"min_retry_count": 3}, ["--min-retries", "3"]),
            ({"newest": "true"}, ["--newest"]),
        ]
        for query, words in same:
            with self.subTest(**query):
                expected = self.world.lines("list", "--limit", "0", "--no-payload", *words)
                self.assertGreater(len(expected), 0)
                self.assertEqual(self.world.get("events", limit=1000, **query), {"events": expected, "next": None})
        expected = self.world.lines("list", "--limit", "1")
        self.assertEqual(self.world.get("events", limit=1, payload="true"), {"events": expected, "next": "1"})

    def test_a_wrong_parameter_is_named_with_what_to_write(self):
        self.world.serve()
        for query, words in [({"stauts": "dead"}, ("'stauts'", "'status'")), ({"status": "ded"}, ("'ded'", "'dead'")),
                             ({"status": ["dead", "failed"]}, ("dead", "alone")), ({"topic": ""}, ("topic", "empty")),
                             ({"topic": ["a", "b"]}, ("topic", "twice")), ({"limit": 1001}, ("limit", "1 to 1000")),
                             ({"created_from": "monday"}, ("created_from", "2h")), ({"after": "x"}, ("after", "'x'")),
                             ({"newest": "yes"}, ("newest", "true or false"))]:
            with self.subTest(**query):
                answer = self.world.ask("GET", "/api/v1/events", **query)
                self.assertEqual(answer.status, 400)
                for word in words:
                    self.assertIn(word, answer.json["error"]["message"])

    def test_pages_meet_each_event_once_while_others_come_in(self):
        self.world.put([event(number) for number in range(300)])
        self.world.serve()
        for newest in ("false", "true"):
            done = threading.Event()

            def write(prefix=newest, done=done):
                number = 0
                while not done.is_set():
                    self.world.put([event(f"{prefix}{number + more}") for more in range(5)])
                    number += 5

            writer = threading.Thread(target=write)
            writer.start()
            try:
                seen = []
                query = {}
                while query.get("after", "") is not None and len(seen) < 2000:
                    page = self.world.get("events", limit=7, newest=newest, **query)
                    seen += [one["event_no"] for one in page["events"]]
                    query = {"after": page["next"]}
            finally:
                done.set()
                writer.join()
            self.assertEqual(len(seen), len(set(seen)))
            self.assertLessEqual({f"E{number}" for number in range(300)}, set(seen))

    def test_hidden_payloads_are_nowhere(self):
        self.world.put([event(1, event_payload="secret", event_headers={"key": "secret"})])
        self.world.serve()
        self.assertIn("secret", self.world.ask("GET", "/api/v1/events", payload="true").text)
        self.world.serve("--hide-payloads")
        self.assertFalse(self.world.get("session")["payloads"])
        for path in ("events?payload=true", "events", "events/E1"):
            answer = self.world.ask("GET", "/api/v1/" + path)
            self.assertIn("E1", answer.text)
            self.assertNotIn("secret", answer.text)

    def test_stats_are_those_of_the_command(self):
        self.world.put([event(number) for number in range(9)])
        self.world.waybill("relay", "--to", "order.*=exec:true", "--drain")
        begun = time.time()
        self.world.put([event(9, topic="other")])
        self.world.serve()
        stats = self.world.get("stats")
        self.assertRegex(stats.pop("counted_at"), r"^\d{4}-.*Z$")
        self.assertIn("delivery", stats.pop("verdict"))
        self.assertEqual(stats.pop("backlog_age_s"), stats["oldest_pending_age_s"])
        expected = self.world.lines("stats")[0]
        for one in (stats, expected):
            self.assertLess(one.pop("oldest_pending_age_s"), time.time() - begun + 1)
        self.assertEqual(stats, expected)
        self.assertEqual((stats["by_status"]["succeeded"], stats["unroutable"]), (9, 1))

    def test_an_event_that_waits_for_a_retry_ages_the_backlog(self):
        self.world.put([event(1, create_time="2020-01-01T00:00:00Z")])
        self.world.waybill("relay", "--to", "exec:false", "--retry", "1h", "--drain")
        self.world.serve()
        stats = self.world.get("stats")
        self.assertIsNone(stats["oldest_pending_age_s"])
        self.assertGreater(stats["backlog_age_s"], 5 * 365 * 86400)

    def until_sum_is(self, **expected):
        def is_so(by):
            points = self.world.get("timeline", by=by)["points"]
            return expected == {key: sum(point[key] for point in points) for key in expected}

        eventually(lambda: is_so("minute") and is_so("hour"))

    def test_the_timeline_counts_what_has_happened_since_the_start(self):
        self.world.put([event(number) for number in range(4)])
        self.world.serve()
        self.world.get("stats")  # counted for the first time
        self.world.waybill("cancel", "E0")
        self.world.put([event(number, number, topic="bad" if number < 7 else "good") for number in range(4, 14)])
        self.until_sum_is(accepted=10, delivered=0, failed=0)
        self.world.waybill("relay", "--to", "bad=exec:false?other=reject", "--to", "exec:true", "--drain", status=3)
        self.until_sum_is(accepted=10, delivered=10, failed=3)
        self.world.waybill("archive", "--older-than", "0s")
        eventually(lambda: self.world.get("stats")["archived"] == 11)
        self.until_sum_is(accepted=10, delivered=10, failed=3)

    def test_days_come_from_the_rollup(self):
        times = ["2025-11-03T10:00:00Z"] * 2 + [None] * 3
        self.world.put([event(number, **({"create_time": at} if at else {})) for number, at in enumerate(times)])
        self.world.waybill("relay", "--to", "exec:true", "--drain", "--upkeep-every", "never")
        self.world.serve("--upkeep-every", "never")
        self.assertEqual(self.world.get("timeline", by="day"), {"by": "day", "points": []})
        self.world.waybill("rollup")
        points = self.world.get("timeline", by="day")["points"]
        self.assertEqual([(one["accepted"], one["delivered"], one["failed"]) for one in points], [(3, 3, 0)])
        self.assertRegex(points[0]["time"], "T00:00:00.000000Z$")


if __name__ == "__main__":
    unittest.main()
