"""Each check fails for a history that breaks its part of the promise, and passes for one that keeps it."""

import base64
import math
import unittest
from dataclasses import replace

from tests.trials.soak.audit import audit, check_tells, none_repeated, story
from tests.trials.soak.gauges import MIB, Gauges
from tests.trials.soak.ledger import (PAUSED, RESUMED, Arrival, Cause, Deadline, Destination, Event, Inquiry, Ledger,
                                      Outage, Pause, Probe, Replay)

ROUTE, ALL = Destination("a", "route"), Destination("a", "all", adding=1, added=2)


class History(unittest.TestCase):
    """Two events of one aggregate were committed at 10 and 11, and arrived everywhere at 20 and 21."""

    def setUp(self):
        self.ledger = Ledger(ordered=True, destinations=[ROUTE, ALL])
        self.first, self.second = self.write(1, 10), self.write(2, 11)
        for name in ("route", "all"):
            self.arrive("E1", name, 20)
            self.arrive("E2", name, 21)

    def write(self, place, time, outcome="committed"):
        event = Event(f"E{place}", "a", "order", place, outcome=outcome, begun=time, committing=time, committed=time)
        self.ledger.events[event.number] = event
        return event

    def arrive(self, number, name, time, **fields):
        self.ledger.arrivals[number, name].append(Arrival(time, **fields))

    def count(self, dropped=0, by_status=(), **figures):
        """What `stats` says of this history, but for the given differences."""
        states = dict.fromkeys(["waiting", "retrying", "dead", "expired", "lost", "cancelled"], 0)
        statuses = {"pending": 0, "in_progress": 0, "succeeded": 2, "failed": 0, "cancelled": 0}
        self.ledger.stats["a"] = {
            "by_status": statuses | dict(by_status), "archived": 0, "purged": 0, "dropped": dropped,
            "subscriptions": [{"name": "all", "figures": {**states, "delivered": 2, **figures}}]}

    def expect(self, *checks):
        self.assertEqual(sorted({finding.check for finding in audit(self.ledger)}), sorted(checks))


class Deliveries(History):
    def test_the_audit_finds_nothing_in_a_correct_history(self):
        self.count()
        self.expect()

    def test_the_audit_reports_an_event_that_one_destination_lacks_as_lost(self):
        del self.ledger.arrivals["E2", "all"]
        self.expect("lost")
        self.assertIn("* reached route", story(self.ledger, audit(self.ledger)[0].number)[-1])

    def test_the_audit_requires_a_reason_for_a_stalled_delivery(self):
        late = self.write(3, 30)
        for name in ("route", "all"):
            self.arrive("E3", name, 100)

        def expect_after(answers, *checks):
            self.ledger.inquiries = [Inquiry(late, ROUTE, time, time + 1, kinds) for time, kinds in answers]
            self.expect(*checks)

        expect_after([(40, ["down"]), (70, ["down"]), (99.5, [])])
        expect_after([(40, [])], "explained")
        expect_after([(40, ["queued"]), (50, ["blocked"]), (70, ["queued"])])
        expect_after([(40, ["queued"]), (70, ["queued", "partition"])], "explained")

    def test_an_event_with_an_uncertain_commit_or_a_deleted_row_may_be_missing_unless_it_was_reinserted(self):
        self.write(3, 12, "in doubt")
        event = self.write(4, 13)
        event.deleted = 14
        self.expect()
        event.put_back = 15
        self.expect("lost")

    def test_a_deleted_row_must_arrive_if_a_trigger_has_copied_it(self):
        self.ledger.keeps_copies = True
        self.write(3, 12).deleted = 12
        self.expect("lost")

    def test_no_more_events_may_be_missing_than_the_store_has_dropped(self):
        self.ledger.may_drop = True
        self.write(3, 12)
        self.count(dropped=1)
        self.expect()
        del self.ledger.arrivals["E2", "route"]
        self.expect("lost")

    def test_rolled_back_refused_or_cancelled_events_must_not_arrive(self):
        for outcome, cancelled in [("rolled back", []), ("refused", []), ("committed", [None]), ("committed", ["all"])]:
            self.second.outcome, self.second.cancelled = outcome, set(cancelled)
            self.expect("unwanted")

    def test_the_audit_reports_a_delivery_that_predates_its_subscription_or_fails_its_type_filter(self):
        self.ledger.destinations = [Destination("a", "all", adding=10.5, added=10.6)]
        self.expect("older")
        self.ledger.destinations = [Destination("a", "all", "SHIPPED")]
        self.expect("unwanted")

    def test_the_audit_reports_an_event_that_nobody_wrote(self):
        self.arrive("E9", "route", 22)
        self.expect("unwanted")

    def test_the_audit_reports_an_event_that_arrives_changed(self):
        self.ledger.arrivals["E1", "route"][0].intact = False
        self.expect("unwanted")

    def test_the_audit_reports_a_binary_payload_whose_bytes_or_content_type_changed(self):
        self.first.media_type = "application/x-protobuf"
        body = self.first.body()
        self.assertRaises(UnicodeDecodeError, body.decode)

        def arrive_as(content, **fields):
            delivery = {"subject": "ORDER/order", "datacontenttype": "application/x-protobuf",
                        "data_base64": content and base64.b64encode(content).decode(), **fields}
            self.ledger.arrivals["E1", "route"][0].intact = self.first.is_intact(delivery)

        arrive_as(body)
        self.expect()
        for content, fields in [(body.decode(errors="replace").encode(), {}), (body.partition(b"\0")[0], {}),
                                (body.rstrip(b"\0 \r\n"), {}), (body + b"\n", {}),
                                (body, {"datacontenttype": "text/plain"}), (None, {"data": self.first.payload()})]:
            arrive_as(content, **fields)
            self.expect("unwanted")

    def test_the_audit_checks_order_only_if_order_is_configured(self):
        self.ledger.arrivals["E1", "all"][0].time = 22
        self.expect("order")
        self.ledger.ordered = False
        self.expect()

    def test_only_a_scheduled_event_may_be_passed(self):
        self.ledger.arrivals["E1", "all"][0].time = 22
        self.second.is_scheduled = True
        self.expect("order")
        self.first.is_scheduled = True
        self.expect()

    def test_an_event_must_not_arrive_before_its_time(self):
        self.second.due = 22
        self.expect("early")

    def test_an_event_must_not_arrive_before_its_commit(self):
        self.second.committing = 22
        self.expect("early")

    def test_an_event_written_during_a_pause_must_not_arrive_during_it(self):
        self.ledger.pauses.append(Pause(ALL, 12, 30))
        self.expect()
        self.ledger.pauses.append(Pause(ALL, 10.5, 30))
        self.expect("early")

    def test_the_audit_reports_an_event_that_arrives_after_its_deadline(self):
        self.ledger.deadlines.append(Deadline(self.ledger.owed(), 20.5, "at the end"))
        self.expect("late")
        self.second.deleted = 15
        self.expect()


