"""changes_test.py LANGUAGE WORK: `cancel` and `reschedule` give the right answer, with each driver on each database."""

import json
import sys
import time
from datetime import datetime

from tests.integration.clients.agent import Agent
from tests.integration.clients.stores import DIALECTS, drain, empty_database, eventually, run_sql, servers, waybill
from tests.integration.clients.turns import event, start_waiting

HOUR, LATER = 3_600_000, 2541499200123


def written(agent: Agent, **members: object) -> str:
    """Commits an event of a new aggregate, and returns its number."""
    number = str(time.time_ns())
    new = event(number, event_no=number, **members)
    assert agent.append_alone(new).get("result") == "inserted"
    return number


def check(agent: Agent, number: str, wanted: str, end: str = "commit", **due: int) -> None:
    """Reschedules the event to `due`, or else cancels it."""
    agent.do("begin")
    answer = agent.ask("reschedule" if due else "cancel", event_no=number, **due)
    agent.do(end)
    assert answer.get("result", answer.get("invalid")) == wanted, f"{due or 'cancel'}: {answer}, but expected {wanted}"


def check_both(agent: Agent, number: str, wanted: str) -> None:
    check(agent, number, wanted)
    check(agent, number, wanted, delay_ms=HOUR)


def shown(url: str, number: str) -> dict[str, str]:
    found = json.loads(waybill("show", url, "--json", number))
    return found.get("event", found)


