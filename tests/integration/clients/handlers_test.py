"""Holds one package's handlers to docs/contributing/handlers.md, with the real relay. See handlers.md."""

import argparse
import base64
import itertools
import json
import os
import random
import signal
import tempfile
import time
from collections import defaultdict
from pathlib import Path
from unittest import mock
from urllib.parse import urlsplit

from tests.integration.clients.service import VARIANTS, event, put
from tests.integration.clients.stores import (RULES, empty_database, eventually, make_older_store, run_sql, servers,
                                              waybill)
from tests.integration.clients.world import World
from tests.support.testkit import Server

HOUR_MS = 3_600_000
TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
# Between them, the languages take the kills on every database.
KILLED_ON = {("java", "plain"): "mysql9", ("python", "plain"): "mariadb", ("python", "async"): "postgres",
             ("node", "async"): "postgres", ("node", "plain"): "sqlite", ("go", "plain"): "postgres"}


def events_arrive_whole(world):
    world.init()
    text = '{ "big": 12345678901234567890123, "tiny":1.10,"name":"订单 😀 \\"\\n"}'
    binary = {"waybill:datacontenttype": "image/png", "data_base64": base64.b64encode(bytes(range(256))).decode()}
    headers = {"traceparent": f"00-{TRACE}-00f067aa0ba902b7-01", "tenant": "北京"}
    first = event('订"单\\1', "é 7", "PAYLOAD", topic="order.paid", event_source="my shop", event_headers=headers)
    put(world.url, [json.dumps(first).replace('"PAYLOAD"', text), event("bytes", payload=binary, event_type="OTHER"),
                    *(event(f"large-{n}", payload={"text": "x" * 1_000_000}) for n in range(5)),
                    event("traced", trace_id=TRACE)])
    service = world.start(types=["*"], concurrency=1)
    service.expect(lambda: len(service.heard["event"]) >= 8, "all events")
    got = {one["no"]: one | {"body": base64.b64decode(one["body"])} for one in service.heard["event"]}
    attributes = got[first["event_no"]].pop("attributes")
    assert got[first["event_no"]] == {
        "no": first["event_no"], "type": "PAID", "source": "my shop", "aggregate_type": "ORDER", "aggregate_id": "é 7",
        "topic": "order.paid", "content_type": "application/json", "attempt": 1, "body": text.encode(),
        "trace": TRACE}, got[first["event_no"]]
    assert (attributes["tenant"], attributes["eventversion"]) == ("北京", "1"), attributes
    assert (got["bytes"]["body"], got["bytes"]["content_type"]) == (bytes(range(256)), "image/png")
    assert not got["bytes"]["topic"] and got["bytes"]["trace"] != TRACE and got["traced"]["trace"] == TRACE
    assert json.loads(got["large-4"]["body"]) == {"text": "x" * 1_000_000}
    service.expect(lambda: {"state": "ok", "delivered": 8, "backlog": 0}.items() <= service.status().items(), "ok")
    service.stop()


def only_its_own_trouble_makes_an_instance_unready(world):
    world.init()
    put(world.url, [event("old", event_type="SHIPPED", create_time="2020-01-01T00:00:00Z")])
    service = world.start()
    service.expect(lambda: {"state": "critical", "ready": True}.items() <= service.status().items(), "an old event")
    world.sql("CREATE TRIGGER refusal BEFORE UPDATE ON biz_outbox_event BEGIN SELECT abs(-1 << 63); END")
    put(world.url, [event("new")])
    service.expect(lambda: not service.status()["ready"], "an error of the store")
    world.sql("DROP TRIGGER refusal")
    service.expect(lambda: service.status()["ready"], "the end of the error")