class Repetitions(History):
    def setUp(self):
        super().setUp()
        self.arrive("E1", "all", 25)

    def test_a_duplicate_is_excused_only_by_a_failure_at_the_same_time_and_destination(self):
        self.ledger.causes += [Cause("earlier", 0, 19), Cause("later", 21, 30), Cause("other", 0, 30, 9, "route")]
        self.expect("repeated")
        self.ledger.causes.append(Cause("kill", 19, 22))
        self.expect()

    def test_one_failure_excuses_only_one_duplicate_of_an_event(self):
        self.ledger.causes.append(Cause("kill", 0, 30))
        self.arrive("E1", "all", 26)
        self.expect("repeated")

    def test_a_failure_excuses_no_more_duplicates_than_events_were_in_flight(self):
        self.ledger.causes.append(Cause("kill", 0, 30, limit=1))
        self.arrive("E2", "all", 26)
        self.expect("repeated")

    def test_an_unacknowledged_delivery_excuses_a_duplicate(self):
        self.ledger.arrivals["E1", "all"][0].acknowledged = False
        self.expect()

    def test_a_deleted_and_reinserted_row_excuses_exactly_one_duplicate(self):
        self.first.deleted, self.first.put_back = 22, 23
        self.expect()
        self.arrive("E1", "all", 26)
        self.expect("repeated")

    def test_a_replay_may_send_a_reinserted_row_twice_only_if_the_store_keeps_both_copies(self):
        self.first.deleted, self.first.put_back = 22, 23
        self.ledger.replays.append(Replay(ALL, 23, 24, 1, None))
        self.arrive("E1", "all", 26)
        self.arrive("E1", "all", 27)
        self.assertEqual(len(list(none_repeated(self.ledger))), 1)
        self.ledger.keeps_copies = True
        self.assertEqual(list(none_repeated(self.ledger)), [])
        self.arrive("E1", "all", 28)
        self.assertEqual(len(list(none_repeated(self.ledger))), 1)

    def test_a_replayed_event_must_arrive_and_is_not_counted_as_a_duplicate(self):
        self.ledger.replays.append(Replay(ALL, 23, 24, 1, "E1"))
        self.expect()
        self.ledger.replays.append(Replay(ALL, 23, 24, 1, "E2"))
        self.expect("lost")


class Sources(History):
    """The two events came through a broker, and the relays keep no order."""

    def setUp(self):
        super().setUp()
        self.ledger.ordered = False
        self.ledger.published["a"] += [self.first, self.second]
        self.ledger.rows["a"] = ["E1", "another", "E2"]
        self.expect()

    def test_each_source_message_must_be_stored_once_and_in_order(self):
        self.first.offered_again = 1
        for rows in (["E2", "E1"], ["E1", "E1", "E2"], ["E2"]):
            self.ledger.rows["a"] = rows
            self.expect("source")

    def test_each_source_message_must_be_acknowledged_unless_it_comes_from_a_log(self):
        self.second.committed = math.inf
        self.expect("source")
        self.ledger.has_broker = False
        self.expect()

    def test_a_source_message_may_be_stored_again_only_if_it_was_purged_and_redelivered(self):
        self.ledger.rows["a"] = ["E2", "E1"]
        self.arrive("E1", "route", 25)
        self.count(by_status={"succeeded": 3})
        for self.ledger.keeps_all, self.first.offered_again in [(True, 1), (False, 0)]:
            self.expect("source", "repeated", "counts")
        self.first.offered_again = 1
        self.expect()
        self.arrive("E1", "route", 26)
        self.expect("repeated")


