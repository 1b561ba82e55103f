"""The commands that `check` and the runbooks name get events moving. Waiting can't: each wait is an hour long."""

import json
import re
import unittest
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from tests.command.advice.shop import PAGES, Shop, add_tests
from tests.support.testkit import Receiver, Reply, eventually, sql, steps_of

COMMANDS = set(re.findall(r"`waybill ([^`…]*)`", PAGES))
ONLY_READS = re.compile(r"(check|doctor|list|show|stats|who)\b(?! --(at|from))|relay --check|init --dry-run")
# The pages only mention these, or other tests follow them (README.md).
NOT_HERE = {"relay", "serve", "consume", "put", "subscribe", "keygen", "reconcile", "try", "retry", "cancel", "show",
            "consume --forget NAME", "check --at ADDRESS", "doctor --from URL", "consume URL --store STORE --adopt"}
CHECK = "waybill check --age-warn 1us --down-warn 1us"


class Operator(Shop):
    """The destination `billing` is a route or a subscription. Its faults end with `refusals.clear()`."""

    def setUp(self):
        super().setUp()
        self.refusals, self.arrived, self.relay, self.held_back = {}, [], None, []
        self.values = {"NAME": "billing", "ROUTE": "billing", "SUBSCRIPTION": "billing", "EVENT_NO": "E1",
                       "TOPIC": "odd", "TEXT": "obsolete", "NUMBER": "100", "SIZE": "64MiB", "AGE": "0s"}
        self.receiver = self.stack.enter_context(Receiver(self.answer))
        self.open()
        self.shell("waybill rules retry=1h")
        self.route()

    def answer(self, request):
        number = int(request.headers["ce-id"][1:])
        if status := self.refusals.get(number):
            return Reply(status, headers={"Retry-After": "3600"} if status == 503 else {})
        self.arrived.append(number)
        return 204

    def route(self, match="*", path=""):
        self.configure(f'[[route]]\nname = "billing"\nmatch = "{match}"\nto = "{self.receiver.url}/{path}"\n'
                       'breaker = "1h,1h"')

    def subscribe(self, attempts=5):
        self.configure(f'[relay]\nallow-destination = ["{self.receiver.url}"]')
        self.shell(f"waybill subscriptions add billing --to {self.receiver.url} --retry 1h --attempts {attempts}")

    def put(self, aggregate=1, status=0, **more):
        self.written.append(number := len(self.written) + 1)
        line = json.dumps({"event_no": f"E{number}", "aggregate_type": "ORDER", "aggregate_id": str(aggregate),
                           "event_type": "PAID", "topic": "orders", "event_payload": number} | more)
        if self.shell("waybill put", stdin=line, status=status).returncode:
            self.held_back.append(line)

    def start(self):
        if not self.relay:
            self.relay = self.spawn("relay")

    def command(self, words):
        return self.filled(f"waybill {words}")

    # --- the faults

    def refused(self, status, aggregates, kind, **first):
        for aggregate in aggregates:
            self.put(aggregate, **({} if self.written else first))
        self.refusals |= dict.fromkeys(self.written, status)
        self.start()
        self.see(f'"kind":"{kind}"')

    def down(self):
        self.refused(503, [1, 1], "down")

    def failing(self):
        self.refused(500, [1, 2, 3], "failing")

    def blocked(self):
        self.refused(500, [1, 1], "blocked")

    def dead(self):
        self.refused(422, [1, 1], "dead", max_retry_count=1)

    def dead_delivery(self):
        self.subscribe(attempts=1)
        self.dead()

    def scheduled(self):
        self.put(next_retry_time="2200-01-01T00:00:00Z")
        self.start()

    def fast_clock(self):
        """An event that is due at its writer's "now" is not scheduled, so it holds up its aggregate."""
        ahead = (datetime.now(UTC) + timedelta(hours=1)).isoformat()
        self.put(create_time=ahead, next_retry_time=ahead)
        self.put()
        self.start()
        self.see('"kind":"blocked"')

    def paused(self):
        self.do("waybill relay --drain", "waybill pause billing", Operator.put, Operator.start)

    def unroutable(self):
        self.route(match="orders")
        self.put(topic="odd")
        self.put(2)
        self.start()
        self.see('"kind":"no_route"')
        # `stats` takes the routes from the file. A search by route needs those that the relay records at its start.
        self.see("E1", "waybill list --status waiting --route none")

    def endpoint_gone(self):
        self.route(path="{topic}")
        self.refused(503, [1], "down", topic="odd")
        self.put(2)

    def forgotten(self):
        """The receiver has lost an event that it took two and a half hours ago."""
        self.put(create_time=(datetime.now(UTC) - timedelta(minutes=150)).isoformat())
        self.shell("waybill relay --drain")
        self.arrived.remove(1)

    def too_many(self):
        self.do("waybill rules max_events=1", Operator.put)
        self.put(status=1)

    def too_large(self):
        self.shell("waybill rules max_bytes=2MiB")
        while not self.held_back:
            self.put(status=None, event_payload="x" * 60_000)

    def caught_up(self):
        self.shell("waybill relay --drain")

    def no_file(self):
        self.login = f"sqlite:{self.folder}/x.db"
        self.route()
        self.put(status=1)

    def altered(self):
        self.do(Operator.put, "ALTER TABLE biz_outbox_event DROP COLUMN remark")
        self.see("biz_outbox_event was altered", "waybill doctor")

    def suspect(self):
        """The failures are dated back, so that the test need not wait for a minute."""
        since = f"{datetime.now(UTC) - timedelta(minutes=2):%FT%TZ}"
        self.put(create_time=since)
        self.refusals[1] = 500
        self.shell("waybill rules retry=10ms,1h")  # The relay notes a suspect when a retry has failed too.
        relay = self.spawn("relay")
        eventually(lambda: self.sql("SELECT 1 FROM waybill_note WHERE value LIKE '%suspect%'"), "the relay's note")
        relay.terminate()
        relay.wait()
        for name, value in self.sql("SELECT name, value FROM waybill_note"):
            older = re.sub(r'"first":"[^"]*"', f'"first":"{since}"', value)
            sql(self.url, "UPDATE waybill_note SET value = ? WHERE name = ?", older, name)
        self.start()

    # --- the tests

    def test_the_advice_of_doctor_and_check_leads_to_the_event_that_may_be_the_cause_of_an_outage(self):
        self.suspect()
        self.see('"kind":"suspect"')
        check, = steps_of(*(one["advice"] for one in self.doctor("--strict") if one["name"] == "verdict"))
        listing, *_ = steps_of(self.said(f"env -u WAYBILL_CONFIG {check}").partition("at fault instead")[2])
        self.see("E1", f"env -u WAYBILL_CONFIG {listing}")

    def await_recovery(self, case):
        for line in self.held_back:
            self.shell("waybill put", stdin=line)
        self.start()
        owed = [number for number in self.written if number not in case.given_up]
        eventually(lambda: len(self.arrived) >= len(owed), lambda: f"{owed} after {self.said(CHECK)}")
        self.see(case.verdict, "waybill check")
        self.assertEqual(sorted(self.arrived), owed)

    def the_runbooks_cure(self, case):
        self.do(*(getattr(Operator, name) for name in case.fault.split()))
        self.refusals.clear()
        self.do(*map(self.command, case.cure.split("; ")))
        self.await_recovery(case)

    def check_cures(self, case):
        self.do(*(getattr(Operator, name) for name in case.fault.split()))
        command, *_ = eventually(lambda: [one for one in steps_of(self.said(CHECK)) if one.split()[1] == case.cure],
                                 lambda: f"{case.cure} in {self.said(CHECK)}")
        self.refusals.clear()
        self.shell(f"env -u WAYBILL_CONFIG {command}")
        self.await_recovery(case)

    def test_each_command_in_the_runbooks_is_run_by_some_test(self):
        self.dead()
        reading = set(filter(ONLY_READS.match, COMMANDS - NOT_HERE))
        for command in reading:
            done = self.shell(self.command(command), status=None)
            self.assertTrue(done.returncode == 0 or done.stdout, done)
        followed = {command for case in RUNBOOKS for command in case.cure.split("; ")}
        self.assertEqual(COMMANDS - NOT_HERE - reading, followed)