def outcomes_and_inbox(world):
    world.init()
    world.sql("INSERT INTO biz_event_inbox (consumer, event_no) VALUES ('billing', 'known')")
    put(world.url, [event("late", 1, {"fail_until": 3}), event("behind", 1), event("known")])
    service = world.start(inbox="billing", arguments=["--retry", "50ms;attempts=5"])
    service.expect(lambda: all(map(world.is_delivered, ("behind", "known"))), "the deliveries")
    # These come later, because the relay stops counting attempts when three events have failed in a row.
    put(world.url, [event("refused", payload={"reject": "no such\ncustomer"}),
                    event("hopeless", payload={"fail_until": 9}, max_retry_count=2)])
    service.expect(lambda: all(map(world.is_dead, ("refused", "hopeless"))), "the deaths")
    assert [service.attempts(no) for no in ("late", "behind", "known", "refused", "hopeless")] == [
        [1, 2, 3], [1], [], [1], [1, 2]], service.heard["event"]
    assert world.handled() == ["late", "behind"], "the work of a failed attempt must be rolled back"
    line_break = "\n" if world.options.language == "cpp" else " "  # C++ stores an exception's message as it is.
    assert f"no such{line_break}customer" in world.column("refused", "fail_reason")
    assert "not yet" in world.column("hopeless", "fail_reason")
    assert any(line.startswith("warning") and "handler" in line for line in service.heard["log"]), "the relay's log"
    service.expect(lambda: {"state": "warning", "dead": 2}.items() <= service.status().items(), "a warning")
    if password := urlsplit(world.url).password:
        assert f":{password}@".encode() not in Path(f"/proc/{service.children()[0]}/cmdline").read_bytes()
    service.stop()


def retry_later_costs_no_attempt(world: World) -> None:
    world.init()
    cure = Path(world.enter_context(tempfile.TemporaryDirectory()), "cure")
    short, long = ["1", "0", "-5", "NaN"], {"3600": 3600, "Infinity": 30 * 86400}
    put(world.url, [*(event(wait, payload={"later": wait, "until": str(cure)}, max_retry_count=1)
                      for wait in [*short, *long]), event("behind", "1"), event("other")])
    begun = time.time()
    service = world.start(inbox="billing", arguments=[])
    service.expect(lambda: all(len(service.attempts(no)) >= 3 for no in short) and world.is_delivered("other"),
                   "three calls for each")
    assert all(len(service.attempts(no)) <= 1 + time.time() - begun for no in short), "at most a call a second"
    assert world.handled() == ["other"], "the work must be rolled back, and the follower must wait"
    cure.touch()
    service.expect(lambda: world.undelivered() == len(long), "the events that have waited")
    service.stop()
    assert world.handled().index("1") < world.handled().index("behind")
    assert {one["attempt"] for one in service.heard["event"]} == {1}
    for no, seconds in long.items():
        assert begun <= int(world.column(no, "next_retry_time")) / 1e6 - seconds <= time.time(), no
    assert not [line for line in service.heard["log"] if "still packing" in line and not line.startswith("info")]


def dependency_pauses_its_type(world: World) -> None:
    world.init()
    cure = Path(world.enter_context(tempfile.TemporaryDirectory()), "cure")
    put(world.url, [event("fax", payload={"down": "3600", "until": str(cure)}, event_type="FAX"),
                    *(event(f"mail-{n}", payload={"down": "0", "until": str(cure)}, event_type="MAIL",
                            max_retry_count=1) for n in range(20))])
    service = world.start(types=["*"], arguments=[]).ready()
    service.expect(lambda: "no mail server" in service.status()["summary"] and service.attempts("fax"), "the cause")
    put(world.url, [event("usual")])
    service.expect(lambda: world.is_delivered("usual"), "the event of another type")
    cure.touch()
    service.expect(lambda: world.undelivered() == 1, "the events that have waited")
    service.stop()
    assert {one["attempt"] for one in service.heard["event"]} == {1}
    assert service.attempts("fax") == [1], "its handler has asked for an hour"


