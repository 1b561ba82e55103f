"""The books of a trial find each fault that they are to find."""

import json
import unittest
from datetime import UTC, datetime

from books import Books, Strike
from load import aggregate_of

KILL = Strike("kill", "node1", 100, 120)


def delivery(number, claimed=99, version=1, relay="node1", payload=None):
    return json.dumps({"event_no": f"E{number}", "aggregate_id": str(aggregate_of(number)), "version": version,
                       "event_payload": payload or {"n": number}, "locked_by": relay,
                       "last_publish_time": datetime.fromtimestamp(claimed, UTC).isoformat()})


def closed(lines, events=1, expiries=None):
    books = Books([KILL], expiries or {}, lease=8)
    books.read(lines, events)
    return books


class BooksTest(unittest.TestCase):
    def test_a_lost_or_changed_event(self):
        self.assertEqual(closed([delivery(0)], 2).faults, {"lost": [1]})
        self.assertEqual(closed([delivery(0, payload={"n": 1})]).faults, {"changed or unknown": [0]})

    def test_order_counts_within_an_aggregate(self):
        self.assertEqual(closed(map(delivery, [2, 1, 0, 3]), 4).faults, {})
        self.assertEqual(closed(map(delivery, [3, 1, 2, 0]), 4).faults, {"out of order": [0]})

    def test_a_lease_that_ran_out_during_a_failure_explains_a_repetition(self):
        books = closed([delivery(0), delivery(0, 109, 2, "node2")], expiries={0: [108]})
        self.assertEqual((books.faults, books.repetitions), ({}, {(KILL, "node1"): 1}))

    def test_nothing_else_does(self):
        unexplained = {"repeated without a reason": [0]}
        self.assertEqual(closed([delivery(0), delivery(0, 109, 2)]).faults, unexplained)
        self.assertEqual(closed([delivery(0), delivery(0, 109, 2)], expiries={0: [103]}).faults, unexplained)
        self.assertEqual(closed([delivery(0, 121), delivery(0, 131, 2)], expiries={0: [130]}).faults, unexplained)
        self.assertEqual(closed([delivery(0), delivery(0, relay="node2")]).faults,
                         {"delivered twice under one claim": [0]})

    def test_an_attempt_in_peace(self):
        self.assertEqual(closed([delivery(0)], expiries={0: [50]}).faults,
                         {"charged an attempt while all was well": [0]})

    def test_a_lease_that_outlived_a_failure_may_be_taken_back_late_but_only_once(self):
        strikes = [Strike("kill", "node1", 100, 120, frozenset({0, 1}))]
        books = Books(strikes, {0: [500], 1: [125, 500], 2: [500]}, lease=8)
        self.assertEqual(books.faults, {"charged an attempt while all was well": [1, 2]})


if __name__ == "__main__":
    unittest.main()
