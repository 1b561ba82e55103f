"""compression=gzip: what it costs on a link, and receivers that can't read it."""

import gzip
import json
import random
import unittest
from collections.abc import Callable
from datetime import UTC, datetime, timedelta

from tests.command.serve.server import Line, Server, World, event
from tests.support.testkit import Receiver, Reply
from tests.support.testkit.receiver import Request

CENTRAL = "sqlite:central.db"
GZIP = "mode=batch&compression=gzip"
SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
REFUSES = "the receiver refuses gzip"


def is_compressed(request: Request) -> bool:
    return request.headers["Content-Encoding"] == "gzip"


def plain_body(request: Request) -> bytes:
    return gzip.decompress(request.body) if is_compressed(request) else request.body


def numbers_in(request: Request) -> list[str]:
    return [one["id"] for one in json.loads(plain_body(request))]


class Metered(unittest.TestCase):
    def setUp(self) -> None:
        self.world = World()
        self.addCleanup(self.world.close)

    def drain(self, answer: Callable[[Request], int | Reply], options: str = "", status: int = 0) -> str:
        """Returns the relay's log, and keeps what the receiver got in self.requests."""
        with Receiver(answer) as receiver:
            done = self.world.waybill("relay", "--drain", "--to", f"{receiver.url}/?{GZIP}{options}", status=status)
        self.requests = receiver.requests
        return done.stderr

    def fates(self) -> tuple[int, int, int]:
        """Returns how many are delivered and dead, and the most attempts that an event has lost."""
        stats = self.world.stats()
        return stats["by_status"]["succeeded"], stats["dead"], self.world.attempts()

    def test_10000_readings_cost_at_most_30_bytes_each_and_arrive_unchanged(self) -> None:
        chance, first = random.Random(1), datetime(2026, 1, 1, tzinfo=UTC)
        readings = [{"event_no": f"T{at}", "aggregate_type": "SENSOR", "aggregate_id": "7", "event_type": "MEASURED",
                     "event_payload": {"c": chance.randrange(100, 1000) / 10},
                     "create_time": (first + timedelta(seconds=at + chance.random())).isoformat()}
                    for at in range(10_000)]
        self.world.put(readings)
        self.world.waybill("init", store=CENTRAL)
        line = Line(Server(self.world, store=CENTRAL).port)
        self.addCleanup(line.close)
        self.world.waybill("relay", "--drain", "--order", "aggregate", "--to",
                           f"http://127.0.0.1:{line.port}/api/v1/events?{GZIP}")
        self.assertTrue(10_000 < sum(line.sizes) <= 30 * 10_000, sum(line.sizes))
        stored = self.world.waybill("list", "--json", "--limit", "20000", store=CENTRAL).stdout.splitlines()
        self.assertEqual([(one["event_no"], one["event_payload"]) for one in map(json.loads, stored)],
                         [(one["event_no"], one["event_payload"]) for one in readings])

    def test_bench_reports_the_bytes_sent_with_and_without_gzip(self) -> None:
        lines = json.loads(self.world.waybill("bench", "--only", "wire", "--json").stdout)["measures"]
        self.assertTrue(5 < lines[0]["ours"] <= 30 and 200 < lines[0]["other"]["value"], lines[0])
        self.assertGreater(lines[0]["details"]["received_bytes"], 0)
        self.assertIsNone(lines[-1]["ours"])  # No broker was named.

    def test_prefer_return_minimal_gets_204_only_when_all_events_are_stored(self) -> None:
        server = Server(self.world)
        connection = server.connect()
        self.addCleanup(connection.close)
        for events, status in ([event(1), event(2)], 204), (event(1), 204), ([event(3), event(1, topic="x")], 409):
            connection.request("POST", "/api/v1/events", json.dumps(events),
                               {"Content-Type": "application/json", "Prefer": "return=minimal"})
            answer = connection.getresponse()
            self.assertEqual((answer.status, b"conflict" in answer.read()), (status, status == 409))

    def test_the_signature_is_of_the_decompressed_body(self) -> None:
        (self.world.folder / "secret").write_text(SECRET)
        self.world.put([event(1), event(2)])
        self.drain(lambda _: 204, "&sign_secret_file=secret")
        (request,) = self.requests
        self.assertTrue(is_compressed(request))
        self.assertTrue(Request(**{**vars(request), "body": plain_body(request)}).is_signed_by(SECRET))

    def test_a_receiver_that_refuses_gzip_is_reported_and_uses_up_no_attempt(self) -> None:
        self.world.put([event(number, number) for number in range(20)])
        for status in 400, 401, 403, 415, 422, 500, 501:
            with self.subTest(status):
                log = self.drain(lambda one, status=status: status if is_compressed(one) else 204, status=1)
                self.assertRegex(log, f"{REFUSES}.*compression=gzip.*HTTP {status}")
                self.assertEqual(self.fates(), (0, 0, 0))
                self.assertLessEqual(len(self.requests), 3)
        self.drain(lambda _: 204)
        self.assertEqual(self.fates(), (20, 0, 0))

    def test_a_receiver_that_refuses_gzip_and_empty_batches_makes_no_event_dead(self) -> None:
        self.world.put([event(number, number) for number in range(20)])
        log = self.drain(lambda one: 400 if is_compressed(one) or not numbers_in(one) else 204, status=1)
        self.assertIn(REFUSES, log)
        self.assertEqual(self.fates()[1:], (0, 0))

    def test_only_a_rejected_event_of_a_batch_becomes_dead_and_gzip_is_not_blamed(self) -> None:
        for at, to_empty in enumerate([204, 400]):
            with self.subTest(to_empty):
                self.world.put([event(f"{at}-{number}", f"{at}-{number}") for number in range(20)])
                bad = {f"E{at}-0", f"E{at}-13"}

                def answer(request: Request, bad: set[str] = bad, to_empty: int = to_empty) -> int:
                    numbers = numbers_in(request)
                    return to_empty if not numbers else 400 if bad.intersection(numbers) else 204

                self.assertNotIn(REFUSES, self.drain(answer, "&reject_on=400", status=3))
                self.assertEqual(self.fates()[:2], (18 * (at + 1), 2 * (at + 1)))

    def test_no_event_dies_where_only_some_servers_of_a_receiver_read_gzip(self) -> None:
        self.world.put([event(number, number) for number in range(4)])
        self.drain(lambda one: 400 if is_compressed(one) and numbers_in(one) else 204)
        self.assertEqual(self.fates(), (4, 0, 0))

    def test_a_receiver_that_asks_to_wait_gets_no_further_request(self) -> None:
        self.world.put([event(1)])
        self.assertNotIn(REFUSES, self.drain(lambda _: 429, status=1))
        self.assertEqual(len(self.requests), 1)

    def test_a_payload_echoed_in_the_receivers_error_is_masked_in_the_log_also_with_gzip(self) -> None:
        self.world.put([event(1, event_payload={"card": "4111 1111 1111 1111 0000"})])
        log = self.drain(lambda one: Reply(415, plain_body(one).decode()[-60:]), status=1)
        self.assertIn(REFUSES, log)
        self.assertNotIn("1111 1111", log)

    def test_gzip_compression_is_refused_without_batch_mode(self) -> None:
        done = self.world.waybill("relay", "--check", "--to", "http://127.0.0.1/?compression=gzip", status=2)
        self.assertIn("needs mode=batch", done.stderr + done.stdout)


if __name__ == "__main__":
    unittest.main()