def other_events_wait(world):
    world.init()
    put(world.url, [event("unknown", event_type="SHIPPED", topic="local.a"), event("foreign", topic="kafka.a")])
    service = world.start(match="local.*").ready()
    service.expect(lambda: "no handler for the type 'SHIPPED'" in service.status()["summary"], "the cause")
    assert service.status()["state"] == "warning"
    service.expect(lambda: any("type 'SHIPPED'" in line for line in service.heard["log"]), "the cause in its log")
    put(world.url, [event("usual", topic="local.a")])
    service.expect(lambda: world.is_delivered("usual"), "the event that has a handler")
    assert world.column("unknown", "version") == "0", "it must never be claimed"
    newer = world.start(types=["PAID", "SHIPPED"], match="local.*")
    assert newer.expect(lambda: newer.attempts("unknown"), "the event that has waited") == [1]
    service.expect(lambda: "SHIPPED" not in service.status()["summary"], "the end of the warning")
    service.stop()
    assert [one["no"] for one in service.heard["event"]] == ["usual"]
    assert world.column("foreign", "publish_status") == "0"


def new_type_goes_to_the_new_instance(world):
    world.init()
    old, new = world.start().ready(), world.start(types=["PAID", "SHIPPED"]).ready()
    put(world.url, [event(f"{kind}-{n}", event_type=kind) for n in range(100) for kind in ("PAID", "SHIPPED")])
    new.expect(lambda: world.undelivered() == 0, "all events")
    assert not any(one["no"].startswith("SHIPPED") for one in old.heard["event"])
    numbers = itertools.count(100)

    def is_explained():
        # Only a busy instance wants partitions, and the old one may get no event at all.
        put(world.url, [event(f"SHIPPED-{next(numbers)}", event_type="SHIPPED")])
        return any("not the same event types" in line for line in new.heard["log"])
    new.expect(is_explained, "why it holds no partitions")


def messages_in_new_tables(world):
    services = [world.start(table="biz_message_event", create_tables=True) for _ in range(2)]
    for service in services:
        service.ready()
    world.sql("INSERT INTO biz_message_event (id, event_no, event_type, biz_type, biz_id, event_source, event_payload) "
              "VALUES (1870000000000000001, 'job', 'PAID', 'ORDER', '7', 'shop', '{}')")
    eventually(lambda: world.sql("SELECT event_status FROM biz_message_event") == "2", "the message's success")
    for service in services:
        service.stop()
    assert [one["aggregate_id"] for service in services for one in service.heard["event"]] == ["7"]


def create_tables_gives_rules_only_to_a_new_store(world):
    assert world.drain(create_tables=True) == []
    assert "preset production" in waybill("rules", world.url)
    with empty_database("") as older:
        make_older_store(older)
        put(older, [event("old")])
        assert world.drain(store=older, create_tables=True) == ["old"]
        assert run_sql(older, f"SELECT name FROM {RULES}") == ""


def rejection_spares_the_next_handler(world):
    world.init()
    put(world.url, [event("refused", payload={"reject": "no address"}), event("late", payload={"fail_until": 2})])
    service = world.start(second=True)
    service.expect(lambda: world.is_dead("refused") and world.is_delivered("late"), "both outcomes")
    service.stop()
    assert sorted(service.heard["second"]) == ["late", "refused"], service.heard["second"]
    assert "no address" in world.column("refused", "fail_reason")


def drain_handles_what_is_due(world):
    assert world.drain(create_tables=True) == []
    put(world.url, [event("mail", payload={"down": "3600", "until": "/nowhere"})])
    assert "no mail server" in world.drain()
    waybill("cancel", world.url, "mail")
    # After a second, the type without a handler counts as down.
    put(world.url, [event("unknown", event_type="SHIPPED"), event("slow", 1, {"sleep_ms": 1500}), event("behind", 1),
                    event("waits", payload={"later": "3600", "until": "/nowhere"}),
                    event("delayed", next_retry_time="2999-01-01T00:00:00Z")])
    assert (answer := world.drain()) == ["slow", "behind"], answer
    put(world.url, [event("refused", payload={"reject": "no address"}), event("good")])
    assert "no address" in world.drain()
    assert world.is_dead("refused") and world.is_delivered("good")


def drain_fails_beside_a_relay_or_when_late(world):
    world.init()
    service = world.start(match="local.*").ready()
    assert "takes these events too" in world.drain()
    service.kill()
    put(world.url, [event("hangs", payload={"sleep_ms": HOUR_MS})])
    assert "did not end in time" in world.drain(drain_ms=1000, arguments=["--shutdown-deadline", "100ms"])


