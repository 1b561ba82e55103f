"""Plays vectors.json to the agent of one language, with each of its drivers on each database."""

import argparse
import itertools
import json
import re
import sys
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

from tests.integration.clients.agent import LANGUAGES, Agent
from tests.integration.clients.stores import DIALECTS, drain, empty_database, run_sql, servers, waybill

VECTORS = json.loads(Path(__file__).with_name("vectors.json").read_text(encoding="utf-8"))
ZONES = ("Asia/Shanghai", "America/New_York")  # The servers' sessions are in UTC.
STORE_ZONES = ("Europe/Berlin", "-03:30")
FIRST_IDS = itertools.count(2**53, 10**6)  # Rising, because MySQL and SQLite go on from the largest id.
UUID7 = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}")


def expanded(value):
    if not isinstance(value, str):
        return value
    return re.sub(r"\{(.)\*(\d+)\}", lambda match: match[1] * int(match[2]), value)


def id_of(text, ids):
    return str(ids + int(text)) if text.startswith("+") else text


def event_of(members, number, ids=0):
    base = dict(VECTORS["base"])
    for member, column in (("data", "event_payload"), ("aggregate_number", "aggregate_id")):
        if member in members:
            del base[column]
    event = {name: expanded(value) for name, value in {**base, **members}.items() if value is not None}
    if "event_no" in event:
        event["event_no"] = event["event_no"].replace("$", number, 1)
    if "id" in event:
        event["id"] = id_of(event["id"], ids)
    return event


def now_ms():
    return time.time_ns() // 1_000_000