def seconds(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def a_waiting_event_is_moved_and_cancelled(agent: Agent, url: str) -> None:
    start = time.time() - 1
    number, hastened = written(agent, delay_ms=HOUR // 6), written(agent, not_before_ms=LATER)
    check(agent, number, "done", end="rollback")
    check(agent, number, "done", delay_ms=2 * HOUR)
    assert start <= seconds(shown(url, number)["next_retry_time"]) - 7200 <= time.time() + 1
    for _ in range(2):
        check(agent, number, "done", not_before_ms=LATER)
    check(agent, number, "done", end="rollback", delay_ms=0)
    check(agent, hastened, "done", delay_ms=-1000)
    check_both(agent, hastened, "too_late")
    assert [one["id"] for one in drain(url)] == [hastened]
    check(agent, number, "done")
    row = shown(url, number)
    assert row["fail_reason"] == "cancelled by the application", row
    assert abs(seconds(row["next_retry_time"]) - LATER / 1000) < 1, row
    assert start <= seconds(row["update_time"]) <= time.time() + 1, row
    for is_archived in (False, True):
        if is_archived:
            waybill("archive", url, "--before", "2999-01-01T00:00:00Z")
            assert run_sql(url, f"SELECT id FROM biz_outbox_event WHERE event_no = '{number}'") == ""
        check(agent, number, "done")
        check(agent, number, "too_late", delay_ms=HOUR)
        check_both(agent, hastened, "too_late")


def bad_input_is_refused(agent: Agent, url: str) -> None:
    check_both(agent, "订单 😀", "unknown")
    for number in ("", "x" * 65, "a\0"):
        check_both(agent, number, "event_no")
    check(agent, "1", "next_retry_time", not_before_ms=-40_000_000_000_000)
    for op, due in (("cancel", {}), ("reschedule", {"delay_ms": HOUR})):
        answer = agent.ask(op, event_no="1", **due)
        assert answer.get("cannot_tell") or "no transaction" in answer.get("error", ""), answer


def an_event_that_does_not_wait_for_its_time_is_too_late(agent: Agent, url: str) -> None:
    numbers = [written(agent), written(agent, delay_ms=-1000), written(agent)]
    waybill("cancel", url, numbers[-1])
    for change in ("retry_count = 1", "last_publish_time = create_time", "deleted = 1", "publish_status = 1"):
        numbers.append(written(agent, delay_ms=HOUR))
        run_sql(url, f"UPDATE biz_outbox_event SET {change} WHERE event_no = '{numbers[-1]}'")
    before = run_sql(url, "SELECT * FROM biz_outbox_event ORDER BY id")
    for number in numbers:
        check_both(agent, number, "too_late")
    assert run_sql(url, "SELECT * FROM biz_outbox_event ORDER BY id") == before
    run_sql(url, "DELETE FROM biz_outbox_event")


def a_call_that_waits_until_past_the_due_time_is_too_late(agent: Agent, other: Agent, url: str) -> None:
    """The holder changes nothing, like a subscription that takes the event."""
    for op, due in (("cancel", {}), ("reschedule", {"delay_ms": HOUR})):
        instant = int(time.time()) + 3
        number = written(agent, not_before_ms=instant * 1000)
        other.do("begin")
        other.do("sql", sql=f"SELECT id FROM biz_outbox_event WHERE event_no = '{number}' FOR UPDATE")
        start_waiting(agent, url, op, event_no=number, **due)
        eventually(lambda instant=instant: time.time() > instant, "the event is due")
        other.do("commit")
        answer = agent.answer()
        agent.do("commit")
        assert answer == {"result": "too_late"}, f"{op}: {answer}"
    run_sql(url, "DELETE FROM biz_outbox_event")


def the_answer_is_newer_than_the_snapshot(agent: Agent, other: Agent, kind: str) -> None:
    """But on MySQL, only a lock on a gap could find an event that the snapshot lacks."""
    cancelled, hastened, moved = (written(other, delay_ms=HOUR) for _ in range(3))
    agent.do("begin")
    if kind == "mariadb":
        agent.do("sql", sql="SET innodb_snapshot_isolation = ON")
    agent.do("events")
    check(other, cancelled, "done")
    check(other, hastened, "done", delay_ms=-1000)
    check(other, moved, "done", delay_ms=2 * HOUR)
    newer = written(other, delay_ms=HOUR)
    for number, wanted in ((cancelled, "too_late"), (hastened, "too_late"), (moved, "done"),
                           (newer, "done" if kind == "postgres" else "unknown")):
        assert agent.do("reschedule", event_no=number, delay_ms=HOUR) == {"result": wanted}
    assert agent.do("cancel", event_no=cancelled) == {"result": "done"}
    agent.do("commit")


def an_update_that_changes_no_value_is_done(agent: Agent, url: str) -> None:
    """The seed's table has whole seconds, and some drivers count only the rows whose values change."""
    run_sql(url, "DELETE FROM biz_outbox_event; ALTER TABLE biz_outbox_event MODIFY next_retry_time DATETIME, "
                 "MODIFY update_time DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP")
    number = written(agent, delay_ms=HOUR)
    for _ in range(5):
        check(agent, number, "done", not_before_ms=LATER)


def check_store(agent: Agent, other: Agent, kind: str, url: str) -> None:
    drivers = agent.do("drivers")[DIALECTS[kind]]
    for driver in reversed(drivers):
        print(kind, driver, flush=True)
        if kind == "sqlite":  # Two copies of SQLite in one process do not see each other's locks.
            agent.stop()
            agent.start()
        agent.do("connect", driver=driver, url=url)
        a_waiting_event_is_moved_and_cancelled(agent, url)
        bad_input_is_refused(agent, url)
    an_event_that_does_not_wait_for_its_time_is_too_late(agent, url)
    if kind == "sqlite":
        return
    other.do("connect", driver=drivers[0], url=url)
    a_call_that_waits_until_past_the_due_time_is_too_late(agent, other, url)
    the_answer_is_newer_than_the_snapshot(agent, other, kind)


def main() -> None:
    with Agent(sys.argv[1], sys.argv[2], TZ="America/New_York") as agent, Agent(sys.argv[1], sys.argv[2]) as other:
        for kind, server in servers().items():
            with empty_database(server) as url:
                waybill("init", url)
                check_store(agent, other, kind, url)
            for zone in ("Asia/Shanghai", "-03:30") if DIALECTS[kind] == "mysql" else ():
                print(kind, "with tables in", zone, flush=True)
                with empty_database(server) as url:
                    waybill("init", f"{url}?time_zone={zone}")
                    agent.do("connect", driver=agent.do("drivers")["mysql"][0], url=url)
                    a_waiting_event_is_moved_and_cancelled(agent, url)
                    an_update_that_changes_no_value_is_done(agent, url)


if __name__ == "__main__":
    main()