def created_tables_get_the_drivers_zone(world):
    def start(url, query):
        return world.drain(store=f"{url}?{query}", create_tables=True)

    def zone_of(url):
        return run_sql(url, "SELECT value FROM waybill_note WHERE name = 'time zone'")

    server = Server.of(world, "mariadb", "--default-time-zone=+03:00").start().url
    cases = {"java": {"serverTimezone=GMT%2B3": "+03:00"}, "node": {"timezone=%2B03:00": "+03:00"},
             "go": {"loc=Europe%2FIstanbul": "+03:00", "loc=Local": "+03:00", "connectionTimeZone=SERVER": "+03:00",
                    "loc=Local&time_zone=Asia/Tokyo": "Asia/Tokyo"}}
    world.enter_context(mock.patch.dict(os.environ, TZ="Europe/Istanbul"))
    for query, zone in cases[world.options.language].items():
        with empty_database(server) as url:
            assert (start(url, query), zone_of(url)) == ([], zone), query
    if world.options.language != "go":
        return
    with empty_database(server) as url:
        for query in "serverTimezone=UTC", "loc=Nowhere", "parseTime=true":
            assert "time_zone=UTC" in start(url, query), query
        assert start(url, "time_zone=UTC") == start(url, "loc=Local") == [] and zone_of(url) == "", "it was in use"


def inbox_name_keeps_its_table(world):
    world.init()
    assert world.drain(inbox="billing") == world.drain(inbox="billing") == []
    refusal = world.drain(inbox="billing", table="biz_message_event")
    assert "biz_outbox_event and biz_message_event, have the inbox name 'billing'" in refusal, refusal
    assert world.drain(inbox="mail", table="biz_message_event") == []


def failed_starts(world):
    for settings, cause in (({}, "waybill init"), ({"program": "/nowhere/waybill"}, "/nowhere/waybill")):
        service = world.start(**settings)
        errors = service.expect(lambda service=service: service.heard["error"], "an error")
        assert cause in errors[0], errors
        assert service.process.wait() == 1 and not service.children()


def stop_finishes_what_has_begun(world):
    world.init()
    put(world.url, [event(f"slow-{n}", 1, {"sleep_ms": 1000}) for n in range(100)])
    service = world.start(arguments=[])
    service.expect(lambda: service.heard["event"], "the first handler")
    service.stop()
    assert len(service.heard["event"]) < 100
    assert all(world.is_delivered(one["no"]) for one in service.heard["event"])
    assert world.sql("SELECT count(*) FROM biz_outbox_event WHERE publish_status = 1 OR retry_count > 0") == "0"


def time_limit(world):
    world.init()
    put(world.url, [*(event(f"quick-{n}") for n in range(60)), event("hangs", payload={"sleep_ms": HOUR_MS}),
                    *(event(f"after-{n}") for n in range(60))])
    service = world.start(timeout_ms=3000)
    service.expect(lambda: "took longer than 3s" in waybill("show", world.url, "hangs"), "the end of its time")
    service.expect(lambda: world.undelivered() == 1, "the other events")


def hanging_handler_is_reported(world):
    world.init()
    put(world.url, [event("hangs", payload={"sleep_ms": 12_000})])
    service = world.start()
    service.expect(lambda: any("hangs has not returned" in line for line in service.heard["log"]), "the warning")
    service.expect(lambda: "hangs has not returned" in service.status()["summary"], "the verdict")
    put(world.url, [event("other")])
    service.expect(lambda: world.is_delivered("other"), "the event of another aggregate")
    assert not world.is_delivered("hangs")
    service.expect(lambda: world.is_delivered("hangs") and service.status()["state"] == "ok", "the end of the warning")


def long_job_holds_no_other(world):
    world.init()
    # The quick events make the calls long, so the job has others before and behind it in its call.
    events = [event(f"quick-{n}") for n in range(900)]
    events.insert(650, event("long", payload={"sleep_ms": HOUR_MS}))
    put(world.url, events)
    service = world.start(timeout_ms=HOUR_MS, arguments=[])
    service.expect(lambda: world.undelivered() == 1, "the other events")
    service.expect(lambda: len(service.heard["event"]) >= len(events), "their reports")
    assert sorted(one["no"] for one in service.heard["event"]) == sorted(one["event_no"] for one in events)
    assert world.column("long", "retry_count") == "0", "the job must not be interrupted"