class Round:
    """The cases on one connection. Their event numbers begin with `prefix`."""

    def __init__(self, agent, kind, url, prefix):
        self.agent, self.kind, self.url, self.prefix = agent, kind, url, prefix
        self.faults = []
        self.committed = []  # Each is a step, its event, and the times before and after the call.

    def check(self, what, found, wanted):
        if found != wanted:
            self.faults.append(f"{what}: {str(found)[:300]}, but expected {str(wanted)[:300]}")

    def check_answer(self, what, answer, step, events=()):
        if step.get("may_not_tell") and answer.get("cannot_tell"):
            return
        if step["expect"] == "error":
            is_right = "error" in answer
        elif isinstance(step["expect"], list):
            is_right = "result" in answer and [one["result"] for one in answer["result"]] == step["expect"]
        elif step["expect"] == "invalid":
            is_right = answer.get("invalid") == step["field"] and step.get("says", "") in answer["message"]
        elif step["expect"] == "conflict":
            named = (step["field"], events[step.get("of", 0)]["event_no"])
            is_right = (answer.get("conflict"), answer.get("event_no")) == named \
                and all(part in answer["message"] for part in named)
        else:
            is_right = answer.get("result") == step["expect"]
        if not is_right:
            self.faults.append(f"{what}: {str(answer)[:300]}, for {json.dumps(step)[:400]}")

    def append(self, what, step, number, ids):
        """Plays a step with `append` or `append_all`, and returns an entry of `committed` for each new event."""
        events = [event_of(members, number, ids) for members in step.get("append_all", [step.get("append")])]
        generator = {"first_id": id_of(step["first_id"], ids)} if "first_id" in step else {}
        before = now_ms()
        if "append" in step:
            answer = self.agent.ask("append", event=events[0], **generator)
            answers = [answer]
        else:
            answer = self.agent.ask("append_all", events=events, **generator)
            answers = answer.get("result", [])
        after = now_ms()
        self.check_answer(what, answer, step, events)
        if "written" in step:
            answers = [{"result": "inserted"} if place in step["written"] else {} for place in range(len(events))]
        for event, given in zip(events, step.get("ids", []), strict=False):
            event["id"] = id_of(given, ids)
        new = [(event, one) for event, one in zip(events, answers, strict=False) if one.get("result") == "inserted"]
        for event, one in new:
            if "event_no" not in event:
                made = event["event_no"] = one.get("event_no", "")
                is_right = UUID7.fullmatch(made) and before - 5 <= int(made[:8] + made[9:13], 16) <= after + 5
                self.check(f"{what}: {made!r} is a UUIDv7 of now", bool(is_right), True)
        return [(step, event, before, after) for event, _ in new]

    def play(self, case, number):
        inserted, ids = [], next(FIRST_IDS)
        self.agent.do("begin")
        for step in case["steps"]:
            if isinstance(step, str):
                self.agent.do(step)
                self.committed += inserted if step == "commit" else []
                inserted = []
                self.agent.do("begin")
            elif "consume_once" not in step:
                inserted += self.append(case["name"], step, number, ids)
            else:
                texts = (expanded(text).replace("$", number) for text in step["consume_once"])
                members = dict(zip(("consumer", "event_no", "origin"), texts, strict=False))
                answer = self.agent.ask("consume_once", **members)
                self.check_answer(case["name"], answer, step)
        self.agent.do("commit")
        self.committed += inserted

    def check_stored(self):
        """The test helper and the command must agree with what was written."""
        self.agent.do("begin")
        listed = self.agent.do("events")["result"]
        self.agent.do("rollback")
        events = [event for _, event, *_ in self.committed]
        given = {event["event_no"]: event["id"] for event in events if "id" in event}
        self.check("events", [one["event_no"] for one in listed if one["event_no"] not in given],
                   [event["event_no"] for event in events if "id" not in event])
        ids = run_sql(self.url, "SELECT id FROM biz_outbox_event ORDER BY id").split()
        self.check("ids", {one["event_no"]: id_ for one, id_ in zip(listed, ids, strict=False)
                           if one["event_no"] in given}, given)
        if self.faults:
            return
        by_number = {one["event_no"]: one for one in listed}
        for _, event, before, after in self.committed:
            one = by_number[event["event_no"]]
            name, due = event["event_no"], one["not_before_ms"]
            if "event_payload" in event and self.kind != "mysql9 json":  # MySQL's JSON type rewrites the text.
                self.check(f"the bytes of {name}", one["event_payload"], event["event_payload"])
            if "delay_ms" in event:
                self.check(f"the delay of {name}", before - 5 <= (due or 0) - event["delay_ms"] <= after + 5, True)
            else:
                self.check(f"the due time of {name}", due, event.get("not_before_ms"))
            if due is not None or {"remark", "max_retry_count"} & set(event):
                shown = json.loads(waybill("show", self.url, "--json", name))
                shown = shown.get("event", shown)
                self.check(f"the stored time of {name}", milliseconds(shown["next_retry_time"]), due)
                self.check(f"the remark of {name}", shown["remark"], event.get("remark"))
                self.check(f"the attempts of {name}", shown["max_retry_count"], event.get("max_retry_count", 40))

    def check_delivered(self):
        delivered = drain(self.url)
        due = [(step, event) for step, event, *_ in self.committed
               if "delay_ms" not in event and event.get("not_before_ms", 0) < now_ms()]
        self.check("delivered", sorted(one["id"] for one in delivered), sorted(event["event_no"] for _, event in due))
        by_number = {one["id"]: one for one in delivered}
        for step, event in due:
            data = event["data"] if "data" in event else json.loads(event["event_payload"])
            wanted = {"data": data, "type": event["event_type"], **step.get("delivered", {})}
            found = {name: by_number.get(event["event_no"], {}).get(name) for name in wanted}
            self.check(f"delivered {event['event_no']}", without_blanks(found), wanted)
        return [event for _, event in due]

    def check_archived(self, events):
        waybill("archive", self.url, "--older-than", "0s")
        for event in events[:6]:
            self.check("after archive", self.agent.append_alone(event).get("result"), "duplicate")
        answer = self.agent.append_alone({**events[0], "event_type": "OTHER"})
        self.check("after archive", answer.get("conflict"), "event_type")
        new = [event_of({}, f"{self.prefix} {name}") for name in ("before", "after")]
        self.check_list("after archive", [new[0], events[0], new[1]], ["inserted", "duplicate", "inserted"])

    def check_cancelled(self):
        """A repeat says that its event will not be sent, and another event under the number is still a conflict."""
        plain = event_of({}, f"{self.prefix} cancelled")
        timed = event_of({"not_before_ms": 2541499200123}, f"{self.prefix} reminder")
        self.check_list("before the cancel", [plain, timed], ["inserted", "inserted"])
        waybill("cancel", self.url, plain["event_no"], timed["event_no"])
        for what in ("after a cancel", "after a cancel and archive"):
            self.check_list(what, [plain, timed, plain], ["cancelled"] * 3)
            self.check(what, self.agent.append_alone({**plain, "topic": "t"}).get("conflict"), "topic")
            later = {**timed, "not_before_ms": 2551499200123}
            self.check(what, self.agent.append_alone(later).get("conflict"), "next_retry_time")
            waybill("archive", self.url, "--older-than", "0s")

    def check_postponed(self):
        """A relay replaces the time of an event that has failed, which must not turn a repeat into a conflict."""
        event = event_of({"not_before_ms": 1000000000123}, f"{self.prefix} postponed")
        self.check_list("before a failure", [{**event, "not_before_ms": 2541499200123}], ["inserted"])
        self.check("before a failure", self.agent.append_alone(event).get("conflict"), "next_retry_time")
        run_sql(self.url, f"UPDATE biz_outbox_event SET version = 2 WHERE event_no = '{event['event_no']}'")
        self.check_list("after a failure", [event], ["duplicate"])

    def check_list(self, what, events, wanted):
        self.agent.do("begin")
        self.check_answer(what, self.agent.ask("append_all", events=events), {"expect": wanted})
        self.agent.do("commit")

    def check_long_list(self):
        """More events than one statement takes, and more bytes."""
        run_sql(self.url, "DELETE FROM biz_outbox_event")
        events = [event_of({"event_payload": '"{x*600000}"'} if place in (1050, 1051) else {},
                           f"{self.prefix}.{1100 - place}") for place in range(1100)]
        self.check_list("a long list", [*events, events[0]], ["inserted"] * len(events) + ["duplicate"])
        self.check("a long list", run_sql(self.url, "SELECT event_no FROM biz_outbox_event ORDER BY id").split(),
                   [event["event_no"] for event in events])

    def check_outside_a_transaction(self):
        for op, members in (("append", {"event": event_of({}, self.prefix)}),
                            ("append_all", {"events": [event_of({}, self.prefix)]}),
                            ("consume_once", {"consumer": "billing", "event_no": self.prefix})):
            answer = self.agent.ask(op, **members)
            if not answer.get("cannot_tell") and "no transaction" not in answer.get("error", ""):
                self.faults.append(f"{op} outside a transaction: {answer}")

    def run(self, only=None):
        """Plays all cases and the further checks, or else the cases that the function `only` picks."""
        for index, case in enumerate(VECTORS["cases"]):
            applies = self.kind in case.get("on", [self.kind]) and self.agent.language != case.get("not_in")
            if applies and (not only or only(case)):
                self.play(case, f"{self.prefix}-{index}")
        if not self.faults:  # Otherwise these checks would only stumble over the events that are missing.
            self.check_stored()
            delivered = self.check_delivered()
            if not only:
                self.check_archived(delivered)
                self.check_cancelled()
                self.check_postponed()
                self.check_long_list()
                self.check_outside_a_transaction()
        run_sql(self.url, "DELETE FROM biz_outbox_event")
        return self.faults


