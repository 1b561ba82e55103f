"""What the tests of locks share: events of chosen aggregates, and a call that must wait for another transaction."""

import re
import uuid
from urllib.parse import urlsplit

from tests.integration.clients.agent import Agent
from tests.integration.clients.stores import eventually, run_sql

Members = dict[str, object]


def event(aggregate: str, **members: object) -> Members:
    """Returns an event with a new number."""
    return {"event_no": uuid.uuid4().hex, "aggregate_type": "ORDER", "aggregate_id": aggregate, "event_type": "T",
            "data": {}, **members}


def is_waiting(url: str) -> bool:
    if url.startswith("postgres"):
        return bool(run_sql(url, "SELECT pid FROM pg_stat_activity "
                                 "WHERE datname = current_database() AND wait_event_type = 'Lock'"))
    # InnoDB's list of waits is not refreshed while anyone polls it, and MySQL's table of sessions fails on an emoji.
    statement = rf"\t{urlsplit(url).path[1:]}\t.*[\t ](INSERT INTO waybill_lock|UPDATE biz_outbox_event)"
    return bool(re.search(statement, run_sql(url, "SHOW PROCESSLIST")))


def start_waiting(agent: Agent, url: str, op: str, **members: object) -> None:
    """Begins a transaction, and returns when the call waits in it. Its answer is left to be read."""
    agent.do("begin")
    agent.send(op, **members)
    eventually(lambda: is_waiting(url), f"{agent.language} waits in {op}")


def check_turns(first: Agent, second: Agent, url: str, is_list: bool = False) -> None:
    """The second writer waits for the first, and takes no id before its turn, not even for another aggregate."""
    name = f'订单 😀 "\\/{uuid.uuid4().hex}'
    early, late = [event(name), event(name)], [event("other"), event(name)] if is_list else [event(name)]
    first.do("begin")
    first.do("append", event=early[0])
    if is_list:
        start_waiting(second, url, "append_all", events=late)
    else:
        start_waiting(second, url, "append", event=late[0])
    first.do("append", event=early[1])
    first.do("commit")
    answer = second.answer()
    assert "result" in answer, answer
    second.do("commit")
    wanted = [one["event_no"] for one in early + late]
    found = run_sql(url, f"SELECT event_no FROM biz_outbox_event ORDER BY id DESC LIMIT {len(wanted)}").split()
    assert found[::-1] == wanted, f"{first.language}, then {second.language}: {found[::-1]}, but expected {wanted}"