def late_success_of_a_silent_service(world):
    world.init()
    put(world.url, [event("blocks", payload={"sleep_ms": 2500, "blocks": True})])
    service = world.start(timeout_ms=100)
    service.expect(lambda: world.is_delivered("blocks"), "its success")
    assert service.attempts("blocks") == [1]
    waybill("send", world.url, "--again", "blocks")
    service.expect(lambda: len(service.attempts("blocks")) == 2, "the run that was asked for")


def long_jobs_fill_all_instances(world):
    world.init()
    services = [world.start(timeout_ms=HOUR_MS, arguments=[]) for _ in range(3)]
    for service in services:
        service.ready()
    # Quick events come first, so that the instances have divided the partitions, and take events far ahead.
    for n in range(40):
        put(world.url, [event(f"quick-{n}")])
        eventually(lambda: world.undelivered() == 0, "a quick event")
    put(world.url, [event(f"long-{n}", payload={"sleep_ms": HOUR_MS}) for n in range(12)])

    def jobs():
        return [[one["no"] for one in service.heard["event"] if "long" in one["no"]] for service in services]

    eventually(lambda: list(map(len, jobs())) == [4, 4, 4], "twelve jobs at once")
    assert len(set().union(*jobs())) == 12


def kill_charges_only_what_has_begun(world):
    world.init()
    put(world.url, [event(f"job-{n}", payload={"sleep_ms": HOUR_MS}) for n in range(200)])
    service = world.start(timeout_ms=HOUR_MS)
    claimed = "SELECT count(*) FROM biz_outbox_event WHERE publish_status = 1"
    service.expect(lambda: len(service.heard["event"]) == 4 and 4 <= int(world.sql(claimed)) <= 8, "four claimed jobs")
    service.kill()
    assert int(world.sql(claimed)) <= 8


def relay_is_restarted(world):
    world.init()
    service = world.start().ready()
    for restarts, ending in enumerate((signal.SIGKILL, signal.SIGTERM), 1):
        os.kill(service.children()[0], ending)
        service.expect(lambda restarts=restarts: service.status()["restarts"] == restarts, "a new relay")
        put(world.url, [event(ending.name)])
        service.expect(lambda ending=ending: world.is_delivered(ending.name), "an event")
    assert len(service.children()) == 1
    service.stop()


def fatal_event_ends_dead(world):
    world.init()
    waybill("rules", world.url, "write-once=no")  # It would take one more start.
    put(world.url, [event("fatal", payload={"crash": True}, max_retry_count=2), event("harmless")])
    for _ in range(3):
        service = world.start()
        eventually(lambda service=service: service.process.poll() is not None
                   or (world.is_dead("fatal") and world.is_delivered("harmless")), "a crash or the end")
        service.kill()
    assert world.is_dead("fatal") and world.is_delivered("harmless")


def kills(world):
    world.init()
    count, chance = world.options.events, random.Random(world.options.seed)
    victims = ["service", "relay"] * world.options.kills
    chance.shuffle(victims)
    # A kill costs each claimed event an attempt, and here the kills follow each other within seconds.
    events = [event(f"e{n}", chance.randrange(200), {"fail_until": chance.choice([3] + [2] * 2 + [0] * 97)},
                    max_retry_count=50) for n in range(count)]
    services = [world.start(inbox="billing", mode="quiet") for _ in range(2)]
    share = count // len(victims)

    def handled():
        return int(world.sql("SELECT count(*) FROM handled"))

    for turn, victim in enumerate(victims):
        at = chance.randrange(2)
        services[at].ready()
        least = max(handled(), (turn - 1) * share)
        put(world.url, events[turn * share:(turn + 1) * share])
        eventually(lambda least=least: handled() > least, "progress")
        if victim == "relay":
            services[at].kill_relay()
        else:
            services[at].kill()
            services[at] = world.start(inbox="billing", mode="quiet")
    put(world.url, events[len(victims) * share - 1:])

    def is_done():
        if world.undelivered() == 0:
            return True
        # The last events may all fail. Their attempts then count, and so grow, only while other events are delivered.
        events.append(event(f"e{len(events)}", "steady"))
        put(world.url, events[-1:])
        eventually(lambda: world.is_delivered(events[-1]["event_no"]), "an event that does not fail")
        return False

    eventually(is_done, "the rest")
    for service in services:
        service.ready().stop()
    written, seen = defaultdict(list), defaultdict(list)
    for one in events:
        written[one["aggregate_id"]].append(one["event_no"])
    for no in world.handled():
        seen[events[int(no[1:])]["aggregate_id"]].append(no)
    for aggregate, numbers in written.items():
        assert seen[aggregate] == numbers, f"written: {numbers}\nhandled: {seen[aggregate]}"