def is_about_times(case):
    return case["name"] in ("a delay", "an instant", "a repeated instant", "a list with times")


def without_blanks(attributes):
    """MySQL puts blanks into the JSON of a nested header."""
    return {name: value.replace(" ", "") if name == "nested" and value else value for name, value in attributes.items()}


def milliseconds(text):
    return text and (datetime.fromisoformat(text) - datetime(1970, 1, 1, tzinfo=UTC)) // timedelta(milliseconds=1)


def create_schema(agent, driver, url):
    agent.do("connect", driver=driver, url=url)
    agent.do("begin")
    answer = agent.ask("append", event=event_of({}, "early"))
    agent.do("rollback")
    assert "has no waybill tables" in answer.get("error", ""), f"without tables: {answer}"
    agent.do("create_schema")
    assert json.loads(waybill("init", url, "--dry-run", "--json"))["changes"] == [], "init finds the schema incomplete"


def overlap_under_serializable(agents, driver, url):
    """Returns the faults of two transactions that take turns. A wait for the other's lock could only time out."""
    for agent in agents:
        agent.do("connect", driver=driver, url=url)
        if url.startswith("mysql"):  # There, append can't see a level that is set for one transaction alone.
            agent.do("begin")
            agent.do("sql", sql="SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE")
            agent.do("commit")
        agent.do("begin", serializable=True)
    events = (event_of({"aggregate_id": str(number)}, f"serial-{number}") for number in itertools.count())
    answers = [agent.ask("append", event=next(events)) for agent in agents]
    answers += [agent.ask("append_all", events=[next(events), next(events)]) for agent in agents]
    answers += [agent.ask("commit") for agent in agents]
    run_sql(url, "DELETE FROM biz_outbox_event")
    return [str(answer) for answer in answers if "error" in answer]