@dataclass(frozen=True)
class Case:
    fault: str  # The methods of Operator that bring it about.
    cure: str  # The commands as the runbooks have them, or the verb of the one that `check` prints.
    given_up: tuple = ()
    verdict: str = "WAYBILL OK"


RUNBOOKS = [
    Case("down", "try NAME"),
    Case("subscribe down", "try ROUTE"),
    Case("subscribe down", "subscriptions remove NAME", (1, 2)),
    Case("failing", "retry --status failed"),
    Case("subscribe paused", "resume NAME"),
    Case("blocked", "retry EVENT_NO"),
    Case("blocked", "cancel EVENT_NO", (1,)),
    Case("scheduled", "send EVENT_NO"),
    Case("dead", "retry --status dead"),
    Case("dead_delivery", "retry --status dead"),
    Case("dead", "cancel --status dead --reason TEXT", (1,)),
    Case("dead_delivery", "cancel --status dead --deliveries include", (1,)),
    Case("dead", "rules dead-head=skip", (1,), "backlog 0"),
    Case("unroutable", "cancel --topic TOPIC --route none", (1,)),
    Case("endpoint_gone", "cancel --topic TOPIC", (1,), "backlog 0"),
    Case("forgotten", "send --again EVENT_NO"),
    Case("forgotten", "send --again --since 3h --until 2h"),
    Case("subscribe forgotten", "replay SUBSCRIPTION --since 3h --until 2h"),
    Case("too_many", "rules max_events=NUMBER"),
    Case("too_large", "rules max_bytes=SIZE"),
    Case("too_large caught_up", "purge --older-than AGE"),
    Case("altered", "init"),
    Case("no_file", "init --store sqlite:x.db"),
]
OF_CHECK = [Case("fast_clock", "send"), Case("paused", "resume"), Case("subscribe paused", "subscriptions"),
            *(Case(way + fault, verb) for way in ("", "subscribe ")
              for fault, verb in (("down", "try"), ("failing", "retry"), ("blocked", "retry")))]

if __name__ == "__main__":
    for method, cases in ((Operator.the_runbooks_cure, RUNBOOKS), (Operator.check_cures, OF_CHECK)):
        add_tests(Operator, method, {f"{case.fault} by {case.cure}": case for case in cases})
    unittest.main()