def plan(language, variant, kinds):
    """Yields each case with its database."""
    if language == "cpp":  # It has no child process, no time limit and one handler for each type.
        for case in (other_events_wait, stop_finishes_what_has_begun, retry_later_costs_no_attempt, outcomes_and_inbox,
                     dependency_pauses_its_type, long_job_holds_no_other, hanging_handler_is_reported):
            yield case, "sqlite"
        yield from ((new_type_goes_to_the_new_instance, kind) for kind in kinds)
        return
    blocks = (language, variant) == ("node", "plain")  # Such a handler can't be interrupted, nor ask a server.
    for case in (events_arrive_whole, other_events_wait, failed_starts, stop_finishes_what_has_begun,
                 relay_is_restarted, fatal_event_ends_dead, retry_later_costs_no_attempt, dependency_pauses_its_type,
                 rejection_spares_the_next_handler, drain_fails_beside_a_relay_or_when_late,
                 only_its_own_trouble_makes_an_instance_unready, create_tables_gives_rules_only_to_a_new_store,
                 *([late_success_of_a_silent_service] if blocks else [time_limit, long_job_holds_no_other])):
        yield case, "sqlite"
    if (language, variant) == ("python", "plain"):  # These try the relay, and not the package.
        yield kill_charges_only_what_has_begun, "sqlite"
        for kind in kinds:
            yield new_type_goes_to_the_new_instance, kind
            yield long_jobs_fill_all_instances, kind
    for kind in ["sqlite"] if blocks else kinds:
        yield outcomes_and_inbox, kind
    if language != "python" and not blocks:  # The URLs of Python's drivers name no zone.
        yield created_tables_get_the_drivers_zone, "mariadb"
    kind = KILLED_ON[language, variant]
    yield inbox_name_keeps_its_table, "sqlite" if blocks or kind not in kinds else kind
    for case in (messages_in_new_tables, drain_handles_what_is_due, kills):
        yield case, kind if kind in kinds else "mariadb"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language", choices=[*VARIANTS, "cpp"])
    parser.add_argument("work")
    parser.add_argument("--only", default="", help="a part of the printed names, such as 'kills async'")
    whole = int(os.environ.get("WAYBILL_TEST_PERCENT") or 100) >= 100
    parser.add_argument("--events", type=int, default=10_000 if whole else 2000)
    parser.add_argument("--kills", type=int, default=10 if whole else 2, help="of the service, and of its relay")
    parser.add_argument("--seed", type=int, default=int(os.environ.get("WAYBILL_TEST_SEED") or random.randrange(10**6)))
    options, urls = parser.parse_args(), servers()
    chosen = [(name, case, variant, kind) for variant in VARIANTS.get(options.language, ["plain"])
              for case, kind in plan(options.language, variant, urls)
              if options.only in (name := f"{case.__name__} {variant} {kind}")]
    assert chosen, "no case has that name"
    print("seed", options.seed)
    for name, case, variant, kind in chosen:
        print(name, end=" ", flush=True)
        begun = time.monotonic()
        with World(options, variant, kind, urls[kind]) as world:
            case(world)
        print(f"passed in {time.monotonic() - begun:.0f} s", flush=True)


if __name__ == "__main__":
    main()