def rounds_on(kind, url, agents, drivers, first_driver):
    """Yields a name and the faults of each round. Each driver meets all cases in one zone, and the times in both."""
    numbers = (f"r{number}" for number in itertools.count())
    create_schema(agents[0], drivers[0], url)
    is_level_hidden = kind == "mariadb" and agents[0].language != "java" and run_sql(url, "SELECT VERSION()") < "11.1"
    if kind != "sqlite" and first_driver in drivers and not is_level_hidden:
        yield f"{first_driver} under SERIALIZABLE", overlap_under_serializable(agents, first_driver, url)
    for index, driver in enumerate(drivers):
        # Drivers bring their own copies of SQLite, which do not see each other's locks within one process. libsql
        # closes a file only when its statements are collected, and would then delete the next driver's WAL.
        for agent in agents if kind == "sqlite" and index > 0 else ():
            agent.stop()
            agent.start()
        for place, agent in enumerate(agents):
            agent.do("connect", driver=driver, url=url)
            only = None if place == index % 2 else is_about_times
            yield f"{driver} in {ZONES[place]}", Round(agent, kind, url, next(numbers)).run(only)
    for zone, agent in zip(STORE_ZONES if DIALECTS[kind] == "mysql" else (), agents, strict=False):
        waybill("init", f"{url}?time_zone={zone}")
        agent.do("connect", driver=drivers[-1], url=url)
        yield f"{drivers[-1]} on tables in {zone}", Round(agent, kind, url, next(numbers)).run(is_about_times)
    if DIALECTS[kind] == "mysql":
        yield from rounds_on_json_columns(kind, url, agents[0], drivers)


def rounds_on_json_columns(kind, server, agent, drivers):
    """Older tables have such columns. The first driver meets all cases, and the others those that name a database."""
    with empty_database(server) as url:
        waybill("init", f"{url}?payload=json")
        for index, driver in enumerate(drivers):
            agent.do("connect", driver=driver, url=url)
            only = (lambda case: "on" in case) if index > 0 else None
            yield f"{driver} on JSON columns", Round(agent, f"{kind} json", url, f"j{index}").run(only)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language", choices=LANGUAGES)
    parser.add_argument("work")
    parser.add_argument("--only", default="", help="a regular expression for 'DATABASE DRIVER'")
    options = parser.parse_args()
    failed = 0
    with Agent(options.language, options.work, TZ=ZONES[0]) as east, \
            Agent(options.language, options.work, TZ=ZONES[1]) as west:
        offered = east.do("drivers")
        for kind, server in servers().items():
            assert offered[DIALECTS[kind]], f"no driver for {kind}"
            drivers = [name for name in offered[DIALECTS[kind]] if re.search(options.only, f"{kind} {name}")]
            if not drivers:
                continue
            with empty_database(server) as url:
                for name, faults in rounds_on(kind, url, (east, west), drivers, offered[DIALECTS[kind]][0]):
                    print(f"{kind}, {name}: {len(faults)} faults", *faults, sep="\n  ", flush=True)
                    failed += len(faults)
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
