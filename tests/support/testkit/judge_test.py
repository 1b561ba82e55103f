"""The judge finds each fault that it is to find, and none in sound deliveries. No server is needed."""

import json
import unittest
from datetime import UTC, datetime

from tests.support.testkit import Events, Judge, LeaseAudit, Strike

EVENTS = Events(aggregates=2)
KILL = Strike("kill", "node1", 100, 120)


def payload(number):
    return (EVENTS.payload % number).encode()


def judge_of(*arrivals):
    """An arrival is a line, or the number of an event whose payload arrives as it was written."""
    return Judge(EVENTS.parse_payload(one if isinstance(one, bytes) else payload(one)) for one in arrivals)


def event(number, claimed=99, version=1, relay="node1", **changes):
    return EVENTS.parse_event(json.dumps({
        "event_no": f"E{number}", "aggregate_id": str(number % 2), "event_payload": json.loads(payload(number)),
        "version": version, "locked_by": relay, "last_publish_time": datetime.fromtimestamp(claimed, UTC).isoformat(),
        **changes}))


def audit_of(*deliveries, expiries=None):
    return LeaseAudit(Judge(deliveries), [KILL], expiries or {}, lease=8)


class Deliveries(unittest.TestCase):
    def test_the_verdict_names_lost_invented_and_changed_events(self):
        self.assertEqual(judge_of(0, 1).verdict(range(2)), [])
        self.assertEqual(judge_of(0, 2).verdict(range(2)), ["1 lost, such as 1", "1 invented, such as 2"])
        self.assertEqual(judge_of(0, b"{}").verdict(range(1)), ["1 changed, such as b'{}'"])

    def test_lost_and_changed_events_are_reported_as_faults(self):
        self.assertEqual(Judge([event(0)]).faults(range(2)), {"lost": [1]})
        self.assertEqual(Judge([event(0, event_payload={"n": 1})]).faults(range(1)), {"changed": [0]})
        self.assertEqual(Judge([event(0, aggregate_id="1")]).faults(range(1)), {"changed": [0]})

    def test_a_repeated_event_with_another_payload_is_reported_as_changed(self):
        self.assertEqual(Judge([event(0), event(0, event_payload={})]).faults(range(1)), {"changed": [0]})

    def test_order_is_checked_only_within_an_aggregate(self):
        self.assertEqual(Judge(map(event, [1, 0, 3, 2])).faults(range(4)), {})
        self.assertEqual(Judge(map(event, [4, 1, 0, 2, 3])).faults(range(5)), {"out of order": [0, 2]})

    def test_order_is_checked_within_an_aggregate_and_only_for_first_arrivals(self):
        self.assertEqual(judge_of(2, 1, 0).verdict(range(3)), ["1 out of order, such as 0"])
        judge = judge_of(1, 0, 2, 0)
        self.assertEqual((judge.verdict(range(3)), judge.repeated), ([], 1))

    def test_order_is_not_checked_for_an_unordered_run(self):
        self.assertEqual(judge_of(2, 1, 0).verdict(range(3), ordered=False), [])

    def test_more_duplicates_than_allowed_are_reported(self):
        self.assertEqual(judge_of(0, 0, 0).verdict(range(1), most_repeated=2), [])
        self.assertEqual(judge_of(0, 0, 0).verdict(range(1), most_repeated=1), ["2 repeated where 1 may be, such as 0"])

    def test_a_truncated_line_is_not_a_delivery_and_does_not_hide_the_next_one(self):
        self.assertEqual(judge_of(payload(0)[:30] + payload(1)).verdict(range(2)), ["1 lost, such as 0"])

    def test_extra_bytes_around_a_payload_count_as_a_change(self):
        for line in (b"?" + payload(0), payload(0) + b"?"):
            self.assertEqual(judge_of(line).faults(range(1)), {"lost": [0], "changed": [line]})


class Leases(unittest.TestCase):
    def test_a_duplicate_is_excused_by_a_lease_that_expired_during_an_injected_failure(self):
        audit = audit_of(event(0), event(0, 109, 2, "node2"), expiries={0: [108]})
        self.assertEqual((audit.faults, audit.explained), ({}, {(KILL, "node1"): 1}))

    def test_a_duplicate_without_a_lease_lost_in_a_failure_is_reported(self):
        unexplained = {"repeated without a reason": [0]}
        self.assertEqual(audit_of(event(0), event(0, 109, 2)).faults, unexplained)
        self.assertEqual(audit_of(event(0), event(0, 109, 2), expiries={0: [103]}).faults, unexplained)
        self.assertEqual(audit_of(event(0, 121), event(0, 131, 2), expiries={0: [130]}).faults, unexplained)
        self.assertEqual(audit_of(event(0), event(0, relay="node2")).faults, {"delivered twice under one claim": [0]})

    def test_a_lease_expiry_outside_any_injected_failure_is_reported(self):
        self.assertEqual(audit_of(event(0), expiries={0: [50]}).faults, {"charged an attempt while all was well": [0]})

    def test_a_lease_held_during_an_injected_failure_excuses_one_late_expiry_but_not_two(self):
        strikes = [Strike("kill", "node1", 100, 120, frozenset({0, 1}))]
        audit = LeaseAudit(Judge(), strikes, {0: [500], 1: [125, 500], 2: [500]}, lease=8)
        self.assertEqual(audit.faults, {"charged an attempt while all was well": [1, 2]})


if __name__ == "__main__":
    unittest.main()