class Outages(History):
    """The two events are the announcements of an outage of the route."""

    def setUp(self):
        super().setUp()
        down, paused, resumed = (f"2030-01-01T00:00:0{second}.000000Z" for second in (1, 3, 7))
        self.outage = Outage(ROUTE, 2, paused, paused)
        data = {"kind": "route", "name": "*", "destination": "*=http://a", "error": "HTTP 503", "down_since": down,
                "paused_at": paused}
        self.paused = {"id": "w-paused", "type": PAUSED, "subject": "waybill.destination/route:*", "data": data}
        self.resumed = self.paused | {"id": "w-resumed", "type": RESUMED,
                                      "data": data | {"resumed_at": resumed, "resumed_by": None}}
        self.ledger.outages.append(self.outage)
        self.ledger.announcements += [self.paused, self.resumed] * 2
        self.expect()

    def test_the_audit_requires_an_automatic_pause_to_begin_hold_and_end(self):
        for fields in [{"paused_at": None}, {"before_recovery": None}, {"before_recovery": "later"},
                       {"after_recovery": self.outage.paused_at}, {"is_passed_over": True}]:
            with self.subTest(fields):
                self.ledger.outages = [replace(self.outage, **fields)]
                self.expect("outage")

    def test_the_audit_reports_an_automatic_pause_that_comes_too_early(self):
        self.outage.pause_after = 2.5
        self.expect("outage")

    def test_one_pause_must_not_be_announced_under_two_event_numbers(self):
        self.ledger.announcements.append(self.paused | {"id": "another"})
        self.expect("outage")

    def test_a_pause_announcement_must_describe_its_outage(self):
        for fields in [{"name": "idle.*"}, {"error": ""}, {"resumed_by": "operator"}, {"more": 1},
                       {"resumed_at": self.paused["data"]["down_since"]}]:
            with self.subTest(fields):
                self.ledger.announcements = [self.resumed | {"data": self.resumed["data"] | fields}]
                self.expect("outage")

    def test_pause_announcements_must_arrive_once_and_in_order(self):
        self.first.committed = self.second.committed = math.inf
        self.expect()
        self.ledger.arrivals["E1", "route"][0].time = 22
        self.arrive("E1", "all", 25)
        del self.ledger.arrivals["E2", "all"]
        self.expect("order", "repeated", "lost")


class Views(History):
    def test_the_audit_reports_any_wrong_figure_in_the_statistics(self):
        for difference in [{"by_status": {"succeeded": 3}}, {"by_status": {"succeeded": 1, "pending": 1}},
                           {"by_status": {"succeeded": 1, "cancelled": 1}},
                           {"by_status": {"succeeded": 1}, "dropped": 1},
                           {"delivered": 1}, {"delivered": 3}, {"waiting": 1}, {"dead": 1}, {"lost": 1},
                           {"cancelled": 1}]:
            with self.subTest(difference):
                self.count(**difference)
                self.expect("counts")

    def test_check_must_not_be_ok_while_something_has_waited_too_long(self):
        self.ledger.probes += [Probe("a", 10.5, 10.6, 1, True), Probe("a", 15, 16, 1, False),
                               Probe("b", 15, 16, 1, True), Probe("a", 19, 22, 1, True)]
        self.expect()
        self.ledger.probes.append(Probe("a", 15, 16, 1, True))
        self.expect("check")

    def test_the_age_of_a_delivery_to_a_subscription_counts_from_when_it_may_have_been_queued(self):
        self.ledger.destinations.remove(ROUTE)
        self.ledger.probes.append(Probe("a", 12, 12.1, 1, True))
        self.assertEqual(list(check_tells(self.ledger)), [])
        self.ledger.probes.append(Probe("a", 15, 15.1, 1, True))
        self.assertEqual(len(list(check_tells(self.ledger))), 1)

    def test_check_may_overlook_an_overdue_event_only_if_the_clock_was_set_back_after_its_creation(self):
        self.ledger.probes.append(Probe("a", 15, 16, 1, True))
        self.ledger.stepped_back = 12
        self.expect()
        self.ledger.stepped_back = 10.5
        self.expect("check")

    def test_steady_growth_of_a_resource_is_reported_and_growth_at_startup_is_not(self):
        gauges = Gauges()
        for minute in range(40):
            gauges.add({"memory": (20 + minute) * MIB, "threads": min(minute, 9)})
        self.assertEqual([text.split()[5] for text in gauges.growth()], ["memory"])


if __name__ == "__main__":
    unittest.main()
